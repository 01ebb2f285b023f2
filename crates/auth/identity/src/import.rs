//! Import of identities from another object store, and encryption of the credentials used to access other servers.
//!
//! An identity is created atomically with all its policies, because a missing policy might contain a `Deny`. Only
//! `import_changes` changes an existing identity.

use std::collections::BTreeSet;

use iam::{AccessKey, Account, SecretKey};
use serde_json::Value;
use zeroize::Zeroizing;

use crate::access_key::{self, Holder, KeyHolder};
use crate::dialect::{Dialect, PolicyText};
use crate::directory::Directory;
use crate::error::{Error, Result};
use crate::grants::{self, HolderKind};
use crate::holder::Status;
use crate::key_change::KeyChange;
use crate::name::{self, fold};
use crate::provision::NewIdentity;
use crate::record::{Grants, GroupRecord, KeyOwner, KeyRecord, PolicyRecord, UserRecord, VersionRecord};
use crate::seal::Seals;
use crate::transaction::{Quotas, Transaction};
use crate::{arn, group, holder, managed, policy, version};

/// An identity to import into the cluster's own account. Policies and groups are referenced by name.
#[derive(Clone, Debug)]
pub enum ForeignIdentity {
    /// A managed policy to import, with its policy document.
    Policy(PolicyText),
    /// A group to import, with the names of its attached policies and its status.
    Group(BTreeSet<String>, Status),
    /// A user.
    User {
        /// The names of the policies attached to the user.
        policies: BTreeSet<String>,
        /// The names of the user's groups.
        groups: BTreeSet<String>,
        /// The name of the policy that is the permissions boundary.
        boundary: Option<String>,
        /// The status of the user.
        status: Status,
    },
    /// An access key.
    Key {
        /// The name of the user who owns the access key, or `None` for the root user.
        user: Option<String>,
        /// The secret access key.
        secret_key: SecretKey,
        /// Whether the access key is active.
        active: bool,
        /// The expiry time of the access key, in milliseconds since the Unix epoch.
        expires: Option<u64>,
        /// The key's own policy. A key of the root user must have one.
        policy: Option<PolicyText>,
        /// A short name for display.
        display_name: Option<String>,
        /// A free-text description.
        description: Option<String>,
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
            ForeignIdentity::Group(..) => self.documents.random_id("AGPA"),
            ForeignIdentity::User { .. } => self.documents.random_id("AIDA"),
            ForeignIdentity::Key { secret_key, .. } => {
                self.documents.seal_key(&name, secret_key.expose()).await?.sealed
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

    pub(crate) fn check_foreign(&self, name: &str, identity: &ForeignIdentity) -> Result<()> {
        let name = name.to_owned();
        match identity {
            ForeignIdentity::Policy(text) => {
                name::check("policyName", &name, policy::NAME_LENGTH_MAX).and_then(|()| text.compile().map(drop))
            }
            ForeignIdentity::Group(..) => NewIdentity::Group(name).check(),
            ForeignIdentity::User { .. } => NewIdentity::User(name).check(),
            // The permission to import must not lead to unrestricted root credentials.
            ForeignIdentity::Key { user: None, policy: None, .. } => {
                Err(Error::Validation("An imported access key of the root user must have a policy.".to_owned()))
            }
            ForeignIdentity::Key { policy, display_name, description, .. } => match AccessKey::parse(&name) {
                Ok(key) if key == self.root().credential.access_key => Err(Error::exists("The root key", &name)),
                Ok(_) => {
                    let (policy, name) = (Some(policy.clone()), Some(display_name.clone()));
                    KeyChange { policy, name, description: Some(description.clone()), ..KeyChange::default() }
                        .check(self.documents.now())
                }
                Err(error) => Err(Error::Validation(format!("the {error}"))),
            },
        }
    }
}

/// Returns MinIO's built-in policy `name`. Amazon's are never used, because they may allow more under the same name.
fn builtin(name: &str) -> Option<&'static managed::Builtin> {
    managed::MINIO.iter().find(|builtin| builtin.name == name)
}

/// Returns the ARN of the policy `name`. The account's own policy takes precedence over a built-in one.
pub(crate) fn policy_arn(transaction: &Transaction<'_>, name: &str) -> Result<String> {
    let root = Account::root();
    let own: Option<PolicyRecord> = transaction.find(root.account_id(), &fold(name))?;
    Ok(builtin(name)
        .filter(|_| own.is_none_or(|own| own.name != name))
        .map_or_else(|| arn::of(root.account_id(), "policy", "/", name), managed::arn))
}

fn grants_of(transaction: &Transaction<'_>, policies: &BTreeSet<String>) -> Result<Grants> {
    let attached = policies.iter().map(|name| policy_arn(transaction, name)).collect::<Result<_>>()?;
    Ok(Grants { attached, ..Grants::default() })
}

/// Returns a form of a policy in which formatting and order do not count.
pub(crate) fn canonical(text: &PolicyText) -> (Dialect, Value) {
    (text.dialect, iam::revision::canonical(&parse(text)))
}

pub(crate) fn parse(text: &PolicyText) -> Value {
    serde_json::from_str(&text.document).unwrap_or_else(|_| text.document.as_str().into())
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
        ForeignIdentity::Policy(text) => {
            if !text.dialect.is_amazon() {
                transaction.require_level(version::EXTENDED_LEVEL)?;
            }
            let is_same = |own: &PolicyText| canonical(own) == canonical(text);
            match transaction.find::<PolicyRecord>(account, folded)? {
                Some(own) if own.name == name => {
                    Some(own.versions.get(&own.default).is_some_and(|it| is_same(&it.text)))
                }
                _ if builtin(name).is_some_and(|builtin| is_same(&builtin.text())) => Some(true),
                in_other_case => in_other_case.map(|_| false),
            }
        }
        ForeignIdentity::Group(policies, status) => {
            let grants = grants_of(transaction, policies)?;
            transaction
                .find(account, folded)?
                .map(|own: GroupRecord| own.name == name && own.grants == grants && own.status == *status)
        }
        ForeignIdentity::User { policies, groups, boundary, status } => {
            let grants = grants_of(transaction, policies)?;
            let boundary = boundary.as_deref().map(|name| policy_arn(transaction, name)).transpose()?;
            transaction.find(account, folded)?.map(|own: UserRecord| {
                let has_rights = own.grants == grants && own.boundary == boundary && own.status == *status;
                own.name == name && has_rights && own.groups == groups.iter().map(|group| fold(group)).collect()
            })
        }
        ForeignIdentity::Key { user, secret_key, active, expires, policy, display_name, description } => {
            let is_same = |key: &KeyRecord| {
                let secret = access_key::open(seals, key).and_then(|secret| SecretKey::parse_passphrase(&secret).ok());
                key.id == name
                    && (key.active, key.expires) == (*active, *expires)
                    && secret.as_ref() == Some(secret_key)
                    && key.policy.as_ref().map(canonical) == policy.as_ref().map(canonical)
                    && (&key.name, &key.description) == (display_name, description)
            };
            let has_key =
                match Holder::load(transaction, &KeyHolder { account: account.to_owned(), user: user.clone() }) {
                    Err(Error::NoSuchEntity { .. }) => false,
                    holder => holder?.keys().iter().any(is_same),
                };
            let owner: Option<KeyOwner> = transaction.read(&KeyOwner::document_name(name))?;
            owner.map(|_| has_key)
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
    transaction.quotas = Quotas::Minio;
    let (kind, policies) = match identity {
        ForeignIdentity::Policy(text) => {
            return policy::set_document(transaction, account, name, id, VersionRecord { created, text });
        }
        ForeignIdentity::Key { user, active, expires, policy, display_name, description, secret_key: _ } => {
            let (id, sealed) = (name.to_owned(), id);
            let record = KeyRecord { id, sealed, active, created, expires, policy, name: display_name, description };
            return access_key::add(transaction, &KeyHolder { account: account.to_owned(), user }, &record).map(drop);
        }
        ForeignIdentity::Group(policies, status) => {
            let record = GroupRecord { status, ..GroupRecord::new(name.to_owned(), id, created) };
            holder::add(transaction, account, &record)?;
            (HolderKind::Group, policies)
        }
        ForeignIdentity::User { policies, groups: joined, boundary: limit, status } => {
            let (mut boundary, limit) = (None, limit.map(|name| policy_arn(transaction, &name)).transpose()?);
            grants::set_boundary(transaction, account, &mut boundary, limit.as_deref())?;
            let record = UserRecord { boundary, status, ..UserRecord::new(name.to_owned(), id, created) };
            holder::add(transaction, account, &record)?;
            joined.iter().try_for_each(|group| group::add(transaction, account, group, name))?;
            (HolderKind::User, policies)
        }
    };
    let (holder, arns) = ((kind, name.to_owned()), grants_of(transaction, &policies)?.attached);
    arns.iter().try_for_each(|arn| grants::attach(transaction, account, &holder, arn))
}
