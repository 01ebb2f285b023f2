//! The JSON and the tables in which `mc` prints lifecycle rules.

use env::UnixMillis;
use s3_client::printable_json;
use s3_wire::timestamp;
use serde_json::{Value, json};
use tabled::builder::Builder;
use tabled::settings::object::Columns;
use tabled::settings::{Alignment, Style};

use super::target::Target;
use crate::settings::{Node, lifecycle};
use crate::terminal::plain;
use crate::{Result, Shell};

/// The table for one kind of action.
struct Layout {
    action: &'static str,
    title: &'static str,
    days_heading: &'static str,
    /// The heading, the element and the default value of the last column.
    detail: [&'static str; 3],
}

const LAYOUTS: [Layout; 4] = [
    Layout {
        action: "Expiration",
        title: "Expiration for latest version",
        days_heading: "DAYS TO EXPIRE",
        detail: ["EXPIRE DELETEMARKER", "ExpiredObjectDeleteMarker", "false"],
    },
    Layout {
        action: "NoncurrentVersionExpiration",
        title: "Expiration for older versions",
        days_heading: "DAYS TO EXPIRE",
        detail: ["KEEP VERSIONS", "NewerNoncurrentVersions", "0"],
    },
    Layout {
        action: "Transition",
        title: "Transition for latest version",
        days_heading: "DAYS TO TIER",
        detail: ["TIER", "StorageClass", "-"],
    },
    Layout {
        action: "NoncurrentVersionTransition",
        title: "Transition for older versions",
        days_heading: "DAYS TO TIER",
        detail: ["TIER", "StorageClass", "-"],
    },
];

pub(super) fn print_document(shell: &Shell, target: &Target, configuration: &Node) -> Result<()> {
    let rules = json!({ "Rules": Vec::from_iter(configuration.all("Rule").map(encode)) });
    let fields = json!({ "status": "success", "target": target.place, "config": rules });
    shell.output.report(&fields, || printable_json(&rules.to_string()).into_owned())
}

pub(super) fn print_tables(shell: &Shell, target: &Target, configuration: &Node) -> Result<()> {
    if shell.output.is_json() {
        return print_document(shell, target, configuration);
    }
    let mut tables = LAYOUTS.iter().filter_map(|layout| table(layout, configuration, shell.env.clock.now()));
    tables.try_for_each(|table| shell.output.write(table.as_bytes()))
}

/// Encodes a rule. The format of `mc` has one transition per rule, so several keep the format of the AWS CLI.
fn encode(rule: &Node) -> Value {
    let mut rule = rule.clone();
    if lifecycle::conditions(&rule).children.is_empty() {
        rule.remove("Filter");
        rule.remove("Prefix");
    }
    for date in rule.children.iter_mut().flat_map(|action| &mut action.children).filter(|it| it.name == "Date") {
        date.text = date.text.replace(".000Z", "Z");
    }
    let mut fields = lifecycle::rule_to_json(&rule);
    for name in ["Transition", "NoncurrentVersionTransition"] {
        if rule.all(name).count() == 1
            && let Some(mut list) = fields.as_object_mut().and_then(|fields| fields.remove(&format!("{name}s")))
        {
            fields[name] = list[0].take();
        }
    }
    fields
}

fn table(layout: &Layout, configuration: &Node, now: UnixMillis) -> Option<String> {
    let [heading, element, default] = layout.detail;
    let mut builder = Builder::new();
    builder.push_record(["ID", "STATUS", "PREFIX", "TAGS", layout.days_heading, heading]);
    for rule in configuration.all("Rule") {
        let and = lifecycle::conditions(rule);
        let tags = and.all("Tag").map(|tag| format!("{}={}", tag.text_at("Key"), tag.text_at("Value")));
        let tags = Vec::from_iter(tags).join("&");
        for action in rule.all(layout.action) {
            let (days, detail) = (days(action, now), action.find(element).map_or(default, |detail| &detail.text));
            let cells = [rule.text_at("ID"), rule.text_at("Status"), and.text_at("Prefix"), &tags, &days, detail];
            builder.push_record(cells.map(|cell| plain(if cell.is_empty() { "-" } else { cell })));
        }
    }
    if builder.count_records() == 1 {
        return None;
    }
    let style = Style::sharp().corner_top_left('├').corner_top_right('┤');
    let mut table = builder.build();
    table.with(style).modify(Columns::one(4), Alignment::right());
    let (title, width) = (format!(" {} ({})", layout.title, layout.action), table.total_width() - 2);
    Some(format!("┌{}┐\n│{title:width$}│\n{table}\n", "─".repeat(width)))
}

/// Returns the age at which an action applies, or the days until its date.
fn days(action: &Node, now: UnixMillis) -> String {
    let left = timestamp::parse_any(action.text_at("Date")).map_or(0, |date| date.0.saturating_sub(now.0) / 86_400_000);
    action.find("Days").or(action.find("NoncurrentDays")).map_or_else(|| left.to_string(), |days| days.text.clone())
}
