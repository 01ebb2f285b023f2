//! Tells the console which S3 and IAM actions its user may be allowed (decision 0024). Nothing here authorizes a
//! request.

pub(crate) mod folders;
mod tables;

use std::sync::Arc;

use http::request::Parts;
use iam::condition::{ConditionKey, Context, Values};
use iam::partial::{Scope, may_allow};
use iam::{AccessRequest, Action, ActionResource, Resource, ResourcePolicies};
use iam_api::IamApi;
use identity::Known;
use s3_wire::uri::Query;
use serde_json::Value;

use super::{BucketAccess, resource_name, snapshot};
use crate::authorize::{AdminContext, Authorizer};
use crate::error::{ErrorCode, Result};
use crate::listen::{Remote, find_remote};

/// An authenticated user who asks about their own permissions.
struct Viewer<'a> {
    authorizer: &'a Authorizer,
    query: Query,
    known: Arc<Known>,
    remote: Remote,
    context: AdminContext,
    seen_at: Option<u64>,
}

impl<'a> Viewer<'a> {
    async fn authenticate(authorizer: &'a Authorizer, head: &mut Parts) -> Result<Self> {
        let remote = find_remote(head.extensions.get().copied(), head, &authorizer.config)?;
        let query = Query::parse(head.uri.query().unwrap_or_default())?;
        let (authenticated, seen_at) = authorizer.keys.authenticate(head, &query, None).await?;
        let known = authenticated.signature.ok_or(ErrorCode::AccessDenied)?.known;
        Ok(Self { authorizer, query, known, remote, context: AdminContext::new(authorizer, head, remote), seen_at })
    }

    async fn bucket(&self, name: &str) -> Result<Option<BucketAccess>> {
        match self.authorizer.bucket_access_since(name, self.seen_at).await {
            Err(error) if error.code().status().is_client_error() => Ok(None),
            found => found.map(Some),
        }
    }

    /// Returns whether `action` may be allowed on the selected resources, or on any resource without a bucket.
    fn may(&self, access: Option<&BucketAccess>, action: Action) -> bool {
        let of_minio = match action {
            Action::ListBucketVersions => Some("s3:ListBucket"),
            Action::PutBucketCors => Some("s3:DeleteBucketCors"),
            _ => None,
        };
        self.may_in(access, action, &self.context)
            || of_minio.is_some_and(|checked| {
                self.may_in(access, action, &WithMinioAction { context: &self.context, checked })
            })
    }

    fn may_list_snapshots(&self, access: Option<&BucketAccess>) -> bool {
        let action = Action::ListBucketVersions;
        self.may_in(access, action, &self.context)
            && !access.is_some_and(|access| folders::is_confined(self, access, action))
    }

    fn may_in(&self, access: Option<&BucketAccess>, action: Action, context: &dyn Context) -> bool {
        let access = access.filter(|_| !matches!(action, Action::CreateBucket | Action::ListAllMyBuckets));
        let (name, scope) = match (access.map(|access| access.bucket.plain_name()), self.query.get_non_empty("key")) {
            (None, _) if action == Action::ListAllMyBuckets => ("*".to_owned(), Scope::Exact),
            (None, _) => (String::new(), Scope::Prefix),
            (Some(bucket), _) if action.resource() == ActionResource::Bucket => (bucket.to_owned(), Scope::Exact),
            (Some(bucket), Some(key)) => (resource_name(bucket, Some(key)), Scope::Exact),
            (Some(bucket), None) => (resource_name(bucket, self.query.get("prefix").or(Some(""))), Scope::Prefix),
        };
        // The pages of a snapshot link to the live bucket, so its ACL counts.
        let policies = access.map(|access| ResourcePolicies { acl: access.settings.acl.as_ref(), ..access.policies() });
        let allows = |action: Action| {
            let request =
                AccessRequest { principal: &self.known.principal, action, resource: Resource::S3(&name), context };
            may_allow(&request, scope, &self.known.policies.as_identity(), policies.as_ref())
        };
        let in_snapshot =
            access.is_some_and(|access| access.bucket.snapshot_of.is_some() || access.bucket.is_deleted());
        allows(action) || in_snapshot && allows(snapshot::action(action))
    }
}

/// A context in which MinIO policies see the action `checked`, as they do for some operations.
struct WithMinioAction<'a> {
    context: &'a AdminContext,
    checked: &'static str,
}

impl Context for WithMinioAction<'_> {
    fn values(&self, key: &ConditionKey) -> Values<'_> {
        self.context.values(key)
    }

    fn minio_action(&self, _: Action) -> Option<&'static str> {
        Some(self.checked)
    }
}

/// Returns the names of the actions that the signer may be allowed.
pub(crate) async fn actions(authorizer: &Authorizer, iam_api: &IamApi, mut head: Parts) -> Result<Value> {
    let viewer = Viewer::authenticate(authorizer, &mut head).await?;
    let access = match viewer.query.get_non_empty("bucket") {
        Some(name) => viewer.bucket(name).await?,
        None => None,
    };
    let request = iam_api::Request {
        parameters: iam_api::Parameters::new(&viewer.query, Query::default()),
        signer: Some(viewer.known.clone()),
        headers: head.headers,
        address: viewer.remote.address,
        is_secure: viewer.remote.is_secure,
        client_certificate: None,
        request_id: String::new(),
    };
    let mut actions = iam_api.possible_actions(request).await;
    let of_s3 = Action::ALL.iter().copied().filter(|action| action.resource() != ActionResource::Other);
    actions.extend(of_s3.chain([Action::ListAllMyBuckets]).filter(|action| viewer.may(access.as_ref(), *action)));
    if let Some(access) = &access {
        actions.extend(tables::actions(&viewer, access).await);
    }
    let snapshots = viewer.may_list_snapshots(access.as_ref()).then_some("ListSnapshots");
    Ok(actions.into_iter().map(Action::name).chain(snapshots).collect())
}
