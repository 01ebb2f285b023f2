//! Step 3: determines the action and resource of a request, and evaluates them with `iam`.
//!
//! [`Authorizer::authorize`] runs before every operation. It reads the bucket's record and settings once per request.
//! It checks the operation's action and any additional actions that headers require. DeleteObjects authorizes each key
//! itself, and copies authorize their source. The few operations whose body affects policy conditions are authorized
//! after the body is read.

mod acceleration;
mod added_actions;
mod admin_context;
pub(crate) mod admit;
mod backend;
pub(crate) mod catalog;
mod condition_context;
mod decision;
pub(crate) mod denial;
pub(crate) mod kms;
pub(crate) mod minio;
mod object_facts;
mod operator;
mod owner;
pub(crate) mod possible;
mod relative;
pub(crate) mod resulting;
pub(crate) mod returning_acls;
pub(crate) mod returning_tags;
mod shadow;
mod snapshot;
pub(crate) mod storage_full;
mod table;
#[cfg(feature = "tables")]
mod table_rights;
pub(crate) mod version_id;

use iam::{Action, Permit};
use store::bucket::Bucket;
use store::multipart::get_part::{PartSource, UploadStatus};
use store::write::copy::CopySource;
use store::{Object, VersionName};

use crate::error::{Error, ErrorCode, Result};
use crate::protocol::Operation;
use crate::request::{BucketAccess, Request, upload_id};
use added_actions::{creation_actions, more_actions};
pub(crate) use admin_context::AdminContext;
pub(crate) use backend::Authorizer;
pub use backend::Backend;
use condition_context::{ConditionContext, header_of};
use object_facts::ObjectFacts;
use owner::{check_owner, check_payer};
use resulting::ResultingObject;
#[cfg(feature = "tables")]
pub use table_rights::Rights;

/// The bucket and object of an authorization check, if they exist and are relevant.
#[derive(Clone, Copy, Default)]
struct ResourceContext<'a> {
    access: Option<&'a BucketAccess>,
    object: Option<&'a ObjectFacts>,
    /// The value of the condition key `s3:prefix`, if a bucket action such as listing is checked for a single key.
    prefix: Option<&'a str>,
    /// The written object, if the request's headers do not describe it.
    resulting: Option<&'a ResultingObject>,
}

impl<'a> ResourceContext<'a> {
    fn new(access: &'a BucketAccess, object: Option<&'a ObjectFacts>) -> Self {
        Self { access: Some(access), object, ..Self::default() }
    }

    /// Returns the context for a bucket action that is needed only for `key`.
    fn for_key(access: &'a BucketAccess, key: &'a str) -> Self {
        Self { access: Some(access), prefix: Some(key), ..Self::default() }
    }
}

/// The result of a successful authorization.
pub(crate) struct Authorization {
    /// The proof, unless the operation's handler must obtain it.
    pub(crate) permit: Option<Permit>,
    /// Whether the caller may list the bucket. Other callers get `AccessDenied` instead of `NoSuchKey`.
    /// For ListBuckets: whether the caller may list all buckets.
    pub(crate) may_list: bool,
    /// Whether the caller is charged (Requester Pays).
    pub(crate) charged: bool,
}

/// An attribute that a copy can take from its source, other than data and metadata.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CopiedAttribute {
    Annotations,
    Tags,
}

impl CopiedAttribute {
    /// Returns the IAM actions that read the copied attribute, read it from a version, and write it.
    fn actions(self) -> (Action, Action, Action) {
        match self {
            Self::Annotations => {
                (Action::GetObjectAnnotation, Action::GetObjectVersionAnnotation, Action::PutObjectAnnotation)
            }
            Self::Tags => (Action::GetObjectTagging, Action::GetObjectVersionTagging, Action::PutObjectTagging),
        }
    }
}

impl Authorizer {
    /// Looks up the bucket `name` and its settings.
    ///
    /// # Errors
    ///
    /// `NoSuchBucket`.
    pub(crate) async fn bucket_access(&self, name: &str) -> Result<BucketAccess> {
        self.bucket_access_since(name, None).await
    }

