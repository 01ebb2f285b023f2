//! [`Directory`]: this node's access to the identities of the cluster.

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
use crate::{access_key, account, minio_session, policy, session};

/// The policy of a member of a disabled group. It is in MinIO's dialect, so that the member gets MinIO's responses.
const DENY_ALL: &str = r#"{"Statement":[{"Sid":"DisabledGroup","Effect":"Deny","Action":"*"}]}"#;

/// The result of an access key lookup.
pub struct Found {
    /// The owner of the access key.
    pub known: Arc<Known>,
    /// The log index of the metadata state that was read, or `None` for the root key, which needs no read.
    pub found_at: Option<u64>,
}

/// Resolves access keys to their owners and policies, tracks their last use, and issues temporary credentials.
///
/// Identities are listed and changed through [`Directory::users`] and the similar accessors.
pub struct Directory {
    pub(crate) documents: Documents,
    pub(crate) uses: Uses,
    cache: Cache,
}

impl Directory {
    /// Opens the identity directory with the root credential. If the sealing key is still wrapped under the `previous`
    /// root secret, it is rewrapped under the current one.
    ///
    /// # Errors
    ///
    /// [`Error::OtherRootSecret`] if neither secret unwraps the sealing key; [`Error::Meta`].
    pub async fn open(
        env: Env,
        consensus: Arc<dyn Consensus>,
        root: Credential,
        previous: Option<&SecretKey>,
    ) -> Result<Self> {
        let documents = Documents::open(env, consensus, root, previous).await?;
        Ok(Self { documents, uses: Uses::default(), cache: Cache::default() })
    }

    /// Returns the operations on accounts.
    pub fn accounts(&self) -> Accounts<'_> {
        Accounts { documents: &self.documents }
    }

    /// Returns the operations on users, groups and access keys.
    pub fn users(&self) -> Users<'_> {
        Users { documents: &self.documents }
    }

    /// Returns the operations on roles.
    pub fn roles(&self) -> Roles<'_> {
        Roles { documents: &self.documents }
    }

    /// Returns the operations on managed policies, inline policies and policy attachments.
    pub fn policies(&self) -> Policies<'_> {
        Policies { documents: &self.documents }
    }

    /// Returns the operations on identity providers.
    pub fn providers(&self) -> Providers<'_> {
        Providers { documents: &self.documents }
    }

    /// Returns the root user of the cluster's own account.
    pub fn root(&self) -> Arc<Known> {
        self.documents.root()
    }

    /// Returns the access key ID of [`Directory::root`].
    pub fn root_key(&self) -> &AccessKey {
        &self.documents.root_key
    }

    /// Looks up the owner of an access key and the policies that apply. A temporary key requires its session token.
    ///
    /// Access key IDs are public, so the lookup need not run in constant time. The comparison of signatures must.
    ///
    /// # Errors
    ///
    /// [`LookUpError`] distinguishes an unknown key, an invalid or expired token, and a failed lookup.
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
        // A rotation of the root secret does not invalidate the cache, so each request checks that a session started
        // with the root secret is bound to the current one.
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
        // No stored access key or session can exist before the sealing key, so without that key the lookup is rejected.
        let seals = match self.documents.seals_of(view.clone()).await? {
            Some(seals) => seals,
            None if token.is_some() => return Err(LookUpError::BadToken),
            None => return Err(LookUpError::UnknownKey),
        };
        let (own_key, own_token) = (access_key.to_owned(), token.map(str::to_owned));
        let root_name = vec![self.documents.root_key.to_string()];
        let (stamp, known) = self
            .documents
            .env
            .blocking(move || {
                let transaction = Transaction::new(view.as_ref());
                let mut known = match own_token {
                    Some(token) => load_session(&transaction, &seals, &own_key, &token)?,
                    None => load_key(&transaction, &seals, &own_key)?,
                };
                // In MinIO's dialect, the root user is named after its access key.
                if known.principal.is_root() && known.credential.account == Account::root() {
                    known.principal =
                        known.principal.with_claim("username", root_name.clone()).with_claim("userid", root_name);
                }
                Ok::<_, LookUpError>((transaction.stamp()?, Arc::new(known)))
            })
            .await?;
        self.cache.keep(stamp, access_key, token, known.clone());
        Ok(known)
    }
}

