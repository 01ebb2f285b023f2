//! [`authorize`] turns a caller's intended [`Effect`] into a [`Permit`], which opens [`Guarded`] state (decision 0025).

use crate::condition::NoContext;
use crate::evaluate::{
    AccessRequest, Allowed, Decision, Denied, IdentityPolicies, ResourcePolicies, evaluate, synonym_denial,
};
use crate::{Action, Principal, Resource};

/// The read or change that a request makes, under each name that a policy can use for it.
#[derive(Clone, Copy)]
pub struct Effect<'a> {
    /// The caller, and the action and resource in the request's own protocol.
    pub request: AccessRequest<'a>,
    /// Other names of the same effect. They grant nothing, but an explicit deny of one refuses the request.
    pub synonyms: &'a [AccessRequest<'a>],
    /// Whether a policy must allow `request`.
    pub grant: Grant,
}

impl<'a> From<AccessRequest<'a>> for Effect<'a> {
    fn from(request: AccessRequest<'a>) -> Self {
        Self { request, synonyms: &[], grant: Grant::Explicit }
    }
}

/// The way in which a caller obtains a permission.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Grant {
    /// A policy or an ACL must allow the action.
    Explicit,
    /// The action is allowed unless a policy denies it, for example because it concerns only the caller.
    Implicit,
}

/// The proof that an effect was authorized. Only [`authorize`] creates one.
///
/// ```compile_fail,E0451
/// iam::Permit { action: iam::Action::GetObject, resource: String::new(), is_by_acl: false };
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Permit {
    action: Action,
    resource: String,
    is_by_acl: bool,
}

impl Permit {
    /// Returns the authorized action.
    pub fn action(&self) -> Action {
        self.action
    }

    /// Returns the ARN of the resource.
    pub fn resource(&self) -> &str {
        &self.resource
    }

    /// Returns whether only an ACL allowed the effect.
    pub fn is_by_acl(&self) -> bool {
        self.is_by_acl
    }
}

/// The reason why an effect is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Refusal<'a> {
    /// The action that is denied: that of the request, or of a synonym.
    pub action: Action,
    /// The kind of denial.
    pub denied: Denied<'a>,
}

impl Refusal<'_> {
    /// Returns the reason as AWS words it. See [`Denied::explain`].
    pub fn explain(&self) -> String {
        self.denied.explain(self.action)
    }
}

/// Authorizes `effect`. `resource` is `None` if there is no existing resource that has an owner.
///
/// # Errors
///
/// Returns the first explicit deny of a synonym, or else the denial of the request.
pub fn authorize<'a>(
    effect: &Effect<'a>,
    identity: &IdentityPolicies<'a>,
    resource: Option<&ResourcePolicies<'a>>,
) -> Result<Permit, Refusal<'a>> {
    for synonym in effect.synonyms {
        if let Some(denied) = synonym_denial(effect.request.action, synonym, None, identity, resource) {
            return Err(Refusal { action: synonym.action, denied });
        }
    }
    let action = effect.request.action;
    let is_by_acl = match evaluate(&effect.request, identity, resource) {
        Decision::Allowed(allowed) => allowed == Allowed::Acl,
        Decision::Denied(Denied::Unmentioned(_)) if effect.grant == Grant::Implicit => false,
        Decision::Denied(denied) => return Err(Refusal { action, denied }),
    };
    Ok(Permit { action, resource: effect.request.resource.arn(), is_by_acl })
}

/// Authorizes an action to which the caller's policies do not apply, such as a login or `sts:GetCallerIdentity`.
pub fn authorize_exempt(principal: &Principal, action: Action) -> Permit {
    let request = AccessRequest { principal, action, resource: Resource::Arn("*"), context: &NoContext };
    let effect = Effect { grant: Grant::Implicit, ..request.into() };
    authorize(&effect, &IdentityPolicies::default(), None).expect("only a policy can deny an implicit grant")
}

/// State that only an authorized request can reach.
#[derive(Clone)]
pub struct Guarded<T>(T);

impl<T> Guarded<T> {
    /// Puts `state` behind the guard.
    pub fn new(state: T) -> Self {
        Self(state)
    }

    /// Returns the state to the holder of a permit.
    pub fn open(&self, _proof: &Permit) -> &T {
        &self.0
    }
}
