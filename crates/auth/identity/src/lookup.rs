//! [`Lookup`]: resolves an access key or a session from the identity documents.

use std::collections::BTreeMap;
use std::sync::Arc;

use env::UnixMillis;
use iam::condition::NoContext;
use iam::partial::{Scope, may_allow};
use iam::{
    AccessKey, AccessRequest, Account, Action, Credential, Policy, PolicyLimit, Principal, Resource, ResourcePolicies,
    SecretKey, Session,
};
use meta::View;

use crate::cache::{ELEMENT_SIZE, Entry, NO_STAMP};
use crate::compiled::{CompiledPolicies, Grammar, SharedPolicy};
use crate::dialect::PolicyText;
use crate::error::LookUpError::{BadToken, UnknownKey};
use crate::error::{Error, LookUpError};
use crate::known::{EffectivePolicies, Known};
use crate::parent::{Parent, RoleSession};
use crate::record::{Grants, GroupRecord, KeyOwner, KeyRecord, PolicyRecord, RoleRecord, UserRecord};
use crate::seal::Seals;
use crate::session::{SessionRecord, Subject};
use crate::token_salt::TokenSalt;
use crate::transaction::Transaction;
use crate::{access_key, account, arn, external, policy, provider, session};

type Result<T> = std::result::Result<T, LookUpError>;

/// A principal with its policies.
type Identity = (Principal, EffectivePolicies);

/// The policy of a member of a disabled group. It is in MinIO's dialect, so that the member gets MinIO's responses.
const DENY_ALL: &str = r#"{"Statement":[{"Sid":"DisabledGroup","Effect":"Deny","Action":"*"}]}"#;

/// One lookup, which records the documents and policies that it uses.
pub(crate) struct Lookup<'a> {
    transaction: Transaction<'a>,
    seals: &'a Seals,
    root_key: &'a AccessKey,
    compiled: &'a CompiledPolicies,
    policies: Vec<Arc<SharedPolicy>>,
    attributes_size: usize,
}

impl<'a> Lookup<'a> {
    pub(crate) fn new(
        view: &'a dyn View,
        seals: &'a Seals,
        root_key: &'a AccessKey,
        compiled: &'a CompiledPolicies,
    ) -> Self {
        Self {
            transaction: Transaction::recording(view),
            seals,
            root_key,
            compiled,
            policies: Vec::new(),
            attributes_size: 0,
        }
    }

    /// Resolves `access_key`. The caller checks what changes without a document: the time, and the root secret.
    pub(crate) fn run(mut self, access_key: &str, token: Option<String>) -> Result<Entry> {
        let mut known = match &token {
            Some(token) => self.session(access_key, token)?,
            None => self.key(access_key)?,
        };
        // In MinIO's dialect, the root user is named after its access key.
        if known.principal.is_root() && known.credential.account == Account::root() {
            let name = vec![self.root_key.to_string()];
            known.principal = known.principal.with_claim("username", name.clone()).with_claim("userid", name);
        }
        let Self { transaction, mut policies, attributes_size, .. } = self;
        policies.sort_by_key(Arc::as_ptr);
        policies.dedup_by_key(|policy| Arc::as_ptr(policy));
        let stamp = NO_STAMP.into();
        Ok(Entry { known: Arc::new(known), token, stamp, reads: transaction.into_reads(), policies, attributes_size })
    }

