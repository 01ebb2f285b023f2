//! The description of a lifecycle rule, and the confirmation before it starts to delete data.

use s3_client::configuration::{Node, filter, lifecycle};
use s3_client::count;

use super::{Kind, lifecycle_form};
use crate::api::listing::Listing;
use crate::failure::{Result, permitted};
use crate::page_request::PageRequest;
use crate::pages::bucket::settings::VERSIONING;
use crate::view::text::cut;

/// Maximum number of rules that a confirmation prompt describes.
const DESCRIBED_MAX: usize = 4;

pub(super) const KIND: Kind = Kind {
    name: "lifecycle",
    title: "Lifecycle",
    about: "Expires (deletes) objects at a given age, or moves them to another storage class.",
    root: lifecycle::ROOT,
    element: "Rule",
    example: r#"{"Rules": [
        {"ID": "logs", "Status": "Enabled", "Filter": {"Prefix": "logs/"}, "Expiration": {"Days": 30}}
    ]}"#,
    parse: lifecycle::parse,
    to_json: lifecycle::to_json,
    describe,
    fields: lifecycle_form::fields,
    apply: lifecycle_form::apply,
    mistake,
};

fn describe(rule: &Node) -> Vec<String> {
    let scope = match lifecycle::describe_conditions(rule).join(", ").as_str() {
        "" => "the whole bucket".to_owned(),
        conditions => conditions.to_owned(),
    };
    vec![format!("Scope: {scope}."), format!("Actions: {}.", lifecycle::describe_actions(rule).join("; "))]
}

fn mistake(rule: &Node) -> Option<&'static str> {
    if lifecycle::describe_actions(rule).is_empty() {
        return Some("A rule needs an action, such as the days after which objects expire.");
    }
    let kinds = ["Expiration/Days", "Expiration/Date", "Expiration/ExpiredObjectDeleteMarker"];
    (1 < kinds.iter().filter_map(|path| rule.find(path)).count()).then_some(
        "A rule can expire objects after some days, expire them from a date, or remove delete markers. Choose one.",
    )
}

/// Describes those of `rules` that delete data, starting with those for the whole bucket. The text is empty or has a
/// leading space.
pub(super) fn deletion_warning(rules: &[Node]) -> String {
    let mut deleting = Vec::from_iter(rules.iter().filter(|rule| deletes(rule)));
    if deleting.is_empty() {
        return String::new();
    }
    deleting.sort_by_cached_key(|rule| filter::conditions(rule).children.len());
    let mut text = " The new rules delete data, including existing data that is old enough.".to_owned();
    for sentence in deleting.iter().take(DESCRIBED_MAX).flat_map(|rule| describe(rule)) {
        text.push_str(&format!(" {}", cut(&sentence, 200)));
    }
    if DESCRIBED_MAX < deleting.len() {
        text.push_str(&format!(" Not shown: {}.", count((deleting.len() - DESCRIBED_MAX) as u64, "rule")));
    }
    text
}

/// Returns whether `rule` is an enabled lifecycle rule that deletes objects, versions or uploads.
fn deletes(rule: &Node) -> bool {
    let is_deletion = |action: &Node| action.name.ends_with("Expiration") || action.name.starts_with("Abort");
    rule.text_at("Status") == "Enabled" && rule.children.iter().any(is_deletion)
}

/// Asks for confirmation if `rule` [`deletes`] data. The prompt points out why the rule may free no space.
pub(super) async fn confirm_deletions(request: &PageRequest, rule: &Node) -> Result<()> {
    if !deletes(rule) || request.form.has("confirmed") {
        return Ok(());
    }
    let (mut text, conditions) = (describe(rule).join(" "), filter::conditions(rule));
    text.push_str(" Existing data that is old enough will be deleted.");
    let prefix = conditions.text_at("Prefix");
    let listing = permitted(Listing::keys(request, &[("prefix", prefix), ("max-keys", "1")]).await)?;
    if !prefix.is_empty() && listing.is_some_and(|listing| listing.entries.is_empty()) {
        text.push_str(" No object has this prefix at present.");
    }
    let expires = rule.find("Expiration/Days").or(rule.find("Expiration/Date")).is_some();
    let leaves_versions = expires && rule.find("NoncurrentVersionExpiration").is_none();
    if leaves_versions && permitted(VERSIONING.get(request).await)?.is_some_and(|state| state == "Enabled") {
        text.push_str(" Versioning is on: expired objects use space until a rule also expires noncurrent versions.");
    }
    request.confirm(format!("{text} Apply the rule?"))
}
