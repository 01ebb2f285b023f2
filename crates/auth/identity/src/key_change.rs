//! [`KeyChange`]: the attributes of an access key that can be set when it is created or later.

use env::UnixMillis;
use iam::{AccessKey, SecretKey};

use crate::access_key::{self, AccessKeyEntry, Holder, KeyHolder, NewAccessKey};
use crate::dialect::PolicyText;
use crate::documents::Documents;
use crate::error::{Error, Result};
use crate::record::{KeyOwner, KeyRecord};
use crate::transaction::{Quotas, Transaction};
use crate::user::Users;
use crate::version;

const NAME_SIZE_MAX: usize = 32;
const DESCRIPTION_SIZE_MAX: usize = 256;

/// New attributes of an access key. A field that is `None` keeps its value, and `Some(None)` removes it.
#[derive(Clone, Debug, Default)]
pub struct KeyChange {
    /// The secret access key.
    pub secret_key: Option<SecretKey>,
    /// Whether the key is active.
    pub active: Option<bool>,
    /// The expiry time.
    pub expires: Option<Option<UnixMillis>>,
    /// The key's own policy. The key has those permissions of its owner that this policy also allows.
    pub policy: Option<Option<PolicyText>>,
    /// A short name for display.
    pub name: Option<Option<String>>,
    /// A free-text description.
    pub description: Option<Option<String>>,
}

impl KeyChange {
    pub(crate) fn check(&self, now: u64) -> Result<()> {
        if self.expires.flatten().is_some_and(|expires| expires.0 <= now) {
            return Err(Error::Validation("The expiration time of the access key must be in the future.".to_owned()));
        }
        let texts = [("name", &self.name, NAME_SIZE_MAX), ("description", &self.description, DESCRIPTION_SIZE_MAX)];
        for (field, text, size_max) in texts {
            let is_unprintable = |character: char| character.is_control() && !character.is_ascii_whitespace();
            if text.iter().flatten().any(|text| size_max < text.len() || text.contains(is_unprintable)) {
                let message =
                    format!("The {field} of an access key must be printable text of at most {size_max} bytes.");
                return Err(Error::Validation(message));
            }
        }
        self.policy.iter().flatten().try_for_each(|policy| policy.compile().map(drop))
    }

    /// Applies all attributes except the secret, which must be encrypted first.
    fn apply(&self, key: &mut KeyRecord) {
        let Self { active, expires, policy, name, description, secret_key: _ } = self.clone();
        key.active = active.unwrap_or(key.active);
        key.expires = expires.map_or(key.expires, |expires| expires.map(|expires| expires.0));
        key.policy = policy.unwrap_or(key.policy.take());
        key.name = name.unwrap_or(key.name.take());
        key.description = description.unwrap_or(key.description.take());
    }
}

impl Documents {
    /// Builds the record of a new, active access key.
    pub(crate) async fn seal_key(&self, id: &str, secret: &str) -> Result<KeyRecord> {
        // Older releases cannot use a passphrase.
        if SecretKey::parse(secret).is_err() {
            self.view(|transaction| transaction.require_level(version::EXTENDED_LEVEL)).await?;
        }
        let seals = self.seals().await?;
        Ok(access_key::seal(&seals, self.env.entropy.as_ref(), id, secret, self.now()))
    }

    /// Creates an access key under `quotas`. The ID and the secret are generated unless they are given.
    pub(crate) async fn create_key(
        &self,
        holder: KeyHolder,
        id: Option<AccessKey>,
        attributes: KeyChange,
        quotas: Quotas,
    ) -> Result<NewAccessKey> {
        attributes.check(self.now())?;
        let id = id.map_or_else(|| self.random_id("AKIA"), |id| id.to_string());
        let given = attributes.secret_key.as_ref().map(|secret| secret.expose().to_owned());
        let secret_key = given.unwrap_or_else(|| access_key::random_secret(self.env.entropy.as_ref()));
        let mut record = self.seal_key(&id, &secret_key).await?;
        attributes.apply(&mut record);
        let root_key = self.root_key.clone();
        let change = move |transaction: &mut Transaction<'_>| {
            transaction.quotas = quotas;
            if matches!(quotas, Quotas::Minio) {
                access_key::displace_expired(transaction, &holder, &record)?;
            }
            check_free(transaction, &root_key, &id)?;
            Ok(AccessKeyEntry::of(&record, access_key::add(transaction, &holder, &record)?.as_deref()))
        };
        Ok(NewAccessKey { entry: self.change(change).await?, secret_key })
    }
}

/// Checks that no account has the access key `id`.
pub(crate) fn check_free(transaction: &Transaction<'_>, root_key: &AccessKey, id: &str) -> Result<()> {
    let is_taken = id == root_key.as_str() || transaction.read::<KeyOwner>(&KeyOwner::document_name(id))?.is_some();
    if is_taken { Err(Error::exists("An access key", id)) } else { Ok(()) }
}

impl Users<'_> {
    /// Creates an access key with `attributes`. The ID and the secret are generated unless they are given.
    ///
    /// # Errors
    ///
    /// [`Error::NoSuchEntity`], [`Error::EntityAlreadyExists`], [`Error::LimitExceeded`], [`Error::Validation`],
    /// [`Error::MalformedPolicy`].
    pub async fn create_access_key_with(
        self,
        holder: KeyHolder,
        id: Option<AccessKey>,
        attributes: KeyChange,
    ) -> Result<NewAccessKey> {
        self.documents.create_key(holder, id, attributes, Quotas::Amazon).await
    }

    /// Changes the attributes of an access key.
    ///
    /// # Errors
    ///
    /// [`Error::NoSuchEntity`], [`Error::LimitExceeded`], [`Error::Validation`], [`Error::MalformedPolicy`].
    pub async fn update_access_key(self, holder: KeyHolder, id: String, change: KeyChange) -> Result<()> {
        change.check(self.documents.now())?;
        let sealed = match &change.secret_key {
            Some(secret) => Some(self.documents.seal_key(&id, secret.expose()).await?.sealed),
            None => None,
        };
        self.documents
            .change(move |transaction| {
                let mut owner = Holder::load(transaction, &holder)?;
                let key = owner.keys().iter_mut().find(|key| key.id == id);
                let key = key.ok_or_else(|| Error::no_such("Access Key", &id))?;
                change.apply(key);
                if let Some(sealed) = &sealed {
                    key.sealed.clone_from(sealed);
                }
                access_key::check_policy_sizes(owner.keys().iter())?;
                owner.save(transaction, &holder);
                Ok(())
            })
            .await
    }
}
