//! [`Directory`]: identities of the whole cluster, as this node sees them.

use std::collections::BTreeMap;
use std::sync::Arc;

use env::{Env, UnixMillis};
use iam::{AccessKey, Account, Credential, Policy, PolicyLimit, Principal, SecretKey, Session};
use meta::{Consensus, InMemory, View};

use crate::account::Accounts;
use crate::cache::Cache;
use crate::documents::Documents;
use crate::error::{Error, LookUpError, Result};
use crate::external;
use crate::known::{EffectivePolicies, Known};
use crate::last_use::Uses;
use crate::policy::Policies;
use crate::provider::Providers;
use crate::record::{Grants, GroupRecord, KeyOwner, KeyRecord, PolicyRecord, RoleRecord, UserRecord};
use crate::role::Roles;
use crate::root_secret::session_binding;
use crate::seal::Seals;
use crate::session::{SessionRecord, Subject};
use crate::transaction::Transaction;
use crate::user::Users;
use crate::{access_key, account, policy, session};

/// Whose an access key is.
pub struct Found {
    /// Its holder.
    pub known: Arc<Known>,
    /// Index of the state that says so, which was read for it; `None` where there was no need to.
    pub found_at: Option<u64>,
}

/// Answers for requests: whose an access key is, what its holder may do, when it was last used. Makes temporary keys.
///
/// Its parts, [`Directory::users`] and the like, do everything else: they tell what there is, and change it.
pub struct Directory {
    pub(crate) documents: Documents,
    pub(crate) uses: Uses,
    cache: Cache,
}

impl Directory {
    /// The directory whose secrets `root` has sealed, or `previous`: then they are sealed anew.
    ///
    /// # Errors
    ///
    /// [`Error::OtherRootSecret`] when neither has; [`Error::Meta`].
    pub async fn open(
        env: Env,
        consensus: Arc<dyn Consensus>,
        root: Credential,
        previous: Option<&SecretKey>,
    ) -> Result<Self> {
        let documents = Documents::open(env, consensus, root, previous).await?;
        Ok(Self { documents, uses: Uses::default(), cache: Cache::default() })
    }

    /// Where accounts are found and changed.
    pub fn accounts(&self) -> Accounts<'_> {
        Accounts { documents: &self.documents }
    }

    /// Where users, their groups, and access keys are found and changed.
    pub fn users(&self) -> Users<'_> {
        Users { documents: &self.documents }
    }

    /// Where roles are found and changed.
    pub fn roles(&self) -> Roles<'_> {
        Roles { documents: &self.documents }
    }

    /// Where managed policies are found and changed, and the policies that users, groups and roles have.
    pub fn policies(&self) -> Policies<'_> {
        Policies { documents: &self.documents }
    }

    /// Where identity providers are found and changed.
    pub fn providers(&self) -> Providers<'_> {
        Providers { documents: &self.documents }
    }

    /// The root user of the cluster's own account.
    pub fn root(&self) -> Arc<Known> {
        self.documents.root()
    }

    /// The access key of [`Directory::root`].
    pub fn root_key(&self) -> &AccessKey {
        &self.documents.root_key
    }

    /// Whose access key it is, with everything that decides what it may. A temporary one counts only with its token.
    ///
    /// Access keys are public, so the look-up need not run in constant time; comparing what a secret signs must.
    ///
    /// # Errors
    ///
    /// [`LookUpError`] says what the client can do.
    pub async fn find(&self, access_key: &str, token: Option<&str>) -> std::result::Result<Found, LookUpError> {
        if access_key == self.documents.root_key.as_str() {
            let found = Found { known: self.documents.root(), found_at: None };
            return if token.is_none() { Ok(found) } else { Err(LookUpError::BadToken) };
        }
        let reading = self.documents.consensus.read().await?;
        let found_at = Some(reading.index);
        let stamp = match Transaction::new(&InMemory(reading.view.as_ref())).stamp() {
            Err(Error::Meta(meta::Error::NotInMemory)) => None,
            stamp => Some(stamp?),
        };
        let cached = stamp.and_then(|stamp| self.cache.find(stamp, access_key, token));
        let known = match cached {
            Some(known) => known,
            None => self.load(reading.view, access_key, token).await?,
        };
        // A rotation does not invalidate the cache, so each request compares the binding.
        let is_outdated = |binding: &String| *binding != session_binding(&self.documents.root().credential.secret_key);
        if known.root_binding.as_ref().is_some_and(is_outdated) {
            return Err(LookUpError::BadToken);
        }
        match known.expires {
            Some(expires) if expires <= self.documents.env.clock.now() => {
                Err(if known.temporary { LookUpError::Expired } else { LookUpError::UnknownKey })
            }
            _ => Ok(Found { known, found_at }),
        }
    }

    async fn load(
        &self,
        view: Arc<dyn View>,
        access_key: &str,
        token: Option<&str>,
    ) -> std::result::Result<Arc<Known>, LookUpError> {
        // Somebody must have sealed something before there can be a key or a session.
        let seals = match self.documents.seals_of(view.clone()).await? {
            Some(seals) => seals,
            None if token.is_some() => return Err(LookUpError::BadToken),
            None => return Err(LookUpError::UnknownKey),
        };
        let (own_key, own_token) = (access_key.to_owned(), token.map(str::to_owned));
        let (stamp, known) = self
            .documents
            .env
            .blocking(move || {
                let transaction = Transaction::new(view.as_ref());
                let known = match own_token {
                    Some(token) => load_session(&transaction, &seals, &own_key, &token)?,
                    None => load_key(&transaction, &seals, &own_key)?,
                };
                Ok::<_, LookUpError>((transaction.stamp()?, Arc::new(known)))
            })
            .await?;
        self.cache.keep(stamp, access_key, token, known.clone());
        Ok(known)
    }
}

