//! `stonecrop admin metadata`: lists and confirms the doubts about the metadata, and claims a copied store.

use admin_wire::metadata::{Claimed, Doubts, MetadataConfirmation};
use admin_wire::request;
use s3_client::count;

use super::report;
use super::session::Session;
use super::text::read;
use crate::arguments::{AdminArguments, MetadataAction};
use crate::dispatch::shell::consent;
use crate::terminal;

const NO_DOUBTS: &str = "there are no doubts about the metadata\n";
const MIRRORS: &str = "A confirmation permanently deletes the metadata mirrors that were set aside for these doubts.\n";
const COLLECTION: &str = "It also resumes garbage collection, which permanently deletes all data that the metadata \
    does not reference. That includes every object that only newer metadata has.\n";

/// Shows the open doubts on standard error, and confirms exactly those if the user agrees.
pub(super) async fn confirm(session: &Session, arguments: &AdminArguments) -> anyhow::Result<()> {
    let response = session.request(request::list_doubts()).await?;
    let open: Doubts = read(&terminal::plain_response(&response))?;
    if open.doubts.is_empty() {
        return report(arguments, &response);
    }
    eprint!("{}", list(&open));
    consent(arguments.yes).confirm(&format!("{}: Confirm the metadata?", session.url))?;
    let confirmation = MetadataConfirmation { ids: open.doubts.into_iter().map(|doubt| doubt.id).collect() };
    report(arguments, &session.request(request::confirm_metadata(&confirmation)).await?)
}

/// Asks whether the store may be claimed.
pub(super) fn confirm_claim(arguments: &AdminArguments) -> anyhow::Result<()> {
    let effect = "Every other copy of this store will lose data at the tiers and at the replication sites.";
    Ok(consent(arguments.yes).confirm(&format!("{effect} Is this store the only copy?"))?)
}

pub(super) fn claimed(Claimed { was_copy }: Claimed) -> String {
    if was_copy { "the store is no longer marked as a copy\n" } else { "the store is not marked as a copy\n" }
        .to_owned()
}

/// Formats the `doubts` that `action` has listed or confirmed.
pub(super) fn text(action: &MetadataAction, doubts: &Doubts) -> String {
    match (action, doubts.doubts.len()) {
        (_, 0) => NO_DOUBTS.to_owned(),
        (MetadataAction::List, _) => list(doubts),
        (_, confirmed) => format!("confirmed {}\n", count(confirmed as u64, "doubt")),
    }
}

/// Formats one line for each doubt, and the effects of their confirmation.
fn list(Doubts { doubts }: &Doubts) -> String {
    let lines = doubts.iter().map(|doubt| format!("{}  {}\n", doubt.id, doubt.reason));
    let collection = if doubts.iter().any(|doubt| doubt.holds_collection) { COLLECTION } else { "" };
    format!("{}{MIRRORS}{collection}", String::from_iter(lines))
}
