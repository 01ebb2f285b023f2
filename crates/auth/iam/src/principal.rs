//! The principal: the caller of a request, as policies identify it.

use std::collections::BTreeMap;

use crate::Account;
use crate::condition::{ConditionKey, Value, Values};

/// An authenticated or anonymous caller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Principal {
    kind: Kind,
    /// The ID of the principal's account. Empty for principals without an account.
    account_id: String,
    canonical_id: String,
    /// The ARN of the user or, for a role session, of the role.
    arn: Option<String>,
    /// The value of `aws:userid`.
    user_id: String,
    tags: BTreeMap<String, String>,
    session: Session,
    /// Values of MinIO's condition keys, by their names without a prefix.
    claims: BTreeMap<String, Vec<String>>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Kind {
    Anonymous,
    Root,
    User {
        name: String,
    },
    AssumedRole {
        session_arn: String,
    },
    /// A caller without a stored identity, to whom this server has issued temporary credentials.
    FederatedUser,
    /// A user of an identity provider who presents a token to assume a role.
    Federated {
        provider: String,
    },
    /// A service principal of this server itself, such as access logging.
    Service {
        name: String,
    },
}

/// The attributes of a session with temporary credentials.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Session {
    /// The time at which the session was issued, in milliseconds since the Unix epoch, or `None` for long-term
    /// credentials.
    pub token_issued: Option<i64>,
    /// The number of seconds since multi-factor authentication.
    pub multi_factor_age: Option<i64>,
    /// The source identity, set by the first caller in a role chain.
    pub source_identity: Option<String>,
    /// The identity provider that authenticated the user.
    pub federated_provider: Option<String>,
}

impl Principal {
    /// Returns the principal of unsigned requests.
    pub fn anonymous() -> Self {
        Self::new(Kind::Anonymous, None, "anonymous")
    }

    /// Returns the root user of `account`.
    pub fn root(account: &Account) -> Self {
        let arn = format!("arn:aws:iam::{}:root", account.account_id());
        Self { arn: Some(arn), ..Self::new(Kind::Root, Some(account), account.account_id()) }
    }

    /// Returns a user of `account`. `path` starts and ends with a slash. `user_id` is the unique ID (`AIDA...`).
    pub fn user(account: &Account, path: &str, name: &str, user_id: &str) -> Self {
        let arn = format!("arn:aws:iam::{}:user{path}{name}", account.account_id());
        Self { arn: Some(arn), ..Self::new(Kind::User { name: name.to_owned() }, Some(account), user_id) }
    }

    /// Returns a session of the role `role_arn` in `account`. `role_id` is the role's unique ID (`AROA...`).
    pub fn assumed_role(account: &Account, role_arn: &str, role_id: &str, session_name: &str) -> Self {
        let role = role_arn.rsplit('/').next().unwrap_or_default();
        let session_arn = format!("arn:aws:sts::{}:assumed-role/{role}/{session_name}", account.account_id());
        let user_id = format!("{role_id}:{session_name}");
        Self { arn: Some(role_arn.to_owned()), ..Self::new(Kind::AssumedRole { session_arn }, Some(account), &user_id) }
    }

    /// Returns the federated user `name`, who has temporary access to `account` but no stored identity in it.
    pub fn federated_user(account: &Account, name: &str) -> Self {
        let arn = format!("arn:aws:sts::{}:federated-user/{name}", account.account_id());
        let user_id = format!("{}:{name}", account.account_id());
        Self { arn: Some(arn), ..Self::new(Kind::FederatedUser, Some(account), &user_id) }
    }

    /// Returns the user `subject` of the identity provider `provider`.
    pub fn federated(provider: &str, subject: &str) -> Self {
        Self::new(Kind::Federated { provider: provider.to_owned() }, None, subject)
    }

    /// Returns a service principal, such as `logging.s3.amazonaws.com`.
    pub fn service(name: &str) -> Self {
        Self::new(Kind::Service { name: name.to_owned() }, None, name)
    }

