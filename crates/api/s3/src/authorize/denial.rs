//! Explicit denials of S3 actions that also apply to the `stonecrop:` actions with the same effect.
//!
//! Without these checks, a `Deny` of `s3:PutObject` would not stop a merge from writing, and a `Deny` of
//! `s3:ListBucket` would not stop the change feed from listing keys. An `Allow` of the S3 action is not required.

use http::HeaderMap;
use iam::condition::{ConditionKey, Context, Value, Values};
use iam::{AccessRequest, Action, Grant, Permit, Resource, authorize, may_exclude_objects};
use store::snapshot::{Attribute, Effect, EffectKind};

use super::relative::UNLIKE_KEYS;
use super::resulting::{ResultingObject, is_attribute};
use super::{BucketAccess, ConditionContext, resource_name};
use crate::authorize::Authorizer;
use crate::error::{Error, ErrorCode, Result};
use crate::protocol::Operation;
use crate::request::Request;

/// The S3 actions that are equivalent to the changes that a restore or a merge makes.
const CHANGING: [Action; 4] =
    [Action::PutObject, Action::PutObjectTagging, Action::DeleteObject, Action::DeleteObjectVersion];

/// The actions that set an ACL. PutObject does so with a header.
const SETTING_ACL: &[Action] = &[Action::PutObject, Action::PutObjectAcl, Action::PutObjectVersionAcl];
const SETTING_TAGS: &[Action] = &[
    Action::PutObjectTagging,
    Action::PutObjectVersionTagging,
    Action::DeleteObjectTagging,
    Action::DeleteObjectVersionTagging,
];
const SETTING_ANNOTATIONS: &[Action] = &[
    Action::PutObjectAnnotation,
    Action::PutObjectVersionAnnotation,
    Action::DeleteObjectAnnotation,
    Action::DeleteObjectVersionAnnotation,
];
const SETTING_ENCRYPTION: &[Action] = &[Action::UpdateObjectEncryption];

/// The condition context of a restore or merge request, as if it were the S3 operation that is equivalent to the change
/// `effect`.
struct EffectContext<'a> {
    request: &'a ConditionContext<'a>,
    effect: &'a EffectKind,
}

/// Rejects an action that reveals keys if listing the bucket is explicitly denied. An export also reveals object
/// metadata, so it is also rejected if reading all objects is denied. The error is a human-readable reason.
pub(super) fn decide_listing(
    authorizer: &Authorizer,
    request: &Request,
    access: &BucketAccess,
    action: Action,
) -> Result<(), String> {
    let prefix = match action {
        Action::RestoreBucket | Action::MergeBucket => request.query.get("key").or(request.query.get("prefix")),
        Action::ListenBucketNotification => request.query.get("prefix"),
        Action::ReadChanges | Action::ExportBucket | Action::ForkBucket => None,
        Action::CreateBucketMetadataTableConfiguration | Action::UpdateBucketMetadataInventoryTableConfiguration => {
            None
        }
        Action::PutInventoryConfiguration if request.operation == Operation::PutBucketInventoryConfiguration => None,
        _ => return Ok(()),
    };
    // MinIO checks no other action for a listener.
    let minio_action = (action == Action::ListenBucketNotification).then(|| action.name());
    let context =
        ConditionContext { prefix: prefix.or(Some("")), minio_action, ..bucket_context(authorizer, request, access) };
    let check = |action: Action, key| {
        unless_denied(request, access, action, key, &context)
            .map(drop)
            .map_err(|why| format!("{why} for {}", action.name()))
    };
    check(Action::ListBucket, None)?;
    check(Action::ListBucketVersions, None)?;
    if action != Action::ExportBucket {
        return Ok(());
    }
    let [one, other] = UNLIKE_KEYS.map(|key| check(Action::GetObject, Some(key)));
    one.or(other)
}

