//! `public none`: revokes anonymous access, including grants made with other tools, and verifies the result.

use bytes::Bytes;
use s3_client::printable;
use s3_wire::xml::{Element, Writer};
use serde_json::Value;

use super::{is_for_anybody, literal, statements, texts};
use crate::services::place::Remote;
use crate::terminal::output::Output;
use crate::{Error, Result};

const BLOCK: &str = "PublicAccessBlockConfiguration";
const IGNORE_ACLS: &str = "IgnorePublicAcls";
const RESTRICT: &str = "RestrictPublicBuckets";
const SWITCHES: [&str; 4] = ["BlockPublicAcls", IGNORE_ACLS, "BlockPublicPolicy", RESTRICT];

/// Removes the anonymous grants of `policy` that lie entirely within `target`. Returns them.
pub(super) fn remove_grants(target: &Remote, policy: &mut Value) -> Vec<Value> {
    let Some(statements) = policy["Statement"].as_array_mut() else { return Vec::new() };
    let is_removed = |it: &mut Value| is_for_anybody(it) && is_unconditional(it) && is_within(it, target);
    statements.extract_if(.., is_removed).collect()
}

/// Makes the service ignore public ACLs, on the bucket and on its objects. No listing shows which objects have such an
/// ACL.
pub(super) async fn ignore_public_acls(output: &Output, target: &Remote) -> Result<()> {
    let Remote { service, bucket, .. } = target;
    let set = async {
        let block = service.bucket_document(bucket, "publicAccessBlock").await?;
        let block = block.and_then(|block| Element::parse(&block, BLOCK).ok());
        let is_on = |switch| block.as_ref().is_some_and(|block| is_true(block, switch));
        if is_on(IGNORE_ACLS) {
            return Ok(false);
        }
        let mut document = Writer::new(BLOCK);
        for switch in SWITCHES {
            document.value(switch, switch == IGNORE_ACLS || is_on(switch));
        }
        service.set_bucket_document(bucket, "publicAccessBlock", Some(Bytes::from(document.finish()))).await?;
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

/// Fails if anonymous users still have access to `target`.
pub(super) async fn check_closed(target: &Remote, policy: &Value) -> Result<()> {
    let is_public = is_public(target).await? == Some(true);
    let opens = |it: &&Value| is_for_anybody(it) && overlaps(it, target) && !needs_identity(it);
    let reason = match statements(policy).find(opens) {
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

/// Returns whether a policy statement has no conditions other than `s3:prefix`, which limits the keys but not the
/// callers.
fn is_unconditional(statement: &Value) -> bool {
    conditions(statement).all(|(key, _)| key == "s3:prefix")
}

/// Returns whether a condition demands an identity, so that no anonymous request satisfies the statement.
fn needs_identity(statement: &Value) -> bool {
    const OPERATORS: [&str; 5] = ["StringEquals", "StringEqualsIgnoreCase", "StringLike", "ArnEquals", "ArnLike"];
    const KEYS: [&str; 5] =
        ["aws:PrincipalAccount", "aws:PrincipalArn", "aws:PrincipalOrgID", "aws:userid", "aws:username"];
    let is_identity = |value: &str| {
        let start = value.split(['*', '?', '$']).next().unwrap_or_default();
        !"anonymous".starts_with(&start.to_ascii_lowercase())
    };
    let mut tests = OPERATORS.iter().filter_map(|operator| statement["Condition"][operator].as_object()).flatten();
    tests.any(|(key, values)| {
        KEYS.iter().any(|known| known.eq_ignore_ascii_case(key)) && texts(values).into_iter().all(is_identity)
    })
}

fn conditions(statement: &Value) -> impl Iterator<Item = (&String, &Value)> {
    let operators = statement["Condition"].as_object().into_iter().flat_map(|operators| operators.values());
    operators.filter_map(Value::as_object).flatten()
}

/// Returns the patterns of the keys that a policy statement lets anybody use or list.
fn key_patterns(statement: &Value, bucket: &str) -> Vec<String> {
    let arn = format!("arn:aws:s3:::{bucket}");
    let mut patterns = Vec::from_iter(statement.get("NotResource").map(|_| "*".to_owned()));
    for resource in texts(&statement["Resource"]) {
        match resource.strip_prefix(&arn) {
            Some("") if texts(&statement["Action"]) == ["s3:GetBucketLocation"] => {}
            Some("") => {
                let like = |operator: &str| texts(&statement["Condition"][operator]["s3:prefix"]);
                let listed = [like("StringLike"), like("StringEquals")].concat();
                // Permission to list a prefix exposes every key that starts with it, and all keys if no prefix is
                // required.
                let listed = if listed.is_empty() { vec![""] } else { listed };
                patterns.extend(listed.into_iter().map(|prefix| format!("{prefix}*")));
            }
            rest => patterns.push(rest.and_then(|rest| rest.strip_prefix('/')).unwrap_or("*").to_owned()),
        }
    }
    patterns
}

fn is_within(statement: &Value, target: &Remote) -> bool {
    let (patterns, prefix) = (key_patterns(statement, &target.bucket), literal(&target.key));
    prefix.is_empty() || !patterns.is_empty() && patterns.iter().all(|pattern| pattern.starts_with(&prefix))
}

fn overlaps(statement: &Value, target: &Remote) -> bool {
    key_patterns(statement, &target.bucket).iter().any(|pattern| {
        let start = pattern.split(['*', '?', '$']).next().unwrap_or_default();
        start.starts_with(&target.key) || start != pattern && target.key.starts_with(start)
    })
}
