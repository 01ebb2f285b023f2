//! The result of policy evaluation, with the reason for logs and error messages.

use crate::Action;

/// The authorization decision for a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Decision<'a> {
    /// The request is allowed.
    Allowed(Allowed<'a>),
    /// The request is denied.
    Denied(Denied<'a>),
}

/// The reason why a request is allowed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Allowed<'a> {
    /// The request is allowed because the caller is the root user, and its account's own permission is sufficient.
    Root,
    /// The request is allowed because an `Allow` statement applies.
    Policy {
        /// The type of the policy that contains the `Allow` statement.
        source: PolicySource,
        /// The statement's `Sid`, if it has one.
        sid: Option<&'a str>,
    },
    /// The request is allowed by a grant in an access control list.
    Acl,
}

/// The reason why a request is denied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Denied<'a> {
    /// An explicit deny: a `Deny` statement applies.
    Explicitly {
        /// The type of the policy that contains the `Deny` statement.
        source: PolicySource,
        /// The statement's `Sid`, if it has one.
        sid: Option<&'a str>,
    },
    /// An implicit deny: a policy of this type must allow the request, and none does.
    Unmentioned(PolicySource),
}

/// The type of a policy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PolicySource {
    /// An identity-based policy of the caller.
    Identity,
    /// The caller's permissions boundary, which limits its maximum permissions.
    Boundary,
    /// A session policy.
    Session,
    /// A resource-based policy.
    Resource,
    /// The policy of a bucket that the resource's bucket was forked from.
    Origin,
}

impl Decision<'_> {
    /// Returns whether the request is allowed.
    pub fn is_allowed(&self) -> bool {
        matches!(self, Self::Allowed(_))
    }
}

impl PolicySource {
    fn name(self) -> &'static str {
        match self {
            Self::Identity => "identity-based policy",
            Self::Boundary => "permissions boundary",
            Self::Session => "session policy",
            Self::Resource => "resource-based policy",
            Self::Origin => "policy of a bucket that this one was forked from",
        }
    }
}

impl Denied<'_> {
    /// Returns the reason for denying `action`, as AWS words it after "is not authorized to perform: ... on resource:
    /// ...".
    pub fn explain(&self, action: Action) -> String {
        match self {
            Self::Explicitly { source, .. } => {
                let article = if *source == PolicySource::Identity { "an" } else { "a" };
                format!("with an explicit deny in {article} {}", source.name())
            }
            Self::Unmentioned(source) => {
                format!("because no {} allows the {} action", source.name(), action.name())
            }
        }
    }
}
