//! Idempotent provisioning of identities. The plan is applied at every start, but each identity is created only once.

use std::sync::Arc;

use iam::{AccessKey, Account, Policy, PolicyLimit, SecretKey};

use crate::dialect::PolicyText;
use crate::directory::Directory;
use crate::error::{Error, Result};
use crate::grants::{self, HolderKind};
use crate::name::{self, fold};
use crate::provision_state::ProvisionState;
use crate::record::{GroupRecord, KeyOwner, KeyRecord, PolicyRecord, UserRecord, VersionRecord};
use crate::seal::Seals;
use crate::transaction::Transaction;
use crate::{access_key, arn, group, holder, managed, policy};

/// The placeholder digest for provisioning entries that have no value and only need to exist.
const THERE: &str = "there";

/// Maximum number of provisioning entries per transaction.
const BATCH: usize = 256;

/// An identity to provision in the cluster's own account.
#[derive(Clone, Debug)]
pub enum NewIdentity {
    /// A managed policy.
    Policy {
        /// The policy name.
        name: String,
        /// The policy document.
        document: String,
    },
    /// A group.
    Group(String),
    /// A user.
    User(String),
    /// An access key of a user.
    Key {
        /// The name of the user who owns the access key.
        user: String,
        /// The access key ID.
        access_key: AccessKey,
        /// The secret access key.
        secret_key: SecretKey,
    },
    /// A group membership.
    Member {
        /// The user name.
        user: String,
        /// The group name.
        group: String,
    },
    /// The attachment of a managed policy to an entity.
    Attached {
        /// The kind and name of the entity that the policy is attached to.
        holder: (HolderKind, String),
        /// The ARN of the policy.
        policy: String,
    },
}

impl NewIdentity {
    /// Validates the name and the policy document of an identity to provision, without reading the store.
    ///
    /// # Errors
    ///
    /// [`Error::Validation`], [`Error::MalformedPolicy`].
    pub fn check(&self) -> Result<()> {
        match self {
            Self::Policy { name, document } => {
                name::check("policyName", name, policy::NAME_LENGTH_MAX)?;
                Policy::of_identity(document, PolicyLimit::Managed).map(drop).map_err(Error::from)
            }
            Self::Group(name) => name::check("groupName", name, group::NAME_LENGTH_MAX),
            Self::User(name) => name::check("userName", name, crate::user::NAME_LENGTH_MAX),
            Self::Key { .. } | Self::Member { .. } | Self::Attached { .. } => Ok(()),
        }
    }

    /// Returns the ARN of the managed policy `name`. [`Self::builtin_policies`] take precedence over the account's own.
    pub fn policy_arn(name: &str) -> String {
        let builtin = managed::AMAZON.iter().find(|builtin| builtin.name == name && !builtin.is_extended());
        let own = || arn::of(Account::root().account_id(), "policy", "/", name);
        builtin.map_or_else(own, managed::arn)
    }

    /// Returns the ARN of the built-in policy `name`, if a plan may also define a policy of that name itself.
    pub fn redefinable_policy_arn(name: &str) -> Option<String> {
        managed::named(name).filter(|builtin| builtin.is_extended()).map(managed::arn)
    }

    /// Returns the names of the built-in policies that a plan cannot redefine.
    pub fn builtin_policies() -> impl Iterator<Item = &'static str> {
        managed::AMAZON.iter().filter(|builtin| !builtin.is_extended()).map(|builtin| builtin.name)
    }

    /// Returns the key that identifies this provisioning entry in the provisioning state.
    fn entry(&self) -> String {
        match self {
            Self::Policy { name, .. } => format!("policy {}", fold(name)),
            Self::Group(name) => format!("group {}", fold(name)),
            Self::User(name) => format!("user {}", fold(name)),
            Self::Key { access_key, .. } => format!("key {access_key}"),
            Self::Member { user, group } => format!("member {} {}", fold(user), fold(group)),
            Self::Attached { holder: (kind, name), policy } => {
                let kind = if *kind == HolderKind::Group { "group" } else { "user" };
                format!("attached {kind} {} {policy}", fold(name))
            }
        }
    }

    /// Returns the digest of the value that the provisioning plan requests for this entry.
    fn value(&self) -> String {
        match self {
            Self::Policy { document, .. } => ProvisionState::digest(document),
            _ => THERE.to_owned(),
        }
    }

    /// Describes the provisioning entry for messages to the operator.
    fn title(&self) -> String {
        match self {
            Self::Policy { name, .. } => format!("the policy {name}"),
            Self::Group(name) => format!("the group {name}"),
            Self::User(name) => format!("the user {name}"),
            Self::Key { user, access_key, .. } => format!("the access key {access_key} of the user {user}"),
            Self::Member { user, group } => format!("the user {user} in the group {group}"),
            Self::Attached { holder: (_, name), policy } => format!("the policy {policy} of {name}"),
        }
    }
}

