//! The CORS configuration of a bucket.

use std::path::Path;

use serde_json::Value;

use super::file::{invalid, read_document};
use super::schema::Field;
use super::schema::Kind::{self, Group, Number, Text};
use super::{Node, Setting, refused};
use crate::Result;
use crate::services::place::Remote;

pub(crate) const CORS: Setting =
    Setting { subresource: "cors", root: "CORSConfiguration", unset_codes: &["NoSuchCORSConfiguration"] };

const RULE_FIELDS: Kind = Group(&[
    Field::one("ID", Text),
    Field::many("AllowedOrigin", "AllowedOrigins", Text),
    Field::many("AllowedMethod", "AllowedMethods", Text),
    Field::many("AllowedHeader", "AllowedHeaders", Text),
    Field::many("ExposeHeader", "ExposeHeaders", Text),
    Field::one("MaxAgeSeconds", Number),
]);
const RULE: Field = Field::many("CORSRule", "CORSRules", RULE_FIELDS);
const SCHEMA: Field = Field::one(CORS.root, Group(&[RULE]));

/// Replaces the configuration with that of a JSON or XML file.
pub(crate) async fn import(bucket: &Remote, path: &Path) -> Result<()> {
    let mut configuration = read_document(path, &SCHEMA)?;
    if configuration.children.is_empty() {
        return Err(invalid(path, "the file contains no rules"));
    }
    configuration.children.iter_mut().for_each(normalize);
    CORS.write(bucket, &configuration).await
}

/// Appends a rule, unless the same rule exists.
pub(crate) async fn create(bucket: &Remote, mut rule: Node) -> Result<()> {
    normalize(&mut rule);
    let mut configuration = CORS.read(bucket).await?;
    if configuration.all(RULE.name).any(|existing| rule_to_json(existing) == rule_to_json(&rule)) {
        return Ok(());
    }
    let id = rule.text_at("ID");
    if !id.is_empty() && configuration.all(RULE.name).any(|existing| existing.text_at("ID") == id) {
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

/// Returns the ID of a rule, or its position, counted from 1, if it has no ID.
pub(crate) fn rule_name(index: usize, rule: &Node) -> String {
    match rule.text_at("ID") {
        "" => (index + 1).to_string(),
        id => id.to_owned(),
    }
}

/// Encodes a configuration in the format of the AWS CLI.
pub(crate) fn to_json(configuration: &Node) -> Value {
    SCHEMA.encode(configuration)
}

pub(crate) fn rule_to_json(rule: &Node) -> Value {
    RULE.encode(rule)
}

fn normalize(rule: &mut Node) {
    for field in &mut rule.children {
        let text = field.text.trim();
        field.text = if field.name == "AllowedMethod" { text.to_ascii_uppercase() } else { text.to_owned() };
    }
}
