//! The `public` command, which manages anonymous access to a bucket or prefix through bucket policy statements.

pub(crate) mod closing;
pub(crate) mod levels;

use bytes::Bytes;
use s3_client::{hex_md5, printable};
use serde::Serialize;
use serde_json::{Value, json};

use crate::services::place::Remote;
use crate::{Error, Result, Shell};

/// The `Sid` prefix of the policy statements that the `public` command writes. It distinguishes them from other
/// statements.
const OWN: &str = "StonecropPublic";

/// The S3 actions that `mc anonymous` grants for write access.
const WRITES: [&str; 4] = ["s3:AbortMultipartUpload", "s3:DeleteObject", "s3:ListMultipartUploadParts", "s3:PutObject"];

/// The access that anonymous users have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Openness {
    /// No access.
    Private,
    /// Anonymous users may read objects, but not list them.
    Download,
    /// Anonymous users may write and overwrite objects.
    Upload,
    /// Anonymous users may list, read and write objects.
    Public,
    /// Anonymous users may list and read objects, as with `download` of `mc anonymous`.
    ReadOnly,
    /// Anonymous users may write and delete objects, as with `upload` of `mc anonymous`.
    WriteOnly,
    /// Anonymous users may list, read, write and delete objects, as with `public` of `mc anonymous`.
    ReadWrite,
}

#[derive(Serialize)]
struct Grant<'a> {
    status: &'static str,
    bucket: &'a str,
    actions: Vec<String>,
    resources: Vec<String>,
}

impl Shell {
    /// Sets the anonymous access to a bucket or prefix.
    ///
    /// # Errors
    ///
    /// Fails if the name is invalid or a request fails.
    pub(crate) async fn set_public(&self, target: &str, openness: Openness) -> Result<()> {
        let target = Remote::parse(&self.services, target)?.in_bucket()?;
        report_public(self, &target, &self.change_public(&target, openness).await?).await
    }

    /// Sets the anonymous access like [`Shell::set_public`], but returns the new policy instead of printing it.
    pub(crate) async fn change_public(&self, target: &Remote, openness: Openness) -> Result<Value> {
        let mut policy = policy_of(target).await?;
        if matches!(openness, Openness::ReadOnly | Openness::WriteOnly | Openness::ReadWrite) {
            levels::withdraw(&mut policy, target);
        }
        change(&mut policy, &target.bucket, &target.key, openness);
        let is_closed = openness == Openness::Private;
        let removed = if is_closed { closing::remove_grants(target, &mut policy) } else { Vec::new() };
        if is_closed {
            levels::withdraw(&mut policy, target);
        }
        let is_empty = statements(&policy).next().is_none();
        let document = (!is_empty).then(|| Bytes::from(policy.to_string()));
        target.service.set_bucket_document(&target.bucket, "policy", document).await.map_err(target.error())?;
        for statement in removed {
            self.output.notice(&format!("removed from the bucket policy: {}", printable(&statement.to_string())));
        }
        if is_closed && target.key.is_empty() {
            closing::ignore_public_acls(&self.output, target).await?;
        }
        if is_closed {
            closing::check_closed(target, &policy).await?;
        }
        Ok(policy)
    }

    /// Prints the anonymous access to a bucket.
    ///
    /// # Errors
    ///
    /// Fails like [`Shell::set_public`].
    pub(crate) async fn public(&self, target: &str) -> Result<()> {
        let target = Remote::parse(&self.services, target)?.in_bucket()?;
        report_public(self, &target, &policy_of(&target).await?).await
    }
}

