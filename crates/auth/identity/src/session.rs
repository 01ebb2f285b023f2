//! Temporary credentials. The encrypted session token carries all session state, so every node accepts a new session
//! immediately and nothing is stored.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use env::UnixMillis;
use iam::{AccessKey, PolicyLimit};
use meta::level::FeatureLevel;
use serde::{Deserialize, Serialize};

use crate::access_key;
use crate::compiled::Grammar;
use crate::directory::Directory;
use crate::error::{Error, Result};
use crate::external;
use crate::known::Known;
use crate::minio_session::{self, Claims};
use crate::name::fold;
use crate::parent::Parent;
use crate::policy;
use crate::record::{PolicyRecord, RoleRecord, UserRecord};
use crate::seal::{Seals, TokenKind};
use crate::tags;
use crate::token_salt::TokenSalt;

/// Maximum number of managed session policies.
const POLICY_ARNS_MAX: usize = 10;

/// The feature level required for the session tokens of clients whose TLS certificate names a policy.
const POLICY_LEVEL: FeatureLevel = 2;

/// The feature level required for the session policies of a user or a root user.
const RESTRICTED_LEVEL: FeatureLevel = 7;

/// The feature level from which a token has the field `parent`.
const PARENT_LEVEL: FeatureLevel = 8;

/// The plaintext of a session token.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct SessionRecord {
    pub(crate) secret: String,
    /// The 12-digit account ID.
    pub(crate) account: String,
    pub(crate) subject: Subject,
    /// The time at which the session was issued, in milliseconds since the Unix epoch.
    pub(crate) issued: u64,
    pub(crate) expires: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) policy: Option<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) policy_arns: Vec<String>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) tags: BTreeMap<String, String>,
    /// The keys of the transitive tags, which sessions started by this session inherit.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) transitive: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) source_identity: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) provider: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) parent: Option<Parent>,
    /// Before [`PARENT_LEVEL`]: the parent's binding, if its key is the root key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) root_binding: Option<String>,
    /// Before [`PARENT_LEVEL`]: the parent's key, if it is stored and the session has no role.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) parent_key: Option<String>,
    /// Before [`PARENT_LEVEL`]: the parent's key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) origin_key: Option<String>,
    /// Whether `policy` is in MinIO's dialect.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) minio_policy: bool,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) claims: Claims,
}

impl SessionRecord {
    /// Returns the session's parent, as far as the token's format records it.
    pub(crate) fn link(&self, root_key: &AccessKey) -> Parent {
        self.parent.clone().unwrap_or_else(|| {
            let root_key = self.root_binding.as_ref().map(|_| root_key.to_string());
            let key = root_key.or_else(|| self.parent_key.clone()).or_else(|| self.origin_key.clone());
            Parent { key, binding: self.root_binding.clone(), provider: self.provider.clone(), ..Parent::default() }
        })
    }

    /// Moves the parent into the fields that release 0.7 reads.
    pub(crate) fn downgrade(&mut self, root_key: &AccessKey) {
        let Parent { key, binding, .. } = self.parent.take().unwrap_or_default();
        if key.as_deref() == Some(root_key.as_str()) {
            self.root_binding = binding;
        } else if !matches!(self.subject, Subject::Role { .. }) {
            self.parent_key.clone_from(&key);
        }
        self.origin_key = key;
    }

    /// Returns the grammar of the inline session policy.
    pub(crate) fn grammar(&self) -> Grammar {
        if self.minio_policy { Grammar::Minio } else { Grammar::Amazon(PolicyLimit::Session) }
    }

    /// Returns the transitive tags, which sessions started by this session inherit.
    pub(crate) fn transitive_tags(&self) -> BTreeMap<String, String> {
        let inherited = |key: &String| self.transitive.iter().any(|own| own.eq_ignore_ascii_case(key));
        self.tags.iter().filter(|(key, _)| inherited(key)).map(|(key, value)| (key.clone(), value.clone())).collect()
    }
}

/// The subject of a session. The unique ID distinguishes a user or role from a later one with the same name.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Subject {
    Root,
    User {
        name: String,
        id: String,
    },
    Role {
        name: String,
        id: String,
        session_name: String,
    },
    /// The session belongs to a client whose TLS certificate names this managed policy.
    Policy {
        name: String,
        id: String,
    },
    /// An OIDC or LDAP user, with a map from policy names to policy IDs.
    External {
        name: String,
        policies: BTreeMap<String, String>,
        /// The names in `policies` that the operator has not assigned. They may only deny.
        #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
        unassigned: BTreeSet<String>,
    },
    /// The root user with session policies. Earlier releases would admit a `Root` token to the admin API despite its
    /// policies, and cannot read this subject.
    RestrictedRoot,
}