    /// Like [`Authorizer::bucket_access`], but accepts any state at least as new as the log index `seen_at`, if given.
    pub(crate) async fn bucket_access_since(&self, name: &str, seen_at: Option<u64>) -> Result<BucketAccess> {
        let bucket = self.find_bucket(name, seen_at).await?;
        Ok(self.settings.access(&self.backend.store, bucket).await?)
    }

    /// Authorizes `request`, and stores the addressed bucket in it.
    ///
    /// # Errors
    ///
    /// `AccessDenied`, `NoSuchBucket`.
    pub(crate) async fn authorize(&self, request: &mut Request) -> Result<Authorization> {
        let operation = request.operation;
        if self.authorize_operator(request).await? {
            return Ok(Authorization { permit: Some(operator::exempt(request)), may_list: true, charged: false });
        }
        let action = operation.action(&request.query);
        let (Some(name), false) = (request.target.bucket(), operation == Operation::CreateBucket) else {
            if request.is_accelerated {
                acceleration::check(operation, None)?;
            }
            // CreateBucket is authorized later, because policies may depend on the tags in its body.
            if operation == Operation::CreateBucket {
                minio::remove_forbidden_bucket_acl(self, request);
                return Ok(Authorization { permit: None, may_list: true, charged: false });
            }
            let name = request.target.bucket().unwrap_or("*").to_owned();
            return match self.check(request, ResourceContext::default(), action, &name) {
                Err(_) if operation == Operation::ListBuckets && minio::governs(request) => {
                    Ok(Authorization { permit: Some(operator::exempt(request)), may_list: false, charged: false })
                }
                checked => checked.map(|permit| Authorization { permit: Some(permit), may_list: true, charged: false }),
            };
        };
        let found = match &request.table {
            Some(table) => table.bucket(name),
            None => self.bucket_access_since(name, request.seen_at).await,
        };
        let access = found.map_err(|error| denied_or_no_bucket(self, request, action, error))?;
        request.context.bucket(&access);
        check_owner(&request.headers, "x-amz-expected-bucket-owner", &access)?;
        if request.is_accelerated {
            acceleration::check(operation, access.settings.acceleration)?;
        }
        let charged = check_payer(request, &access)?;
        request.access = Some(access);
        shadow::refuse_loop(request)?;
        let is_minio = minio::governs(request);
        if is_minio {
            minio::remove_forbidden_acl(self, request);
        }
        let object = self.object_facts(request, action).await?;
        let needs_upload = operation.continues_upload() && resulting::has_conditions(request);
        let uploaded = if needs_upload { Box::pin(self.uploaded_object(request)).await? } else { None };
        let resource_context = ResourceContext::new(request.access(), object.as_ref());
        // MinIO reports a missing key or upload to exactly those callers who may perform the operation.
        let may_list = is_minio || self.decide(request, resource_context, Action::ListBucket, request.bucket()).is_ok();
        let permit =
            match self.check_all(request, ResourceContext { resulting: uploaded.as_ref(), ..resource_context }, action)
            {
                Ok(permit) => permit,
                Err(denied) if needs_upload && uploaded.is_none() && !is_minio => {
                    return Err(self.denied_or_no_upload(request, denied));
                }
                Err(denied) => {
                    // A denied request must not cause a request to the migration source of a shadow bucket.
                    let hidden = is_minio || !may_list || !operation.reads_object() || request.found().shadow.is_some();
                    return Err(if hidden { denied } else { self.denied_or_missing(request, denied).await });
                }
            };
        if request.found().snapshot_of.is_some() {
            snapshot::check_unchanged(action)?;
            if let Some(key) = request.target.key() {
                self.check_may_see_snapshot(request, request.access(), key)?;
            }
        }
        if request.target.key().is_some_and(catalog::is_reserved) {
            Box::pin(catalog::check_target(self, request, action)).await?;
        }
        if let Some(actions) = kms::restricted_actions(request) {
            Box::pin(kms::check_stored_key(self, request, actions)).await?;
        }
        Ok(Authorization { permit, may_list, charged })
    }

    /// Authorizes a CreateBucket after its body has been read.
    ///
    /// # Errors
    ///
    /// `AccessDenied`.
    pub(crate) fn check_creation(&self, request: &Request) -> Result<Permit> {
        let actions = (Action::CreateBucket, &*creation_actions(request));
        self.check_each(request, ResourceContext::default(), actions, request.bucket())
    }

