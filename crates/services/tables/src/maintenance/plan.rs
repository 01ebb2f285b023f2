//! [`Planner`]: lists what a run would remove, one page at a time.

use std::time::Duration;

use jobs::Pace;
use s3_wire::table_maintenance::{Orphan, Plan, TablePlan};
use store::bucket::Bucket;

use super::SWEEP_PASS_SIZE;
use super::entries::Entries;
use super::marks::{Marks, Scope};
use super::subject::{Stop, Subject};
use crate::attempt::Attempt;
use crate::catalog::{ATTEMPTS_MAX, Catalog, contended};
use crate::error::{Error, Result};
use crate::memory::Memory;
use crate::staged;

/// A page ends after about this many bytes. Pages are large, because each reads the manifests of its tables again.
const PAGE_BYTES: usize = 4 << 20;

/// The size of an item in addition to its name.
const ITEM_SIZE: usize = 32;

/// A page starts no further table after this time.
const PAGE_DURATION: Duration = Duration::from_secs(5);

const BATCH_SIZE: usize = 1000;

/// The key of the last finished record. For a table that continues, also the keys of its record and its last file.
type Position = (String, Option<(String, String)>);

/// The parameters of a dry run.
pub(crate) struct Planner<'a> {
    pub(crate) catalog: &'a Catalog,
    pub(crate) memory: &'a Memory,
    pub(crate) bucket: &'a Bucket,
    pub(crate) orphan_age_seconds: u64,
}

/// The space that is left on a page.
#[derive(Clone, Copy)]
struct Room {
    files: usize,
    bytes: usize,
}

/// One table's part of a page, and the space after it.
struct TablePart {
    plan: TablePlan,
    room: Room,
}

impl Room {
    fn take<'a>(&mut self, names: impl IntoIterator<Item = &'a String>) {
        self.bytes = self.bytes.saturating_sub(names.into_iter().map(|name| ITEM_SIZE + name.len()).sum());
    }

    fn is_exhausted(self) -> bool {
        self.files == 0 || self.bytes == 0
    }
}

impl Planner<'_> {
    pub(crate) async fn page(&self, token: Option<&str>, files_max: usize) -> Result<Plan> {
        let decode = |token| serde_json::from_slice::<Position>(&hex::decode(token).ok()?).ok();
        let position = token.map_or_else(|| Some(Position::default()), decode);
        let (mut done, mut partial) = position.ok_or_else(|| Error::Invalid("`pageToken` is not valid".to_owned()))?;
        let _reservation = self.memory.reserve(4 * PAGE_BYTES)?;
        let (clock, mut room) = (&self.catalog.env.clock, Room { files: files_max, bytes: PAGE_BYTES });
        let (mut plan, mut entries, started) = (Plan::default(), Entries::new(done.clone()), clock.monotonic());
        while let Some(subject) = entries.next(&self.catalog.store, self.bucket).await? {
            let after = partial.take().filter(|(record, _)| *record == subject.key).map(|(_, file)| file);
            let (TablePart { plan: table, room: left }, result) = self.table(&subject, after, room).await;
            if 0 < table.files.len() + table.snapshots.len() + table.references.len() {
                room = left;
                let last = table.files.last().filter(|_| room.is_exhausted());
                partial = last.map(|file| (subject.key.clone(), file.key.clone()));
                plan.tables.push(table);
            }
            if let Err(Stop::Failed(error)) = result {
                let failure = subject.failure(&error);
                room.take([&subject.key, &failure.error]);
                plan.failures.push(failure);
            }
            if partial.is_none() {
                done = subject.key;
            }
            if room.is_exhausted() || started + PAGE_DURATION < clock.monotonic() {
                plan.next_page_token = Some(hex::encode(serde_json::json!([done, partial]).to_string()));
                break;
            }
        }
        Ok(plan)
    }

    /// A table that fails also has a part, because a run expires snapshots before it reads any manifest.
    async fn table(&self, subject: &Subject, after: Option<String>, room: Room) -> (TablePart, Result<(), Stop>) {
        let (mut failure, mut number) = (contended(), 0);
        loop {
            number += 1;
            let mut part = TablePart { plan: TablePlan { table: subject.levels(), ..TablePlan::default() }, room };
            let result = Box::pin(self.attempt(subject, after.clone(), &mut part)).await;
            match result {
                // A commit or a run may have deleted a file of the metadata that it replaced.
                Err(Stop::Failed(error @ Error::Invalid(_))) if error != failure && number < ATTEMPTS_MAX => {
                    failure = error;
                }
                result => return (part, result),
            }
        }
    }

    async fn attempt(&self, subject: &Subject, after: Option<String>, part: &mut TablePart) -> Result<(), Stop> {
        let mut attempt = Attempt::new(self.catalog, self.memory, self.bucket.clone());
        if let Some(folder) = staged::folder_of(&subject.key) {
            return Ok(self.list_abandoned(&mut attempt, folder, after, part).await?);
        }
        let TablePart { plan, room } = part;
        let entry = subject.entry(&mut attempt).await?;
        let (base, expiry) = subject.expiry(&attempt, &entry).await?;
        let metadata = expiry.as_ref().map_or(&base.value, |expiry| &expiry.metadata);
        if let Some(expiry) = expiry.as_ref().filter(|_| after.is_none()) {
            (plan.snapshots, plan.references) = (expiry.snapshots.clone(), expiry.references.clone());
        }
        room.take(plan.table.iter().chain(&plan.references));
        room.bytes = room.bytes.saturating_sub(ITEM_SIZE * plan.snapshots.len());
        let mut scope = Scope::open(&attempt, &entry, metadata, self.orphan_age_seconds).await?;
        if after.is_some() {
            scope.after = after;
        }
        let pace = &mut Pace::unlimited(attempt.env);
        while scope.after.is_some() {
            let (mut marks, rest) = Marks::list(&attempt, &scope, SWEEP_PASS_SIZE, pace).await?;
            marks.mark(&attempt, (&entry.metadata, metadata), pace).await?;
            loop {
                let files = marks.next_orphans(&attempt, room.files.min(BATCH_SIZE), pace).await?;
                if files.is_empty() {
                    break;
                }
                room.files -= files.len();
                room.take(files.iter().map(|file| &file.key));
                plan.files.extend(files.into_iter().map(|file| Orphan { key: file.key, size: file.size }));
                if room.is_exhausted() {
                    return Ok(());
                }
            }
            scope = rest;
        }
        Ok(())
    }

    /// Adds the files of a staged table that was never committed.
    async fn list_abandoned(
        &self,
        attempt: &mut Attempt<'_>,
        folder: &str,
        after: Option<String>,
        TablePart { plan, room }: &mut TablePart,
    ) -> Result<()> {
        let files = staged::abandoned(attempt, folder, self.orphan_age_seconds).await?;
        let mut next = files.filter(|files| 0 < files.count).map(|_| after.unwrap_or_default());
        while let Some(after) = next.take_if(|_| !room.is_exhausted()) {
            let (mut files, rest) = staged::list(attempt, folder, after).await?;
            files.truncate(room.files);
            room.files -= files.len();
            room.take(files.iter().map(|file| &file.key));
            plan.files.extend(files.into_iter().map(|file| Orphan { key: file.key, size: file.size }));
            next = rest;
        }
        Ok(())
    }
}