    /// Loads the owner of a long-term access key.
    fn key(&mut self, access_key: &str) -> Result<Known> {
        let parsed = AccessKey::parse(access_key).map_err(|_| UnknownKey)?;
        let owner: KeyOwner = self.transaction.read(&KeyOwner::document_name(access_key))?.ok_or(UnknownKey)?;
        let account = account::load(&self.transaction, &owner.account)?.ok_or(UnknownKey)?;
        let named = account::account_of(&account);
        let (keys, principal, mut policies) = match &owner.user {
            None => (account.keys, Principal::root(&named), EffectivePolicies::default()),
            Some(user) => {
                let user: Option<UserRecord> = self.transaction.find(&owner.account, user)?;
                let user = user.filter(|user| user.status.is_enabled()).ok_or(UnknownKey)?;
                let (principal, policies) = self.user(&named, &user)?;
                // In MinIO's dialect, each key other than the user's own is a service account.
                let kind = if user.name == access_key { "User" } else { "AssumedRole" };
                (user.keys, principal.with_claim("principaltype", vec![kind.to_owned()]), policies)
            }
        };
        let key = keys.into_iter().find(|key| key.id == access_key && key.active).ok_or(UnknownKey)?;
        if let Some(text) = &key.policy {
            policies.session = Some(vec![self.stored(text)?]);
        }
        let credential = Credential { access_key: parsed, secret_key: open_secret(self.seals, &key)?, account: named };
        Ok(Known::lasting(credential, principal, policies, key.expires.map(UnixMillis)))
    }

    /// Loads the owner of a temporary access key from its session token.
    fn session(&mut self, access_key: &str, token: &str) -> Result<Known> {
        let salt = TokenSalt::read(&self.transaction)?;
        let record = session::open(self.seals, &salt, access_key, token).ok_or(BadToken)?;
        let mut link = Parent { salt: Some(salt), ..record.link(self.root_key) };
        let key = self.origin(&link)?;
        let account = self.account(&record.account)?;
        let (principal, mut policies) = self.subject(&account, &record, &mut link, key.as_ref())?;
        let key_expires = key.as_ref().and_then(|key| key.expires);
        policies.session = match (key.and_then(|key| key.policies.session), self.session_policies(&record)?) {
            // The key has received its policy after the start of the session, and could no longer start it.
            (Some(_), own) if own.is_some() || principal.is_assumed_role() => return Err(BadToken),
            (of_key, own) => of_key.or(own),
        };
        let principal = principal.with_session(Session {
            token_issued: i64::try_from(record.issued).ok(),
            multi_factor_age: None,
            source_identity: record.source_identity.clone(),
            federated_provider: record.provider.clone(),
        });
        let principal = record.claims.iter().fold(principal, |it, (name, values)| it.with_claim(name, values.clone()));
        self.attributes_size += ELEMENT_SIZE * (record.claims.values().flatten().count() + record.transitive.len());
        let access_key = AccessKey::parse(access_key).map_err(|_| BadToken)?;
        let secret_key = SecretKey::parse(&record.secret).map_err(|_| BadToken)?;
        Ok(Known {
            credential: Credential { access_key, secret_key, account },
            principal,
            policies,
            expires: Some(UnixMillis(key_expires.map_or(record.expires, |latest| latest.0.min(record.expires)))),
            key_expires,
            link: Some(link),
            external: matches!(record.subject, Subject::External { .. }),
            transitive_tags: record.transitive_tags(),
            table_scope: None,
        })
    }

    /// Checks the origin of a session. Returns the stored access key that has started it, if there is one.
    fn origin(&mut self, parent: &Parent) -> Result<Option<Known>> {
        if let Some(arn) = &parent.provider
            && !provider::exists(&self.transaction, arn)?
        {
            return Err(BadToken);
        }
        let Some(key) = parent.key.as_ref().filter(|key| *key != self.root_key.as_str()) else { return Ok(None) };
        match self.key(key) {
            Ok(key) if parent.accepts(&key.credential.secret_key) => Ok(Some(key)),
            Ok(_) | Err(UnknownKey) => Err(BadToken),
            Err(error) => Err(error),
        }
    }