    fn new(kind: Kind, account: Option<&Account>, user_id: &str) -> Self {
        Self {
            kind,
            account_id: account.map(|account| account.account_id().to_owned()).unwrap_or_default(),
            canonical_id: account.map(|account| account.canonical_id().to_owned()).unwrap_or_default(),
            arn: None,
            user_id: user_id.to_owned(),
            tags: BTreeMap::new(),
            session: Session::default(),
            claims: BTreeMap::new(),
        }
    }

    /// Sets the tags of the user, role or session.
    #[must_use]
    pub fn with_tags(self, tags: BTreeMap<String, String>) -> Self {
        Self { tags, ..self }
    }

    /// Sets the session attributes.
    #[must_use]
    pub fn with_session(self, session: Session) -> Self {
        Self { session, ..self }
    }

    /// Sets the values of a condition key of MinIO's dialect. `name` has no prefix: `email` defines `jwt:email`.
    #[must_use]
    pub fn with_claim(mut self, name: &str, values: Vec<String>) -> Self {
        self.claims.insert(name.to_owned(), values);
        self
    }

    /// Returns the ARN for `GetCallerIdentity` and error messages. For a role session, this is the session's ARN.
    pub fn caller_arn(&self) -> Option<&str> {
        self.session_arn().or(self.arn())
    }

    /// Returns the user name, if the principal is an IAM user.
    pub fn user_name(&self) -> Option<&str> {
        match &self.kind {
            Kind::User { name } => Some(name),
            _ => None,
        }
    }

    /// Returns `aws:SourceIdentity`, which the first caller in a role chain has set.
    pub fn source_identity(&self) -> Option<&str> {
        self.session.source_identity.as_deref()
    }

    /// Returns whether the principal is a role session.
    pub fn is_assumed_role(&self) -> bool {
        self.session_arn().is_some()
    }

    /// Returns the principal's unique ID, `aws:userid`.
    pub fn user_id(&self) -> &str {
        &self.user_id
    }

    /// Returns the 12-digit account ID, if the principal has an account.
    pub fn account_id(&self) -> Option<&str> {
        Some(self.account_id.as_str()).filter(|id| !id.is_empty())
    }

    /// Returns the account's canonical user ID, if the principal has an account.
    pub fn canonical_id(&self) -> Option<&str> {
        Some(self.canonical_id.as_str()).filter(|id| !id.is_empty())
    }

    /// Returns whether the request is unsigned.
    pub fn is_anonymous(&self) -> bool {
        self.kind == Kind::Anonymous
    }

    /// Returns whether the principal is the root user of its account.
    pub fn is_root(&self) -> bool {
        self.kind == Kind::Root
    }

    /// Returns whether the principal is a federated user, who has a session but no stored identity.
    pub fn is_federated_user(&self) -> bool {
        self.kind == Kind::FederatedUser
    }

    /// Returns whether the principal is a service of this server.
    pub(crate) fn is_service(&self) -> bool {
        self.service_name().is_some()
    }

    pub(crate) fn arn(&self) -> Option<&str> {
        self.arn.as_deref()
    }

    pub(crate) fn session_arn(&self) -> Option<&str> {
        match &self.kind {
            Kind::AssumedRole { session_arn } => Some(session_arn),
            _ => None,
        }
    }

    pub(crate) fn service_name(&self) -> Option<&str> {
        match &self.kind {
            Kind::Service { name } => Some(name),
            _ => None,
        }
    }

    pub(crate) fn federated_provider(&self) -> Option<&str> {
        match &self.kind {
            Kind::Federated { provider } => Some(provider),
            _ => None,
        }
    }

