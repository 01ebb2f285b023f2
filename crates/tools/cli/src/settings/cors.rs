//! The CORS configuration of a bucket.

use std::path::Path;

use s3_client::configuration::cors::{ROOT, normalize, parse};
pub(crate) use s3_client::configuration::cors::{rule_name, rule_to_json, to_json};

use super::file::read_with;
use super::{Node, Setting, refused};
use crate::Result;
use crate::services::place::Remote;

pub(crate) const CORS: Setting = Setting { subresource: "cors", root: ROOT, unset_codes: &["NoSuchCORSConfiguration"] };

/// Replaces the configuration with that of a JSON or XML file.
pub(crate) async fn import(bucket: &Remote, path: &Path) -> Result<()> {
    CORS.write(bucket, &read_with(path, parse)?).await
}

/// Appends a rule, unless the same rule exists.
pub(crate) async fn create(bucket: &Remote, mut rule: Node) -> Result<()> {
    normalize(&mut rule);
    let mut configuration = CORS.read(bucket).await?;
    if configuration.all("CORSRule").any(|existing| rule_to_json(existing) == rule_to_json(&rule)) {
        return Ok(());
    }
    let id = rule.text_at("ID");
    if !id.is_empty() && configuration.all("CORSRule").any(|existing| existing.text_at("ID") == id) {
        return Err(refused(bucket, format!("another CORS rule has the ID {id}")));
    }
    configuration.children.push(rule);
    CORS.write(bucket, &configuration).await
}

/// Deletes the rule that has this [`rule_name`].
pub(crate) async fn delete(bucket: &Remote, name: &str) -> Result<()> {
    let mut configuration = CORS.read(bucket).await?;
    let rules = configuration.children.iter().enumerate();
    let named = rules.filter(|(index, rule)| rule_name(*index, rule) == name).map(|(index, _)| index);
    match Vec::from_iter(named)[..] {
        [index] => configuration.children.remove(index),
        [] => return Err(refused(bucket, format!("CORS rule '{name}' not found"))),
        _ => return Err(refused(bucket, format!("several CORS rules are called '{name}': export and edit them"))),
    };
    if configuration.children.is_empty() { CORS.delete(bucket).await } else { CORS.write(bucket, &configuration).await }
}