/// Loads the owner of a long-term access key.
fn load_key(transaction: &Transaction<'_>, seals: &Seals, access_key: &str) -> std::result::Result<Known, LookUpError> {
    let Ok(parsed) = AccessKey::parse(access_key) else { return Err(LookUpError::UnknownKey) };
    let owner: KeyOwner = transaction.read(&KeyOwner::document_name(access_key))?.ok_or(LookUpError::UnknownKey)?;
    let account = account::load(transaction, &owner.account)?.ok_or(LookUpError::UnknownKey)?;
    let named = account::account_of(&account);
    let (keys, principal, mut policies) = match &owner.user {
        None => (account.keys, Principal::root(&named), EffectivePolicies::default()),
        Some(user) => {
            let user: Option<UserRecord> = transaction.find(&owner.account, user)?;
            let user = user.filter(|user| user.status.is_enabled()).ok_or(LookUpError::UnknownKey)?;
            let (principal, policies) = user_of(transaction, &named, &user)?;
            // In MinIO's dialect, each key other than the user's own is a service account.
            let kind = if user.name == access_key { "User" } else { "AssumedRole" };
            (user.keys, principal.with_claim("principaltype", vec![kind.to_owned()]), policies)
        }
    };
    let key = keys.into_iter().find(|key| key.id == access_key && key.active).ok_or(LookUpError::UnknownKey)?;
    if let Some(text) = &key.policy {
        policies.session = Some(vec![Arc::new(text.compile()?)]);
    }
    let secret_key = open_secret(seals, &key)?;
    let credential = Credential { access_key: parsed, secret_key, account: named };
    Ok(Known::lasting(credential, principal, policies, key.expires.map(UnixMillis)))
}

fn open_secret(seals: &Seals, key: &KeyRecord) -> Result<SecretKey> {
    let damaged = || Error::Damaged { name: KeyOwner::document_name(&key.id) };
    let opened = access_key::open(seals, key).ok_or_else(damaged)?;
    SecretKey::parse_passphrase(&opened).map_err(|_| damaged())
}

