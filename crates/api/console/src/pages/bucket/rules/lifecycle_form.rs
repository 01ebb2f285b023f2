//! The form of a lifecycle rule. It edits a *flat* rule, in which the conditions of the filter are direct children.

use admin_wire::classes::CLASS_NAMES;
use maud::{Html, html};
use s3_client::configuration::lifecycle::read_date;
use s3_client::configuration::{Node, filter};
use s3_client::printable;
use s3_wire::timestamp;

use self::Input::{Class, Date, Number, Switch, Text};
use super::field::{edited, replace};
use crate::failure::{Failure, Result};
use crate::page_request::PageRequest;
use crate::view::{form, hint};

const DAY_MILLIS: u64 = 86_400_000;

#[derive(Clone, Copy)]
enum Input {
    Text,
    Number,
    Date,
    Class,
    Switch,
}

/// A form field: its label, the path of its element, and its type.
struct Field(&'static str, &'static str, Input);

const SCOPE: [Field; 2] = [Field("Rule name (optional)", "ID", Text), Field("Folder or key prefix", "Prefix", Text)];
const AGES: [Field; 3] = [
    Field("Expire objects after (days)", "Expiration/Days", Number),
    Field("Expire noncurrent versions after (days)", "NoncurrentVersionExpiration/NoncurrentDays", Number),
    Field("Abort unfinished uploads after (days)", "AbortIncompleteMultipartUpload/DaysAfterInitiation", Number),
];
const SIZES: [Field; 2] = [
    Field("Larger than (bytes)", "ObjectSizeGreaterThan", Number),
    Field("Smaller than (bytes)", "ObjectSizeLessThan", Number),
];
const OTHERS: [Field; 3] = [
    Field("Expire objects from a date (UTC)", "Expiration/Date", Date),
    Field("Newest noncurrent versions to keep", "NoncurrentVersionExpiration/NewerNoncurrentVersions", Number),
    Field("Remove delete markers without versions", "Expiration/ExpiredObjectDeleteMarker", Switch),
];

/// An element that can be repeated, with its fields. The form has a row for each one, and an empty row.
struct Rows(&'static str, [Field; 2]);

const TAGS: Rows = Rows("Tag", [Field("Tag name", "Key", Text), Field("Tag value", "Value", Text)]);
const TRANSITIONS: [Rows; 2] = [
    Rows("Transition", [Field("Move objects to", "StorageClass", Class), Field("Days after creation", "Days", Number)]),
    Rows(
        "NoncurrentVersionTransition",
        [Field("Move noncurrent to", "StorageClass", Class), Field("Days noncurrent", "NoncurrentDays", Number)],
    ),
];

impl Field {
    fn value<'a>(&self, node: &'a Node) -> &'a str {
        match (self.2, node.text_at(self.1)) {
            (Date, text) => text.get(..10).unwrap_or(text),
            (Switch, "false") => "",
            (_, text) => text,
        }
    }

    /// Renders the field. `row` is the prefix of its name.
    fn render(&self, node: &Node, row: &str) -> Html {
        let (label, name, value) = (self.0, format!("{row}{}", self.1), printable(self.value(node)));
        match self.2 {
            Text => form::input(label, &name, &value),
            Number => form::number(label, &name, &value),
            Date => html! { label { (label) input type="date" name=(name) value=(value); } },
            Switch => form::select(label, &name, &value, &[("", "No"), ("true", "Yes")]),
            Class => {
                let targets = CLASS_NAMES.into_iter().filter(|it| !matches!(*it, "STANDARD" | "REDUCED_REDUNDANCY"));
                let options = Vec::from_iter([("", "Do not move")].into_iter().chain(targets.map(|it| (it, it))));
                form::select(label, &name, &value, &options)
            }
        }
    }

    fn apply(&self, request: &PageRequest, node: &mut Node, row: &str) -> Result<()> {
        let Some(given) = edited(request, &format!("{row}{}", self.1), self.value(node))? else { return Ok(()) };
        let invalid = |reason: &str| Failure::invalid(format!("{}: {reason}.", self.0));
        let text = match self.2 {
            _ if given.is_empty() => String::new(),
            Number => given.trim().parse::<u64>().map_err(|_| invalid("expected a whole number"))?.to_string(),
            Date => {
                let date = read_date(given.trim()).map_err(invalid)?;
                if date.0 + DAY_MILLIS <= request.console.env.clock.now().0 {
                    return Err(invalid("the date is in the past, so all objects of the rule would expire at once"));
                }
                timestamp::iso_8601(date)
            }
            Text | Class | Switch => given.to_owned(),
        };
        match self.1.split_once('/') {
            None => replace(node, self.1, &text),
            Some((action, name)) => {
                replace(node.entry(action), name, &text);
                node.children.retain(|child| child.name != action || !child.children.is_empty());
            }
        }
        Ok(())
    }
}

