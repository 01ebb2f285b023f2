//! Access keys: creation, activation, listing and deletion.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use env::{Entropy, UnixMillis};

use crate::dialect::PolicyText;
use crate::error::{Error, Result};
use crate::key_change::KeyChange;
use crate::name::fold;
use crate::record::{AccountRecord, KeyOwner, KeyRecord, UseRecord, UserRecord};
use crate::seal::Seals;
use crate::transaction::{Quotas, Transaction, check_limit};
use crate::user::Users;
use crate::{account, name};

/// Maximum number of access keys per user or root user.
const KEYS_MAX: usize = 20;

/// Maximum number of access keys under [`Quotas::Minio`]. MinIO's root user often has one for each application.
const MINIO_KEYS_MAX: usize = 1000;

/// Maximum total size of the policies of one owner's access keys, in bytes. One document stores them all.
const POLICIES_SIZE_MAX: usize = 1 << 20;

/// Identifies the owner of access keys: a user, or the root user of an account.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyHolder {
    /// The 12-digit account ID.
    pub account: String,
    /// The name of the user who owns the access keys, or `None` for the account's root user.
    pub user: Option<String>,
}

/// A newly created access key. The API returns its secret only this once.
#[derive(Clone)]
pub struct NewAccessKey {
    /// The key's metadata, which can also be listed later.
    pub entry: AccessKeyEntry,
    /// The secret access key.
    pub secret_key: String,
}

/// The metadata of an access key, without its secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AccessKeyEntry {
    /// The access key ID.
    pub id: String,
    /// The name of the user who owns the access key, or `None` for the root user.
    pub user: Option<String>,
    /// Whether the key is active. An inactive key cannot authenticate requests.
    pub active: bool,
    /// The creation time.
    pub created: UnixMillis,
    /// The expiry time of the access key, if any.
    pub expires: Option<UnixMillis>,
    /// The policy that restricts the key to a part of its owner's permissions, if any.
    pub policy: Option<PolicyText>,
    /// A short name for display.
    pub name: Option<String>,
    /// A free-text description.
    pub description: Option<String>,
}

impl AccessKeyEntry {
    pub(crate) fn of(key: &KeyRecord, user: Option<&str>) -> Self {
        Self {
            id: key.id.clone(),
            user: user.map(str::to_owned),
            active: key.active,
            created: UnixMillis(key.created),
            expires: key.expires.map(UnixMillis),
            policy: key.policy.clone(),
            name: key.name.clone(),
            description: key.description.clone(),
        }
    }
}

/// Generates a secret access key of 40 characters (about 238 bits of entropy).
///
/// Like a secret of MinIO, it has no slash, because scripts put it into URLs.
pub(crate) fn random_secret(entropy: &dyn Entropy) -> String {
    let mut random = [0; 30];
    entropy.fill(&mut random);
    STANDARD.encode(random).replace('/', "+")
}

/// Builds the stored record of an active access key. The secret is encrypted with the key ID as associated data.
pub(crate) fn seal(seals: &Seals, entropy: &dyn Entropy, id: &str, secret: &str, created: u64) -> KeyRecord {
    let sealed = STANDARD.encode(seals.keys.seal(secret.as_bytes(), id.as_bytes(), entropy));
    KeyRecord { id: id.to_owned(), sealed, active: true, created, ..KeyRecord::default() }
}

/// Decrypts the secret of `key`. Returns `None` if decryption fails.
pub(crate) fn open(seals: &Seals, key: &KeyRecord) -> Option<zeroize::Zeroizing<String>> {
    let opened = seals.keys.open(&STANDARD.decode(&key.sealed).ok()?, key.id.as_bytes())?;
    Some(zeroize::Zeroizing::new(std::str::from_utf8(&opened).ok()?.to_owned()))
}

/// The record that stores a list of access keys: an account (for its root user) or a user.
pub(crate) enum Holder {
    Root(AccountRecord),
    User(UserRecord),
}

impl Holder {
    pub(crate) fn load(transaction: &Transaction<'_>, holder: &KeyHolder) -> Result<Self> {
        match &holder.user {
            Some(user) => {
                let found = transaction.find(&holder.account, &fold(user))?;
                found.map(Self::User).ok_or_else(|| Error::no_such("user", user))
            }
            None => {
                let found = account::load(transaction, &holder.account)?;
                found.map(Self::Root).ok_or_else(|| Error::no_such("account", &holder.account))
            }
        }
    }

    pub(crate) fn keys(&mut self) -> &mut Vec<KeyRecord> {
        match self {
            Self::Root(account) => &mut account.keys,
            Self::User(user) => &mut user.keys,
        }
    }

    pub(crate) fn user(&self) -> Option<String> {
        match self {
            Self::Root(_) => None,
            Self::User(user) => Some(user.name.clone()),
        }
    }

    pub(crate) fn save(&self, transaction: &mut Transaction<'_>, holder: &KeyHolder) {
        match self {
            Self::Root(account) => transaction.write(AccountRecord::document_name(&holder.account), account),
            Self::User(user) => transaction.put(&holder.account, &fold(&user.name), user),
        }
    }
}

