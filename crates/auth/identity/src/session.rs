//! Temporary credentials: all about them travels in the session token, sealed, so that every node knows them at once
//! and none has to write anything.

use std::collections::BTreeMap;
use std::time::Duration;

use env::UnixMillis;
use iam::{Credential, Policy, PolicyLimit};
use meta::level::Level;
use serde::{Deserialize, Serialize};

use crate::access_key;
use crate::directory::Directory;
use crate::error::{Error, Result};
use crate::external;
use crate::known::Known;
use crate::name::fold;
use crate::policy;
use crate::record::{PolicyRecord, RoleRecord, UserRecord};
use crate::root_secret::session_binding;
use crate::seal::Seals;
use crate::tags;

/// Most managed policies that may come with a session.
const POLICY_ARNS_MAX: usize = 10;

/// From which level on a token may name a policy as its subject.
const POLICY_LEVEL: Level = 2;

/// What a session token holds.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct SessionRecord {
    pub(crate) secret: String,
    /// Twelve digits.
    pub(crate) account: String,
    pub(crate) subject: Subject,
    /// Milliseconds since 1970.
    pub(crate) issued: u64,
    pub(crate) expires: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) policy: Option<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) policy_arns: Vec<String>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) tags: BTreeMap<String, String>,
    /// Keys of those tags that sessions begun by this one inherit.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) transitive: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) source_identity: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) provider: Option<String>,
    /// For a session that the root secret has started: its [`session_binding`]. A rotation ends the session.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) root_binding: Option<String>,
}

impl SessionRecord {
    /// The tags that sessions begun by this one inherit.
    pub(crate) fn transitive_tags(&self) -> BTreeMap<String, String> {
        let inherited = |key: &String| self.transitive.iter().any(|own| own.eq_ignore_ascii_case(key));
        self.tags.iter().filter(|(key, _)| inherited(key)).map(|(key, value)| (key.clone(), value.clone())).collect()
    }
}

/// Who has a session. The unique id tells a user or role from a later one of the same name.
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
    /// Whoever has shown a certificate that names this policy.
    Policy {
        name: String,
        id: String,
    },
    /// A user of a provider or a directory, with the ids of their policies by name.
    External {
        name: String,
        policies: BTreeMap<String, String>,
    },
}

/// Who is to have a session.
#[derive(Clone, Debug)]
pub enum SessionSubject {
    /// The holder of a lasting key, itself: the root user of its account, or the user of this name.
    Own {
        /// Twelve digits of the account.
        account: String,
        /// `None` for the root user.
        user: Option<String>,
        /// The key that has signed the request.
        credential: Box<Credential>,
    },
    /// Whoever takes a role.
    Role {
        /// Twelve digits of the account.
        account: String,
        /// The role's name.
        name: String,
        /// What the session is called.
        session_name: String,
    },
    /// Somebody without an identity of its own, who may do what a managed policy permits.
    Policy {
        /// Twelve digits of the account.
        account: String,
        /// The policy's name.
        name: String,
    },
    /// A user of an identity provider or a directory, who may do what some managed policies permit.
    External {
        /// Twelve digits of the account.
        account: String,
        /// What policies and logs call the user.
        name: String,
        /// Names of policies. Those that do not exist are passed over, but one must.
        policies: Vec<String>,
    },
}

/// A session to be made.
#[derive(Clone, Debug)]
pub struct SessionOrder {
    /// Whose.
    pub subject: SessionSubject,
    /// For how long.
    pub duration: Duration,
    /// When it is over in any case.
    pub ends_by: Option<UnixMillis>,
    /// A policy that limits it.
    pub policy: Option<String>,
    /// Managed policies that limit it.
    pub policy_arns: Vec<String>,
    /// Its tags.
    pub tags: BTreeMap<String, String>,
    /// Keys of those tags that sessions begun by this one inherit.
    pub transitive: Vec<String>,
    /// The name that the first caller of a chain of roles has given.
    pub source_identity: Option<String>,
    /// The identity provider that vouched.
    pub provider: Option<String>,
    /// Shortest token, in bytes.
    pub token_size_min: usize,
}