/// The current state in the store of an entry of the provisioning plan.
enum Found {
    /// The user or group that the provisioning entry belongs to does not exist.
    NoHolder,
    /// The entry of the provisioning plan does not exist in the store.
    Nothing,
    /// The entry of the provisioning plan exists in the store, and its value has this digest.
    Value(String),
}

/// A provisioning entry with its random and time-dependent values, generated in advance because the transaction may be
/// retried.
#[derive(Clone)]
struct Prepared {
    wanted: NewIdentity,
    id: String,
    now: u64,
    key: Option<(KeyRecord, Arc<Seals>)>,
}

impl Directory {
    /// Creates the identities that have never been provisioned in this store. Returns a message with the reason for
    /// each skipped entry. The call is idempotent.
    ///
    /// # Errors
    ///
    /// [`Error::Contended`], [`Error::Damaged`], [`Error::Meta`].
    pub async fn provision(&self, wanted: Vec<NewIdentity>) -> Result<Vec<String>> {
        let mut left = Vec::new();
        for batch in wanted.chunks(BATCH) {
            let mut prepared = Vec::new();
            for wanted in batch {
                prepared.push(self.prepare(wanted).await?);
            }
            let change = move |transaction: &mut Transaction<'_>| {
                let each = prepared.iter().map(|prepared| give(transaction, prepared));
                Ok(each.collect::<Result<Vec<_>>>()?.into_iter().flatten().collect::<Vec<_>>())
            };
            left.extend(self.documents.change(change).await?);
        }
        Ok(left)
    }

    async fn prepare(&self, wanted: &NewIdentity) -> Result<Prepared> {
        let (documents, now) = (&self.documents, self.documents.now());
        let (prefix, key) = match wanted {
            NewIdentity::Policy { .. } => ("ANPA", None),
            NewIdentity::Group(_) => ("AGPA", None),
            NewIdentity::Key { access_key, secret_key, .. } => {
                let (seals, id) = (documents.seals().await?, access_key.as_str());
                let record = access_key::seal(&seals, documents.env.entropy.as_ref(), id, secret_key.expose(), now);
                ("", Some((record, seals)))
            }
            _ => ("AIDA", None),
        };
        Ok(Prepared { wanted: wanted.clone(), id: documents.random_id(prefix), now, key })
    }
}

/// Applies the value of a provisioning entry, unless that value was provisioned before. Returns a message if the
/// operator should know why it was not applied.
fn give(transaction: &mut Transaction<'_>, prepared: &Prepared) -> Result<Option<String>> {
    let (wanted, account) = (&prepared.wanted, Account::root());
    let (account, title, value) = (account.account_id(), wanted.title(), wanted.value());
    let name = ProvisionState::document_name(&wanted.entry());
    let mut state: ProvisionState = transaction.read(&name)?.unwrap_or_default();
    if state.values.contains(&value) {
        if let Found::Value(found) = find(transaction, account, wanted)?
            && let Some(reason) = state.why_not_reverted(&value, Some(&found))
        {
            return Ok(Some(format!("{title} was not set: {reason}")));
        }
        return other_secret(transaction, account, prepared);
    }
    let left = match find(transaction, account, wanted)? {
        Found::NoHolder => Some(format!("{title} was not created: the user or group no longer exists")),
        Found::Value(found) if found == value => None,
        found => {
            let found = if let Found::Value(found) = found { Some(found) } else { None };
            if found.as_ref() == state.values.last() {
                match make(transaction, account, prepared) {
                    Err(error @ (Error::Damaged { .. } | Error::Meta(_))) => return Err(error),
                    // A rejected value is not recorded as provisioned, so the next server start retries it.
                    Err(refused) => return Ok(Some(format!("{title} was not created: {refused}"))),
                    Ok(()) => None,
                }
            } else {
                Some(format!("{title} was not updated: it was changed outside the plan"))
            }
        }
    };
    state.values.push(value);
    transaction.write(name, &state);
    Ok(left)
}

