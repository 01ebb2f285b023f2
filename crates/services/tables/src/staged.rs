//! Staged tables in default locations: their records, and the files of those that are never committed.
//!
//! Staging writes a record, and the commit deletes it. Maintenance purges a folder only if all of this holds:
//!
//! * The record exists. A folder without one may have the files of a dropped table, or other data.
//! * The folder has no claim, and no trace of a committed table. A restore or a merge may have brought one.
//! * The record and all files have reached the orphan age.
//!
//! The purge claims the folder, so a concurrent commit either comes first or finds its files missing.

use iceberg::Identifier;
use meta::warehouse::claim_key;
use store::change::Condition;
use store::list::{ListRequest, ListedObject};

use crate::attempt::Attempt;
use crate::error::{Error, Result};
use crate::record::{Claim, ClaimState, Staged};
use crate::{claim, location, metadata_file, vacated};

/// The prefix of the records.
pub(crate) const PREFIX: &str = ".stonecrop/catalog/staged/";

const NAME: &str = ".staged";
const PAGE_SIZE: usize = 1000;

/// The files in a default location.
#[derive(Default)]
pub(crate) struct Survey {
    /// Whether one of them shows that a table was committed there. The other fields are then incomplete.
    pub(crate) was_committed: bool,
    pub(crate) count: u64,
    pub(crate) size: u64,
    newest_millis: u64,
}

/// Records a staged table, if the server has chosen its folder.
pub(crate) fn record(attempt: &mut Attempt<'_>, folder: &str, identifier: &Identifier, uuid: &str) -> Result<()> {
    if !location::is_generated(folder) || attempt.store.require_level(meta::level::LOCATION_RECORDS).is_err() {
        return Ok(());
    }
    let state = ClaimState::Owned { identifier: identifier.clone(), uuid: uuid.to_owned() };
    attempt.write(key(folder), &Staged { state, epoch: Some(epoch(attempt)) })
}

/// Deletes the record of `folder`, if it has one.
pub(crate) fn forget(attempt: &mut Attempt<'_>, folder: &str) {
    attempt.change.deletes.extend(location::is_generated(folder).then(|| key(folder)));
}

/// Returns whether `folder` has a record that reserves its UUID. A restore or a merge ends all reservations, because it
/// can bring a table with the same UUID.
pub(crate) async fn is_reserved(attempt: &mut Attempt<'_>, folder: &str) -> Result<bool> {
    match attempt.read::<Staged>(&key(folder)).await {
        Err(Error::Invalid(_)) => Ok(false),
        record => Ok(record?.is_some_and(|record| record.epoch == Some(epoch(attempt)))),
    }
}

/// Returns the folder of the record with this key.
pub(crate) fn folder_of(key: &str) -> Option<&str> {
    key.strip_prefix(PREFIX)?.strip_suffix(NAME).filter(|folder| location::is_generated(folder))
}

/// Returns the files to purge with the record of `folder`, or `None` if its table may still be committed.
pub(crate) async fn abandoned(attempt: &mut Attempt<'_>, folder: &str, age_seconds: u64) -> Result<Option<Survey>> {
    let now = attempt.store.warehouses().confirmed_time().0;
    let newest_millis = now.saturating_sub(age_seconds.saturating_mul(1000));
    attempt.read_warehouse().await?;
    let records = attempt.list(&key(folder), 1).await?.objects;
    if !attempt.has_catalog || records.first().is_none_or(|record| newest_millis < record.modified.0) {
        return Ok(None);
    }
    attempt.change.conditions.push(Condition::Present(key(folder)));
    vacated::watch(attempt, folder).await?;
    if attempt.read::<Claim>(&claim_key(folder)).await?.is_some() {
        return Ok(Some(Survey::default()));
    }
    let files = survey(attempt, folder).await?;
    Ok(if files.was_committed {
        Some(Survey::default())
    } else {
        (files.newest_millis <= newest_millis).then_some(files)
    })
}

/// Lists all files in `folder`.
pub(crate) async fn survey(attempt: &Attempt<'_>, folder: &str) -> Result<Survey> {
    let (mut survey, mut next, marker) = (Survey::default(), Some(String::new()), claim::last_key(folder));
    while let Some(after) = next.take_if(|_| !survey.was_committed) {
        let (files, rest) = list(attempt, folder, after).await?;
        for file in files {
            survey.was_committed |= file.key == marker || file.key.ends_with(metadata_file::EXTENSION);
            survey.count += 1;
            survey.size += file.size;
            survey.newest_millis = survey.newest_millis.max(file.modified.0);
        }
        next = rest;
    }
    Ok(survey)
}

/// Returns one page of the files in `folder`, and the key after which the next page starts.
pub(crate) async fn list(
    attempt: &Attempt<'_>,
    folder: &str,
    after: String,
) -> Result<(Vec<ListedObject>, Option<String>)> {
    let request = ListRequest { prefix: folder.to_owned(), delimiter: None, after, limit: PAGE_SIZE };
    let page = attempt.store.listings().objects(&attempt.bucket, &request).await?;
    Ok((page.objects, page.next))
}

fn epoch(attempt: &Attempt<'_>) -> String {
    format!("{}-{}", attempt.bucket.id.0, attempt.bucket.epoch)
}

fn key(folder: &str) -> String {
    format!("{PREFIX}{folder}{NAME}")
}
