//! [`Permission`]: the requirement of a route, and its check against the policies of the [`Caller`] (decision 0025).

use std::fmt;
use std::sync::Arc;

use axum::extract::{FromRequestParts, RawPathParams, Request};
use axum::handler::Handler;
use axum::response::{IntoResponse, Response};
use axum::routing::MethodRouter;
use futures_util::future::BoxFuture;
use http::Extensions;
use http::request::Parts;
use iam::condition::Context;
use iam::{Action, AdminRule, Administrator, Guarded, Permit, Target, Trail, authorize_exempt};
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
    /// The caller's policies must allow the action, and must not explicitly deny MinIO's actions for the same data.
    UnlessDenied(Action, &'static [Action]),
    /// The route reveals or replaces the root secret, so no policy can grant it.
    Root,
}

impl Permission {
    /// Returns a handler that runs `route` only for callers with this permission.
    pub(crate) fn guard(self, route: MethodRouter<AdminState>) -> Guard {
        Guard { needed: self, route }
    }
}

/// A route with its permission. It is the only handler that opens the state of a router.
#[derive(Clone)]
pub(crate) struct Guard {
    needed: Permission,
    route: MethodRouter<AdminState>,
}

impl Guard {
    async fn run(self, request: Request, state: Guarded<AdminState>) -> Result<Response, Refused> {
        let (mut head, body) = request.into_parts();
        let caller = Caller::from_request_parts(&mut head, &()).await?;
        let path = RawPathParams::from_request_parts(&mut head, &()).await;
        let path = path.map_err(|error| Refused::invalid(error.body_text()))?;
        let permit = caller.require_on(self.needed, bucket_of(&path))?;
        Ok(Handler::<(), _>::call(self.route, Request::from_parts(head, body), state.open(&permit).clone()).await)
    }
}

impl Handler<(), Guarded<AdminState>> for Guard {
    type Future = BoxFuture<'static, Response>;

    fn call(self, request: Request, state: Guarded<AdminState>) -> Self::Future {
        Box::pin(async move { self.run(request, state).await.into_response() })
    }
}

/// Returns the bucket that a path names, as `{bucket}` or as the `{scope}/{name}` of a rate limit.
fn bucket_of(path: &RawPathParams) -> Option<&str> {
    let value = |name| path.iter().find_map(|(own, value)| (own == name).then_some(value));
    value("bucket").or(value("name").filter(|_| value("scope") == Some("bucket")))
}

impl fmt::Display for Permission {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Signature => formatter.write_str("a valid signature"),
            Self::AnyOf(actions) => {
                formatter.write_str(&actions.iter().map(|action| action.name()).collect::<Vec<_>>().join(" or "))
            }
            Self::UnlessDenied(action, _) => formatter.write_str(action.name()),
            Self::Root => formatter.write_str("unrestricted credentials of the cluster's root user"),
        }
    }
}

/// The authenticated sender of a request.
pub(crate) struct Caller {
    pub(crate) known: Arc<Known>,
    context: Arc<dyn Context + Send + Sync>,
    /// The record for the audit event.
    trail: Trail,
}

impl Caller {
    /// Returns `known` as the sender of a request, or `None` if the request has no condition context.
    pub(crate) fn new(known: Arc<Known>, extensions: &Extensions) -> Option<Self> {
        Some(Self { known, context: extensions.get().cloned()?, trail: extensions.get().cloned().unwrap_or_default() })
    }

    pub(crate) fn may(&self, action: Action) -> bool {
        self.permit(action).is_some()
    }

    /// Authorizes `action` without an entry in the audit event.
    pub(crate) fn permit(&self, action: Action) -> Option<Permit> {
        self.administrator().authorize(action.into(), &[], &Trail::default()).ok()
    }

    /// Fails with a message that names the permission, unless the caller has it.
    pub(crate) fn require(&self, needed: Permission) -> Result<Permit, Refused> {
        self.require_on(needed, None)
    }

    /// Authorizes a request that reads or changes `targets`.
    pub(crate) fn authorize(&self, rule: AdminRule<'_>, targets: &[Target]) -> Result<Permit, Refused> {
        self.administrator().authorize(rule, targets, &self.trail).map_err(|refusal| {
            let others = rule.alternatives.iter().filter(|_| refusal.action == rule.action);
            let names = Vec::from_iter([&refusal.action].into_iter().chain(others).map(|action| action.name()));
            self.refuse(names.join(" or "), &refusal.explain())
        })
    }

    fn require_on(&self, needed: Permission, bucket: Option<&str>) -> Result<Permit, Refused> {
        let known = &self.known;
        match needed {
            Permission::Signature => Ok(authorize_exempt(&known.principal, Action::GetCallerIdentity)),
            _ if !known.is_of_cluster_account() => {
                Err(self.refuse(needed, "because it does not belong to the account root"))
            }
            Permission::Root if known.is_cluster_root() => self.authorize(Action::AdminConfigUpdate.into(), &[]),
            Permission::Root if !known.is_permanent() => Err(self.refuse(
                needed,
                "because its credentials expire. Use a long-term access key of the root user without an expiry",
            )),
            Permission::Root | Permission::AnyOf([]) => Err(self.refuse(needed, "regardless of its policies")),
            Permission::UnlessDenied(action, synonyms) => {
                let target = bucket.map(|name| Target::bucket(action, name));
                self.authorize(AdminRule { synonyms, ..action.into() }, target.as_slice())
            }
            Permission::AnyOf([action, alternatives @ ..]) => {
                let target = bucket.map(|name| Target::bucket(*action, name));
                self.authorize(AdminRule { alternatives, ..(*action).into() }, target.as_slice())
            }
        }
    }

    fn refuse(&self, needed: impl fmt::Display, reason: &str) -> Refused {
        let caller = self.known.principal.caller_arn().unwrap_or("the caller");
        Refused::denied(format!("this request requires {needed}: {caller} is refused {reason}"))
    }

    fn administrator(&self) -> Administrator<'_> {
        let Self { known, context, .. } = self;
        Administrator { principal: &known.principal, policies: known.policies.as_identity(), context: &**context }
    }
}

impl<S: Sync> FromRequestParts<S> for Caller {
    type Rejection = Refused;

    async fn from_request_parts(head: &mut Parts, _: &S) -> Result<Self, Refused> {
        let caller = head.extensions.get().cloned().and_then(|known| Self::new(known, &head.extensions));
        caller.ok_or_else(|| Refused::denied("the request is not authenticated"))
    }
}