    /// Authorizes `action` after the condition values from the body have been added to `request`.
    ///
    /// # Errors
    ///
    /// `AccessDenied`.
    pub(crate) async fn check_described(&self, request: &mut Request, action: Action) -> Result<Permit> {
        let object = self.object_facts(request, action).await?;
        let resource_context = ResourceContext::new(request.access(), object.as_ref());
        self.check(request, resource_context, action, &resource_name(request.bucket(), request.target.key()))
    }

    /// Authorizes reading the parts of the request's upload, or of the object that the upload was completed into.
    ///
    /// # Errors
    ///
    /// `AccessDenied`.
    pub(crate) async fn authorize_upload(&self, request: &mut Request) -> Result<Permit> {
        let source = match self.backend.store.uploads().part_source(request.found(), &upload_id(request)).await {
            Ok(source) => Some(source),
            // Ignore a missing upload during authorization. The operation itself reports it to authorized callers.
            Err(store::Error::NoSuchUpload) => None,
            Err(error) => return Err(error.into()),
        };
        let in_progress = source.as_ref().is_some_and(|source| source.status == UploadStatus::InProgress);
        let facts = |PartSource { acl, tags, .. }: PartSource| {
            let acl = acl.as_deref().map(bucket_config::acl::of_object).transpose()?;
            Ok::<_, Error>(ObjectFacts::new(acl, tags))
        };
        let object = source.map(facts).transpose()?;
        let resource_context = ResourceContext::new(request.access(), object.as_ref());
        let is_versioned = request.found().versioning.is_some();
        let action = if is_versioned { Action::GetObjectVersion } else { Action::GetObject };
        let resource = resource_name(request.bucket(), request.target.key());
        let more = in_progress.then_some(Action::GetIncompleteUpload);
        self.check_each(request, resource_context, (action, more.as_slice()), &resource)
    }

    /// Checks all actions that the operation and the headers of `request` need.
    fn check_all(
        &self,
        request: &Request,
        resource_context: ResourceContext<'_>,
        action: Action,
    ) -> Result<Option<Permit>> {
        if request.operation == Operation::DeleteObjects {
            // Authorize an anonymous DeleteObjects before its body is read if the bucket has no policy, because access
            // then does not depend on the keys.
            let is_settled = request.caller.principal.is_anonymous() && request.access().settings.policy.is_none();
            let any_key = resource_name(request.bucket(), Some("*"));
            return if is_settled {
                self.check(request, resource_context, action, &any_key).map(|_| None)
            } else {
                Ok(None)
            };
        }
        if request.operation.authorizes_itself() {
            return Ok(None);
        }
        let resource = resource_name(request.bucket(), request.target.key());
        self.check_each(request, resource_context, (action, &more_actions(request)), &resource).map(Some)
    }

    /// Checks several actions on one resource, and returns the permit of the first.
    fn check_each(
        &self,
        request: &Request,
        resource_context: ResourceContext<'_>,
        (first, more): (Action, &[Action]),
        resource: &str,
    ) -> Result<Permit> {
        let permit = self.check(request, resource_context, first, resource)?;
        for action in more {
            self.check(request, resource_context, *action, resource)?;
        }
        Ok(permit)
    }

    /// Returns `NoSuchKey` if the key does not exist, and `denied` otherwise. Used for callers who may list but not
    /// read.
    async fn denied_or_missing(&self, request: &mut Request, denied: Error) -> Error {
        let (bucket, key) = (request.found().clone(), request.key().to_owned());
        match self.backend.store.head_object(&bucket, &key, None).await {
            Err(store::Error::NoSuchKey | store::Error::KeyDeleted(_)) => ErrorCode::NoSuchKey.into(),
            _ => denied,
        }
    }

