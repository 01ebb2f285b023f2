//! Import of identities from another object store, and encryption of the credentials used to access other servers.
//!
//! An identity is created atomically with all its policies, because a missing policy might contain a `Deny`. An
//! existing identity is never overwritten.

use std::collections::BTreeSet;

use iam::{AccessKey, Account, SecretKey};
use zeroize::Zeroizing;

use crate::access_key::{self, KeyHolder};
use crate::dialect::PolicyText;
use crate::directory::Directory;
use crate::error::{Error, Result};
use crate::grants::{self, HolderKind};
use crate::name::fold;
use crate::provision::NewIdentity;
use crate::record::{Grants, GroupRecord, KeyOwner, KeyRecord, PolicyRecord, UserRecord, VersionRecord};
use crate::seal::Seals;
use crate::transaction::Transaction;
use crate::{arn, group, holder, policy};

/// An identity to import into the cluster's own account. Policies and groups are referenced by name.
#[derive(Clone, Debug)]
pub enum ForeignIdentity {
    /// A managed policy to import, with its policy document.
    Policy(String),
    /// A group to import, with the names of its attached policies.
    Group(BTreeSet<String>),
    /// A user.
    User {
        /// The names of the policies attached to the user.
        policies: BTreeSet<String>,
        /// The names of the user's groups.
        groups: BTreeSet<String>,
        /// The name of the policy that is the permissions boundary.
        boundary: Option<String>,
    },
    /// An access key.
    Key {
        /// The name of the user who owns the access key.
        user: String,
        /// The secret access key.
        secret_key: SecretKey,
        /// Whether the access key is active.
        active: bool,
        /// The expiry time of the access key, in milliseconds since the Unix epoch.
        expires: Option<u64>,
    },
}

impl Directory {
    /// Returns whether the local identity `name` equals `identity`, or `None` if it does not exist.
    ///
    /// # Errors
    ///
    /// [`Error::Validation`] or [`Error::MalformedPolicy`] if `identity` is invalid.
    pub async fn compare_foreign(&self, name: String, identity: ForeignIdentity) -> Result<Option<bool>> {
        self.check_foreign(&name, &identity)?;
        let seals = self.documents.seals().await?;
        self.documents.view(move |transaction| compare(transaction, &seals, &name, &identity)).await
    }

    /// Compares like [`Directory::compare_foreign`], and creates the identity if it does not exist.
    ///
    /// # Errors
    ///
    /// The errors of the comparison, [`Error::NoSuchEntity`] and [`Error::LimitExceeded`].
    pub async fn import(&self, name: String, identity: ForeignIdentity) -> Result<Option<bool>> {
        self.check_foreign(&name, &identity)?;
        let (seals, created) = (self.documents.seals().await?, self.documents.now());
        let unique = match &identity {
            ForeignIdentity::Policy(_) => self.documents.random_id("ANPA"),
            ForeignIdentity::Group(_) => self.documents.random_id("AGPA"),
            ForeignIdentity::User { .. } => self.documents.random_id("AIDA"),
            ForeignIdentity::Key { secret_key, .. } => {
                let entropy = self.documents.env.entropy.as_ref();
                access_key::seal(&seals, entropy, &name, secret_key.expose(), created).sealed
            }
        };
        let change = move |transaction: &mut Transaction<'_>| match compare(transaction, &seals, &name, &identity)? {
            None => make(transaction, &name, identity.clone(), unique.clone(), created).map(|()| None),
            found => Ok(found),
        };
        self.documents.change(change).await
    }

    /// Encrypts the secret used to access the server at `address`. Decryption requires the same address.
    ///
    /// # Errors
    ///
    /// [`Error::Meta`].
    pub async fn seal_foreign(&self, secret: &str, address: &str) -> Result<String> {
        let seals = self.documents.seals().await?;
        Ok(seals.foreign.seal_text(secret.as_bytes(), address.as_bytes(), self.documents.env.entropy.as_ref()))
    }

    /// Decrypts a secret that [`Directory::seal_foreign`] has encrypted.
    ///
    /// # Errors
    ///
    /// [`Error::Damaged`], [`Error::Meta`].
    pub async fn open_foreign(&self, sealed: &str, address: &str) -> Result<Zeroizing<String>> {
        let opened = self.documents.seals().await?.foreign.open_text(sealed, address.as_bytes());
        let secret = opened.and_then(|opened| Some(Zeroizing::new(std::str::from_utf8(&opened).ok()?.to_owned())));
        secret.ok_or_else(|| Error::Damaged { name: address.to_owned() })
    }

    fn check_foreign(&self, name: &str, identity: &ForeignIdentity) -> Result<()> {
        let name = name.to_owned();
        match identity {
            ForeignIdentity::Policy(document) => NewIdentity::Policy { name, document: document.clone() }.check(),
            ForeignIdentity::Group(_) => NewIdentity::Group(name).check(),
            ForeignIdentity::User { .. } => NewIdentity::User(name).check(),
            ForeignIdentity::Key { .. } => match AccessKey::parse(&name) {
                Ok(key) if key == self.root().credential.access_key => Err(Error::exists("The root key", &name)),
                parsed => parsed.map(drop).map_err(|error| Error::Validation(format!("the {error}"))),
            },
        }
    }
}

