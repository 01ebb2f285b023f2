//! CORS configurations: the JSON of the AWS CLI and of the Amazon S3 console, and the XML of the S3 API.

use serde_json::Value;

use super::Node;
use super::reader::parse_document;
use super::schema::Field;
use super::schema::Kind::{self, Group, Number, Text};

/// The name of the root element.
pub const ROOT: &str = "CORSConfiguration";

const RULE_FIELDS: Kind = Group(&[
    Field::one("ID", Text),
    Field::many("AllowedOrigin", "AllowedOrigins", Text),
    Field::many("AllowedMethod", "AllowedMethods", Text),
    Field::many("AllowedHeader", "AllowedHeaders", Text),
    Field::many("ExposeHeader", "ExposeHeaders", Text),
    Field::one("MaxAgeSeconds", Number),
]);
const RULE: Field = Field::many("CORSRule", "CORSRules", RULE_FIELDS);
const SCHEMA: Field = Field::one(ROOT, Group(&[RULE]));

/// Parses a configuration with at least one rule.
///
/// # Errors
///
/// Returns the reason why the text is invalid, for display.
pub fn parse(text: &str) -> Result<Node, String> {
    let mut configuration = parse_document(text, &SCHEMA)?;
    if configuration.children.is_empty() {
        return Err("the configuration contains no rules".to_owned());
    }
    configuration.children.iter_mut().for_each(normalize);
    Ok(configuration)
}

/// Returns the ID of a rule, or its position, counted from 1, if it has no ID.
pub fn rule_name(index: usize, rule: &Node) -> String {
    match rule.text_at("ID") {
        "" => (index + 1).to_string(),
        id => id.to_owned(),
    }
}

/// Encodes a configuration in the format of the AWS CLI.
pub fn to_json(configuration: &Node) -> Value {
    SCHEMA.encode(configuration)
}

/// Encodes one rule in the format of the AWS CLI.
pub fn rule_to_json(rule: &Node) -> Value {
    RULE.encode(rule)
}

/// Trims the values of a rule, and converts its methods to uppercase.
pub fn normalize(rule: &mut Node) {
    for field in &mut rule.children {
        let text = field.text.trim();
        field.text = if field.name == "AllowedMethod" { text.to_ascii_uppercase() } else { text.to_owned() };
    }
}
