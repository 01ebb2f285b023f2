//! The decision on one action of an S3 request: builds its [`Effect`], and obtains the [`Permit`].

use http::HeaderMap;
use iam::{AccessRequest, Action, Effect, Grant, ObjectOwnership, Permit, Resource, ResourcePolicies, authorize};

use super::{ConditionContext, ResourceContext, denial, minio, snapshot, table};
use crate::authorize::Authorizer;
use crate::error::{Error, ErrorCode, Result};
use crate::request::Request;

impl Authorizer {
    /// Authorizes `action` on `resource`. A denial includes the reason only for callers in the bucket owner's account.
    pub(super) fn check(
        &self,
        request: &Request,
        resource_context: ResourceContext<'_>,
        action: Action,
        resource: &str,
    ) -> Result<Permit> {
        let decision = self.decide(request, resource_context, action, resource);
        if let Ok(permit) = &decision {
            request.context.permit(permit);
            if permit.is_by_acl() {
                request.context.acl();
            }
        }
        match request.context.ticket() {
            Some(ticket) if decision.is_ok() => ticket.charge_shared(),
            Some(ticket) => ticket.note_denial(),
            None => {}
        }
        decision.map_err(|reason| {
            let principal = &request.caller.principal;
            tracing::debug!(action = action.name(), caller = principal.caller_arn(), reason, "denied");
            let at_home =
                resource_context.access.is_none_or(|access| principal.canonical_id() == Some(&access.bucket.owner));
            match principal.caller_arn().filter(|_| at_home) {
                // Only callers in the bucket owner's account get the reason for a denial. Others must not learn how the
                // bucket is protected.
                Some(arn) => {
                    let (action, resource) = (action.name(), Resource::S3(resource).arn());
                    let message = format!(
                        "User: {arn} is not authorized to perform: {action} on resource: \"{resource}\" {reason}"
                    );
                    Error::with_message(ErrorCode::AccessDenied, message)
                }
                None => ErrorCode::AccessDenied.into(),
            }
        })
    }

    /// Evaluates the policies that apply to a request. The error is a human-readable reason for the denial.
    pub(super) fn decide(
        &self,
        request: &Request,
        resource_context: ResourceContext<'_>,
        action: Action,
        resource: &str,
    ) -> Result<Permit, String> {
        let decide =
            |attributes: &HeaderMap| self.decide_with(request, (resource_context, attributes), action, resource);
        match resource_context.resulting.zip(resource_context.access) {
            Some((object, access)) => object.any_put(access, decide),
            None => decide(&request.headers),
        }
    }

    /// Like [`Authorizer::decide`], with the headers that describe the written object.
    fn decide_with(
        &self,
        request: &Request,
        (resource_context, attributes): (ResourceContext<'_>, &HeaderMap),
        action: Action,
        resource: &str,
    ) -> Result<Permit, String> {
        let ResourceContext { access, object, prefix, .. } = resource_context;
        self.decide_implicit(request, resource_context, action)?;
        self.decide_by_today(request, resource_context, action, resource)?;
        if let Some(access) = access {
            denial::decide_listing(self, request, access, action)?;
        }
        let context = ConditionContext {
            request,
            attributes,
            region: &self.config.region,
            now: self.env.clock.now(),
            prefix: prefix.or(request.target.key().filter(|_| action == Action::ListBucket)),
            owner: access.map(|access| access.bucket.owner.as_str()),
            object_tags: object.map(|object| &object.tags),
            bucket_tags: access.and_then(|access| access.settings.deciding_tags()),
            minio_action: None,
        };
        // Table credentials cannot run a restore. `decide_by_today` only asks whether their owner could.
        let is_about_owner = action == Action::RestoreBucket && request.table.is_some();
        if request.caller.table_scope().is_some() && !is_about_owner {
            return table::decide(&context, resource_context, action, resource);
        }
        let principal = &request.caller.principal;
        let in_snapshot =
            access.map(|access| &access.bucket).filter(|bucket| bucket.snapshot_of.is_some() || bucket.is_deleted());
        if let Some(deleted) = in_snapshot.filter(|bucket| bucket.is_deleted() && action != Action::ForkBucket) {
            // Access to a deleted bucket also needs the permission to fork it, because its owner has ended all other
            // access.
            self.decide(request, resource_context, Action::ForkBucket, &deleted.name)?;
        }
        let in_bucket = in_snapshot.map(|bucket| (snapshot::action(action), snapshot::resource(bucket, resource)));
        let (action, resource) =
            in_bucket.as_ref().map_or((action, resource), |(action, resource)| (*action, resource.as_str()));
        let access_request = AccessRequest { principal, action, resource: Resource::S3(resource), context: &context };
        let object_acl = object.and_then(|object| object.acl.as_ref());
        // A fork withholds the object of another account as a snapshot does.
        let keeping = access.filter(|access| access.keeps_owners);
        let kept = keeping.and_then(|access| snapshot::acl(object_acl?.clone(), &access.bucket.owner));
        let policies = access.map(|access| match kept.as_ref() {
            None => ResourcePolicies { object_acl, ..access.policies() },
            object_acl => ResourcePolicies {
                object_acl,
                acl: None,
                ownership: ObjectOwnership::ObjectWriter,
                ..access.policies()
            },
        });
        let synonym = in_snapshot.and_then(|_| snapshot::also_deniable(action));
        let synonym = synonym.map(|action| AccessRequest { action, ..access_request });
        let decide_as = |minio_action| {
            let context = &ConditionContext { minio_action, ..context };
            let effect = Effect {
                request: AccessRequest { context, ..access_request },
                synonyms: synonym.as_slice(),
                grant: Grant::Explicit,
            };
            authorize(&effect, &request.caller.policies(), policies.as_ref()).map_err(|refusal| refusal.explain())
        };
        if in_snapshot.is_some() {
            return decide_as(minio::substitute_in_snapshot(request, action));
        }
        match (decide_as(minio::substitute(request, action)), minio::fallback(request, action)) {
            (Err(_), fallback @ Some(_)) => decide_as(fallback),
            (decided, _) => decided,
        }
    }
}