async fn report_public(shell: &Shell, target: &Remote, policy: &Value) -> Result<()> {
    let Grants { grants, has_status } = grants_of(target, policy).await?;
    if !has_status {
        shell.output.notice("only the bucket policy is shown: GetBucketPolicyStatus is not available to this user");
    }

    let block = closing::Block::of(target).await?;
    if block.restricts_policy && statements(policy).any(is_for_anybody) {
        shell.output.notice("RestrictPublicBuckets is set: a public policy grants no access to anonymous users");
    }
    if block.admits_acls {
        shell
            .output
            .notice("objects with a public ACL are not shown; set `none` on the whole bucket to disable public ACLs");
    }
    let is_private = grants.is_empty();
    for (actions, resources) in grants {
        let text = format!("anonymous: {} on {}", actions.join(", "), resources.join(", "));
        let grant = Grant { status: "success", bucket: &target.bucket, actions, resources };
        shell.output.report(&grant, || printable(&text).into_owned())?;
    }
    if is_private {
        let grant = Grant { status: "success", bucket: &target.bucket, actions: Vec::new(), resources: Vec::new() };
        shell.output.report(&grant, || format!("{}{} is private", target.start, target.bucket))?;
    }
    Ok(())
}

/// The anonymous access that the policy and the ACL of a bucket grant.
pub(crate) struct Grants {
    /// The actions and the resources of each grant.
    pub(crate) grants: Vec<(Vec<String>, Vec<String>)>,
    /// Whether GetBucketPolicyStatus is available. Without it, the ACL is not read.
    has_status: bool,
}

pub(crate) async fn grants_of(target: &Remote, policy: &Value) -> Result<Grants> {
    let status = closing::is_public(target).await?;
    let is_public = status == Some(true);
    let permissions = if is_public { closing::public_permissions(target).await? } else { Vec::new() };
    let by_acl = Vec::from_iter(permissions.iter().map(|permission| format!("acl:{permission}")));
    let arn = format!("arn:aws:s3:::{}", target.bucket);
    let for_anybody = statements(policy).filter(|statement| is_for_anybody(statement));
    let granted = |it| (named(it, "Action", "NotAction"), named(it, "Resource", "NotResource"));
    let mut grants = Vec::from_iter(for_anybody.map(granted));
    if !by_acl.is_empty() {
        grants.push((by_acl, vec![arn]));
    } else if is_public && grants.is_empty() {
        grants.push((vec!["unknown actions".to_owned()], vec![arn]));
    }
    Ok(Grants { grants, has_status: status.is_some() })
}

/// Returns the bucket policy with an array of statements, which is empty if the bucket has no policy.
pub(crate) async fn policy_of(target: &Remote) -> Result<Value> {
    let document = target.service.bucket_document(&target.bucket, "policy").await.map_err(target.error())?;
    let Some(document) = document else { return Ok(json!({ "Version": "2012-10-17", "Statement": [] })) };
    let unreadable = |_| Error::Policy { name: target.shown() };
    let mut policy: Value = serde_json::from_slice(&document).map_err(unreadable)?;
    // A policy with a single statement may omit the array, so wrap the statement in one.
    if policy["Statement"].is_object() {
        policy["Statement"] = Value::Array(vec![policy["Statement"].take()]);
    }
    if policy["Statement"].is_array() { Ok(policy) } else { Err(Error::Policy { name: target.shown() }) }
}