/// Refuses the changes that a restore or a merge would make if a policy explicitly denies any of them.
/// Otherwise returns their permits.
///
/// # Errors
///
/// `AccessDenied`.
pub(crate) fn check_effects(authorizer: &Authorizer, request: &Request, effects: &[Effect]) -> Result<Vec<Permit>> {
    let mut permits = Vec::new();
    let access = request.access();
    let of_request = bucket_context(authorizer, request, access);
    for Effect { key, kind, .. } in effects {
        let actions: &[Action] = match kind {
            EffectKind::Put(object) if object.tags.is_empty() => &[Action::PutObject],
            EffectKind::Put(_) => &[Action::PutObject, Action::PutObjectTagging],
            EffectKind::Delete => &[Action::DeleteObject],
            EffectKind::DeleteVersion(_) => &[Action::DeleteObject, Action::DeleteObjectVersion],
        };
        let check = |attributes: &HeaderMap| {
            let context = EffectContext { request: &ConditionContext { attributes, ..of_request }, effect: kind };
            actions.iter().map(|action| permit(request, *action, Some(key), &context)).collect::<Result<Vec<_>>>()
        };
        permits.extend(match kind {
            EffectKind::Put(object) => ResultingObject {
                encryption: object.encryption.clone(),
                storage_class: object.storage_class.clone(),
                tags: object.tags.clone(),
                ..ResultingObject::default()
            }
            .any_put(access, check)?,
            EffectKind::Delete | EffectKind::DeleteVersion(_) => check(&HeaderMap::new())?,
        });
    }
    Ok(permits)
}

/// Refuses to move `object` to the request's key if a policy explicitly denies setting its tags or its ACL there.
pub(super) fn check_attributes(authorizer: &Authorizer, request: &Request, object: &ResultingObject) -> Result<()> {
    let access = request.access();
    let shares = access.settings.ownership().has_acls() && object.acl.as_ref().is_some_and(|acl| acl.shares());
    let actions =
        [(!object.tags.is_empty()).then_some(Action::PutObjectTagging), shares.then_some(Action::PutObjectAcl)];
    object.any_put(access, |attributes| {
        let context = ConditionContext { attributes, ..bucket_context(authorizer, request, access) };
        actions.iter().flatten().try_for_each(|action| refuse_denied(request, *action, request.target.key(), &context))
    })
}

/// Returns whether a policy may forbid an attribute that an atomic restore would set.
pub(crate) fn may_deny_attributes(authorizer: &Authorizer, request: &Request, effects: &[Effect]) -> bool {
    let [acl, tags, annotations, encryption] = [SETTING_ACL, SETTING_TAGS, SETTING_ANNOTATIONS, SETTING_ENCRYPTION]
        .map(|actions| may_deny(authorizer, request, actions));
    effects.iter().filter_map(Effect::new_object).flat_map(|object| &object.sets).any(|attribute| match attribute {
        Attribute::Acl(_) => acl,
        Attribute::Tags => tags,
        Attribute::Annotations => annotations,
        Attribute::Encryption => encryption,
    })
}

/// Returns whether [`check_effects`] or [`may_deny_attributes`] may reject any change that a restore or a merge makes
/// in the bucket of `request`.
pub(crate) fn may_deny_effects(authorizer: &Authorizer, request: &Request) -> bool {
    let all = [&CHANGING[..], SETTING_ACL, SETTING_TAGS, SETTING_ANNOTATIONS, SETTING_ENCRYPTION];
    all.into_iter().any(|actions| may_deny(authorizer, request, actions))
}

/// Returns whether a policy may deny one of `actions` on any object. Returns `true` if this cannot be determined.
fn may_deny(authorizer: &Authorizer, request: &Request, actions: &[Action]) -> bool {
    let of_bucket = request.access().policies();
    actions.iter().any(|&action| {
        may_exclude(authorizer, request, action)
            || request.caller.policies().needs(action, describes_object)
            || of_bucket.needs(action, describes_object)
    })
}

/// Refuses to remove a bucket with its objects if a policy denies deleting it, or may deny deleting an object.
///
/// # Errors
///
/// `AccessDenied`.
pub(crate) fn check_removal(authorizer: &Authorizer, request: &Request) -> Result<()> {
    for minio_action in [None, Some("s3:ForceDeleteBucket")] {
        let context = ConditionContext { minio_action, ..bucket_context(authorizer, request, request.access()) };
        refuse_denied(request, Action::DeleteBucket, None, &context)?;
    }
    let of_versions = request.found().versioning.map(|_| Action::DeleteObjectVersion);
    if [Action::DeleteObject].into_iter().chain(of_versions).any(|action| may_exclude(authorizer, request, action)) {
        let message =
            "This request deletes all objects in the bucket, but a policy may deny you the deletion of some of them.";
        return Err(Error::with_message(ErrorCode::AccessDenied, message));
    }
    Ok(())
}

