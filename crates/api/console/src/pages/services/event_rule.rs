//! One notification rule as a table row and as a form. The form changes only the elements whose fields were edited.

use admin_wire::notify::NotifyTarget;
use maud::{Html, html};
use s3_client::configuration::Node;
use s3_client::printable;

use crate::failure::{Failure, Result};
use crate::page_request::PageRequest;
use crate::view::text::short;
use crate::view::{form, hint};

/// The events that have a checkbox. A new rule selects the first.
const EVENTS: [(&str, &str); 6] = [
    ("s3:ObjectCreated:*", "Object created"),
    ("s3:ObjectRemoved:*", "Object deleted"),
    ("s3:ObjectAccessed:*", "Object read"),
    ("s3:ObjectTagging:*", "Tags changed"),
    ("s3:LifecycleExpiration:*", "Expired by a lifecycle rule"),
    ("s3:LifecycleTransition", "Moved to another storage class"),
];
/// More than there are event names.
const EVENTS_MAX: usize = 100;
const FILTERS: [(&str, &str); 2] = [("prefix", "Key starts with"), ("suffix", "Key ends with")];

/// Returns the rule that the form for a new rule starts from.
pub(super) fn blank() -> Node {
    Node::new("QueueConfiguration", [Node::leaf("Event", EVENTS[0].0)])
}

/// Renders the cells for the rule and its selection.
pub(super) fn cells(rule: &Node) -> Html {
    let events: Vec<_> = rule.texts("Event").into_iter().map(|event| label(event).unwrap_or(event)).collect();
    html! {
        td { strong { (short(rule.text_at("Id"), 255)) } small { (short(rule.text_at(arn_element(rule)), 150)) } }
        td {
            (short(&events.join(", "), 600))
            @for (name, label) in FILTERS {
                @if !filter(rule, name).is_empty() { small { (label) " " (short(filter(rule, name), 200)) } }
            }
        }
    }
}

/// Renders the fields that [`apply`] reads. `targets` is empty if the user may not list them.
pub(super) fn fields(rule: &Node, targets: &[NotifyTarget]) -> Html {
    let (arn, events) = (printable(rule.text_at(arn_element(rule))), rule.texts("Event"));
    let targets: Vec<_> = targets.iter().map(|target| (target.arn.as_str(), target.name.as_str())).collect();
    let others: Vec<_> = events.iter().copied().filter(|event| label(event).is_none()).collect();
    html! {
        @if targets.is_empty() {
            (form::required("Target", "arn", &arn))
            (hint("Your operator knows the target's ARN, such as arn:stonecrop:sqs::NAME:webhook."))
        } @else { (form::select("Target", "arn", &arn, &targets)) }
        .columns role="group" aria-label="Events" {
            @for (event, label) in EVENTS {
                label.check {
                    input type="checkbox" name="event" value=(event) checked[events.contains(&event)]; (label)
                }
            }
        }
        (form::input("Other events, such as s3:ObjectCreated:Copy", "event", &others.join(" ")))
        .row { @for (name, label) in FILTERS { (form::input(label, name, &printable(filter(rule, name)))) } }
        (form::input("Rule name (optional)", "id", &printable(rule.text_at("Id"))))
    }
}

/// Applies the submitted form to `rule`.
pub(super) fn apply(request: &PageRequest, rule: &mut Node) -> Result<()> {
    // A field shows control characters as escapes, because browsers would drop line breaks.
    let edited = |name: &str, old: &str| request.form.get(name).filter(|new| *new != printable(old));
    request.required("arn")?;
    for (name, element) in [("id", "Id".to_owned()), ("arn", arn_element(rule).to_owned())] {
        if let Some(new) = edited(name, rule.text_at(&element)) {
            rule.set(&element, new.trim());
        }
    }
    for (name, _) in FILTERS {
        if let Some(new) = edited(name, filter(rule, name)) {
            let filters = &mut rule.entry("Filter/S3Key").children;
            filters.retain(|filter| !filter.text_at("Name").eq_ignore_ascii_case(name));
            if !new.is_empty() {
                filters.push(Node::new("FilterRule", [Node::leaf("Name", name), Node::leaf("Value", new)]));
            }
        }
    }
    let events = request.fields("event").flat_map(|field| field.split([' ', ',']));
    let events: Vec<_> = events.filter(|event| !event.is_empty()).take(EVENTS_MAX + 1).collect();
    if !(1..=EVENTS_MAX).contains(&events.len()) {
        return Err(Failure::invalid(format!("Select at least one event, and at most {EVENTS_MAX}.")));
    }
    rule.children.retain(|child| child.name != "Event" || events.contains(&child.text.as_str()));
    for event in events {
        if !rule.texts("Event").contains(&event) {
            rule.children.push(Node::leaf("Event", event));
        }
    }
    Ok(())
}

/// Returns `Queue`, `Topic` or `CloudFunction`.
fn arn_element(rule: &Node) -> &str {
    rule.name.trim_end_matches("Configuration")
}

fn filter<'a>(rule: &'a Node, name: &str) -> &'a str {
    let mut filters = rule.find("Filter/S3Key").into_iter().flat_map(|key| &key.children);
    filters.find(|filter| filter.text_at("Name").eq_ignore_ascii_case(name)).map_or("", |it| it.text_at("Value"))
}

fn label(event: &str) -> Option<&'static str> {
    EVENTS.iter().find(|(name, _)| *name == event).map(|(_, label)| *label)
}
