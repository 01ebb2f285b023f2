//! Formats the output of `stonecrop admin class` as text.

use admin_wire::class_change::{ClassPlan, Swept};
use admin_wire::classes::{Classes, Pool, Rewrite, Suggestion};
use env::Env;
use s3_client::count;
use serde_json::Value;

use super::text::read;
use crate::arguments::{ClassAction, ClassChange};
use crate::terminal::quantity::{bytes, span};
use crate::terminal::{Column, Table, Tone};

const COLUMNS: [Column; 6] = [
    Column::Left("CLASS"),
    Column::Left("STORED AS"),
    Column::Right("DATA"),
    Column::Right("SPACE USED"),
    Column::Left("TOLERATES LOSS OF"),
    Column::Right("TO REWRITE"),
];

pub(super) fn of(action: &ClassAction, response: &Value) -> anyhow::Result<String> {
    Ok(match action {
        ClassAction::List(_) => list(&read(response)?, Env::real().clock.now().0),
        ClassAction::Set { change, .. } | ClassAction::Remove(change) => plan(&read(response)?, change),
        ClassAction::Sweep { .. } => swept(&read(response)?),
    })
}

fn list(seen: &Classes, now: u64) -> String {
    let mut table = Table::new(COLUMNS);
    for class in &seen.classes {
        let left = (0 < class.bytes_left).then(|| bytes(class.bytes_left));
        table.row(row(class.name.clone(), &class.pool, class.bytes, left.unwrap_or_default()));
    }
    for pool in &seen.closed_pools {
        table.row(row(format!("{} ({} pool)", pool.class, pool.state), pool, pool.bytes, String::new()));
    }
    let mut text = table.text();
    text += &match seen.counted {
        Some(counted) => format!("sizes were counted {} ago\n", span(now.saturating_sub(counted) / 1000)),
        None => "sizes have not been counted yet\n".to_owned(),
    };
    text += &progress(&seen.rewrite);
    text.extend(seen.rewrite.rate_max.map(rate_limit));
    text.extend(seen.suggestion.iter().map(suggestion));
    text
}

fn row(name: String, pool: &Pool, size: u64, left: String) -> [(String, Tone); 6] {
    let tolerance = match pool.tolerance {
        Some(losses) => (losses.to_string(), if losses.disks == 0 { Tone::Fair } else { Tone::Plain }),
        None if pool.medium.tier.is_some() => ("-".to_owned(), Tone::Plain),
        None => ("data may be unreadable".to_owned(), Tone::Bad),
    };
    let [name, medium, size, space, left] =
        [name, pool.medium.to_string(), bytes(size), bytes(pool.stored_bytes), left].map(|text| (text, Tone::Plain));
    [name, medium, size, space, tolerance, left]
}

/// Formats the progress of the rewrite and its unreadable objects. The text is empty if the rewrite has finished.
pub(super) fn progress(rewrite: &Rewrite) -> String {
    if rewrite.finished {
        return String::new();
    }
    format!("rewrite: {}\n{}", rewrite.summary(bytes, span), unreadable(rewrite))
}

/// Lists the objects that cannot be rewritten. The text is empty if there are none.
pub(super) fn unreadable(Rewrite { unreadable_count, unreadable_objects, .. }: &Rewrite) -> String {
    if *unreadable_count == 0 {
        return String::new();
    }
    let names: String = unreadable_objects.iter().map(|name| format!("  {name}\n")).collect();
    format!(
        "unreadable data stays in its old pool (objects and parts: {unreadable_count})\n{names}Reconnect the missing \
         disks, or restore or delete these objects. `stonecrop admin heal lost` lists the lost objects.\n"
    )
}

pub(super) fn suggestion(Suggestion { erasure, command, adds_node_tolerance, automatic }: &Suggestion) -> String {
    let gain = if *adds_node_tolerance { ", under which reads and writes continue without any one node" } else { "" };
    let change = match automatic {
        true => "the store changes to it by itself, if the data fits and loses no parity".to_owned(),
        false => format!("change to it with `{command}`"),
    };
    format!("the disks allow the erasure code {erasure}{gain}: {change}\n")
}

fn rate_limit(rate: u64) -> String {
    match rate {
        0 => "the rewriter has no rate limit\n".to_owned(),
        rate => format!("the rewriter is limited to {}/s\n", bytes(rate)),
    }
}

fn plan(plan: &ClassPlan, change: &ClassChange) -> String {
    let mut text = plan.sentences(bytes).join("\n") + "\n";
    if plan.dry_run {
        return text + "This was a dry run: nothing was changed.\n";
    }
    text.extend(change.rate.map(rate_limit));
    if !plan.unchanged && 0 < plan.rewrite_bytes && !change.wait {
        text += "The rewrite runs in the background: see `stonecrop admin class list --watch`.\n";
    }
    text
}

fn swept(Swept { dry_run, objects, bytes: size, kept, recent }: &Swept) -> String {
    let verb = if *dry_run { "would delete" } else { "deleted" };
    let mut text =
        format!("{verb} {} ({}); kept {}\n", count(*objects, "unknown object"), bytes(*size), count(*kept, "object"));
    if 0 < *recent {
        let skipped = count(*recent, "unknown object");
        text +=
            &format!("skipped {skipped} from recent uploads: sweep again after the quarantine (7 days by default)\n");
    }
    text
}

#[cfg(test)]
mod tests {
    use anstream::adapter::strip_str;
    use serde_json::json;

    use super::*;

    #[test]
    fn the_list_shows_closed_pools_the_age_of_its_sizes_and_unreadable_objects() {
        let pool = |state: &str, erasure: &str, disks: u64| {
            json!({
                "id": 0, "class": "STANDARD", "state": state, "erasure": erasure, "compress": false,
                "survive_rack": false, "bytes": 1024, "stored_bytes": 1536,
                "tolerance": { "disks": disks, "nodes": 0, "racks": 0 },
            })
        };
        let rewrite = Rewrite {
            bytes_left: 1024,
            rate_max: Some(2048),
            unreadable_count: 1,
            unreadable_objects: vec!["photos/a.jpg".to_owned()],
            ..Rewrite::default()
        };
        let class = json!({
            "name": "STANDARD", "pool": pool("open", "4+2", 2), "bytes": 2048, "writes": 2, "bytes_left": 1024,
        });
        let seen = json!({
            "classes": [class], "closed_pools": [pool("closed", "1+0", 0)], "counted": 1000, "rewrite": rewrite,
        });
        let printed = strip_str(&list(&read(&seen).unwrap(), 6000)).to_string();
        let lines: Vec<String> =
            printed.lines().map(|line| line.split_whitespace().collect::<Vec<_>>().join(" ")).collect();
        let expected = [
            "STANDARD 4+2 2.0 KiB 1.5 KiB 2 disks 1.0 KiB",
            "STANDARD (closed pool) 1+0 1.0 KiB 1.5 KiB no disk",
            "sizes were counted 5 s ago",
            "rewrite: 1.0 KiB left",
            "unreadable data stays in its old pool (objects and parts: 1)",
            "photos/a.jpg",
        ];
        assert_eq!(lines[1..7], expected);
        assert!(printed.ends_with("the rewriter is limited to 2.0 KiB/s\n"), "{printed}");
    }
}