    fn kind_name(&self) -> &'static str {
        match self.kind {
            Kind::Anonymous => "Anonymous",
            Kind::Root => "Account",
            Kind::User { .. } => "User",
            Kind::AssumedRole { .. } => "AssumedRole",
            Kind::FederatedUser | Kind::Federated { .. } => "FederatedUser",
            Kind::Service { .. } => "Service",
        }
    }

    /// Returns the values of a condition key of MinIO's dialect. `name` has no prefix.
    pub(crate) fn minio_values(&self, name: &str) -> Vec<&str> {
        if let Some(values) = self.claims.get(name) {
            return values.iter().map(String::as_str).collect();
        }
        vec![match (name, &self.kind) {
            ("username" | "userid", Kind::Anonymous) => "",
            ("username" | "userid", _) => self.user_name().unwrap_or(&self.user_id),
            ("principaltype", Kind::Anonymous | Kind::Root) => self.kind_name(),
            ("principaltype", _) if self.session.token_issued.is_some() => "AssumedRole",
            ("principaltype", _) => "User",
            _ => return Vec::new(),
        }]
    }

    /// Returns the values of a condition key that describes the caller, or `None` for any other key.
    pub(crate) fn values(&self, key: &ConditionKey) -> Option<Values<'_>> {
        use ConditionKey as Key;
        let text = Values::of_text;
        let one = Values::One;
        let found = match key {
            Key::Username => match &self.kind {
                Kind::User { name } => text(Some(name)),
                _ => Values::Missing,
            },
            Key::UserId => text(Some(&self.user_id)),
            Key::PrincipalArn => text(self.arn()),
            Key::PrincipalAccount => text(self.account_id()),
            Key::PrincipalType => text(Some(self.kind_name())),
            Key::PrincipalIsAwsService => one(Value::Flag(self.is_service())),
            Key::PrincipalServiceName => text(self.service_name()),
            Key::PrincipalTag(tag) => {
                let found = self.tags.iter().find(|(name, _)| name.eq_ignore_ascii_case(tag));
                text(found.map(|(_, value)| value.as_str()))
            }
            Key::TokenIssueTime => self.session.token_issued.map_or(Values::Missing, |at| one(Value::Time(at))),
            // Long-term credentials never use multi-factor authentication, and AWS omits these keys for them.
            Key::MultiFactorAuthPresent => match self.session.token_issued {
                Some(_) => one(Value::Flag(self.session.multi_factor_age.is_some())),
                None => Values::Missing,
            },
            Key::MultiFactorAuthAge => {
                self.session.multi_factor_age.map_or(Values::Missing, |age| one(Value::Number(age)))
            }
            Key::SourceIdentity => text(self.source_identity()),
            Key::FederatedProvider => text(self.federated_provider().or(self.session.federated_provider.as_deref())),
            Key::ViaAwsService => one(Value::Flag(false)),
            _ => return None,
        };
        Some(found)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arns_have_the_forms_of_aws() {
        let account = Account::root();
        let id = account.account_id();
        let user = Principal::user(&account, "/team/", "ann", "AIDAANN");
        assert_eq!(user.caller_arn(), Some(format!("arn:aws:iam::{id}:user/team/ann").as_str()));
        let role_arn = format!("arn:aws:iam::{id}:role/team/backup");
        let session = Principal::assumed_role(&account, &role_arn, "AROABACKUP", "nightly");
        assert_eq!(session.arn(), Some(role_arn.as_str()));
        assert_eq!(session.caller_arn(), Some(format!("arn:aws:sts::{id}:assumed-role/backup/nightly").as_str()));
        assert_eq!(session.user_id(), "AROABACKUP:nightly");
        assert_eq!(Principal::anonymous().caller_arn(), None);
        assert_eq!(Principal::anonymous().account_id(), None);
    }

    #[test]
    fn tags_of_principals_are_found_in_any_case() {
        let tags = BTreeMap::from([("Team".to_owned(), "red".to_owned())]);
        let user = Principal::user(&Account::root(), "/", "ann", "AIDAANN").with_tags(tags);
        let value = |name: &str| user.values(&ConditionKey::parse(name));
        assert_eq!(value("aws:PrincipalTag/team"), Some(Values::of_text(Some("red"))));
        assert_eq!(value("aws:PrincipalTag/color"), Some(Values::Missing));
        assert_eq!(value("aws:SourceIp"), None);
    }
}