/// The holder of a lasting key.
fn load_key(transaction: &Transaction<'_>, seals: &Seals, access_key: &str) -> std::result::Result<Known, LookUpError> {
    let Ok(parsed) = AccessKey::parse(access_key) else { return Err(LookUpError::UnknownKey) };
    let owner: KeyOwner = transaction.read(&KeyOwner::document_name(access_key))?.ok_or(LookUpError::UnknownKey)?;
    let account = account::load(transaction, &owner.account)?.ok_or(LookUpError::UnknownKey)?;
    let named = account::account_of(&account);
    let (keys, principal, policies) = match &owner.user {
        None => (account.keys, Principal::root(&named), EffectivePolicies::default()),
        Some(user) => {
            let user: UserRecord = transaction.find(&owner.account, user)?.ok_or(LookUpError::UnknownKey)?;
            let (principal, policies) = user_of(transaction, &named, &user)?;
            (user.keys, principal, policies)
        }
    };
    let key = keys.into_iter().find(|key| key.id == access_key && key.active).ok_or(LookUpError::UnknownKey)?;
    let secret_key = open_secret(seals, &key)?;
    let credential = Credential { access_key: parsed, secret_key, account: named };
    Ok(Known::lasting(credential, principal, policies, key.expires.map(UnixMillis)))
}

fn open_secret(seals: &Seals, key: &KeyRecord) -> Result<SecretKey> {
    let damaged = || Error::Damaged { name: KeyOwner::document_name(&key.id) };
    let opened = access_key::open(seals, key).ok_or_else(damaged)?;
    SecretKey::parse(&opened).map_err(|_| damaged())
}

/// The holder of a temporary key.
fn load_session(
    transaction: &Transaction<'_>,
    seals: &Seals,
    access_key: &str,
    token: &str,
) -> std::result::Result<Known, LookUpError> {
    let record = session::open(seals, access_key, token).ok_or(LookUpError::BadToken)?;
    let SessionRecord { account, issued, expires, .. } = &record;
    let account = account::load(transaction, account)?.ok_or(LookUpError::BadToken)?;
    let named = account::account_of(&account);
    let (principal, mut policies) = match &record.subject {
        Subject::Root => (Principal::root(&named), EffectivePolicies::default()),
        Subject::User { name, id } => {
            let user: Option<UserRecord> = transaction.find(named.account_id(), name)?;
            let user = user.filter(|user| user.id == *id).ok_or(LookUpError::BadToken)?;
            user_of(transaction, &named, &user)?
        }
        Subject::Role { name, id, session_name } => {
            let role: Option<RoleRecord> = transaction.find(named.account_id(), name)?;
            let role = role.filter(|role| role.id == *id).ok_or(LookUpError::BadToken)?;
            role_of(transaction, &named, &role, session_name, &record)?
        }
        Subject::Policy { name, id } => {
            let policy: Option<PolicyRecord> = transaction.find(named.account_id(), name)?;
            let policy = policy.filter(|policy| policy.id == *id).ok_or(LookUpError::BadToken)?;
            let arn = crate::arn::of(named.account_id(), "policy", &policy.path, &policy.name);
            let granted = vec![managed(transaction, &named, &arn)?];
            let principal = Principal::federated_user(&named, &policy.name);
            (principal, EffectivePolicies { granted, ..EffectivePolicies::default() })
        }
        Subject::External { name, policies } => external_of(transaction, &named, name, policies)?,
    };
    policies.session = session_policies(transaction, &record)?;
    let session = Session {
        token_issued: i64::try_from(*issued).ok(),
        multi_factor_age: None,
        source_identity: record.source_identity.clone(),
        federated_provider: record.provider.clone(),
    };
    let parsed = AccessKey::parse(access_key).map_err(|_| LookUpError::BadToken)?;
    let secret_key = SecretKey::parse(&record.secret).map_err(|_| LookUpError::BadToken)?;
    let credential = Credential { access_key: parsed, secret_key, account: named };
    let principal = principal.with_session(session);
    let expires = Some(UnixMillis(*expires));
    let (external, transitive_tags) = (matches!(record.subject, Subject::External { .. }), record.transitive_tags());
    let root_binding = record.root_binding;
    Ok(Known { credential, principal, policies, expires, temporary: true, external, transitive_tags, root_binding })
}

