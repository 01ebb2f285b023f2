//! Applies the identities of a provisioning plan. Each entry changes atomically with its record.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use iam::{AccessKey, Account, SecretKey};

use crate::dialect::{Dialect, PolicyText};
use crate::directory::Directory;
use crate::error::{Error, Result};
use crate::grants::{self, HolderKind};
use crate::name::{self, fold};
use crate::provision_grant::{Grant, key_owner, owner_prefix, predecessor};
use crate::provision_state::{Applier, ProvisionState, Verdict};
use crate::record::{GroupRecord, KeyOwner, KeyRecord, PolicyRecord, UserRecord, VersionRecord};
use crate::seal::Seals;
use crate::transaction::{Quotas, Transaction};
use crate::{access_key, arn, group, holder, managed, policy};

/// The placeholder digest for provisioning entries that have no value and only need to exist.
const THERE: &str = "there";

/// The number of entries after which a transaction takes no further [`Subject`].
const BATCH: usize = 256;

/// The identities that a provisioning file declares.
#[derive(Clone, Debug, Default)]
pub struct PlannedIdentities {
    /// The entries. A user or group precedes its grants.
    pub entries: Vec<NewIdentity>,
    /// The dialect of the file. MinIO's dialect also selects the higher quotas for identities from MinIO.
    pub dialect: Dialect,
}

/// An identity to provision in the cluster's own account.
#[derive(Clone, Debug)]
pub enum NewIdentity {
    /// A managed policy.
    Policy {
        /// The policy name.
        name: String,
        /// The policy document.
        text: PolicyText,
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
            Self::Policy { name, text } => {
                name::check("policyName", name, policy::NAME_LENGTH_MAX)?;
                text.compile().map(drop)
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

    /// Returns the names of all built-in policies, in both dialects.
    pub fn attachable_policies() -> impl Iterator<Item = &'static str> {
        managed::all().map(|builtin| builtin.name)
    }

    /// Returns the names of the built-in policies that a plan cannot redefine.
    pub fn builtin_policies() -> impl Iterator<Item = &'static str> {
        managed::AMAZON.iter().filter(|builtin| !builtin.is_extended()).map(|builtin| builtin.name)
    }

    /// Returns the key that identifies this provisioning entry in the provisioning state.
    pub fn entry(&self) -> String {
        match self {
            Self::Policy { name, .. } => format!("policy {}", fold(name)),
            Self::Group(name) => format!("group {}", fold(name)),
            Self::User(name) => format!("user {}", fold(name)),
            Self::Key { access_key, .. } => Grant::Key(access_key.to_string()).entry(),
            Self::Member { user, group } => Grant::Member { user: user.clone(), group: group.clone() }.entry(),
            Self::Attached { holder, policy } => {
                Grant::Attached { holder: holder.clone(), policy: policy.clone() }.entry()
            }
        }
    }