/// Loads the owner of a temporary access key from its session token.
fn load_session(
    transaction: &Transaction<'_>,
    seals: &Seals,
    access_key: &str,
    token: &str,
) -> std::result::Result<Known, LookUpError> {
    let record = session::open(seals, access_key, token).ok_or(LookUpError::BadToken)?;
    let key_policy = match record.parent_key.as_ref().map(|key| load_key(transaction, seals, key)) {
        Some(Err(LookUpError::UnknownKey)) => return Err(LookUpError::BadToken),
        loaded => loaded.transpose()?.and_then(|parent| parent.policies.session),
    };
    let SessionRecord { account, issued, expires, .. } = &record;
    let account = account::load(transaction, account)?.ok_or(LookUpError::BadToken)?;
    let named = account::account_of(&account);
    let (principal, mut policies) = match &record.subject {
        Subject::Root | Subject::RestrictedRoot => (Principal::root(&named), EffectivePolicies::default()),
        Subject::User { name, id } => {
            let user: Option<UserRecord> = transaction.find(named.account_id(), name)?;
            let user = user.filter(|user| user.id == *id && user.status.is_enabled()).ok_or(LookUpError::BadToken)?;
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
    policies.session = match (key_policy, session_policies(transaction, &record)?) {
        // The key has received its policy after the start of the session. Only one restriction can apply.
        (Some(_), Some(_)) => return Err(LookUpError::BadToken),
        (of_key, own) => of_key.or(own),
    };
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
    let principal = record.claims.iter().fold(principal, |it, (name, values)| it.with_claim(name, values.clone()));
    let expires = Some(UnixMillis(*expires));
    let (external, transitive_tags) = (matches!(record.subject, Subject::External { .. }), record.transitive_tags());
    let (root_binding, origin_key) = (record.root_binding, record.origin_key);
    Ok(Known {
        credential,
        principal,
        policies,
        expires,
        temporary: true,
        external,
        transitive_tags,
        root_binding,
        origin_key,
        table_scope: None,
    })
}

/// Returns the principal and policies of an OIDC or LDAP user. Deleting any of the policies invalidates the session,
/// because that policy may have contained a `Deny`.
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

/// Returns the principal of a user, with the user's policies, group policies and permissions boundary.
fn user_of(
    transaction: &Transaction<'_>,
    account: &Account,
    user: &UserRecord,
) -> Result<(Principal, EffectivePolicies)> {
    let mut granted = Vec::new();
    let in_effect = grants_in_effect(transaction, account.account_id(), user)?;
    if in_effect.is_empty() {
        // Without an explicit deny, a bucket policy could allow requests that the suspended policies deny.
        granted.push(Arc::new(Policy::of_minio(DENY_ALL)?));
    }
    for (grants, limit) in in_effect {
        compile(transaction, account, &grants, limit, &mut granted)?;
    }
    let boundary = boundary(transaction, account, user.boundary.as_deref())?;
    let principal = Principal::user(account, &user.path, &user.name, &user.id).with_tags(user.tags.clone());
    Ok((principal, EffectivePolicies { granted, boundary, session: None }))
}

/// Returns the policies of a user and of its groups. As on MinIO, a member of a disabled group has none at all.
pub(crate) fn grants_in_effect(
    transaction: &Transaction<'_>,
    account: &str,
    user: &UserRecord,
) -> Result<Vec<(Grants, PolicyLimit)>> {
    let mut grants = vec![(user.grants.clone(), PolicyLimit::InUser)];
    for group in &user.groups {
        match transaction.find::<GroupRecord>(account, group)? {
            Some(group) if !group.status.is_enabled() => return Ok(Vec::new()),
            group => grants.extend(group.map(|group| (group.grants, PolicyLimit::InGroup))),
        }
    }
    Ok(grants)
}

/// Returns the principal of a role session, with the role's policies and permissions boundary.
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
    // Session tags override role tags with the same key, ignoring case.
    let mut tags = record.tags.clone();
    let given = |name: &String| record.tags.keys().any(|own| own.eq_ignore_ascii_case(name));
    tags.extend(role.tags.iter().filter(|(name, _)| !given(name)).map(|(name, value)| (name.clone(), value.clone())));
    let principal = Principal::assumed_role(account, &arn, &role.id, session_name).with_tags(tags);
    Ok((principal, EffectivePolicies { granted, boundary, session: None }))
}

/// Parses the policies of a user, group or role into `granted`. An unreadable policy fails the whole lookup, because it
/// may contain a `Deny`.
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
    Ok(Arc::new(document.compile()?))
}

fn boundary(transaction: &Transaction<'_>, account: &Account, arn: Option<&str>) -> Result<Option<Arc<Policy>>> {
    arn.map(|arn| managed(transaction, account, arn)).transpose()
}

/// Returns the session policies, or `None` if the session has none. A managed policy that was deleted allows nothing.
fn session_policies(transaction: &Transaction<'_>, record: &SessionRecord) -> Result<Option<Vec<Arc<Policy>>>> {
    if record.policy.is_none() && record.policy_arns.is_empty() {
        return Ok(None);
    }
    let mut policies = Vec::new();
    if let Some(document) = &record.policy {
        policies.push(Arc::new(minio_session::compile(record, document)?));
    }
    for arn in &record.policy_arns {
        if let Some(document) = policy::effective_document(transaction, &record.account, arn)? {
            policies.push(Arc::new(document.compile()?));
        }
    }
    Ok(Some(policies))
}