impl SessionOrder {
    /// A session of `known` itself.
    pub fn own(known: &Known, duration: Duration) -> Self {
        let account = known.credential.account.account_id().to_owned();
        let user = known.principal.user_name().map(str::to_owned);
        let credential = Box::new(known.credential.clone());
        Self::new(SessionSubject::Own { account, user, credential }, duration)
    }

    /// A session without tags and limits.
    pub fn new(subject: SessionSubject, duration: Duration) -> Self {
        Self {
            subject,
            duration,
            ends_by: None,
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

/// What a session signs with.
#[derive(Clone)]
pub struct TemporaryCredential {
    /// Names it.
    pub access_key: String,
    /// Proves the name.
    pub secret_key: String,
    /// Says all about it; sent with each request.
    pub token: String,
    /// When it ends.
    pub expires: UnixMillis,
}

impl Directory {
    /// Makes temporary credentials.
    ///
    /// # Errors
    ///
    /// [`Error::NoSuchEntity`], [`Error::MalformedPolicy`], [`Error::Validation`].
    pub async fn begin_session(&self, order: SessionOrder) -> Result<TemporaryCredential> {
        tags::check(&order.tags)?;
        if let Some(policy) = &order.policy {
            Policy::of_identity(policy, PolicyLimit::Session)?;
        }
        if POLICY_ARNS_MAX < order.policy_arns.len() {
            return Err(Error::LimitExceeded { what: "SessionPolicyArns", limit: POLICY_ARNS_MAX });
        }
        let seals = self.documents.seals().await?;
        // The secret is that of the request, because a rotation may have happened since its signature was checked.
        let root_binding = match &order.subject {
            SessionSubject::Own { credential, .. } if credential.access_key == self.documents.root_key => {
                Some(session_binding(&credential.secret_key))
            }
            _ => None,
        };
        let (wanted, arns) = (order.subject, order.policy_arns.clone());
        let (account, subject) = self
            .documents
            .view(move |transaction| {
                let (account, subject) = match wanted {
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
                    SessionSubject::External { account, name, policies } => {
                        let subject = external::subject(transaction, &account, name, &policies)?;
                        (account, subject)
                    }
                };
                for arn in &arns {
                    let found = policy::effective_document(transaction, &account, arn)?;
                    found.ok_or_else(|| Error::no_such("policy", arn))?;
                }
                Ok((account, subject))
            })
            .await?;
        let issued = self.documents.now();
        let expires = issued.saturating_add(u64::try_from(order.duration.as_millis()).unwrap_or(u64::MAX));
        let expires = order.ends_by.map_or(expires, |latest| latest.0.min(expires));
        let record = SessionRecord {
            secret: access_key::random_secret(self.documents.env.entropy.as_ref()),
            account,
            subject,
            issued,
            expires,
            policy: order.policy,
            policy_arns: order.policy_arns,
            tags: order.tags,
            transitive: order.transitive,
            source_identity: order.source_identity,
            provider: order.provider,
            root_binding,
        };
        let access_key = self.documents.random_id("ASIA");
        let mut plain = serde_json::to_vec(&record).expect("sessions have text for keys");
        // Four characters carry three bytes, and space behind JSON means nothing.
        let size = plain.len().max(order.token_size_min.div_ceil(4) * 3);
        plain.resize(size, b' ');
        let token = seals.sessions.seal_text(&plain, access_key.as_bytes(), self.documents.env.entropy.as_ref());
        Ok(TemporaryCredential { access_key, secret_key: record.secret, token, expires: UnixMillis(expires) })
    }
}

/// What the token of `access_key` says; `None` when it was not made here for this key.
pub(crate) fn open(seals: &Seals, access_key: &str, token: &str) -> Option<SessionRecord> {
    let plain = seals.sessions.open_text(token, access_key.as_bytes())?;
    serde_json::from_slice(&plain).ok()
}