    fn subject(&self) -> Subject {
        match self {
            Self::Policy { name, .. } => Subject::Policy(fold(name)),
            Self::Group(name) => Subject::Group(fold(name)),
            Self::User(user) | Self::Key { user, .. } | Self::Member { user, .. } => Subject::User(fold(user)),
            Self::Attached { holder, .. } => Subject::of_holder(holder),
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

/// The owner of entries, in dependency order. Its entries change in one transaction, so that no request sees a user
/// between two policies that both deny it.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Subject {
    DroppedKey(String),
    Policy(String),
    Group(String),
    User(String),
}

impl Subject {
    fn of_holder((kind, name): &(HolderKind, String)) -> Self {
        if *kind == HolderKind::Group { Self::Group(fold(name)) } else { Self::User(fold(name)) }
    }

    fn of_dropped(grant: &Grant) -> Self {
        match grant {
            Grant::Key(id) => Self::DroppedKey(id.clone()),
            Grant::Member { user, .. } => Self::User(fold(user)),
            Grant::Attached { holder, .. } => Self::of_holder(holder),
        }
    }
}

/// The work of one transaction. Revocations come first, because they free quota.
#[derive(Default)]
struct Batch {
    dropped: Vec<Grant>,
    declared: Vec<Prepared>,
}

impl Batch {
    /// Returns whether the plan still names the user or group of a dropped grant.
    fn names_holder_of(&self, grant: &Grant) -> bool {
        let subject = Subject::of_dropped(grant);
        self.declared.iter().any(|prepared| prepared.wanted.subject() == subject)
    }
}

/// The messages of a transaction for the operator.
#[derive(Default)]
struct Report {
    revoked: Vec<Grant>,
    warnings: Vec<String>,
}

/// The current state in the store of an entry of the provisioning plan.
pub(crate) enum Found {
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
pub(crate) struct Prepared {
    pub(crate) wanted: NewIdentity,
    /// The digest of the requested value.
    pub(crate) value: String,
    id: String,
    pub(crate) now: u64,
    key: Option<(KeyRecord, Arc<Seals>)>,
}

impl Directory {
    /// Applies the identities of a provisioning file, and revokes the grants that it has dropped. Returns a message
    /// with the reason for each skipped entry. The call is idempotent.
    ///
    /// # Errors
    ///
    /// [`Error::Contended`], [`Error::Damaged`], [`Error::Meta`].
    pub async fn provision(&self, planned: &PlannedIdentities, by: &Applier) -> Result<Vec<String>> {
        let mut subjects = BTreeMap::<Subject, Batch>::new();
        let entries = planned.entries.clone();
        for grant in self.documents.view(move |transaction| undeclared(transaction, &entries)).await? {
            subjects.entry(Subject::of_dropped(&grant)).or_default().dropped.push(grant);
        }
        for wanted in &planned.entries {
            let prepared = self.prepare(wanted).await?;
            let declared = &mut subjects.entry(wanted.subject()).or_default().declared;
            // Two names that differ in letter case denote one policy, and the later document counts.
            declared.retain(|earlier| !matches!(earlier.wanted, NewIdentity::Policy { .. }));
            declared.push(prepared);
        }
        let (mut left, mut batch) = (Vec::new(), Batch::default());
        while let Some((_, next)) = subjects.pop_first() {
            batch.dropped.extend(next.dropped);
            batch.declared.extend(next.declared);
            if subjects.is_empty() || BATCH <= batch.dropped.len() + batch.declared.len() {
                left.extend(self.provision_batch(std::mem::take(&mut batch), planned.dialect, by.clone()).await?);
            }
        }
        Ok(left)
    }

    async fn provision_batch(&self, batch: Batch, dialect: Dialect, by: Applier) -> Result<Vec<String>> {
        let drops_key = batch.dropped.iter().any(|grant| matches!(grant, Grant::Key(_)));
        let seals = if drops_key { Some(self.documents.seals().await?) } else { None };
        let change = move |transaction: &mut Transaction<'_>| {
            transaction.quotas = if dialect.is_amazon() { Quotas::Amazon } else { Quotas::Minio };
            let mut report = Report::default();
            for prepared in batch.declared.iter().filter(|_| !dialect.is_amazon()) {
                report.warnings.extend(convert(transaction, &by, &prepared.wanted)?);
            }
            for grant in &batch.dropped {
                take_back(transaction, &by, grant, batch.names_holder_of(grant), seals.as_deref(), &mut report)?;
            }
            for prepared in &batch.declared {
                report.warnings.extend(give(transaction, &by, prepared)?);
            }
            Ok(report)
        };
        let report = self.documents.change(change).await?;
        for grant in report.revoked {
            tracing::info!("{grant} was revoked: the provisioning plan no longer has it");
        }
        Ok(report.warnings)
    }

    async fn prepare(&self, wanted: &NewIdentity) -> Result<Prepared> {
        let seals = if matches!(wanted, NewIdentity::Key { .. }) { Some(self.documents.seals().await?) } else { None };
        Ok(self.prepare_with(wanted, seals.as_ref()))
    }

    /// Prepares an entry. A key needs `seals`.
    pub(crate) fn prepare_with(&self, wanted: &NewIdentity, seals: Option<&Arc<Seals>>) -> Prepared {
        let (documents, now) = (&self.documents, self.documents.now());
        let (prefix, value, key) = match wanted {
            NewIdentity::Policy { text, .. } => ("ANPA", policy_value(text), None),
            NewIdentity::Group(_) => ("AGPA", THERE.to_owned(), None),
            NewIdentity::Key { user, access_key, secret_key } => {
                let (seals, id) = (seals.expect("a key is prepared with seals").clone(), access_key.as_str());
                let record = access_key::seal(&seals, documents.env.entropy.as_ref(), id, secret_key.expose(), now);
                ("", key_value(&seals, user, &record), Some((record, seals)))
            }
            _ => ("AIDA", THERE.to_owned(), None),
        };
        Prepared { wanted: wanted.clone(), value, id: documents.random_id(prefix), now, key }
    }
}

fn policy_value(text: &PolicyText) -> String {
    let mark = if text.dialect.is_amazon() { "" } else { "minio " };
    ProvisionState::digest(&format!("{mark}{}", text.document))
}

fn key_value(seals: &Seals, user: &str, key: &KeyRecord) -> String {
    owner_prefix(user) + &seals.provisioned_digest(&key.id, &access_key::open(seals, key).unwrap_or_default())
}

/// Lists the grants that an earlier plan may have declared, and that `entries` lacks.
fn undeclared(transaction: &Transaction<'_>, entries: &[NewIdentity]) -> Result<Vec<Grant>> {
    let (account, mut grants) = (Account::root(), Vec::new());
    transaction.scan(ProvisionState::PREFIX, None, |_, state: ProvisionState| {
        grants.extend(state.latest().and(state.entry.as_deref()).and_then(Grant::parse));
        true
    })?;
    // The records of release 0.7 do not name their entries. They are found through the users and groups of the plan.
    for entry in entries {
        let current = match entry {
            NewIdentity::User(name) => transaction.find(account.account_id(), &fold(name))?.map(Grant::of_user),
            NewIdentity::Group(name) => transaction.find(account.account_id(), &fold(name))?.map(Grant::of_group),
            _ => None,
        };
        grants.extend(current.unwrap_or_default());
    }
    let mut seen: BTreeSet<_> = entries.iter().map(NewIdentity::entry).collect();
    grants.retain(|grant| seen.insert(grant.entry()));
    Ok(grants)
}

/// Lets a new attachment continue the history of its [`predecessor`]. An attached predecessor becomes revocable. A
/// manually detached one keeps the new policy detached too, and the returned message says so.
fn convert(transaction: &mut Transaction<'_>, by: &Applier, wanted: &NewIdentity) -> Result<Option<String>> {
    let NewIdentity::Attached { holder, policy } = wanted else { return Ok(None) };
    let Some(policy) = predecessor(policy) else { return Ok(None) };
    let earlier = Grant::Attached { holder: holder.clone(), policy: policy.clone() };
    let [old, new] = [earlier.entry(), wanted.entry()].map(|entry| ProvisionState::document_name(&entry));
    let mut state: ProvisionState = transaction.read(&old)?.unwrap_or_default();
    if state.latest().is_none() || transaction.read::<ProvisionState>(&new)?.is_some() {
        return Ok(None);
    }
    state.holders.insert(by.node);
    let is_attached = grants::is_attached(transaction, Account::root().account_id(), holder, &policy)? == Some(true);
    transaction.write(if is_attached { old } else { new }, &state);
    Ok((!is_attached).then(|| format!("{} was not attached: {policy} was detached outside the plan", wanted.title())))
}

/// Revokes a grant that the plan lacks, if that is due. A key needs `seals`.
fn take_back(
    transaction: &mut Transaction<'_>,
    by: &Applier,
    grant: &Grant,
    is_holder_named: bool,
    seals: Option<&Seals>,
    report: &mut Report,
) -> Result<()> {
    let (root, name) = (Account::root(), ProvisionState::document_name(&grant.entry()));
    let account = root.account_id();
    let mut state: ProvisionState = transaction.read(&name)?.unwrap_or_default();
    let mut keep = |reason: &str| report.warnings.push(format!("{grant} was not revoked: {reason}"));
    match state.declare(by, ProvisionState::DROPPED) {
        Verdict::Unchanged => return Ok(()),
        Verdict::Inherited => {
            keep(ProvisionState::INHERITED);
            return Ok(());
        }
        Verdict::Deferred(reason) => keep(&reason),
        Verdict::Due if !is_holder_named && grant.denies(transaction, account)? => {
            keep("it carries a Deny statement: remove it manually, or name its holder in the plan without it");
        }
        Verdict::Due => {
            let is_intact = match (grant, seals) {
                (Grant::Key(id), Some(seals)) => key_owner(transaction, account, id)?.is_some_and(|user| {
                    let key = user.keys.iter().find(|key| key.id == *id);
                    let key = key.filter(|key| key.active && key.expires.is_none() && key.policy.is_none());
                    key.map(|key| key_value(seals, &user.name, key)).as_deref() == state.latest()
                }),
                _ => true,
            };
            let existed = grant.revoke(transaction, account, &state)?;
            report.revoked.extend(existed.then(|| grant.clone()));
            if !(existed && is_intact) {
                state.advance(by, ProvisionState::MANUAL);
            }
            state.advance(by, ProvisionState::DROPPED);
        }
    }
    transaction.write(name, &ProvisionState { entry: Some(grant.entry()), ..state });
    Ok(())
}

/// Applies the value of a provisioning entry, if that is due. Returns a message if the operator should know why it was
/// not applied.
fn give(transaction: &mut Transaction<'_>, by: &Applier, prepared: &Prepared) -> Result<Option<String>> {
    let Prepared { wanted, value, .. } = prepared;
    let name = ProvisionState::document_name(&wanted.entry());
    let stored: ProvisionState = transaction.read(&name)?.unwrap_or_default();
    let mut state = ProvisionState { entry: Some(wanted.entry()), ..stored.clone() };
    let left = match state.declare(by, value) {
        Verdict::Unchanged => None,
        Verdict::Deferred(reason) => Some(format!("was not set: {reason}")),
        Verdict::Inherited if !matches!(find(transaction, Account::root().account_id(), prepared)?, Found::Value(it) if it == *value) => {
            Some(format!("was not set: {}", ProvisionState::INHERITED))
        }
        Verdict::Due | Verdict::Inherited => match apply(transaction, &mut state, prepared) {
            Err(error @ (Error::Damaged { .. } | Error::Meta(_))) => return Err(error),
            // A rejected value is not recorded as provisioned, so the next server start retries it.
            Err(refused) => return Ok(Some(format!("{} was not created: {refused}", wanted.title()))),
            Ok(left) => {
                // Release 0.7 ignores a key whose record has this value.
                if prepared.key.is_some() && state.values.is_empty() {
                    state.values.push(THERE.to_owned());
                }
                state.advance(by, value);
                left.map(str::to_owned)
            }
        },
    };
    if state != stored {
        transaction.write(name, &state);
    }
    Ok(left.map(|left| format!("{} {left}", wanted.title())))
}

/// Sets a value that is due, or returns why the entry keeps its state.
fn apply(
    transaction: &mut Transaction<'_>,
    state: &mut ProvisionState,
    prepared: &Prepared,
) -> Result<Option<&'static str>> {
    let account = Account::root();
    let found = match find(transaction, account.account_id(), prepared)? {
        Found::NoHolder => return Ok(Some("was not created: the user or group no longer exists")),
        Found::Value(found) if found == prepared.value => return Ok(None),
        Found::Value(found) => Some(found),
        Found::Nothing => None,
    };
    if state.explains(found.as_deref()) {
        return make(transaction, account.account_id(), prepared).map(|()| None);
    }
    // Release 0.7 recorded no secrets. The plan may still have a leaked secret that an operator has replaced.
    if let (NewIdentity::Key { user, .. }, Some(THERE)) = (&prepared.wanted, state.latest())
        && let Some(found) = found.filter(|found| found.starts_with(&owner_prefix(user)))
    {
        state.values.push(found);
        return Ok(Some("keeps its secret from before the upgrade: change the secret in the plan once more"));
    }
    Ok(Some("was not updated: it was changed outside the plan"))
}

pub(crate) fn find(transaction: &Transaction<'_>, account: &str, prepared: &Prepared) -> Result<Found> {
    let there = |is_there: bool| if is_there { Found::Value(THERE.to_owned()) } else { Found::Nothing };
    Ok(match &prepared.wanted {
        NewIdentity::Policy { name, .. } => {
            let record: Option<PolicyRecord> = transaction.find(account, &fold(name))?;
            let document = record.and_then(|mut record| record.versions.remove(&record.default));
            document.map_or(Found::Nothing, |version| Found::Value(policy_value(&version.text)))
        }
        NewIdentity::Group(name) => there(transaction.find::<GroupRecord>(account, &fold(name))?.is_some()),
        NewIdentity::User(name) => there(transaction.find::<UserRecord>(account, &fold(name))?.is_some()),
        NewIdentity::Key { user, access_key, .. } => {
            let (_, seals) = prepared.key.as_ref().expect("the key was generated during preparation");
            let id = access_key.as_str();
            let value = key_owner(transaction, account, id)?.and_then(|owner| {
                owner.keys.iter().find(|key| key.id == id).map(|key| key_value(seals, &owner.name, key))
            });
            match transaction.read::<KeyOwner>(&KeyOwner::document_name(id))? {
                Some(_) => Found::Value(value.unwrap_or_else(|| "somebody else's".to_owned())),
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

pub(crate) fn make(transaction: &mut Transaction<'_>, account: &str, prepared: &Prepared) -> Result<()> {
    let Prepared { wanted, id, now, key, .. } = prepared;
    let (id, created) = (id.clone(), *now);
    match wanted {
        NewIdentity::Policy { name, text } => {
            policy::set_document(transaction, account, name, id, VersionRecord { created, text: text.clone() })
        }
        NewIdentity::Group(name) => holder::add(transaction, account, &GroupRecord::new(name.clone(), id, created)),
        NewIdentity::User(name) => holder::add(transaction, account, &UserRecord::new(name.clone(), id, created)),
        NewIdentity::Key { user, .. } => {
            let (record, _) = key.as_ref().expect("the key was generated during preparation");
            set_key(transaction, account, user, record)
        }
        NewIdentity::Member { user, group } => group::add(transaction, account, group, user),
        NewIdentity::Attached { holder, policy } => grants::attach(transaction, account, holder, policy),
    }
}

/// Creates an access key, or changes its secret and its user. An existing key keeps its status and its restrictions.
fn set_key(transaction: &mut Transaction<'_>, account: &str, user: &str, record: &KeyRecord) -> Result<()> {
    let target = access_key::KeyHolder { account: account.to_owned(), user: Some(user.to_owned()) };
    let Some(mut owner) = key_owner(transaction, account, &record.id)? else {
        return access_key::add(transaction, &target, record).map(drop);
    };
    let index = owner.keys.iter().position(|key| key.id == record.id);
    let index = index.ok_or_else(|| Error::no_such("Access Key", &record.id))?;
    owner.keys[index].sealed.clone_from(&record.sealed);
    if fold(&owner.name) != fold(user) {
        access_key::add(transaction, &target, &owner.keys.remove(index))?;
    }
    holder::save(transaction, account, &owner);
    Ok(())
}