/// The identity for which a session with temporary credentials is requested.
#[derive(Clone, Debug)]
pub enum SessionSubject {
    /// The owner of a long-term access key: a user or an account's root user.
    Own {
        /// The 12-digit account ID.
        account: String,
        /// The name of the user who requests the session, or `None` for the root user.
        user: Option<String>,
        /// Whether the access key has its own policy, which the session then inherits.
        has_key_policy: bool,
    },
    /// A principal that assumes a role.
    Role {
        /// The 12-digit account ID.
        account: String,
        /// The role's name.
        name: String,
        /// The role session name.
        session_name: String,
    },
    /// A caller without a stored identity, whose permissions come from one managed policy.
    Policy {
        /// The 12-digit account ID.
        account: String,
        /// The policy's name.
        name: String,
    },
    /// An OIDC or LDAP user, whose permissions come from managed policies.
    External {
        /// The 12-digit account ID.
        account: String,
        /// The user name that appears in policies and logs.
        name: String,
        /// The names of the external user's policies. Unknown names are skipped, but at least one policy must exist.
        policies: Vec<String>,
        /// Names that the operator has not chosen. A policy of such a name applies if it has only `Deny` statements.
        restrictions: Vec<String>,
        /// The values of the `jwt:` and `ldap:` condition keys, by their names without a prefix.
        claims: Claims,
    },
}

/// A request to create a session.
#[derive(Clone, Debug)]
pub struct SessionRequest {
    /// The identity for which the session is requested.
    pub subject: SessionSubject,
    /// The lifetime of the session.
    pub duration: Duration,
    /// An upper bound on the session's expiry time, regardless of `duration`.
    pub ends_by: Option<UnixMillis>,
    /// The credentials with which the session ends.
    pub parent: Parent,
    /// An inline session policy, which restricts the session's permissions.
    pub policy: Option<String>,
    /// The ARNs of managed session policies, which restrict the session's permissions.
    pub policy_arns: Vec<String>,
    /// The session tags.
    pub tags: BTreeMap<String, String>,
    /// The keys of the transitive tags, which sessions started by this session inherit.
    pub transitive: Vec<String>,
    /// The source identity, set by the first caller in a role chain.
    pub source_identity: Option<String>,
    /// The identity provider that authenticated the user.
    pub provider: Option<String>,
    /// The minimum size of the session token, in bytes. Shorter tokens are padded.
    pub token_size_min: usize,
}

impl SessionRequest {
    /// Creates a request for a session of the caller `known` itself.
    pub fn own(known: &Known, duration: Duration) -> Self {
        let account = known.credential.account.account_id().to_owned();
        let user = known.principal.user_name().map(str::to_owned);
        Self::derived(known, SessionSubject::Own { account, user, has_key_policy: known.is_restricted() }, duration)
    }

    /// Creates a request for a session that ends with the credentials of the caller `known`.
    pub fn derived(known: &Known, subject: SessionSubject, duration: Duration) -> Self {
        Self { ends_by: known.key_expires, parent: known.to_parent(), ..Self::new(subject, duration) }
    }

    /// Creates a request for a session without a parent, tags or session policies.
    pub fn new(subject: SessionSubject, duration: Duration) -> Self {
        Self {
            subject,
            duration,
            ends_by: None,
            parent: Parent::default(),
            policy: None,
            policy_arns: Vec::new(),
            tags: BTreeMap::new(),
            transitive: Vec::new(),
            source_identity: None,
            provider: None,
            token_size_min: 0,
        }
    }
}

/// The temporary credentials of a session.
#[derive(Clone)]
pub struct TemporaryCredential {
    /// The access key ID.
    pub access_key: String,
    /// The secret access key.
    pub secret_key: String,
    /// The session token, which holds the encrypted session state. The client sends it with each request.
    pub token: String,
    /// The expiry time.
    pub expires: UnixMillis,
}

