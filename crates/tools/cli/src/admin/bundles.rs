//! `stonecrop admin bundle` and `stonecrop reclaim`, and the lines of `admin info` about small objects.

use std::process::ExitCode;

use admin_wire::bundles::{Bodies, Conversion, SmallObjects};
use admin_wire::query::Continuation;
use admin_wire::request;
use admin_wire::work::{Reclaimed, ReclaimedMembers};

use super::session::Session;
use crate::arguments::AdminArguments;
use crate::terminal;
use crate::terminal::quantity::bytes;

/// The size of unbundled small objects from which a conversion is worth a recommendation.
const ADVISED_BYTES_MIN: u64 = 16 << 20;

/// Converts the small objects of all buckets, one request after the other. A terminal shows the progress.
pub(super) async fn convert(session: &Session, arguments: &AdminArguments) -> anyhow::Result<ExitCode> {
    let (mut page, mut total) = (Continuation::default(), Bodies::default());
    loop {
        let Conversion { converted, next } = session.fetch(request::convert(&page)).await?;
        total = Bodies { objects: total.objects + converted.objects, bytes: total.bytes + converted.bytes };
        let Some(next) = next else { break };
        if terminal::is_watched() && !arguments.json {
            terminal::print(&format!("converted so far: {}\n", amount(total)));
        }
        page.after = Some(next);
    }
    if arguments.json {
        terminal::print_json(&Conversion { converted: total, next: None })?;
    } else {
        terminal::print(&converted(total));
    }
    Ok(ExitCode::SUCCESS)
}

fn converted(total: Bodies) -> String {
    let done = match total.objects {
        0 => "no small object needed converting.".to_owned(),
        _ => format!("converted {}. Existing snapshots keep their copies in the metadata.", amount(total)),
    };
    format!("New small objects go into bundles; {done}\n")
}

/// Formats the lines of `admin info` about small objects.
pub(super) fn summary(small: SmallObjects) -> String {
    let SmallObjects { bundling, packed_bytes, waiting_bytes, dead_bytes, unbundled } = small;
    if let (false, Some(stored)) = (bundling, unbundled) {
        return format!("each metadata mirror holds {}\n", advised(stored));
    }
    let (packed, waiting) = (bytes(packed_bytes), bytes(waiting_bytes));
    let dead = if dead_bytes == 0 { String::new() } else { format!("; deleted ones still take {}", bytes(dead_bytes)) };
    let older = match unbundled {
        None => "  older small objects in the metadata are not counted yet\n".to_owned(),
        Some(Bodies { objects: 0, .. }) => String::new(),
        Some(older) => format!("  each metadata mirror also holds {}\n", advised(older)),
    };
    format!("small objects have {packed} in bundles, and {waiting} waiting in the metadata{dead}\n{older}")
}

pub(super) fn reclaimed(Reclaimed { writes, small_objects, .. }: &Reclaimed) -> String {
    let ReclaimedMembers { bodies, rewritten_bundles, unreadable_bundles } = small_objects.unwrap_or_default();
    let mut out = match writes.map(|writes| writes + bodies) {
        None => {
            "garbage collection is running: data that no object or snapshot references will be deleted\n".to_owned()
        }
        Some(0) => "garbage collection found no unreferenced data\n".to_owned(),
        Some(count) => format!("garbage collection is deleting unreferenced data (objects and parts: {count})\n"),
    };
    if 0 < rewritten_bundles {
        out += &format!("bundles rewritten without their deleted objects: {rewritten_bundles}\n");
    }
    if 0 < unreadable_bundles {
        out += &format!(
            "unreadable bundles that keep their deleted objects: {unreadable_bundles}; see `stonecrop admin info`\n"
        );
    }
    out
}

/// Returns whether garbage collection had to leave deleted objects behind.
pub(super) fn has_failed(reclaimed: &Reclaimed) -> bool {
    reclaimed.small_objects.is_some_and(|done| 0 < done.unreadable_bundles)
}

fn advised(bodies: Bodies) -> String {
    let is_worthwhile = ADVISED_BYTES_MIN <= bodies.bytes;
    amount(bodies) + if is_worthwhile { "; `stonecrop admin bundle` moves them into bundles" } else { "" }
}

fn amount(Bodies { objects, bytes: size }: Bodies) -> String {
    format!("{} of {objects} small {}", bytes(size), if objects == 1 { "object" } else { "objects" })
}