impl Rows {
    fn render(&self, flat: &Node) -> Html {
        let empty = Node::default();
        html! {
            @for (index, node) in flat.all(self.0).chain([&empty]).enumerate() {
                .row { @for field in &self.1 { (field.render(node, &format!("{}/{index}/", self.0))) } }
                @if let Some(date) = node.find("Date") {
                    (hint(&format!("This transition starts on {:.10}. Edit the date as JSON.", date.text)))
                }
            }
        }
    }

    /// Applies the submitted rows. “Do not move” removes a transition. A tag is removed only if both of its fields are
    /// empty, because the rule then applies to more objects.
    fn apply(&self, request: &PageRequest, flat: &mut Node) -> Result<()> {
        let [first, second] = &self.1;
        for (index, mut node) in flat.remove(self.0).into_iter().chain([Node::new(self.0, [])]).enumerate() {
            let is_new = node.children.is_empty();
            self.1.iter().try_for_each(|field| field.apply(request, &mut node, &format!("{}/{index}/", self.0)))?;
            let (is_kept, is_tag) = (node.find(first.1).is_some(), self.0 == TAGS.0);
            if is_kept && is_tag {
                // A tag may have an empty value.
                node.entry(second.1);
            }
            if node.children.len() == 1 && (is_new || is_kept || is_tag && !node.text_at(second.1).is_empty()) {
                return Err(Failure::invalid(format!("Fill in both “{}” and “{}”, or neither.", first.0, second.0)));
            }
            flat.children.extend(is_kept.then_some(node));
        }
        Ok(())
    }
}

fn flatten(rule: &Node) -> Node {
    let rest = rule.children.iter().filter(|child| !matches!(child.name.as_str(), "Filter" | "Prefix")).cloned();
    Node::new(&rule.name, rest.chain(filter::conditions(rule).children))
}

pub(super) fn fields(rule: &Node) -> Html {
    let flat = flatten(rule);
    let all = |fields: &[Field]| html! { @for field in fields { (field.render(&flat, "")) } };
    let has = |fields: &[Field]| fields.iter().any(|field| !field.value(&flat).is_empty());
    html! {
        (all(&SCOPE))
        (hint("For example, logs/. Without a prefix, the rule applies to the whole bucket."))
        (all(&AGES))
        (hint("An empty field skips its action. With versioning, an expired object becomes a noncurrent version."))
        details open[has(&SIZES) || flat.find(TAGS.0).is_some()] {
            summary { "Filter by tag or size" }
            .stack { (TAGS.render(&flat)) .row { (all(&SIZES)) } }
        }
        details open[TRANSITIONS.iter().any(|rows| flat.find(rows.0).is_some())] {
            summary { "Move to another storage class" }
            .stack { @for rows in &TRANSITIONS { (rows.render(&flat)) } }
        }
        details open[has(&OTHERS)] { summary { "More expiration options" } .stack { (all(&OTHERS)) } }
    }
}

pub(super) fn apply(request: &PageRequest, rule: &mut Node) -> Result<()> {
    let mut flat = flatten(rule);
    if rule.children.is_empty() {
        flat.set("Status", "Enabled");
    }
    for field in SCOPE.iter().chain(&AGES).chain(&SIZES).chain(&OTHERS) {
        field.apply(request, &mut flat, "")?;
    }
    TRANSITIONS.iter().chain([&TAGS]).try_for_each(|rows| rows.apply(request, &mut flat))?;
    let and = filter::conditions(rule);
    let names = ["Prefix", TAGS.0, SIZES[0].1, SIZES[1].1];
    let unknown = and.children.iter().map(|it| it.name.as_str()).filter(|name| !names.contains(name));
    let conditions = Node::new("And", names.into_iter().chain(unknown).flat_map(|name| flat.remove(name)));
    filter::check(&conditions).map_err(|reason| Failure::invalid(format!("The filter is not valid: {reason}.")))?;
    if conditions == and && !rule.children.is_empty() {
        flat.children.extend(["Prefix", "Filter"].into_iter().flat_map(|name| rule.remove(name)));
    } else {
        filter::set_conditions(&mut flat, conditions);
    }
    *rule = flat;
    Ok(())
}
