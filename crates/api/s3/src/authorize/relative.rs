//! Authorization of requests that involve a second bucket: snapshots, forks, diffs and merges.

use iam::{AccessRequest, Action, Permit, Resource, may_exclude_objects};

use super::{BucketAccess, ResourceContext, check_payer, resource_name};
use crate::authorize::Authorizer;
use crate::error::{Error, ErrorCode, Result};
use crate::request::Request;

/// Two object keys that have nothing in common. A policy's resource pattern that matches both is taken to match all
/// keys.
pub(super) const UNLIKE_KEYS: [&str; 2] = ["*", "any/other key"];

impl Authorizer {
    /// Authorizes `action` on the bucket or snapshot `name`, and returns that bucket.
    ///
    /// # Errors
    ///
    /// `AccessDenied`, `NoSuchBucket`.
    pub(crate) async fn authorize_other(
        &self,
        request: &mut Request,
        name: &str,
        action: Action,
    ) -> Result<(BucketAccess, Permit)> {
        let access = self.bucket_access_since(name, request.seen_at).await?;
        check_payer(request, &access)?;
        let permit = self.check(request, ResourceContext::new(&access, None), action, &access.bucket.name)?;
        Ok((access, permit))
    }

    /// Authorizes `action` on a bucket.
    ///
    /// # Errors
    ///
    /// `AccessDenied`.
    pub(crate) fn check_bucket(&self, request: &Request, access: &BucketAccess, action: Action) -> Result<()> {
        self.check(request, ResourceContext::new(access, None), action, &access.bucket.name).map(drop)
    }

    /// Authorizes the creation of the bucket `name`.
    ///
    /// # Errors
    ///
    /// `AccessDenied`.
    pub(crate) fn check_new_name(&self, request: &Request, name: &str) -> Result<()> {
        self.check(request, ResourceContext::default(), Action::CreateBucket, name).map(drop)
    }

    /// Checks that `request` may read every object of a bucket or snapshot. Forks and merges need this, because they
    /// copy objects to a bucket where the source's policy does not apply.
    ///
    /// # Errors
    ///
    /// `AccessDenied`.
    pub(crate) fn check_reads_all(&self, request: &Request, access: &BucketAccess) -> Result<()> {
        let bucket = &access.bucket;
        for key in UNLIKE_KEYS {
            let resource_context = ResourceContext::new(access, None);
            self.check(request, resource_context, Action::GetObjectVersion, &resource_name(&bucket.name, Some(key)))?;
        }
        let name = bucket.plain_name();
        let context = super::denial::bucket_context(self, request, access);
        let principal = &request.caller.principal;
        let is_partial = [Action::GetObject, Action::GetObjectVersion].into_iter().any(|action| {
            let access_request = AccessRequest { principal, action, resource: Resource::S3(name), context: &context };
            may_exclude_objects(&access_request, name, &request.caller.policies(), &access.policies())
        });
        if is_partial {
            let message =
                format!("This request reads all objects in {name}, but a policy may deny you access to some of them.");
            return Err(Error::with_message(ErrorCode::AccessDenied, message));
        }
        Ok(())
    }
}