/// Refuses to replicate the bucket of `request` if a policy may deny the replication of an object.
pub(crate) fn check_replication(authorizer: &Authorizer, request: &Request) -> Result<()> {
    for action in [Action::GetObjectVersionForReplication, Action::InitiateReplication] {
        if may_exclude(authorizer, request, action) {
            let message = format!("This request replicates the bucket, but a policy may deny you {}.", action.name());
            return Err(Error::with_message(ErrorCode::AccessDenied, message));
        }
    }
    super::kms::check_export(authorizer, request)
}

/// Returns `AccessDenied` if a policy explicitly denies `action` on the bucket or object that `request` addresses.
pub(crate) fn check_target(authorizer: &Authorizer, request: &Request, action: Action) -> Result<()> {
    refuse_denied(request, action, request.target.key(), &bucket_context(authorizer, request, request.access()))
}

/// Returns whether a policy explicitly denies `action` on the bucket of `request`.
pub(crate) fn is_denied(authorizer: &Authorizer, request: &Request, action: Action) -> bool {
    unless_denied(request, request.access(), action, None, &bucket_context(authorizer, request, request.access()))
        .is_err()
}

fn may_exclude(authorizer: &Authorizer, request: &Request, action: Action) -> bool {
    let (access, principal) = (request.access(), &request.caller.principal);
    let (name, of_request) = (access.bucket.plain_name(), bucket_context(authorizer, request, access));
    let context = EffectContext { request: &of_request, effect: &EffectKind::Delete };
    let access_request = AccessRequest { principal, action, resource: Resource::S3(name), context: &context };
    may_exclude_objects(&access_request, name, &request.caller.policies(), &access.policies())
}

/// Returns the condition context of a request that addresses a whole bucket.
pub(super) fn bucket_context<'a>(
    authorizer: &'a Authorizer,
    request: &'a Request,
    access: &'a BucketAccess,
) -> ConditionContext<'a> {
    ConditionContext {
        owner: Some(&access.bucket.owner),
        bucket_tags: access.settings.deciding_tags(),
        ..ConditionContext::new(authorizer, request)
    }
}

/// Permits `action` on the bucket, or on `key` in it, unless a policy explicitly denies it.
pub(super) fn unless_denied(
    request: &Request,
    access: &BucketAccess,
    action: Action,
    key: Option<&str>,
    context: &dyn Context,
) -> Result<Permit, String> {
    let (principal, resource) = (&request.caller.principal, resource_name(access.bucket.plain_name(), key));
    let access_request = AccessRequest { principal, action, resource: Resource::S3(&resource), context };
    let effect = iam::Effect { grant: Grant::Implicit, ..access_request.into() };
    authorize(&effect, &request.caller.policies(), Some(&access.policies())).map_err(|refusal| refusal.explain())
}

fn refuse_denied(request: &Request, action: Action, key: Option<&str>, context: &dyn Context) -> Result<()> {
    permit(request, action, key, context).map(drop)
}

fn permit(request: &Request, action: Action, key: Option<&str>, context: &dyn Context) -> Result<Permit> {
    unless_denied(request, request.access(), action, key, context).map_err(|reason| {
        let resource = Resource::S3(&resource_name(request.bucket(), key)).arn();
        let message = format!("This request requires {} on \"{resource}\", which is denied {reason}", action.name());
        Error::with_message(ErrorCode::AccessDenied, message)
    })
}

/// Returns whether the value of the condition key `key` depends on the written object. The caller's headers must not
/// supply such a value.
fn describes_object(key: &ConditionKey) -> bool {
    use ConditionKey as Key;
    is_attribute(key)
        || matches!(
            key,
            Key::IfMatch | Key::IfNoneMatch | Key::ObjectCreationOperation | Key::CopySource | Key::VersionId
        )
}

impl Context for EffectContext<'_> {
    fn values(&self, key: &ConditionKey) -> Values<'_> {
        use ConditionKey as Key;
        match (self.effect, key) {
            _ if !describes_object(key) => self.request.values(key),
            (EffectKind::Put(_), key) if is_attribute(key) => self.request.values(key),
            (EffectKind::Put(_), Key::ObjectCreationOperation) => Values::One(Value::Flag(true)),
            // Policies see a conditional write, because a restore or a merge copies each key only if it has not changed
            // since it was planned.
            (EffectKind::Put(object), Key::IfMatch) => Values::of_text(object.replaces.as_deref()),
            (EffectKind::Put(object), Key::IfNoneMatch) => Values::of_text(object.replaces.is_none().then_some("*")),
            (EffectKind::DeleteVersion(version), Key::VersionId) => Values::of_text(Some(version)),
            _ => Values::Missing,
        }
    }
}
