//! [`Results`]: translates the results of Stonecrop's commands into the lines and JSON fields of `mc`.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use parking_lot::Mutex;
use s3_client::printable;
use serde_json::{Value, json};

use super::{text, with_native};
use crate::terminal::output::{Message, Topic};

/// The running totals that `mc` prints with each copy.
#[derive(Default)]
pub(super) struct Results {
    count: AtomicU64,
    size: AtomicU64,
    /// The totals of `pipe`, which become part of its only result.
    withheld: Mutex<Value>,
}

impl Results {
    /// Adds the fields of `mc` to `event`. Returns `None` for a result that `command` does not print.
    pub(super) fn translate(&self, command: &str, topic: Topic, mut event: Value) -> Option<Message> {
        let (fields, text) = match (topic, command) {
            (Topic::CopyTotals, "pipe") => {
                *self.withheld.lock() = event;
                return None;
            }
            (Topic::Stream, _) => {
                let text = format!("{} bytes -> `{}`", event["size"], shown(&event["target"]));
                (std::mem::replace(&mut event, self.withheld.lock().take()), text)
            }
            (Topic::Deletion, "rb") if event["status"] == "would" => deletion(&event),
            (Topic::DeletionTotals, _) | (Topic::Deletion, "rb") | (_, "pipe" | "od") => return None,
            (Topic::Copy, _) | (Topic::Deletion, "mirror") => self.copy(&event),
            (Topic::CopyTotals, _) => totals(&event),
            (Topic::Deletion, _) => deletion(&event),
            (Topic::Difference, _) => difference(&event),
            (Topic::NewBucket, _) => (
                json!({ "bucket": event["path"] }),
                format!("Bucket created successfully `{}`.", shown(&event["path"])),
            ),
            (Topic::RemovedBucket, _) if event["status"] == "would" => {
                (json!({ "bucket": event["path"] }), format!("DRYRUN: Removing `{}`.", shown(&event["path"])))
            }
            (Topic::RemovedBucket, _) => {
                (json!({ "bucket": event["path"] }), format!("Removed `{}` successfully.", shown(&event["path"])))
            }
        };
        if event["status"] == "would" {
            event["dryRun"] = true.into();
        }
        event["status"] = "success".into();
        Some(Message { json: with_native(fields, event), text })
    }

    fn copy(&self, event: &Value) -> (Value, String) {
        let size = event["size"].as_u64().unwrap_or_default();
        let (count, total) = (self.count.fetch_add(1, Relaxed) + 1, self.size.fetch_add(size, Relaxed) + size);
        let source = event["source"].as_str().unwrap_or_default();
        let text = match source {
            "" => deletion(event).1,
            _ => format!("`{}` -> `{}`", printable(source), shown(&event["target"])),
        };
        (json!({ "source": source, "size": size, "totalCount": count, "totalSize": total }), text)
    }
}

fn totals(event: &Value) -> (Value, String) {
    let [transferred, resumed] = ["transferred", "resumed"].map(|name| event[name].as_u64().unwrap_or_default());
    let span = Duration::from_secs_f64(event["seconds"].as_f64().unwrap_or_default());
    let speed = text::speed(transferred, span);
    let table = text::boxed(&[
        ("Total", text::size(transferred + resumed)),
        ("Transferred", text::size(transferred)),
        ("Duration", format!("{:02}m{:02}s", span.as_secs() / 60, span.as_secs() % 60)),
        ("Speed", format!("{}/s", text::size(speed))),
    ]);
    (json!({ "total": transferred + resumed, "duration": span.as_nanos(), "speed": speed }), table)
}

fn deletion(event: &Value) -> (Value, String) {
    let (is_dry_run, id) = (event["status"] == "would", shown(&event["versionId"]));
    let verb = if is_dry_run { "DRYRUN: Removing" } else { "Removed" };
    let version = if id.is_empty() { String::new() } else { format!(" (versionId={id})") };
    let fields = json!({ "key": event["target"], "versionID": id, "dryRun": is_dry_run });
    (fields, format!("{verb} `{}`{version}.", shown(&event["target"])))
}

fn difference(event: &Value) -> (Value, String) {
    let (first, second) = (&event["urls"][0], &event["urls"][1]);
    match event["difference"].as_str() {
        Some("<") => (json!({ "first": first, "second": "", "diff": 5 }), format!("< {}", shown(first))),
        Some(">") => (json!({ "first": "", "second": second, "diff": 6 }), format!("> {}", shown(second))),
        _ => (json!({ "first": first, "second": second, "diff": 2 }), format!("! {}", shown(second))),
    }
}

fn shown(text: &Value) -> String {
    printable(text.as_str().unwrap_or_default()).into_owned()
}
