//! The commands for the settings of buckets and objects. They call `crate::settings` and print its results.

pub(crate) mod cors;
pub(crate) mod encryption;
pub(crate) mod legal_hold;
pub(crate) mod lifecycle;
pub(crate) mod notifications;
pub(crate) mod policy;
pub(crate) mod retention;
pub(crate) mod tags;
pub(crate) mod versioning;

use s3_client::printable_json;
use serde_json::{Value, json};

use crate::arguments::settings::Objects;
use crate::services::place::Remote;
use crate::settings::Selection;
use crate::terminal::{self, Column, Table, Tone, plain};
use crate::{Result, Shell};

fn bucket(shell: &Shell, name: &str) -> Result<Remote> {
    shell.snapshots().bucket_named(name)
}

fn select(shell: &Shell, objects: Objects) -> Result<Selection> {
    let Objects { place, recursive: is_recursive, versions: with_versions, version_id, rewind } = objects;
    let at = rewind.map(|moment| moment.time(shell.env.clock.now()));
    let target = shell.snapshots().keys_named(&place)?;
    let target = if is_recursive { target.as_folder() } else { target };
    Ok(Selection { target, is_recursive, with_versions, version_id, at })
}

/// Prints one result for a bucket or an object: its name with `fields` as JSON, or else with `text`.
fn report(shell: &Shell, target: &Remote, mut fields: Value, text: &str) -> Result<()> {
    let mut name = target.shown();
    fields["status"] = "success".into();
    fields["bucket"] = target.bucket.as_str().into();
    if !target.key.is_empty() {
        fields["key"] = target.key.as_str().into();
    }
    if let Some(version) = target.name().version {
        fields["versionId"] = version.into();
        name = format!("{name} (version {version})");
    }
    shell.output.report(&fields, || plain(&format!("{name}: {text}")))
}

/// Prints the rules of a bucket as a table, or as one JSON object for each rule.
fn report_rules<const N: usize>(
    shell: &Shell,
    bucket: &Remote,
    headings: [&'static str; N],
    rules: Vec<(Value, [String; N])>,
) -> Result<()> {
    if shell.output.is_json() {
        return rules.into_iter().try_for_each(|(fields, _)| report(shell, bucket, fields, ""));
    }
    if rules.is_empty() {
        return report(shell, bucket, json!({}), "no rules");
    }
    let mut table = Table::new(headings.map(Column::Left));
    for (_, cells) in rules {
        table.row(cells.map(|cell| (plain(&cell), Tone::Plain)));
    }
    terminal::print(&table.text());
    Ok(())
}

/// Reports the deletion of the rule `id`, or of all rules.
fn report_deleted(shell: &Shell, bucket: &Remote, id: Option<&str>) -> Result<()> {
    let text = id.map_or_else(|| "deleted all rules".to_owned(), |id| format!("deleted rule {id}"));
    report(shell, bucket, json!({ "action": "delete", "id": id }), &text)
}

/// Prints a document for `import`. It is indented, unless --json is given.
fn export(shell: &Shell, document: &Value) -> Result<()> {
    shell.output.report(document, || printable_json(&format!("{document:#}")).into_owned())
}