/// Adds an access key to `holder`. Returns the user name, or `None` for a root user.
///
/// # Errors
///
/// [`Error::NoSuchEntity`], [`Error::LimitExceeded`].
pub(crate) fn add(transaction: &mut Transaction<'_>, holder: &KeyHolder, record: &KeyRecord) -> Result<Option<String>> {
    let mut owner = Holder::load(transaction, holder)?;
    let keys_max = match transaction.quotas {
        Quotas::Amazon => KEYS_MAX,
        Quotas::Minio => MINIO_KEYS_MAX,
    };
    check_limit(owner.keys().len(), keys_max, "AccessKeysPerUser")?;
    owner.keys().push(record.clone());
    check_policy_sizes(owner.keys().iter())?;
    owner.save(transaction, holder);
    let user = holder.user.as_deref().map(fold);
    let named = KeyOwner { account: holder.account.clone(), user };
    transaction.write(KeyOwner::document_name(&record.id), &named);
    Ok(owner.user())
}

/// Deletes an expired service account of `holder` if the key `new` needs its ID or its place under [`Quotas::Minio`].
/// MinIO deletes expired service accounts itself, so its clients do not.
pub(crate) fn displace_expired(transaction: &mut Transaction<'_>, holder: &KeyHolder, new: &KeyRecord) -> Result<()> {
    let mut owner = Holder::load(transaction, holder)?;
    let (primary, keys) = (owner.user(), owner.keys());
    let is_full = MINIO_KEYS_MAX <= keys.len() || check_policy_sizes(keys.iter().chain([new])).is_err();
    keys.retain(|key| {
        let is_expired = key.expires.is_some_and(|expires| expires <= new.created);
        let is_displaced = is_expired && (is_full || key.id == new.id) && primary.as_ref() != Some(&key.id);
        if is_displaced {
            erase(transaction, &key.id);
        }
        !is_displaced
    });
    owner.save(transaction, holder);
    Ok(())
}

/// Checks the total size of the policies of one owner's access keys.
pub(crate) fn check_policy_sizes<'a>(keys: impl Iterator<Item = &'a KeyRecord>) -> Result<()> {
    let size = keys.flat_map(|key| &key.policy).map(|policy| policy.document.len()).sum();
    check_limit(size, POLICIES_SIZE_MAX, "AccessKeyPolicyBytesPerUser")
}

impl Users<'_> {
    /// Creates an access key with an optional expiry time.
    ///
    /// # Errors
    ///
    /// [`Error::NoSuchEntity`], [`Error::LimitExceeded`]; [`Error::Validation`] if `expires` is not in the future.
    pub async fn create_access_key(self, holder: KeyHolder, expires: Option<UnixMillis>) -> Result<NewAccessKey> {
        self.create_access_key_with(holder, None, KeyChange { expires: Some(expires), ..KeyChange::default() }).await
    }

    /// Activates or deactivates an access key.
    ///
    /// # Errors
    ///
    /// [`Error::NoSuchEntity`].
    pub async fn set_access_key_active(self, holder: KeyHolder, id: String, active: bool) -> Result<()> {
        self.update_access_key(holder, id, KeyChange { active: Some(active), ..KeyChange::default() }).await
    }

    /// Deletes an access key permanently.
    ///
    /// # Errors
    ///
    /// [`Error::NoSuchEntity`].
    pub async fn delete_access_key(self, holder: KeyHolder, id: String) -> Result<()> {
        self.documents
            .change(move |transaction| {
                let mut owner = Holder::load(transaction, &holder)?;
                let before = owner.keys().len();
                owner.keys().retain(|key| key.id != id);
                if owner.keys().len() == before {
                    return Err(Error::no_such("Access Key", &id));
                }
                owner.save(transaction, &holder);
                erase(transaction, &id);
                Ok(())
            })
            .await
    }

    /// Lists the access keys of a user or root user, in order of creation.
    ///
    /// # Errors
    ///
    /// [`Error::NoSuchEntity`].
    pub async fn list_access_keys(self, holder: KeyHolder) -> Result<Vec<AccessKeyEntry>> {
        self.documents
            .view(move |transaction| {
                let mut owner = Holder::load(transaction, &holder)?;
                let user = owner.user();
                Ok(owner.keys().iter().map(|key| AccessKeyEntry::of(key, user.as_deref())).collect())
            })
            .await
    }

    /// Returns the owner of the access key `id`.
    ///
    /// # Errors
    ///
    /// [`Error::NoSuchEntity`].
    pub async fn find_key_holder(self, id: String) -> Result<KeyHolder> {
        self.documents
            .view(move |transaction| {
                let unknown = || Error::no_such("Access Key", &id);
                name::check("accessKeyId", &id, 128)?;
                let owner: KeyOwner = transaction.read(&KeyOwner::document_name(&id))?.ok_or_else(unknown)?;
                let user = match &owner.user {
                    Some(user) => Some(transaction.find::<UserRecord>(&owner.account, user)?.ok_or_else(unknown)?.name),
                    None => None,
                };
                Ok(KeyHolder { account: owner.account, user })
            })
            .await
    }
}

/// Deletes the stored documents that record the owner and the last use of the access key `id`.
pub(crate) fn erase(transaction: &mut Transaction<'_>, id: &str) {
    transaction.erase(KeyOwner::document_name(id));
    transaction.erase(UseRecord::document_name(id));
}
