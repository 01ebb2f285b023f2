//! The authorization of a [`Call`]. [`Call::require`] checks the admin action before the input is decoded. The
//! resulting [`Candidate`] yields a permit once the handler has named the request's target.

use iam::condition::{ConditionKey, Context, Value, Values};
use iam::{AccessRequest, Action, AdminRule, Administrator, Effect, Grant, Permit, Resource, Target, Trail, authorize};
use identity::Status;
use identity::minio::Intent;

use crate::call::Call;
use crate::error::{Error, Result};

/// A request whose caller has the admin action. A policy may still deny the action's effect on the target.
#[must_use]
pub(crate) struct Candidate<'a> {
    call: &'a Call<'a>,
    rule: AdminRule<'a>,
    /// The lifetime that the request gives to a key.
    seconds: Option<i64>,
}

impl Candidate<'_> {
    /// Authorizes a request about identities.
    pub(crate) async fn on(self, intent: Intent) -> Result<Permit> {
        let disables =
            matches!(intent, Intent::PutUser(_, Status::Disabled) | Intent::SetUserStatus(_, Status::Disabled));
        let targets = self.call.api.resolver.targets(intent).await?;
        let of_target = |target: &Target| match target.action {
            Action::UpdateUser if disables => Some(Action::AdminDisableUser),
            Action::UpdateUser => Some(Action::AdminEnableUser),
            Action::RemoveUserFromGroup => Some(Action::AdminRemoveUserFromGroup),
            _ => None,
        };
        let mut synonyms = Vec::from_iter(targets.iter().filter_map(of_target));
        synonyms.dedup();
        synonyms.extend(self.rule.synonyms);
        let rule = AdminRule { synonyms: &synonyms, ..self.rule };
        Candidate { rule, ..self }.decide(&targets, &self.call.request.trail)
    }

    /// Authorizes a request about one bucket.
    pub(crate) fn on_bucket(self, name: &str) -> Result<Permit> {
        self.decide(&[Target::bucket(self.rule.action, name)], &self.call.request.trail)
    }

    /// Authorizes a request about the whole cluster.
    pub(crate) fn on_cluster(self) -> Result<Permit> {
        self.decide(&[], &self.call.request.trail)
    }

    fn decide(&self, targets: &[Target], trail: &Trail) -> Result<Permit> {
        let caller = self.call.request.caller;
        let context = &WithLifetime { context: self.call.request.context, seconds: self.seconds };
        let sender = Administrator { principal: &caller.principal, policies: caller.policies.as_identity(), context };
        sender.authorize(self.rule, targets, trail).map_err(|refusal| {
            let name = refusal.action.name();
            Error::denied(&if refusal.action == self.rule.action {
                format!("The request requires the permission {name}.")
            } else {
                format!("The request has the effect of {name}, which is refused {}.", refusal.explain())
            })
        })
    }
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
        let effect = Effect { grant: Grant::Implicit, ..request.into() };
        policies.boundary.is_some() || authorize(&effect, &policies, None).is_err()
    }

    /// Checks that the caller's policies satisfy `rule`.
    pub(crate) fn require(&self, rule: impl Into<AdminRule<'static>>) -> Result<Candidate<'_>> {
        self.require_lifetime(rule.into(), None)
    }

    /// Checks the permission for `action`.
    pub(crate) fn require_by(&self, action: Action, grant: Grant) -> Result<Candidate<'_>> {
        self.require(AdminRule { grant, ..action.into() })
    }

    /// Checks `rule` for a key that is to expire after `seconds`.
    pub(crate) fn require_lifetime(&self, rule: AdminRule<'static>, seconds: Option<i64>) -> Result<Candidate<'_>> {
        let candidate = Candidate { call: self, rule, seconds };
        candidate.decide(&[], &Trail::default())?;
        Ok(candidate)
    }

    /// Authorizes a request that only describes its caller. Like GetCallerIdentity, no policy can deny it.
    pub(crate) fn permit_introspection(&self) -> Permit {
        iam::authorize_exempt(&self.request.caller.principal, Action::GetCallerIdentity)
    }

    /// Rejects a caller who cannot have the permission for `action`, whatever lifetime the encrypted body requests.
    pub(crate) fn permit_decryption(&self, action: Action, grant: Grant) -> Result<()> {
        let is_lifetime = |key: &ConditionKey| *key == ConditionKey::parse("svc:DurationSeconds");
        let depends_on_body = self.request.caller.policies.as_identity().needs(action, is_lifetime);
        if depends_on_body { Ok(()) } else { self.require_by(action, grant).map(drop) }
    }

    /// Checks that the caller may learn or choose the secret of a key of the user `name`. A key of the root user can
    /// export all secrets, which no admin action allows.
    pub(crate) fn protect_root(&self, name: &str) -> Result<()> {
        if name == self.root_name() && !self.request.caller.is_cluster_root() {
            return Err(Error::denied("Only a permanent root key can create or change the keys of the root user."));
        }
        Ok(())
    }

    /// Returns whether the caller's own policies allow `action` on `bucket`.
    pub(crate) fn is_allowed_on(&self, action: Action, bucket: &str) -> bool {
        let (caller, context) = (self.request.caller, self.request.context);
        let request = AccessRequest { principal: &caller.principal, action, resource: Resource::S3(bucket), context };
        authorize(&request.into(), &caller.policies.as_identity(), None).is_ok()
    }
}