    /// Authorizes reading the source of a copy. Returns the source bucket.
    ///
    /// # Errors
    ///
    /// `AccessDenied`, `NoSuchBucket`.
    pub(crate) async fn authorize_source(
        &self,
        request: &mut Request,
        bucket: &str,
        key: &str,
        version: Option<VersionName>,
    ) -> Result<Bucket> {
        let access = match &request.table {
            Some(table) => table.bucket(bucket)?,
            None => self.bucket_access_since(bucket, Some(request.found().found_at)).await?,
        };
        request.context.source(&access, key, version.map(|version| version.to_string()));
        check_owner(&request.headers, "x-amz-source-expected-bucket-owner", &access)?;
        check_payer(request, &access)?;
        let action = if version.is_some() { Action::GetObjectVersion } else { Action::GetObject };
        let object = self.facts_if_needed(request, &access, &[action], key, version).await?;
        let resource_context = ResourceContext::new(&access, object.as_ref());
        self.check(request, resource_context, action, &resource_name(bucket, Some(key)))?;
        self.check_may_see_snapshot(request, &access, key)?;
        if (request.caller.principal.is_anonymous() || request.caller.policies().restricts_keys(Action::KmsDecrypt))
            && let Some(source) = self.object_if_present(&access.bucket, key, version).await?
        {
            let method = source.encryption.map(|encryption| encryption.method);
            kms::check_source(self, request, method.as_ref(), (access.bucket.plain_name(), key))?;
        }
        Ok(access.bucket)
    }

    /// Authorizes reading `attribute` from the source of a copy and writing it to the destination.
    ///
    /// # Errors
    ///
    /// `AccessDenied`, `NoSuchBucket`.
    pub(crate) async fn check_copied_attribute(
        &self,
        request: &mut Request,
        source: &CopySource,
        attribute: CopiedAttribute,
    ) -> Result<()> {
        let CopySource { bucket, key, version, .. } = source;
        let access = self.bucket_access(&bucket.name).await?;
        let (read, read_version, write) = attribute.actions();
        let action = if version.is_some() { read_version } else { read };
        let object = self.facts_if_needed(request, &access, &[action], key, *version).await?;
        let resource_context = ResourceContext::new(&access, object.as_ref());
        self.check(request, resource_context, action, &resource_name(&bucket.name, Some(key)))?;
        self.check_object(request, write, request.key()).map(drop)
    }

    /// Returns whether `request` may also perform `action` on `object`, which it has already read.
    pub(crate) fn permits(&self, request: &Request, object: &Object, action: Action) -> bool {
        let Ok(acl) = object.acl.as_deref().map(bucket_config::acl::of_object).transpose() else { return false };
        let facts = ObjectFacts::new(acl, object.tags.clone());
        let resource_context = ResourceContext::new(request.access(), Some(&facts));
        self.decide(request, resource_context, action, &resource_name(request.bucket(), request.target.key())).is_ok()
    }

    /// Authorizes `action` on the object `key` in the request's bucket.
    ///
    /// # Errors
    ///
    /// `AccessDenied`.
    pub(crate) fn check_object(&self, request: &Request, action: Action, key: &str) -> Result<Permit> {
        let resource_context = ResourceContext::new(request.access(), None);
        self.check(request, resource_context, action, &resource_name(request.bucket(), Some(key)))
    }
}

/// Returns whether `request`, which addresses a bucket, may also perform `action` on a version of `key`. The ACL
/// and the tags of that version count.
pub(crate) async fn permits_key(
    authorizer: &Authorizer,
    request: &mut Request,
    action: Action,
    key: &str,
    version: Option<VersionName>,
) -> Result<bool> {
    let access = request.access().clone();
    let object = authorizer.facts_if_needed(request, &access, &[action], key, version).await?;
    let resource_context = ResourceContext::new(&access, object.as_ref());
    Ok(authorizer.decide(request, resource_context, action, &resource_name(request.bucket(), Some(key))).is_ok())
}

/// Returns the resource name of a bucket, or of an object in it, for policy evaluation.
fn resource_name(bucket: &str, key: Option<&str>) -> String {
    match key {
        Some(key) => format!("{bucket}/{key}"),
        None => bucket.to_owned(),
    }
}

/// Returns the error for a bucket that was not found. MinIO authorizes a request before it looks for the bucket.
fn denied_or_no_bucket(authorizer: &Authorizer, request: &Request, action: Action, error: Error) -> Error {
    if error.code() != ErrorCode::NoSuchBucket || !minio::governs(request) {
        return error;
    }
    let resource = resource_name(request.bucket(), request.target.key());
    authorizer.check(request, ResourceContext::default(), action, &resource).err().unwrap_or(error)
}