/// Returns a message if an existing access key's secret differs from the provisioning plan. The secret is not changed.
fn other_secret(transaction: &Transaction<'_>, account: &str, prepared: &Prepared) -> Result<Option<String>> {
    let (NewIdentity::Key { user, access_key, secret_key }, Some((_, seals))) = (&prepared.wanted, &prepared.key)
    else {
        return Ok(None);
    };
    let user: Option<UserRecord> = transaction.find(account, &fold(user))?;
    let key = user.and_then(|user| user.keys.into_iter().find(|key| key.id == access_key.as_str()));
    let secret =
        key.and_then(|key| access_key::open(seals, &key)).and_then(|secret| SecretKey::parse_passphrase(&secret).ok());
    let differs = secret.is_some_and(|secret| secret != *secret_key);
    Ok(differs.then(|| format!("{} keeps its secret: specify a new access key to change it", prepared.wanted.title())))
}

fn find(transaction: &Transaction<'_>, account: &str, wanted: &NewIdentity) -> Result<Found> {
    let there = |is_there: bool| if is_there { Found::Value(THERE.to_owned()) } else { Found::Nothing };
    Ok(match wanted {
        NewIdentity::Policy { name, .. } => {
            let record: Option<PolicyRecord> = transaction.find(account, &fold(name))?;
            let document = record.and_then(|mut record| record.versions.remove(&record.default));
            document.map_or(Found::Nothing, |version| Found::Value(ProvisionState::digest(&version.text.document)))
        }
        NewIdentity::Group(name) => there(transaction.find::<GroupRecord>(account, &fold(name))?.is_some()),
        NewIdentity::User(name) => there(transaction.find::<UserRecord>(account, &fold(name))?.is_some()),
        NewIdentity::Key { user, access_key, .. } => {
            let owner: Option<KeyOwner> = transaction.read(&KeyOwner::document_name(access_key.as_str()))?;
            match owner {
                Some(owner) if owner.account == account && owner.user.as_ref() == Some(&fold(user)) => there(true),
                Some(_) => Found::Value("somebody else's".to_owned()),
                None if transaction.find::<UserRecord>(account, &fold(user))?.is_none() => Found::NoHolder,
                None => Found::Nothing,
            }
        }
        NewIdentity::Member { user, group } => {
            let user: Option<UserRecord> = transaction.find(account, &fold(user))?;
            let group_exists = transaction.find::<GroupRecord>(account, &fold(group))?.is_some();
            let user = user.filter(|_| group_exists);
            user.map_or(Found::NoHolder, |user| there(user.groups.contains(&fold(group))))
        }
        NewIdentity::Attached { holder, policy } => {
            grants::is_attached(transaction, account, holder, policy)?.map_or(Found::NoHolder, there)
        }
    })
}

fn make(transaction: &mut Transaction<'_>, account: &str, prepared: &Prepared) -> Result<()> {
    let Prepared { wanted, id, now, key } = prepared;
    let (id, created) = (id.clone(), *now);
    match wanted {
        NewIdentity::Policy { name, document } => {
            let text = PolicyText::amazon(document.clone());
            policy::set_document(transaction, account, name, id, VersionRecord { created, text })
        }
        NewIdentity::Group(name) => holder::add(transaction, account, &GroupRecord::new(name.clone(), id, created)),
        NewIdentity::User(name) => holder::add(transaction, account, &UserRecord::new(name.clone(), id, created)),
        NewIdentity::Key { user, .. } => {
            let holder = access_key::KeyHolder { account: account.to_owned(), user: Some(user.clone()) };
            let (record, _) = key.as_ref().expect("the key was generated during preparation");
            access_key::add(transaction, &holder, record).map(drop)
        }
        NewIdentity::Member { user, group } => group::add(transaction, account, group, user),
        NewIdentity::Attached { holder, policy } => grants::attach(transaction, account, holder, policy),
    }
}
