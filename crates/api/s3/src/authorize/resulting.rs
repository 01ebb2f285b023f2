//! [`ResultingObject`]: the values of condition keys for a write whose headers do not describe its object.
//!
//! A rename, an append, a part, a restore or a merge is allowed if a PutObject with the same result would be. Several
//! sets of headers can have that result. For example, `x-amz-acl: private` can be omitted.

use std::collections::BTreeMap;

use bucket_config::DefaultStorageClass;
use encryption::{MANAGED_KEY, Method, Protection};
use http::{HeaderMap, HeaderName};
use iam::acl::{Acl, CannedAcl};
use iam::condition::ConditionKey;
use iam::{Action, Permit};
use store::Object;
use store::multipart::get_part::UploadStatus;
use store::object::VersionLock;

use super::{BucketAccess, ResourceContext, denial, header_of, resource_name};
use crate::authorize::Authorizer;
use crate::error::{Error, ErrorCode, Result};
use crate::protocol::header::{metadata, tagging};
use crate::protocol::{Operation, header, response};
use crate::request::{Request, upload_id};

/// The canned ACLs that apply to objects.
const CANNED: [&str; 6] = [
    "private",
    "bucket-owner-full-control",
    "bucket-owner-read",
    "authenticated-read",
    "public-read",
    "public-read-write",
];

/// The attributes of a written object that policies can require.
#[derive(Default)]
pub(super) struct ResultingObject {
    pub(super) encryption: Option<Method>,
    /// `None` is `STANDARD`.
    pub(super) storage_class: Option<String>,
    pub(super) tags: BTreeMap<String, String>,
    /// `None` is private to the bucket's owner.
    pub(super) acl: Option<Acl>,
    pub(super) redirect: Option<String>,
    pub(super) lock: VersionLock,
    /// Whether the retention in `lock` can have come from the bucket's default, without a header.
    pub(super) may_have_default_retention: bool,
}

impl ResultingObject {
    fn of(object: &Object) -> Result<Self> {
        Ok(Self {
            encryption: object.encryption.as_ref().map(|encryption| encryption.method.clone()),
            storage_class: object.storage_class.clone(),
            tags: object.tags.clone(),
            acl: object.acl.as_deref().map(bucket_config::acl::of_object).transpose()?,
            redirect: object.headers.get(metadata::REDIRECT_LOCATION).cloned(),
            ..Self::default()
        })
    }

    /// Runs `check` on the headers of each PutObject that creates this object in the bucket, until one passes.
    pub(super) fn any_put<T, E>(
        &self,
        access: &BucketAccess,
        check: impl Fn(&HeaderMap) -> Result<T, E>,
    ) -> Result<T, E> {
        let mut fixed = self.redirect.as_deref().map(|to| one(metadata::REDIRECT_LOCATION, to)).unwrap_or_default();
        tagging::show(&mut fixed, &self.tags);
        header::lock::write_hold(&self.lock, &mut fixed);
        let (encryptions, retentions) = (self.encryption_headers(access), self.retention_headers());
        let (classes, acls, mut first_error) = (self.class_headers(access), self.acl_headers(access), None);
        for (encryption, retention) in pairs(&encryptions, &retentions) {
            for (class, acl) in pairs(&classes, &acls) {
                let all = [&fixed, encryption, retention, class, acl].into_iter().flatten();
                match check(&all.map(|(name, value)| (name.clone(), value.clone())).collect()) {
                    Ok(passed) => return Ok(passed),
                    Err(error) => first_error = first_error.or(Some(error)),
                }
            }
        }
        Err(first_error.expect("each attribute has at least one form"))
    }

    fn encryption_headers(&self, access: &BucketAccess) -> Vec<HeaderMap> {
        let mut explicit = HeaderMap::new();
        header::encryption::write(&mut explicit, self.encryption.as_ref(), None);
        let mut forms = vec![explicit.clone()];
        if explicit.remove("x-amz-server-side-encryption-aws-kms-key-id").is_some_and(|key| key == MANAGED_KEY) {
            forms.push(explicit);
        }
        let is_default = match (&self.encryption, access.settings.encryption.as_ref().and_then(|it| it.protection())) {
            (Some(Method::S3), Some(Protection::S3)) => true,
            (Some(Method::Kms(own)), Some(Protection::Kms(default)))
            | (Some(Method::Dual(own)), Some(Protection::Dual(default))) => own.key_id == default.key_id,
            _ => false,
        };
        forms.extend(is_default.then(HeaderMap::new));
        forms
    }

    fn retention_headers(&self) -> Vec<HeaderMap> {
        let mut explicit = HeaderMap::new();
        header::lock::write_retention(&self.lock, &mut explicit);
        std::iter::once(explicit).chain(self.may_have_default_retention.then(HeaderMap::new)).collect()
    }

    fn class_headers(&self, access: &BucketAccess) -> Vec<HeaderMap> {
        let class = self.storage_class.as_deref().unwrap_or("STANDARD");
        let default = match access.settings.storage_class.unwrap_or_default() {
            DefaultStorageClass::Standard => "STANDARD",
            DefaultStorageClass::IntelligentTiering => "INTELLIGENT_TIERING",
        };
        std::iter::once(one(metadata::STORAGE_CLASS, class)).chain((class == default).then(HeaderMap::new)).collect()
    }