/// Replaces the policy statements that the `public` command has written for `prefix`.
fn change(policy: &mut Value, bucket: &str, prefix: &str, openness: Openness) {
    let name = format!("{OWN}{}", hex_md5(prefix.as_bytes()));
    let own = |statement: &Value| statement["Sid"].as_str().is_some_and(|sid| sid.starts_with(&name));
    let Some(statements) = policy["Statement"].as_array_mut() else { return };
    statements.retain(|statement| !own(statement));
    let prefix = literal(prefix);
    let mut allow = |kind: &str, actions: &[&str], resource: String, condition: Option<Value>| {
        let mut statement = json!({
            "Sid": format!("{name}{kind}"),
            "Effect": "Allow",
            "Principal": { "AWS": ["*"] },
            "Action": actions,
            "Resource": [resource],
        });
        if let Some(condition) = condition {
            statement["Condition"] = condition;
        }
        statements.push(statement);
    };
    let actions: &[&str] = match openness {
        Openness::Private => return,
        Openness::Download | Openness::ReadOnly => &["s3:GetObject"],
        Openness::Upload => &["s3:PutObject"],
        Openness::Public => &["s3:GetObject", "s3:PutObject"],
        Openness::WriteOnly => &WRITES,
        Openness::ReadWrite => &[&["s3:GetObject"], &WRITES[..]].concat(),
    };
    allow("Objects", actions, format!("arn:aws:s3:::{bucket}/{prefix}*"), None);
    if matches!(openness, Openness::ReadOnly | Openness::WriteOnly | Openness::ReadWrite) {
        allow("Location", &["s3:GetBucketLocation"], format!("arn:aws:s3:::{bucket}"), None);
    }
    if matches!(openness, Openness::WriteOnly | Openness::ReadWrite) && prefix.is_empty() {
        allow("Uploads", &["s3:ListBucketMultipartUploads"], format!("arn:aws:s3:::{bucket}"), None);
    }
    if matches!(openness, Openness::Public | Openness::ReadOnly | Openness::ReadWrite) {
        let condition = (!prefix.is_empty()).then(|| json!({ "StringLike": { "s3:prefix": [format!("{prefix}*")] } }));
        allow("List", &["s3:ListBucket"], format!("arn:aws:s3:::{bucket}"), condition);
    }
}

/// Escapes the wildcards and `$` in a prefix, so that a policy matches it literally.
fn literal(prefix: &str) -> String {
    let mut text = String::new();
    for letter in prefix.chars() {
        match letter {
            '*' | '?' | '$' => text.push_str(&format!("${{{letter}}}")),
            _ => text.push(letter),
        }
    }
    text
}

fn statements(policy: &Value) -> impl Iterator<Item = &Value> {
    policy["Statement"].as_array().into_iter().flatten()
}

fn is_for_anybody(statement: &Value) -> bool {
    let principal = &statement["Principal"];
    statement["Effect"] == "Allow"
        && texts(principal).into_iter().chain(texts(&principal["AWS"])).any(|name| name == "*")
}

/// Returns the values of `field` in a policy statement for display, or "all but …" if the statement has the field
/// `negated`.
fn named(statement: &Value, field: &str, negated: &str) -> Vec<String> {
    match statement.get(negated) {
        Some(excluded) => vec![format!("all but {}", texts(excluded).join(" and "))],
        None => texts(&statement[field]).into_iter().map(str::to_owned).collect(),
    }
}

/// Returns the strings of a value that is a string or an array.
fn texts(value: &Value) -> Vec<&str> {
    match value {
        Value::String(text) => vec![text],
        Value::Array(list) => list.iter().filter_map(Value::as_str).collect(),
        _ => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_our_own_statements_of_the_same_prefix_change() {
        let others =
            json!({ "Sid": "theirs", "Effect": "Allow", "Principal": "*", "Action": "s3:GetObject", "Resource": "x" });
        let mut policy = json!({ "Version": "2012-10-17", "Statement": [others] });
        change(&mut policy, "photos", "a/", Openness::Public);
        change(&mut policy, "photos", "", Openness::Download);
        assert_eq!(statements(&policy).count(), 4);
        assert!(statements(&policy).all(is_for_anybody));
        change(&mut policy, "photos", "a/", Openness::Private);
        change(&mut policy, "photos", "", Openness::Upload);
        let actions: Vec<_> = statements(&policy).map(|statement| texts(&statement["Action"])).collect();
        assert_eq!(actions, [["s3:GetObject"], ["s3:PutObject"]]);
    }

    #[test]
    fn a_prefix_never_means_more_than_itself() {
        let mut policy = json!({ "Statement": [] });
        change(&mut policy, "photos", "a*$?", Openness::Download);
        assert_eq!(policy["Statement"][0]["Resource"][0], "arn:aws:s3:::photos/a${*}${$}${?}*");
    }
}