impl Directory {
    /// Issues temporary credentials.
    ///
    /// # Errors
    ///
    /// [`Error::NoSuchEntity`], [`Error::MalformedPolicy`], [`Error::Validation`].
    pub async fn begin_session(&self, request: SessionRequest) -> Result<TemporaryCredential> {
        tags::check(&request.tags)?;
        if POLICY_ARNS_MAX < request.policy_arns.len() {
            return Err(Error::LimitExceeded { what: "SessionPolicyArns", limit: POLICY_ARNS_MAX });
        }
        let seals = self.documents.seals().await?;
        request.parent.check_length()?;
        let parent = Parent { provider: request.provider.clone().or(request.parent.provider), ..request.parent };
        let has_key_policy = matches!(request.subject, SessionSubject::Own { has_key_policy: true, .. });
        let is_restricted = request.policy.is_some() || !request.policy_arns.is_empty();
        if is_restricted && has_key_policy {
            let message = "An access key that has its own policy cannot start a session with session policies.";
            return Err(Error::Validation(message.to_owned()));
        }
        let claims = match &request.subject {
            SessionSubject::External { claims, .. } => claims.clone(),
            _ => Claims::new(),
        };
        let (wanted, arns) = (request.subject, request.policy_arns.clone());
        let (account, subject, has_parent_level, salt) = self
            .documents
            .view(move |transaction| {
                if is_restricted && matches!(wanted, SessionSubject::Own { .. }) {
                    transaction.require_level(RESTRICTED_LEVEL)?;
                }
                let (account, subject) = match wanted {
                    SessionSubject::Own { account, user: None, .. } if is_restricted => {
                        (account, Subject::RestrictedRoot)
                    }
                    SessionSubject::Own { account, user: None, .. } => (account, Subject::Root),
                    SessionSubject::Own { account, user: Some(name), .. } => {
                        let found: Option<UserRecord> = transaction.find(&account, &fold(&name))?;
                        let user = found.ok_or_else(|| Error::no_such("user", &name))?;
                        (account, Subject::User { name: fold(&name), id: user.id })
                    }
                    SessionSubject::Role { account, name, session_name } => {
                        let found: Option<RoleRecord> = transaction.find(&account, &fold(&name))?;
                        let role = found.ok_or_else(|| Error::no_such("role", &name))?;
                        (account, Subject::Role { name: fold(&name), id: role.id, session_name })
                    }
                    SessionSubject::Policy { account, name } => {
                        transaction.require_level(POLICY_LEVEL)?;
                        let found: Option<PolicyRecord> = transaction.find(&account, &fold(&name))?;
                        let policy = found.ok_or_else(|| Error::no_such("policy", &name))?;
                        (account, Subject::Policy { name: fold(&name), id: policy.id })
                    }
                    SessionSubject::External { account, name, policies, restrictions, .. } => {
                        let subject = external::subject(transaction, &account, name, &policies, &restrictions)?;
                        (account, subject)
                    }
                };
                for arn in &arns {
                    let found = policy::effective_document(transaction, &account, arn)?;
                    found.ok_or_else(|| Error::no_such("policy", arn))?;
                }
                Ok((account, subject, transaction.require_level(PARENT_LEVEL).is_ok(), TokenSalt::read(transaction)?))
            })
            .await?;
        let salt = parent.salt.clone().unwrap_or(salt);
        let issued = self.documents.now();
        let expires = issued.saturating_add(u64::try_from(request.duration.as_millis()).unwrap_or(u64::MAX));
        let expires = request.ends_by.map_or(expires, |latest| latest.0.min(expires));
        let mut record = SessionRecord {
            secret: access_key::random_secret(self.documents.env.entropy.as_ref()),
            account,
            subject,
            issued,
            expires,
            policy: request.policy,
            policy_arns: request.policy_arns,
            tags: request.tags,
            transitive: request.transitive,
            source_identity: request.source_identity,
            provider: request.provider,
            parent: Some(parent),
            root_binding: None,
            parent_key: None,
            origin_key: None,
            minio_policy: false,
            claims,
        };
        if !has_parent_level {
            record.downgrade(self.root_key());
        }
        if record.policy.is_some() || !record.claims.is_empty() {
            record = self
                .documents
                .view(move |transaction| minio_session::prepare(transaction, &mut record).map(|()| record))
                .await?;
        }
        let access_key = self.documents.random_id("ASIA");
        let mut plain = serde_json::to_vec(&record).expect("sessions have only string keys");
        // Pads the token to its minimum size with spaces, which JSON parsers ignore. Base64 encodes three bytes as four
        // characters.
        let size = plain.len().max(request.token_size_min.div_ceil(4) * 3);
        plain.resize(size, b' ');
        let key = seals.token_key(TokenKind::Session, &salt);
        let token = key.seal_text(&plain, access_key.as_bytes(), self.documents.env.entropy.as_ref());
        Ok(TemporaryCredential { access_key, secret_key: record.secret, token, expires: UnixMillis(expires) })
    }
}

/// Decrypts a session token. Returns `None` unless this cluster issued it for `access_key`.
pub(crate) fn open(seals: &Seals, salt: &TokenSalt, access_key: &str, token: &str) -> Option<SessionRecord> {
    let plain = seals.token_key(TokenKind::Session, salt).open_text(token, access_key.as_bytes())?;
    serde_json::from_slice(&plain).ok()
}