/// A user of a provider or a directory. The session ends with any of its policies: that one might have denied.
fn external_of(
    transaction: &Transaction<'_>,
    account: &Account,
    name: &str,
    policies: &BTreeMap<String, String>,
) -> std::result::Result<(Principal, EffectivePolicies), LookUpError> {
    let mut granted = Vec::new();
    for (policy, id) in policies {
        let found = external::find(transaction, account.account_id(), policy)?.filter(|found| found.id == *id);
        granted.push(managed(transaction, account, &found.ok_or(LookUpError::BadToken)?.arn)?);
    }
    Ok((Principal::federated_user(account, name), EffectivePolicies { granted, ..EffectivePolicies::default() }))
}

/// A user as policies see it, and what its account says about it.
fn user_of(
    transaction: &Transaction<'_>,
    account: &Account,
    user: &UserRecord,
) -> Result<(Principal, EffectivePolicies)> {
    let mut granted = Vec::new();
    compile(transaction, account, &user.grants, PolicyLimit::InUser, &mut granted)?;
    for group in &user.groups {
        if let Some(group) = transaction.find::<GroupRecord>(account.account_id(), group)? {
            compile(transaction, account, &group.grants, PolicyLimit::InGroup, &mut granted)?;
        }
    }
    let boundary = boundary(transaction, account, user.boundary.as_deref())?;
    let principal = Principal::user(account, &user.path, &user.name, &user.id).with_tags(user.tags.clone());
    Ok((principal, EffectivePolicies { granted, boundary, session: None }))
}

/// A session of a role as policies see it, and what the role's account says about the role.
fn role_of(
    transaction: &Transaction<'_>,
    account: &Account,
    role: &RoleRecord,
    session_name: &str,
    record: &SessionRecord,
) -> Result<(Principal, EffectivePolicies)> {
    let mut granted = Vec::new();
    compile(transaction, account, &role.grants, PolicyLimit::InRole, &mut granted)?;
    let boundary = boundary(transaction, account, role.boundary.as_deref())?;
    let arn = crate::arn::of(account.account_id(), "role", &role.path, &role.name);
    // Tags of the session win over those of the role, whatever their letter case.
    let mut tags = record.tags.clone();
    let given = |name: &String| record.tags.keys().any(|own| own.eq_ignore_ascii_case(name));
    tags.extend(role.tags.iter().filter(|(name, _)| !given(name)).map(|(name, value)| (name.clone(), value.clone())));
    let principal = Principal::assumed_role(account, &arn, &role.id, session_name).with_tags(tags);
    Ok((principal, EffectivePolicies { granted, boundary, session: None }))
}

/// Reads the policies of a user, group or role. One that cannot be read lets nobody do anything: it might deny.
fn compile(
    transaction: &Transaction<'_>,
    account: &Account,
    grants: &Grants,
    limit: PolicyLimit,
    granted: &mut Vec<Arc<Policy>>,
) -> Result<()> {
    for document in grants.inline.values() {
        granted.push(Arc::new(Policy::of_identity(document, limit)?));
    }
    for arn in &grants.attached {
        granted.push(managed(transaction, account, arn)?);
    }
    Ok(())
}

fn managed(transaction: &Transaction<'_>, account: &Account, arn: &str) -> Result<Arc<Policy>> {
    let document = policy::effective_document(transaction, account.account_id(), arn)?;
    let document = document.ok_or_else(|| Error::Damaged { name: arn.to_owned() })?;
    Ok(Arc::new(Policy::of_identity(&document, PolicyLimit::Managed)?))
}

fn boundary(transaction: &Transaction<'_>, account: &Account, arn: Option<&str>) -> Result<Option<Arc<Policy>>> {
    arn.map(|arn| managed(transaction, account, arn)).transpose()
}

/// The policies that came with a session, if any did. One that is gone meanwhile allows nothing.
fn session_policies(transaction: &Transaction<'_>, record: &SessionRecord) -> Result<Option<Vec<Arc<Policy>>>> {
    if record.policy.is_none() && record.policy_arns.is_empty() {
        return Ok(None);
    }
    let mut policies = Vec::new();
    if let Some(document) = &record.policy {
        policies.push(Arc::new(Policy::of_identity(document, PolicyLimit::Session)?));
    }
    for arn in &record.policy_arns {
        if let Some(document) = policy::effective_document(transaction, &record.account, arn)? {
            policies.push(Arc::new(Policy::of_identity(&document, PolicyLimit::Managed)?));
        }
    }
    Ok(Some(policies))
}
