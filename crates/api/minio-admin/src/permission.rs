//! The authorization of a [`Call`].

use iam::condition::{ConditionKey, Context, Value, Values};
use iam::{AccessRequest, Action, Decision, Denied, Resource, evaluate};

use crate::call::Call;
use crate::error::{Error, Result};

/// The way in which a caller obtains the permission for an action.
#[derive(Clone, Copy)]
pub(crate) enum Grant {
    /// A policy must allow the action.
    Explicit,
    /// The action concerns the caller's own identity, and is allowed unless a policy denies it.
    Implicit,
}

/// The context of a request that sets the expiry time of a key.
struct WithLifetime<'a> {
    context: &'a dyn Context,
    seconds: Option<i64>,
}

impl Context for WithLifetime<'_> {
    fn values(&self, key: &ConditionKey) -> Values<'_> {
        match self.seconds {
            Some(seconds) if *key == ConditionKey::parse("svc:DurationSeconds") => Values::One(Value::Number(seconds)),
            _ => self.context.values(key),
        }
    }
}

impl Call<'_> {
    /// Returns the name of the user who owns the caller's key or session. Roles and external users have none.
    pub(crate) fn own_name(&self) -> Option<&str> {
        let principal = &self.request.caller.principal;
        if principal.is_root() { Some(self.root_name()) } else { principal.user_name() }
    }

    /// Returns `name`, or by default the caller's own.
    pub(crate) fn name_or_own(&self, name: Option<&str>) -> Result<String> {
        let missing = || Error::invalid("Roles and external users own no access keys. Specify a user.");
        name.or(self.own_name()).map(str::to_owned).ok_or_else(missing)
    }

    /// Returns the grant for reading the identity of the user `name`. As on MinIO, the implicit grant requires a
    /// policy. A policy in Amazon's dialect implies nothing.
    pub(crate) fn reading(&self, name: &str) -> Grant {
        let is_own = self.own_name() == Some(name) && !self.request.caller.is_restricted();
        if is_own && self.request.caller.has_minio_policy() { Grant::Implicit } else { Grant::Explicit }
    }

    /// Returns the grant for changing the keys of the user `name`. Only a permanent primary key has the implicit
    /// grant, because any other credential could create a key that outlives its own expiry or revocation.
    pub(crate) fn changing(&self, name: &str) -> Grant {
        let caller = self.request.caller;
        let is_primary = caller.credential.access_key.as_str() == name && caller.expires().is_none();
        if is_primary && !self.is_limited_by_iam() { self.reading(name) } else { Grant::Explicit }
    }

    /// Returns whether the caller has a permissions boundary, or a policy that denies it new access keys in IAM.
    fn is_limited_by_iam(&self) -> bool {
        let (principal, policies) = (&self.request.caller.principal, self.request.caller.policies.as_identity());
        let (resource, context) = (Resource::Arn(principal.caller_arn().unwrap_or_default()), self.request.context);
        let request = AccessRequest { principal, action: Action::CreateAccessKey, resource, context };
        policies.boundary.is_some()
            || matches!(evaluate(&request, &policies, None), Decision::Denied(Denied::Explicitly { .. }))
    }

    /// Checks that a policy allows `action`.
    pub(crate) fn permit(&self, action: Action) -> Result<()> {
        self.permit_by(action, Grant::Explicit)
    }

    /// Checks the permission for `action`.
    pub(crate) fn permit_by(&self, action: Action, grant: Grant) -> Result<()> {
        self.permit_lifetime(action, grant, None)
    }

    /// Checks the permission for `action` on a key that is to expire after `seconds`.
    pub(crate) fn permit_lifetime(&self, action: Action, grant: Grant, seconds: Option<i64>) -> Result<()> {
        let (caller, context) = (self.request.caller, WithLifetime { context: self.request.context, seconds });
        let request =
            AccessRequest { principal: &caller.principal, action, resource: Resource::S3(""), context: &context };
        match (evaluate(&request, &caller.policies.as_identity(), None), grant) {
            (Decision::Allowed(_), _) | (Decision::Denied(Denied::Unmentioned(_)), Grant::Implicit) => Ok(()),
            _ => Err(Error::denied(&format!("The request requires the permission {}.", action.name()))),
        }
    }

    /// Rejects a caller who cannot have the permission for `action`, whatever lifetime the encrypted body requests.
    pub(crate) fn permit_decryption(&self, action: Action, grant: Grant) -> Result<()> {
        let is_lifetime = |key: &ConditionKey| *key == ConditionKey::parse("svc:DurationSeconds");
        let depends_on_body = self.request.caller.policies.as_identity().needs(action, is_lifetime);
        if depends_on_body { Ok(()) } else { self.permit_by(action, grant) }
    }

    /// Checks that the caller may learn or choose the secret of a key of the user `name`. A key of the root user can
    /// export all secrets, which no admin action allows.
    pub(crate) fn protect_root(&self, name: &str) -> Result<()> {
        let caller = self.request.caller;
        let is_root = caller.principal.is_root() && !caller.is_restricted() && !caller.is_temporary();
        if name == self.root_name() && !is_root {
            return Err(Error::denied("Only the root user can create or change the keys of the root user."));
        }
        Ok(())
    }

    /// Returns whether the caller's own policies allow `action` on `bucket`.
    pub(crate) fn is_allowed_on(&self, action: Action, bucket: &str) -> bool {
        let (caller, context) = (self.request.caller, self.request.context);
        let request = AccessRequest { principal: &caller.principal, action, resource: Resource::S3(bucket), context };
        matches!(evaluate(&request, &caller.policies.as_identity(), None), Decision::Allowed(_))
    }
}