    /// Loads the subject of a session that `key` has started. Appends a role session to the chain in `link`.
    fn subject(
        &mut self,
        account: &Account,
        record: &SessionRecord,
        link: &mut Parent,
        key: Option<&Known>,
    ) -> Result<Identity> {
        let federated = |name: &str, granted| {
            Ok((
                Principal::federated_user(account, name),
                EffectivePolicies { granted, ..EffectivePolicies::default() },
            ))
        };
        match record.subject.clone() {
            Subject::Root | Subject::RestrictedRoot => Ok((Principal::root(account), EffectivePolicies::default())),
            Subject::User { name, id } => {
                let user: Option<UserRecord> = self.transaction.find(&record.account, &name)?;
                self.user(account, &user.filter(|user| user.id == id && user.status.is_enabled()).ok_or(BadToken)?)
            }
            Subject::Role { name, id, session_name } => {
                // A link without a binding comes from an older token, which did not record the start of its chain.
                let key = key.filter(|_| link.binding.is_some());
                let mut caller = key.map(|key| (key.principal.clone(), key.policies.clone()));
                for earlier in &link.roles {
                    caller = Some(self.role(caller, earlier, &BTreeMap::new())?);
                }
                let own = RoleSession { account: record.account.clone(), name, id, session_name };
                let identity = self.role(caller, &own, &record.tags)?;
                link.push(own);
                Ok(identity)
            }
            Subject::Policy { name, id } => {
                let policy: Option<PolicyRecord> = self.transaction.find(&record.account, &name)?;
                let policy = policy.filter(|policy| policy.id == id).ok_or(BadToken)?;
                let arn = arn::of(&record.account, "policy", &policy.path, &policy.name);
                federated(&policy.name, vec![self.managed(account, &arn)?])
            }
            Subject::External { name, policies, unassigned } => {
                // Deleting any of the policies ends the session, because that policy may have contained a `Deny`.
                let mut granted = Vec::new();
                for (policy, id) in policies {
                    let found = external::find(&self.transaction, &record.account, &policy)?;
                    let arn = found.filter(|found| found.id == id).ok_or(BadToken)?.arn;
                    let text = policy::effective_document(&self.transaction, &record.account, &arn)?.ok_or(BadToken)?;
                    if unassigned.contains(&policy) && external::may_grant(text.document.as_bytes()) {
                        return Err(BadToken);
                    }
                    granted.push(self.stored(&text)?);
                }
                federated(&name, granted)
            }
        }
    }

    fn account(&self, id: &str) -> Result<Account> {
        Ok(account::account_of(&account::load(&self.transaction, id)?.ok_or(BadToken)?))
    }

    /// Returns the principal of a user, with the user's policies, group policies and permissions boundary.
    fn user(&mut self, account: &Account, user: &UserRecord) -> Result<Identity> {
        let mut granted = Vec::new();
        let in_effect = grants_in_effect(&self.transaction, account.account_id(), user)?;
        if in_effect.is_empty() {
            // Without an explicit deny, a bucket policy could allow requests that the suspended policies deny.
            granted.push(self.compile(Grammar::Minio, DENY_ALL)?);
        }
        for (grants, limit) in in_effect {
            granted.extend(self.granted(account, &grants, limit)?);
        }
        let boundary = user.boundary.as_ref().map(|arn| self.managed(account, arn)).transpose()?;
        let principal = self.tag(Principal::user(account, &user.path, &user.name, &user.id), user.tags.clone());
        Ok((principal, EffectivePolicies { granted, boundary, session: None }))
    }

    /// Returns the principal of a role session, with the role's policies and permissions boundary. Fails if `caller`
    /// can no longer assume the role under any conditions.
    fn role(
        &mut self,
        caller: Option<Identity>,
        session: &RoleSession,
        tags: &BTreeMap<String, String>,
    ) -> Result<Identity> {
        let account = self.account(&session.account)?;
        let role: Option<RoleRecord> = self.transaction.find(&session.account, &session.name)?;
        let role = role.filter(|role| role.id == session.id).ok_or(BadToken)?;
        let arn = arn::of(&session.account, "role", &role.path, &role.name);
        if let Some((principal, policies)) = &caller {
            let trust = self.compile(Grammar::Trust, &role.trust)?;
            let trust = ResourcePolicies::of_role(account.canonical_id(), &trust);
            let resource = Resource::Arn(&arn);
            let request = AccessRequest { principal, action: Action::AssumeRole, resource, context: &NoContext };
            if !may_allow(&request, Scope::AnyContext, &policies.as_identity(), Some(&trust)) {
                return Err(BadToken);
            }
        }
        let granted = self.granted(&account, &role.grants, PolicyLimit::InRole)?;
        let boundary = role.boundary.as_ref().map(|arn| self.managed(&account, arn)).transpose()?;
        // Session tags override role tags with the same key, ignoring case.
        let kept = role.tags.into_iter().filter(|(name, _)| !tags.keys().any(|own| own.eq_ignore_ascii_case(name)));
        let principal = Principal::assumed_role(&account, &arn, &role.id, &session.session_name);
        let principal = self.tag(principal, kept.chain(tags.clone()).collect());
        Ok((principal, EffectivePolicies { granted, boundary, session: None }))
    }

