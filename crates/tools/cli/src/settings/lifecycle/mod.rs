//! The lifecycle configuration of a bucket.

mod change;

use std::path::Path;

use env::Env;
use http::{HeaderMap, HeaderValue, Method};
use s3_client::configuration::filter;
use s3_client::configuration::lifecycle::{MINIMUM_SIZE, MINIMUM_SIZE_HEADER, ROOT, parse};

use super::file::read_with;
use super::{Node, Setting, refused};
use crate::arguments::settings::RuleChange;
use crate::services::place::Remote;
use crate::{Error, Result};

pub(crate) use filter::conditions;
pub(crate) use s3_client::configuration::lifecycle::{RULE_ATTRIBUTES, rule_to_json, to_json};

pub(crate) const LIFECYCLE: Setting =
    Setting { subresource: "lifecycle", root: ROOT, unset_codes: &["NoSuchLifecycleConfiguration"] };

/// Reads a configuration with at least one rule.
pub(crate) fn read_file(path: &Path) -> Result<Node> {
    read_with(path, parse)
}

pub(crate) async fn read(bucket: &Remote) -> Result<Node> {
    let (mut configuration, headers) = LIFECYCLE.read_with_headers(bucket).await?;
    if let Some(size) = headers.get(MINIMUM_SIZE_HEADER).and_then(|value| value.to_str().ok()) {
        configuration.set(MINIMUM_SIZE, size);
    }
    Ok(configuration)
}

/// Replaces the configuration. A configuration without rules is deleted.
pub(crate) async fn write(bucket: &Remote, mut configuration: Node) -> Result<()> {
    if configuration.find("Rule").is_none() {
        return LIFECYCLE.delete(bucket).await;
    }
    let mut headers = HeaderMap::new();
    for size in configuration.remove(MINIMUM_SIZE) {
        let invalid = |_| refused(bucket, format!("{MINIMUM_SIZE} is invalid"));
        headers.insert(MINIMUM_SIZE_HEADER, HeaderValue::from_str(&size.text).map_err(invalid)?);
    }
    LIFECYCLE.send(Method::PUT, bucket, headers, configuration.to_xml()).await.map(drop)
}

/// Returns the rule `id`, or a new rule, as it is after `change`. Nothing is written.
pub(crate) async fn preview(env: &Env, bucket: &Remote, id: Option<&str>, change: &RuleChange) -> Result<Node> {
    let mut rule = match id {
        Some(id) => {
            let mut configuration = read(bucket).await?;
            configuration.children.remove(position(bucket, &configuration, id)?)
        }
        None => Node::new("Rule", [Node::leaf("Status", "Enabled"), Node::new("Filter", [])]),
    };
    change::apply(&mut rule, change, env.clock.now())?;
    Ok(rule)
}

/// Adds a rule and returns its ID. If the same rule exists, nothing is added, so that a job can be repeated.
pub(crate) async fn create(env: &Env, bucket: &Remote, id: Option<String>, change: &RuleChange) -> Result<String> {
    let mut rule = preview(env, bucket, None, change).await?;
    let mut configuration = read(bucket).await?;
    for existing in configuration.all("Rule") {
        let existing_id = existing.text_at("ID");
        if id.as_deref().is_none_or(|id| id == existing_id) && effect(existing) == effect(&rule) {
            return Ok(existing_id.to_owned());
        }
        if id.as_deref() == Some(existing_id) {
            return Err(refused(bucket, format!("another lifecycle rule has the ID {existing_id}")));
        }
    }
    let id = id.unwrap_or_else(|| format!("{:020x}", env.random_u128() >> 48));
    rule.set("ID", &id);
    configuration.children.push(rule);
    write(bucket, configuration).await.map(|()| id)
}

/// Changes the given fields of a rule.
pub(crate) async fn edit(env: &Env, bucket: &Remote, id: &str, change: &RuleChange) -> Result<()> {
    if *change == RuleChange::default() {
        return Err(Error::Usage("specify at least one flag that changes the rule"));
    }
    let mut configuration = read(bucket).await?;
    let index = position(bucket, &configuration, id)?;
    change::apply(&mut configuration.children[index], change, env.clock.now())?;
    write(bucket, configuration).await
}

pub(crate) async fn delete(bucket: &Remote, id: &str) -> Result<()> {
    let mut configuration = read(bucket).await?;
    configuration.children.remove(position(bucket, &configuration, id)?);
    write(bucket, configuration).await
}

fn position(bucket: &Remote, configuration: &Node, id: &str) -> Result<usize> {
    let index = configuration.children.iter().position(|rule| rule.name == "Rule" && rule.text_at("ID") == id);
    index.ok_or_else(|| refused(bucket, format!("lifecycle rule '{id}' not found")))
}

/// Returns a value that is equal for rules that differ only in their IDs and in the form of their filters.
fn effect(rule: &Node) -> serde_json::Value {
    let mut normalized = rule.clone();
    normalized.remove("ID");
    filter::set_conditions(&mut normalized, conditions(rule));
    rule_to_json(&normalized)
}