    /// An ACL that has a canned name counts only under that name, because policies rarely deny the equivalent grants.
    fn acl_headers(&self, access: &BucketAccess) -> Vec<HeaderMap> {
        let bucket_owner = &access.bucket.owner;
        let Some(acl) = self
            .acl
            .as_ref()
            .filter(|acl| access.settings.ownership().has_acls() && **acl != Acl::private(bucket_owner))
        else {
            return vec![HeaderMap::new(), one("x-amz-acl", "private"), one("x-amz-acl", "bucket-owner-full-control")];
        };
        let is_equal = |name: &&str| CannedAcl::parse(name).is_some_and(|it| it.acl(&acl.owner, bucket_owner) == *acl);
        let named = CANNED.into_iter().filter(is_equal).map(|name| one("x-amz-acl", name));
        let forms: Vec<_> = named.chain((!acl.shares()).then(HeaderMap::new)).collect();
        if forms.is_empty() { vec![header::acl::grant_headers(acl)] } else { forms }
    }
}

/// Returns whether the value of `key` is an attribute of the written object.
pub(super) fn is_attribute(key: &ConditionKey) -> bool {
    use ConditionKey as Key;
    match key {
        Key::UserAgent | Key::Referer | Key::ContentSha256 | Key::IfMatch | Key::IfNoneMatch => false,
        Key::RequestObjectTag(_) | Key::RequestObjectTagKeys | Key::ObjectLockRemainingRetentionDays => true,
        key => header_of(key).is_some(),
    }
}

/// Returns whether a policy has a condition on the attributes of the object that `request` writes.
pub(crate) fn has_conditions(request: &Request) -> bool {
    request.caller.policies().needs(Action::PutObject, is_attribute)
        || request.access().policies().policy.is_some_and(|policy| policy.needs(Action::PutObject, is_attribute))
}

impl Authorizer {
    /// Authorizes a write to the request's key that keeps the attributes of `object`: a rename or an append.
    ///
    /// # Errors
    ///
    /// `AccessDenied`; `EncryptionTypeMismatch` if the bucket has a default encryption and the object has none.
    pub(crate) fn check_kept(&self, request: &Request, object: &Object) -> Result<Permit> {
        let (access, resource) = (request.access(), resource_name(request.bucket(), request.target.key()));
        let object = ResultingObject::of(object)?;
        let resource_context = ResourceContext { resulting: Some(&object), ..ResourceContext::new(access, None) };
        let permit = self.check(request, resource_context, Action::PutObject, &resource)?;
        if request.operation == Operation::RenameObject {
            denial::check_attributes(self, request, &object)?;
        }
        match (&access.settings.encryption, &object.encryption) {
            (Some(bucket), None) if bucket.protection().is_some() => {
                let message = "The object is not encrypted, and this operation cannot apply the bucket's default \
                               encryption. Copy the object, which encrypts it.";
                Err(Error::with_message(ErrorCode::EncryptionTypeMismatch, message))
            }
            (Some(bucket), Some(Method::Customer)) if bucket.blocks_customer_keys() => {
                Err(Error::with_message(ErrorCode::AccessDenied, "The object has SSE-C, which the bucket blocks."))
            }
            _ => Ok(permit),
        }
    }

    /// Replaces the denial of a request whose upload is missing, and so cannot meet any condition. The client must
    /// learn that it has to start again. AbortMultipartUpload reveals the same fact, so its permission applies.
    pub(super) fn denied_or_no_upload(&self, request: &Request, denied: Error) -> Error {
        let resource = resource_name(request.bucket(), request.target.key());
        let resource_context = ResourceContext::new(request.access(), None);
        let may_know = self.decide(request, resource_context, Action::AbortMultipartUpload, &resource).is_ok();
        if may_know { store::Error::NoSuchUpload.into() } else { denied }
    }

    /// Returns the object of the upload that `request` continues, if the upload exists.
    pub(super) async fn uploaded_object(&self, request: &mut Request) -> Result<Option<ResultingObject>> {
        let (bucket, id, uploads) = (request.found().clone(), upload_id(request), self.backend.store.uploads());
        let source = match uploads.part_source(&bucket, &id).await {
            // The operation itself reports a missing upload to authorized callers.
            Err(store::Error::NoSuchUpload) => return Ok(None),
            source => source?,
        };
        if source.status == UploadStatus::Completed {
            // A client repeats a completion whose response it has missed.
            let object = self.object_if_present(&bucket.without_shadow(), &id.key, None).await?;
            let Some(object) = object else { return Ok(None) };
            let may_have_default_retention = request.found().lock.is_some_and(|lock| lock.default.is_some());
            let stored = ResultingObject::of(&object)?;
            return Ok(Some(ResultingObject { lock: object.lock, may_have_default_retention, ..stored }));
        }
        let upload = uploads.list_parts(&bucket, &id, 0, 1).await?.upload;
        Ok(Some(ResultingObject {
            encryption: upload.encryption,
            storage_class: upload.storage_class,
            tags: source.tags,
            acl: upload.acl.as_deref().map(bucket_config::acl::of_object).transpose()?,
            redirect: None,
            lock: upload.lock,
            may_have_default_retention: false,
        }))
    }
}

fn pairs<'a, T>(firsts: &'a [T], seconds: &'a [T]) -> impl Iterator<Item = (&'a T, &'a T)> {
    firsts.iter().flat_map(move |first| seconds.iter().map(move |second| (first, second)))
}

fn one(name: &'static str, value: &str) -> HeaderMap {
    let mut headers = HeaderMap::new();
    response::set(&mut headers, HeaderName::from_static(name), value);
    headers
}
