//! The `public` command, which manages anonymous access to a bucket or prefix through bucket policy statements.

pub(crate) mod closing;
pub(crate) mod levels;

use bytes::Bytes;
pub(crate) use s3_client::configuration::anonymous::Openness;
use s3_client::configuration::anonymous::{self, WRITES, change, is_for_anybody, literal, statements, texts};
use s3_client::configuration::exposure::remove_grants;
use s3_client::printable;
use serde::Serialize;
use serde_json::Value;

use crate::services::place::Remote;
use crate::{Error, Result, Shell};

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
        let removed = if is_closed { remove_grants(&mut policy, &target.bucket, &target.key) } else { Vec::new() };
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
    let is_private = grants.is_empty() && !block.admits_acls;
    for (actions, resources) in grants {
        let text = format!("anonymous: {} on {}", actions.join(", "), resources.join(", "));
        let grant = Grant { status: "success", bucket: &target.bucket, actions, resources };
        shell.output.report(&grant, || printable(&text).into_owned())?;
    }
    if block.admits_acls {
        let (actions, resources) = (vec!["acl:object".to_owned()], vec![format!("arn:aws:s3:::{}/*", target.bucket)]);
        let grant = Grant { status: "success", bucket: &target.bucket, actions, resources };
        let text = "anonymous: any objects with a public ACL; set `none` on the whole bucket to disable public ACLs";
        shell.output.report(&grant, || text.to_owned())?;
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
    anonymous::parse(document.as_deref()).ok_or_else(|| Error::Policy { name: target.shown() })
}

/// Returns the values of `field` in a policy statement for display, or "all but …" if the statement has the field
/// `negated`.
fn named(statement: &Value, field: &str, negated: &str) -> Vec<String> {
    match statement.get(negated) {
        Some(excluded) => vec![format!("all but {}", texts(excluded).join(" and "))],
        None => texts(&statement[field]).into_iter().map(str::to_owned).collect(),
    }
}