    fn tag(&mut self, principal: Principal, tags: BTreeMap<String, String>) -> Principal {
        self.attributes_size += tags.iter().map(|(name, value)| ELEMENT_SIZE + name.len() + value.len()).sum::<usize>();
        principal.with_tags(tags)
    }

    /// Returns the policies of a user, group or role. An unreadable policy fails the whole lookup, because it may
    /// contain a `Deny`.
    fn granted(&mut self, account: &Account, grants: &Grants, limit: PolicyLimit) -> Result<Vec<Arc<Policy>>> {
        let mut granted = Vec::new();
        for document in grants.inline.values() {
            granted.push(self.compile(Grammar::Amazon(limit), document)?);
        }
        for arn in &grants.attached {
            granted.push(self.managed(account, arn)?);
        }
        Ok(granted)
    }

    /// Returns the session policies, or `None` if the session has none. A deleted managed policy allows nothing.
    fn session_policies(&mut self, record: &SessionRecord) -> Result<Option<Vec<Arc<Policy>>>> {
        if record.policy.is_none() && record.policy_arns.is_empty() {
            return Ok(None);
        }
        let mut policies = Vec::new();
        if let Some(document) = &record.policy {
            policies.push(self.compile(record.grammar(), document)?);
        }
        for arn in &record.policy_arns {
            if let Some(text) = policy::effective_document(&self.transaction, &record.account, arn)? {
                policies.push(self.stored(&text)?);
            }
        }
        Ok(Some(policies))
    }

    fn managed(&mut self, account: &Account, arn: &str) -> Result<Arc<Policy>> {
        let text = policy::effective_document(&self.transaction, account.account_id(), arn)?;
        self.stored(&text.ok_or_else(|| Error::Damaged { name: arn.to_owned() })?)
    }

    fn stored(&mut self, text: &PolicyText) -> Result<Arc<Policy>> {
        self.compile(text.grammar(), &text.document)
    }

    fn compile(&mut self, grammar: Grammar, document: &str) -> Result<Arc<Policy>> {
        let shared = self.compiled.compile(grammar, document)?;
        self.policies.push(shared.clone());
        Ok(shared.policy.clone())
    }
}

fn open_secret(seals: &Seals, key: &KeyRecord) -> crate::Result<SecretKey> {
    let damaged = || Error::Damaged { name: KeyOwner::document_name(&key.id) };
    let opened = access_key::open(seals, key).ok_or_else(damaged)?;
    SecretKey::parse_passphrase(&opened).map_err(|_| damaged())
}

/// Returns the policies of a user and of its groups. As on MinIO, a member of a disabled group has none at all.
pub(crate) fn grants_in_effect(
    transaction: &Transaction<'_>,
    account: &str,
    user: &UserRecord,
) -> crate::Result<Vec<(Grants, PolicyLimit)>> {
    let mut grants = vec![(user.grants.clone(), PolicyLimit::InUser)];
    for group in &user.groups {
        match transaction.find::<GroupRecord>(account, group)? {
            Some(group) if !group.status.is_enabled() => return Ok(Vec::new()),
            group => grants.extend(group.map(|group| (group.grants, PolicyLimit::InGroup))),
        }
    }
    Ok(grants)
}
