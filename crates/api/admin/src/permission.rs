//! [`Permission`]: the requirement of a route, and its check against the policies of the [`Caller`] (decision 0052).

use std::fmt;
use std::sync::Arc;

use axum::extract::{FromRequestParts, Request, State};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::Response;
use axum::routing::MethodRouter;
use http::Extensions;
use http::request::Parts;
use iam::condition::Context;
use iam::{AccessRequest, Account, Action, Decision, Denied, Resource, evaluate};
use identity::Known;

use crate::api::AdminState;
use crate::refused::Refused;

/// The requirement that a caller must meet to use a route.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Permission {
    /// A valid signature is sufficient.
    Signature,
    /// The caller's policies must allow one of these admin actions, and must not explicitly deny the first.
    AnyOf(&'static [Action]),
    /// The route reveals or replaces the root secret, so no policy can grant it.
    Root,
}

impl Permission {
    /// Makes the methods of `route` refuse callers without this permission.
    pub(crate) fn guard(self, route: MethodRouter<AdminState>) -> MethodRouter<AdminState> {
        route.route_layer(from_fn_with_state(self, check))
    }
}

async fn check(
    State(needed): State<Permission>,
    caller: Caller,
    request: Request,
    next: Next,
) -> Result<Response, Refused> {
    caller.require(needed)?;
    Ok(next.run(request).await)
}

impl fmt::Display for Permission {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Signature => formatter.write_str("a valid signature"),
            Self::AnyOf(actions) => {
                formatter.write_str(&actions.iter().map(|action| action.name()).collect::<Vec<_>>().join(" or "))
            }
            Self::Root => formatter.write_str("unrestricted credentials of the cluster's root user"),
        }
    }
}

/// The authenticated sender of a request.
pub(crate) struct Caller {
    pub(crate) known: Arc<Known>,
    context: Arc<dyn Context + Send + Sync>,
}

impl Caller {
    /// Returns `known` as the sender of a request, or `None` if the request has no condition context.
    pub(crate) fn new(known: Arc<Known>, extensions: &Extensions) -> Option<Self> {
        Some(Self { known, context: extensions.get().cloned()? })
    }

    /// Returns whether the caller is the cluster's root user, without a session policy or key policy.
    pub(crate) fn is_root(&self) -> bool {
        self.known.principal.is_root() && self.is_of_root_account() && !self.known.is_restricted()
    }

    pub(crate) fn may(&self, action: Action) -> bool {
        self.decide(action).is_allowed()
    }

    /// Fails with a message that names the permission, unless the caller has it.
    pub(crate) fn require(&self, needed: Permission) -> Result<(), Refused> {
        let reason = match needed {
            Permission::Signature => return Ok(()),
            _ if self.is_root() => return Ok(()),
            _ if !self.is_of_root_account() => "because it does not belong to the account root".to_owned(),
            Permission::Root | Permission::AnyOf([]) => "regardless of its policies".to_owned(),
            Permission::AnyOf([first, others @ ..]) => match self.decide(*first) {
                Decision::Allowed(_) => return Ok(()),
                Decision::Denied(Denied::Unmentioned(_)) if others.iter().any(|other| self.may(*other)) => {
                    return Ok(());
                }
                Decision::Denied(denied) => denied.explain(*first),
            },
        };
        let caller = self.known.principal.caller_arn().unwrap_or("the caller");
        Err(Refused::denied(format!("this request requires {needed}: {caller} is refused {reason}")))
    }

    fn is_of_root_account(&self) -> bool {
        self.known.credential.account == Account::root()
    }

    fn decide(&self, action: Action) -> Decision<'_> {
        // This resource matches both `*` and `arn:aws:s3:::*`, which policies written for MinIO use.
        let resource = Resource::S3("");
        let request = AccessRequest { principal: &self.known.principal, action, resource, context: &*self.context };
        evaluate(&request, &self.known.policies.as_identity(), None)
    }
}

impl<S: Sync> FromRequestParts<S> for Caller {
    type Rejection = Refused;

    async fn from_request_parts(head: &mut Parts, _: &S) -> Result<Self, Refused> {
        let caller = head.extensions.get().cloned().and_then(|known| Self::new(known, &head.extensions));
        caller.ok_or_else(|| Refused::denied("the request is not authenticated"))
    }
}
