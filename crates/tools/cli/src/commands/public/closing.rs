//! `public none`: revokes anonymous access, including grants made with other tools, and verifies the result.

use bytes::Bytes;
use s3_client::configuration::exposure::find_grant;
use s3_client::printable;
use s3_wire::xml::{Element, Writer};
use serde_json::Value;

use crate::services::place::Remote;
use crate::terminal::output::Output;
use crate::{Error, Result};

const BLOCK: &str = "PublicAccessBlockConfiguration";
const IGNORE_ACLS: &str = "IgnorePublicAcls";
const RESTRICT: &str = "RestrictPublicBuckets";
const SWITCHES: [&str; 4] = ["BlockPublicAcls", IGNORE_ACLS, "BlockPublicPolicy", RESTRICT];

/// Makes the service ignore public ACLs, on the bucket and on its objects. No listing shows which objects have such an
/// ACL.
pub(super) async fn ignore_public_acls(output: &Output, target: &Remote) -> Result<()> {
    let Remote { service, bucket, .. } = target;
    let set = async {
        let block = service.bucket_document(bucket, "publicAccessBlock").await?;
        let block = block.and_then(|block| Element::parse(&block, BLOCK).ok());
        if block.as_ref().is_some_and(|block| is_true(block, IGNORE_ACLS)) {
            return Ok(false);
        }
        service.set_bucket_document(bucket, "publicAccessBlock", Some(with_ignored_acls(block.as_ref()))).await?;
        Ok::<_, s3_client::Error>(true)
    };
    match set.await {
        Ok(true) => output.notice("public ACLs of the bucket and its objects are now ignored (IgnorePublicAcls)"),
        Ok(false) => {}
        Err(error) if error.has_code(&["AccessDenied"]) => {
            if !has_no_acls(target).await? {
                let message = "the ACLs of the bucket or its objects may be public: this user is not allowed to set \
                     IgnorePublicAcls";
                return Err(Error::Refused { place: target.shown(), message: message.to_owned() });
            }
        }
        // An unsupported request is no error: MinIO has neither a public access block nor ACLs.
        Err(error) if is_unsupported(&error) => {}
        Err(error) => return Err(target.error()(error)),
    }
    Ok(())
}

/// Returns the document of the public access block `block`, with `IgnorePublicAcls` set.
pub(crate) fn with_ignored_acls(block: Option<&Element>) -> Bytes {
    let mut document = Writer::new(BLOCK);
    for switch in SWITCHES {
        document.value(switch, switch == IGNORE_ACLS || block.is_some_and(|block| is_true(block, switch)));
    }
    document.finish().into()
}

/// Fails if anonymous users still have access to `target`.
pub(super) async fn check_closed(target: &Remote, policy: &Value) -> Result<()> {
    let is_public = is_public(target).await? == Some(true);
    let reason = match find_grant(policy, &target.bucket, &target.key) {
        Some(statement) => format!("this statement of the bucket policy: {}", printable(&statement.to_string())),
        None if is_public && !public_permissions(target).await?.is_empty() => "the bucket's ACL".to_owned(),
        None if is_public && target.key.is_empty() => "the bucket policy".to_owned(),
        None => return Ok(()),
    };
    Err(Error::StillPublic { name: target.shown(), reason })
}

/// The effects of a bucket's public access block on the anonymous grants that `public` lists.
pub(super) struct Block {
    /// Whether public ACLs of objects may be in effect.
    pub(super) admits_acls: bool,
    /// Whether `RestrictPublicBuckets` disables the statements of a public policy.
    pub(super) restricts_policy: bool,
}

impl Block {
    pub(super) async fn of(target: &Remote) -> Result<Self> {
        let block = match target.service.bucket_document(&target.bucket, "publicAccessBlock").await {
            Ok(block) => block.and_then(|block| Element::parse(&block, BLOCK).ok()),
            // MinIO has neither a public access block nor ACLs, so no ACL can grant access there.
            Err(error) if is_unsupported(&error) => return Ok(Self { admits_acls: false, restricts_policy: false }),
            Err(error) if error.has_code(&["AccessDenied"]) => None,
            Err(error) => return Err(target.error()(error)),
        };
        let is_on = |switch| block.as_ref().is_some_and(|block| is_true(block, switch));
        let admits_acls = !is_on(IGNORE_ACLS) && !has_no_acls(target).await?;
        Ok(Self { admits_acls, restricts_policy: is_on(RESTRICT) })
    }
}

/// Returns whether the bucket is known to have ACLs disabled (`BucketOwnerEnforced`).
async fn has_no_acls(target: &Remote) -> Result<bool> {
    let controls = optional_document(target, "ownershipControls", "OwnershipControls").await?;
    let is_enforced = |rule: &Element| rule.child_text("ObjectOwnership").ok().flatten() == Some("BucketOwnerEnforced");
    Ok(controls.is_some_and(|controls| controls.children("Rule").any(is_enforced)))
}

/// Returns the result of GetBucketPolicyStatus. In Stonecrop it covers the policy and the ACL, and matches the console
/// and the admin API. Returns `None` if the operation is not available to this user.
pub(crate) async fn is_public(target: &Remote) -> Result<Option<bool>> {
    Ok(optional_document(target, "policyStatus", "PolicyStatus").await?.map(|status| is_true(&status, "IsPublic")))
}

/// Returns the permissions that the bucket's ACL gives to the public, such as `WRITE`.
pub(super) async fn public_permissions(target: &Remote) -> Result<Vec<String>> {
    let Some(acl) = optional_document(target, "acl", "AccessControlPolicy").await? else { return Ok(Vec::new()) };
    let text = |element: &Element, name| element.child_text(name).ok().flatten().unwrap_or_default().to_owned();
    let is_public = |grant: &&Element| grant.children("Grantee").any(|it| text(it, "URI").contains("/groups/global/"));
    let grants = acl.children("AccessControlList").flat_map(|list| list.children("Grant"));
    Ok(grants.filter(is_public).map(|grant| text(grant, "Permission")).collect())
}

/// Reads a bucket configuration. Also returns `None` if the service lacks the operation or denies access to it.
async fn optional_document(target: &Remote, name: &str, root: &str) -> Result<Option<Element>> {
    match target.service.bucket_document(&target.bucket, name).await {
        Ok(document) => Ok(document.and_then(|document| Element::parse(&document, root).ok())),
        Err(error) if is_unsupported(&error) || error.has_code(&["AccessDenied"]) => Ok(None),
        Err(error) => Err(target.error()(error)),
    }
}

fn is_unsupported(error: &s3_client::Error) -> bool {
    error.has_code(&["NotImplemented", "MethodNotAllowed"])
}

fn is_true(element: &Element, name: &str) -> bool {
    element.child_text(name).ok().flatten().is_some_and(|text| text.eq_ignore_ascii_case("true"))
}
