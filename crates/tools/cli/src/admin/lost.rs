//! `stonecrop admin heal lost`: lists objects whose data is lost, on disks or at a tier, with recovery advice.

use std::collections::BTreeSet;
use std::fmt::Write;
use std::process::ExitCode;

use admin_wire::cluster::Overview;
use admin_wire::query::Continuation;
use admin_wire::request;
use admin_wire::work::{HealStatus, LostVersion, LostVersions, Unreadable};

use super::session::Session;
use super::text::read;
use crate::arguments::AdminArguments;
use crate::exit;
use crate::terminal::{self, plain};

const INCOMPLETE: &str = "The list is incomplete: repair has not examined all unreadable objects.\n\
                          Reconnect the missing disks, and run `stonecrop admin heal resume --wait`.";
const ADD_AGAIN: &str =
    "If a disk that was replaced or removed is intact, first add it with `stonecrop admin disk add`.";
const RESTORE: &str = "Restore them from a backup (`stonecrop backup restore`) or a replica, or delete them.";

/// Prints one line for each lost object version. The recovery advice goes to standard error.
pub(super) async fn run(session: &Session, arguments: &AdminArguments) -> anyhow::Result<ExitCode> {
    // The cluster status is read first, so that the list of lost versions has everything that repair had found by then.
    let seen: Overview = read(&terminal::plain_response(&session.request(request::overview()).await?))?;
    let (count, unavailable_tiers) = print_versions(session, arguments).await?;
    let status: HealStatus = read(&terminal::plain_response(&session.request(request::heal_status()).await?))?;
    if let Some(unreadable) = &status.unreadable {
        // If no version was listed, only unfinished uploads or deleted objects have the unreadable data, so print
        // their names too.
        eprint!("{}", if 0 < count { advice(unreadable) } else { names(unreadable)? + &advice(unreadable) });
    } else if 0 < count {
        eprintln!("The data of these objects is missing or corrupt.\n{RESTORE}");
    }
    for url in &unavailable_tiers {
        eprintln!("The list is incomplete: the tier {} is unavailable.", plain(url));
    }
    // The list may be incomplete: repair finds a lost stripe only when it rebuilds the stripe, which needs a disk for
    // the slot.
    let unexamined =
        seen.verdict.as_ref().filter(|verdict| verdict.reads.is_none() && !seen.is_repair_blocked_by_loss());
    if let Some(verdict) = unexamined {
        eprintln!("{}\n{INCOMPLETE}", verdict.sentence);
    }
    let is_clean = count == 0 && status.unreadable.is_none() && unexamined.is_none() && unavailable_tiers.is_empty();
    if is_clean {
        eprintln!("No lost objects were found.");
    }
    Ok(exit::of_check(is_clean))
}

/// Prints the lost versions of all pages. Returns their number, and the tiers that could not be checked.
async fn print_versions(session: &Session, arguments: &AdminArguments) -> anyhow::Result<(usize, BTreeSet<String>)> {
    let (mut page, mut count, mut tiers) = (Some(Continuation::default()), 0, BTreeSet::new());
    while let Some(asked) = page {
        let LostVersions { versions, unavailable_tiers, next } = session.fetch(request::lost_versions(&asked)).await?;
        for version in &versions {
            if arguments.json { terminal::print_json_line(version)? } else { terminal::print(&line(version)) }
        }
        count += versions.len();
        tiers.extend(unavailable_tiers);
        page = next.map(|next| Continuation { after: Some(next) });
    }
    Ok((count, tiers))
}

fn line(LostVersion { bucket, key, version, latest, .. }: &LostVersion) -> String {
    let version = if *latest { String::new() } else { format!(" (version {version})") };
    plain(&format!("{bucket}/{key}{version}")) + "\n"
}

/// Formats the names of the first unreadable objects, and advice on recovering them.
pub(super) fn summary(unreadable: &Unreadable) -> Result<String, std::fmt::Error> {
    let mut out = names(unreadable)?;
    if unreadable.lost {
        out.push_str(
            "The count excludes copies that share this data. `stonecrop admin heal lost` lists every version.\n",
        );
    }
    Ok(out + &advice(unreadable))
}

fn names(unreadable: &Unreadable) -> Result<String, std::fmt::Error> {
    let mut out = String::new();
    for object in &unreadable.objects {
        writeln!(out, "  {}: {object}", if unreadable.lost { "lost" } else { "unavailable" })?;
    }
    Ok(out)
}

fn advice(unreadable: &Unreadable) -> String {
    if unreadable.lost {
        return format!("No disk has the shards to repair these objects.\n{ADD_AGAIN}\n{RESTORE}\n");
    }
    format!(
        "The missing shards may be on: {}.\nReconnect these disks, and do not empty or format them. Without them, the \
         objects are lost.\n",
        unreadable.absent_disks.join(", ")
    )
}
