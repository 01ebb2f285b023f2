//! Applies the flags of a command to a lifecycle rule.

use env::UnixMillis;
use s3_wire::timestamp;

use super::{RULE_ATTRIBUTES, filter};
use crate::arguments::settings::{RuleChange, RulePart};
use crate::settings::{Node, tags};
use crate::{Error, Result};

const DAY_MILLIS: u64 = 86_400_000;

/// The elements that specify when an action happens. They are mutually exclusive.
const TRIGGERS: [&str; 3] = ["Days", "Date", "ExpiredObjectDeleteMarker"];

pub(super) fn apply(rule: &mut Node, change: &RuleChange, now: UnixMillis) -> Result<()> {
    if [change.expire_date, change.transition_date].iter().flatten().any(|date| date.0 + DAY_MILLIS <= now.0) {
        return Err(Error::Usage("the date is in the past, so the rule would apply to all its objects at once"));
    }
    change_filter(rule, change)?;
    for part in &change.unset {
        rule.remove(element(*part));
    }
    if change.enable || change.disable {
        rule.set("Status", if change.enable { "Enabled" } else { "Disabled" });
    }
    for (name, field, value) in action_fields(change) {
        let Some(value) = value else { continue };
        if 1 < rule.all(name).count() {
            return Err(Error::Usage("the rule has several transitions: export the rules, edit them, and import them"));
        }
        let action = rule.entry(name);
        if TRIGGERS.contains(&field) {
            action.children.retain(|child| !TRIGGERS.contains(&child.name.as_str()));
        }
        // `mc` removes a field by setting it to zero. Only a transition can happen after zero days.
        let allows_zero = action.name.ends_with("Transition") && field.ends_with("Days");
        action.remove(field);
        if allows_zero || !matches!(value.as_str(), "0" | "false") {
            action.set(field, value);
        }
        if action.children.is_empty() {
            rule.remove(name);
        }
    }
    check_actions(rule)
}

fn change_filter(rule: &mut Node, change: &RuleChange) -> Result<()> {
    let mut and = filter::conditions(rule);
    for part in &change.unset {
        and.remove(element(*part));
    }
    if let Some(prefix) = &change.prefix {
        and.set("Prefix", prefix);
    }
    if !change.tags.is_empty() {
        and.remove("Tag");
        and.children.extend(change.tags.iter().map(|(key, value)| tags::element(key, value)));
    }
    for (name, size) in [("ObjectSizeGreaterThan", change.larger), ("ObjectSizeLessThan", change.smaller)] {
        if let Some(size) = size {
            and.set(name, size);
        }
    }
    if and != filter::conditions(rule) {
        filter::check(&and).map_err(Error::Usage)?;
        filter::set_conditions(rule, and);
    }
    Ok(())
}

/// Returns the action and the field that each flag sets, with the value if the flag is given.
fn action_fields(change: &RuleChange) -> [(&'static str, &'static str, Option<String>); 13] {
    let number = |number: Option<u32>| number.map(|number| number.to_string());
    [
        ("Expiration", "Days", number(change.expire_days)),
        ("Expiration", "Date", change.expire_date.map(timestamp::iso_8601)),
        ("Expiration", "ExpiredObjectDeleteMarker", change.expire_delete_markers.then(|| true.to_string())),
        ("Expiration", "ExpiredObjectAllVersions", change.expire_all_versions.map(|all| all.to_string())),
        ("Transition", "Days", number(change.transition_days)),
        ("Transition", "Date", change.transition_date.map(timestamp::iso_8601)),
        ("Transition", "StorageClass", change.transition_class.clone()),
        ("NoncurrentVersionExpiration", "NoncurrentDays", number(change.noncurrent_expire_days)),
        ("NoncurrentVersionExpiration", "NewerNoncurrentVersions", number(change.noncurrent_expire_keep)),
        ("NoncurrentVersionTransition", "NoncurrentDays", number(change.noncurrent_transition_days)),
        ("NoncurrentVersionTransition", "NewerNoncurrentVersions", number(change.noncurrent_transition_keep)),
        ("NoncurrentVersionTransition", "StorageClass", change.noncurrent_transition_class.clone()),
        ("AbortIncompleteMultipartUpload", "DaysAfterInitiation", number(change.abort_uploads_days)),
    ]
}

fn check_actions(rule: &Node) -> Result<()> {
    if rule.children.iter().all(|child| RULE_ATTRIBUTES.contains(&child.name.as_str())) {
        return Err(Error::Usage("a lifecycle rule requires at least one action, such as --expire-days"));
    }
    for transition in rule.all("Transition").chain(rule.all("NoncurrentVersionTransition")) {
        let has_time = ["Days", "Date", "NoncurrentDays"].iter().any(|name| transition.find(name).is_some());
        if !has_time || transition.find("StorageClass").is_none() {
            return Err(Error::Usage("a transition requires a storage class, and a number of days or a date"));
        }
    }
    Ok(())
}

fn element(part: RulePart) -> &'static str {
    match part {
        RulePart::Prefix => "Prefix",
        RulePart::Tags => "Tag",
        RulePart::Larger => "ObjectSizeGreaterThan",
        RulePart::Smaller => "ObjectSizeLessThan",
        RulePart::Expire => "Expiration",
        RulePart::Transition => "Transition",
        RulePart::NoncurrentExpire => "NoncurrentVersionExpiration",
        RulePart::NoncurrentTransition => "NoncurrentVersionTransition",
        RulePart::AbortUploads => "AbortIncompleteMultipartUpload",
    }
}
