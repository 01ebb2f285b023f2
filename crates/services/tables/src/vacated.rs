//! The log of the locations whose claims were removed (decision 0067, rule 5).
//!
//! An attempt that claims a folder has found no claim there. That condition also holds if another table has come,
//! deleted files and gone meanwhile. The log reveals this to the attempts on overlapping folders, and to no others.
//!
//! An attempt calls [`watch`] before it checks any file, and [`settle`] just before its commit. One that omits `settle`
//! is safe too: any new entry of the log fails it, and its own removals end the epoch.
//!
//! The log also orders the attempts that assign one UUID, because their listings of the claims are no conditions
//! (decision 0067).

use store::change::Condition;

use crate::attempt::Attempt;
use crate::error::Result;
use crate::record::Vacated;

/// The key of the log.
pub(crate) const KEY: &str = meta::warehouse::VACATED_KEY;

/// The total size of the folders in the log. It holds about 250 default locations, and stays an inline object.
const SIZE_MAX: usize = 12 << 10;

/// The folders that one attempt claims and vacates.
#[derive(Default)]
pub(crate) struct Moves {
    /// The count of the log before the attempt has checked any file.
    since: Option<u64>,
    claimed: Vec<String>,
    pub(crate) vacated: Vec<String>,
    /// The entries for the UUIDs that the attempt assigns.
    uuids: Vec<String>,
}

impl Moves {
    /// Returns whether the attempt depends on the log.
    pub(crate) fn reads_log(&self) -> bool {
        self.since.is_some()
    }

    /// Returns whether the attempt has entries for the log.
    pub(crate) fn writes_log(&self) -> bool {
        !self.vacated.is_empty() || !self.uuids.is_empty()
    }
}

/// Makes the attempt fail if a claim that overlaps `folder` is removed from now on.
pub(crate) async fn watch(attempt: &mut Attempt<'_>, folder: &str) -> Result<()> {
    let log = read(attempt).await?;
    attempt.moves.since.get_or_insert(log.count);
    attempt.moves.claimed.push(folder.to_owned());
    Ok(())
}

/// Makes the attempt fail if another one assigns `uuid` from now on.
pub(crate) async fn watch_uuid(attempt: &mut Attempt<'_>, uuid: u128) -> Result<()> {
    // No folder starts with a slash.
    let entry = format!("/{uuid:032x}");
    watch(attempt, &entry).await?;
    attempt.moves.uuids.push(entry);
    Ok(())
}

/// Lets the attempt succeed despite the removals of other claims. Logs its own removals instead of ending the epoch.
pub(crate) async fn settle(attempt: &mut Attempt<'_>) -> Result<()> {
    let appends = attempt.moves.writes_log() && attempt.store.require_level(meta::level::LOCATION_RECORDS).is_ok();
    let Moves { since, claimed, vacated, uuids } = std::mem::take(&mut attempt.moves);
    if since.is_none() && !appends {
        return Ok(());
    }
    let earlier_count = attempt.change.conditions.len();
    let mut log = read(attempt).await?;
    if since.is_some_and(|since| spares(&log, since, &claimed)) {
        let conditions = &mut attempt.change.conditions;
        let latest = conditions.split_off(earlier_count);
        conditions
            .retain(|condition| !matches!(condition, Condition::Absent(key) | Condition::Etag(key, _) if key == KEY));
        conditions.extend(latest);
    }
    if appends {
        // The log contains only keys and UUIDs, and a drop must depend neither on a key service nor on the quota.
        attempt.protection = None;
        attempt.change.ignores_quota |= !vacated.is_empty();
        attempt.change.ends_epoch = false;
        vacated.into_iter().chain(uuids).for_each(|entry| append(&mut log, entry));
        attempt.write(KEY.to_owned(), &log)?;
    }
    Ok(())
}

async fn read(attempt: &mut Attempt<'_>) -> Result<Vacated> {
    Ok(attempt.read(KEY).await?.unwrap_or_default())
}

fn append(log: &mut Vacated, folder: String) {
    log.count = log.count.wrapping_add(1);
    log.folders.insert(0, folder);
    let mut size = 0;
    log.folders.retain(|folder| {
        size += folder.len();
        size <= SIZE_MAX
    });
}

/// Returns whether the log has all entries after the count `since`, and none of them overlaps one of `folders`.
fn spares(log: &Vacated, since: u64, folders: &[String]) -> bool {
    let added_count = usize::try_from(log.count.wrapping_sub(since)).unwrap_or(usize::MAX);
    let overlaps = |one: &String| folders.iter().any(|other| one.starts_with(other) || other.starts_with(one));
    log.folders.get(..added_count).is_some_and(|added| !added.iter().any(overlaps))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_folder_is_spared_only_if_no_overlapping_one_was_vacated_since() {
        for seed in 0..10 {
            let choose = |step: usize| {
                let hash = blake3::hash(format!("{seed} {step}").as_bytes());
                let levels = &hash.as_bytes()[1..=1 + usize::from(hash.as_bytes()[0] % 3)];
                levels.iter().map(|byte| format!("{:0200}/", byte % 16)).collect::<String>()
            };
            let (mut log, history) = (Vacated::default(), Vec::from_iter((0..60).map(choose)));
            history.iter().for_each(|folder| append(&mut log, folder.clone()));
            assert!((20..60).contains(&log.folders.len()));
            for since in 0..=history.len() {
                let folder = choose(100 + since);
                let is_touched = history[since..].iter().any(|it| it.starts_with(&folder) || folder.starts_with(it));
                let is_known = history.len() - since <= log.folders.len();
                assert_eq!(spares(&log, since as u64, &[folder]), is_known && !is_touched, "seed {seed}, {since}");
            }
            assert!(!spares(&log, 61, &[]), "a log that was deleted and started again proves nothing");
        }
    }
}
