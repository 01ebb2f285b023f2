//! Lifecycle files: the JSON of the AWS CLI and of `mc`, and the XML of the S3 API.

use std::path::Path;

use s3_wire::timestamp;
use serde_json::Value;

use super::{LIFECYCLE, MINIMUM_SIZE, filter};
use crate::Result;
use crate::arguments::settings::read_date;
use crate::settings::Node;
use crate::settings::file::{invalid, read_document};
use crate::settings::schema::Field;
use crate::settings::schema::Kind::{self, Boolean, Group, Number, Text};

const PREFIX: Field = Field::one("Prefix", Text);
const LARGER: Field = Field::one("ObjectSizeGreaterThan", Number);
const SMALLER: Field = Field::one("ObjectSizeLessThan", Number);
const TAG: Kind = Group(&[Field::one("Key", Text), Field::one("Value", Text)]);
const AND: Field = Field::one("And", Group(&[PREFIX, Field::many("Tag", "Tags", TAG), LARGER, SMALLER]));
const DAYS: Field = Field::one("Days", Number);
const DATE: Field = Field::one("Date", Text);
const CLASS: Field = Field::one("StorageClass", Text);
const NONCURRENT_DAYS: Field = Field::one("NoncurrentDays", Number);
const NEWER: Field = Field::one("NewerNoncurrentVersions", Number);
const MARKERS: Field = Field::one("ExpiredObjectDeleteMarker", Boolean);

const RULE_FIELDS: Kind = Group(&[
    Field::one("ID", Text),
    Field::one("Status", Text),
    PREFIX,
    Field::one("Filter", Group(&[PREFIX, Field::one("Tag", TAG), LARGER, SMALLER, AND])),
    Field::one("Expiration", Group(&[DAYS, DATE, MARKERS, Field::one("ExpiredObjectAllVersions", Boolean)])),
    Field::many("Transition", "Transitions", Group(&[DAYS, DATE, CLASS])),
    Field::one("NoncurrentVersionExpiration", Group(&[NONCURRENT_DAYS, NEWER])),
    Field::many("NoncurrentVersionTransition", "NoncurrentVersionTransitions", Group(&[NONCURRENT_DAYS, NEWER, CLASS])),
    Field::one("AbortIncompleteMultipartUpload", Group(&[Field::one("DaysAfterInitiation", Number)])),
    Field::one("DelMarkerExpiration", Group(&[DAYS])),
    Field::one("AllVersionsExpiration", Group(&[DAYS, Field::one("DeleteMarker", Boolean)])),
]);
const RULE: Field = Field::many("Rule", "Rules", RULE_FIELDS);

/// The modification time that MinIO adds to a configuration.
const UPDATED: &str = "ExpiryUpdatedAt";
const SCHEMA: Field =
    Field::one(LIFECYCLE.root, Group(&[RULE, Field::one(MINIMUM_SIZE, Text), Field::one(UPDATED, Text)]));

/// Reads a configuration with at least one rule.
pub(crate) fn read_file(path: &Path) -> Result<Node> {
    let mut configuration = read_document(path, &SCHEMA)?;
    configuration.remove(UPDATED);
    if configuration.find("Rule").is_none() {
        return Err(invalid(path, "the file contains no rules"));
    }
    for (index, rule) in configuration.children.iter_mut().filter(|child| child.name == "Rule").enumerate() {
        normalize(rule).map_err(|reason| invalid(path, &format!("Rule {}: {reason}", index + 1)))?;
    }
    Ok(configuration)
}

/// Encodes a configuration in the format of the AWS CLI.
pub(crate) fn to_json(mut configuration: Node) -> Value {
    configuration.remove(UPDATED);
    SCHEMA.encode(&configuration)
}

pub(crate) fn rule_to_json(rule: &Node) -> Value {
    RULE.encode(rule)
}

/// Converts a rule to the form that all services interpret alike.
fn normalize(rule: &mut Node) -> std::result::Result<(), &'static str> {
    if !matches!(rule.text_at("Status"), "Enabled" | "Disabled") {
        return Err("Status must be Enabled or Disabled");
    }
    remove_zero_values(rule);
    let mut and = filter::conditions(rule);
    and.children.dedup();
    filter::check(&and)?;
    for tag in and.children.iter_mut().filter(|condition| condition.name == "Tag") {
        // `mc` omits an empty value.
        tag.entry("Value");
    }
    filter::set_conditions(rule, and);
    for date in rule.children.iter_mut().flat_map(|action| &mut action.children).filter(|it| it.name == "Date") {
        let time = read_date(date.text.trim()).map_err(|_| "Date must have the form 2030-01-31T00:00:00Z")?;
        date.text = timestamp::iso_8601(time);
    }
    Ok(())
}

/// Removes the values that Go programs write for fields that are not set.
fn remove_zero_values(node: &mut Node) {
    node.children.iter_mut().for_each(remove_zero_values);
    node.children.retain(|child| match (child.name.as_str(), child.text.as_str()) {
        ("Date", "0001-01-01T00:00:00Z") | ("NewerNoncurrentVersions", "0") => false,
        ("Key" | "Value" | "Date", _) => true,
        (_, text) => !text.is_empty() || !child.children.is_empty(),
    });
    // A value that stands alone was set on purpose, and the service accepts or rejects it.
    let is_set = |child: &Node| !matches!(child.text.as_str(), "0" | "false");
    if matches!(node.name.as_str(), "Expiration" | "NoncurrentVersionExpiration") && node.children.iter().any(is_set) {
        node.children.retain(is_set);
    }
}