/// Returns the ARN of the account's policy `name`. A built-in policy is never used, because it may allow more under the
/// same name.
fn policy_arn(name: &str) -> String {
    arn::of(Account::root().account_id(), "policy", "/", name)
}

fn grants_of(policies: &BTreeSet<String>) -> Grants {
    Grants { attached: policies.iter().map(|name| policy_arn(name)).collect(), ..Grants::default() }
}

fn compare(
    transaction: &Transaction<'_>,
    seals: &Seals,
    name: &str,
    identity: &ForeignIdentity,
) -> Result<Option<bool>> {
    let root = Account::root();
    let (account, folded) = (root.account_id(), &fold(name));
    Ok(match identity {
        ForeignIdentity::Policy(document) => transaction.find(account, folded)?.map(|own: PolicyRecord| {
            own.name == name && own.versions.get(&own.default).is_some_and(|version| version.text.document == *document)
        }),
        ForeignIdentity::Group(policies) => transaction
            .find(account, folded)?
            .map(|own: GroupRecord| own.name == name && own.grants == grants_of(policies)),
        ForeignIdentity::User { policies, groups, boundary } => {
            transaction.find(account, folded)?.map(|own: UserRecord| {
                let has_rights =
                    own.grants == grants_of(policies) && own.boundary == boundary.as_deref().map(policy_arn);
                own.name == name && has_rights && own.groups == groups.iter().map(|group| fold(group)).collect()
            })
        }
        ForeignIdentity::Key { user, secret_key, active, expires } => {
            let is_same = |key: &KeyRecord| {
                let secret = access_key::open(seals, key).and_then(|secret| SecretKey::parse(&secret).ok());
                key.id == name
                    && (key.active, key.expires) == (*active, *expires)
                    && secret.as_ref() == Some(secret_key)
            };
            let user: Option<UserRecord> = transaction.find(account, &fold(user))?;
            let owner: Option<KeyOwner> = transaction.read(&KeyOwner::document_name(name))?;
            owner.map(|_| user.is_some_and(|user| user.keys.iter().any(is_same)))
        }
    })
}

/// Creates an imported identity. `id` is its unique ID or, for an access key, its encrypted secret. The caller
/// generates this random value, because the transaction may be retried.
fn make(
    transaction: &mut Transaction<'_>,
    name: &str,
    identity: ForeignIdentity,
    id: String,
    created: u64,
) -> Result<()> {
    let root = Account::root();
    let account = root.account_id();
    let (kind, policies) = match identity {
        ForeignIdentity::Policy(document) => {
            return policy::set_document(
                transaction,
                account,
                name,
                id,
                VersionRecord { created, text: PolicyText::amazon(document) },
            );
        }
        ForeignIdentity::Key { user, active, expires, .. } => {
            let record =
                KeyRecord { id: name.to_owned(), sealed: id, active, created, expires, ..KeyRecord::default() };
            let holder = KeyHolder { account: account.to_owned(), user: Some(user) };
            return access_key::add(transaction, &holder, &record).map(drop);
        }
        ForeignIdentity::Group(policies) => {
            let record = GroupRecord::new(name.to_owned(), id, created);
            holder::add(transaction, account, &record)?;
            (HolderKind::Group, policies)
        }
        ForeignIdentity::User { policies, groups: joined, boundary: limit } => {
            let mut boundary = None;
            grants::set_boundary(transaction, account, &mut boundary, limit.as_deref().map(policy_arn).as_deref())?;
            let record = UserRecord { boundary, ..UserRecord::new(name.to_owned(), id, created) };
            holder::add(transaction, account, &record)?;
            joined.iter().try_for_each(|group| group::add(transaction, account, group, name))?;
            (HolderKind::User, policies)
        }
    };
    let holder = (kind, name.to_owned());
    policies.iter().try_for_each(|policy| grants::attach(transaction, account, &holder, &policy_arn(policy)))
}
