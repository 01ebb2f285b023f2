//! Appends the change feed to the journal table, joins its small files, and expires its rows.
//!
//! Each manifest has the rows of one day, and its name starts with the number of that day.

use env::UnixMillis;
use iceberg::{DataFile, ManifestFile, Metadata};
use parquet_file::Writer;
use store::bucket::Bucket;
use store::events::{Position, Start};

use super::schedule::{Progress, Update};
use super::table::is_small;
use super::{MetadataTable, rows};
use crate::catalog::Catalog;
use crate::error::{Error, Result};

/// The table property with the position in the change feed through which the table is complete.
pub(super) const CURSOR: &str = "stonecrop.cursor";

/// The table property with the ID of the cluster whose change feed [`CURSOR`] refers to.
pub(super) const CLUSTER: &str = "stonecrop.cluster";

const PAGE_SIZE: usize = 1000;

/// The number of small files at which those of the present day are joined.
const SMALL_FILES_MAX: usize = 16;

/// The changes of one day that follow a cursor.
struct Changes {
    writer: Writer,
    day: u64,
    cursor: Position,
    progress: Progress,
}

/// Returns the end of the change feed of `source`. The feed records all later changes.
pub(super) async fn present_position(catalog: &Catalog, source: &Bucket) -> Result<Position> {
    let closed = || Error::Unavailable("The change feed of the bucket was closed. Please retry".to_owned());
    Ok(catalog.store.events().read_feed(source, Start::Now, 0).await?.ok_or_else(closed)?.cursor)
}

/// Returns the value of [`CLUSTER`], if the feature level has that property.
pub(super) fn cluster_mark(catalog: &Catalog) -> Option<String> {
    catalog.store.require_level(meta::level::JOURNAL_CLUSTERS).is_ok().then(|| cluster_id(catalog))
}

/// Returns whether `journal` belongs to a deleted bucket with the name of `source`. It does not record the deletion of
/// that bucket's last objects.
pub(super) fn is_of_earlier_bucket(catalog: &Catalog, source: &Bucket, journal: &Metadata) -> bool {
    let cursor = journal.property(CURSOR).and_then(Position::parse);
    !is_foreign(catalog, journal.property(CLUSTER))
        && cursor.is_some_and(|cursor| cursor.time.millis() < source.created)
}

/// Commits up to one file of new rows, together with the cursor after them.
pub(super) async fn update(update: &Update<'_>) -> Result<Progress> {
    let mut table = update.open().await?;
    let stored = table.property(CURSOR).and_then(Position::parse);
    // The restore of a backup brings a configuration that no request has checked.
    let is_own = table.property(CLUSTER).is_some_and(|mark| mark == cluster_id(update.catalog));
    if is_own && stored.is_some_and(|cursor| cursor.time.millis() < update.source.created) {
        let message = "The table is the journal of a deleted bucket with this name. Drop it, delete the metadata \
                       configuration, and create it again";
        return Err(Error::Invalid(message.to_owned()));
    }
    let start = match stored.filter(|_| is_foreign(update.catalog, table.property(CLUSTER))) {
        Some(foreign) => find_start_after_other_site(update, foreign).await?,
        None => find_start(update, stored).await?,
    };
    let Changes { mut writer, day, cursor, progress } = read(update, start).await?;
    if cursor == start {
        return Ok(progress);
    }
    if 0 < writer.row_count() {
        let mut files = match table.manifests.pop_if(|last| day_of(last) == Some(day)) {
            Some(last) => table.files(&last).await?,
            None => Vec::new(),
        };
        let limit = update.pacing.limit();
        files.push(table.write_rows(update.catalog.env.blocking(move || limit.finish(&mut writer)).await).await?);
        table.manifests.push(table.write_manifest(&day.to_string(), files).await?);
    }
    let (cursor, cluster) = (cursor.to_string(), cluster_mark(update.catalog));
    let mut properties = vec![(CURSOR, cursor.as_str())];
    properties.extend(cluster.as_deref().map(|cluster| (CLUSTER, cluster)));
    table.commit("append", &properties).await?;
    join(update).await?;
    Ok(progress)
}

/// Removes the days whose rows are all older than the configured age.
pub(super) async fn expire(update: &Update<'_>) -> Result<()> {
    let Some(days) = update.check_wanted().await?.expiration_days else { return Ok(()) };
    let today = day_number(update, update.catalog.store.warehouses().confirmed_time());
    let mut table = update.open().await?;
    let count = table.manifests.len();
    table.manifests.retain(|manifest| day_of(manifest).is_none_or(|day| today <= day.saturating_add(days.into())));
    if table.manifests.len() == count { Ok(()) } else { table.commit("delete", &[]).await }
}

/// Returns the table's cursor. Only changes from before the creation of the configuration may be skipped.
async fn find_start(update: &Update<'_>, cursor: Option<Position>) -> Result<Position> {
    let created = Position::parse(&update.start).unwrap_or_default();
    let (cursor, events) = (cursor.unwrap_or(created), update.catalog.store.events());
    let is_lost = cursor < created && events.read_feed(update.source, Start::After(cursor), 0).await?.is_none();
    Ok(if is_lost { created } else { cursor })
}

/// Returns the position after which this site's changes are new to a journal that another site has written. That
/// site's changes are in this feed too, because they arrived while the bucket was its replica (decision 0067).
async fn find_start_after_other_site(update: &Update<'_>, cursor: Position) -> Result<Position> {
    let created = Position::parse(&update.start).unwrap_or_default();
    if created < cursor && update.catalog.store.records().describe(update.source).await?.binding.is_some() {
        let message = "Another site has written the journal, and this bucket is still a replica. Promote it, or delete \
                       the metadata configuration and create it again";
        return Err(Error::Invalid(message.to_owned()));
    }
    // A promotion stores its position first, so this read follows that of the binding.
    let promoted = update.check_wanted().await?.promoted.as_deref().and_then(Position::parse);
    Ok(cursor.max(created).max(promoted.unwrap_or_default()))
}

fn is_foreign(catalog: &Catalog, mark: Option<&str>) -> bool {
    mark.is_some_and(|mark| mark != cluster_id(catalog))
}

fn cluster_id(catalog: &Catalog) -> String {
    format!("{:032x}", catalog.store.events().cluster_id())
}

async fn read(update: &Update<'_>, mut cursor: Position) -> Result<Changes> {
    let (store, limit) = (&update.catalog.store, update.pacing.limit());
    let (mut writer, mut day, page_size) =
        (Writer::new(&MetadataTable::Journal.columns()), None, PAGE_SIZE.min(limit.rows));
    let progress = loop {
        let Some(page) = store.events().read_feed(update.source, Start::After(cursor), page_size).await? else {
            break Progress::CursorExpired;
        };
        let (count, mut events) = (page.events.len(), page.events);
        let days = events.iter().map(|(_, event)| day_number(update, event.source.time.millis()));
        events.truncate(days.take_while(|own| own == day.get_or_insert(*own)).count());
        let (has_next_day, (positions, events)) = (events.len() < count, events.into_iter().unzip::<_, _, Vec<_>, _>());
        cursor = positions.last().copied().unwrap_or(cursor);
        let described = store.listings().describe_events(update.source, events).await?;
        let encode = move || {
            for (position, (event, object)) in positions.into_iter().zip(described) {
                rows::push_change(&mut writer, position, &event, object.as_ref());
            }
            writer
        };
        writer = update.catalog.env.blocking(encode).await;
        if has_next_day || 2 <= limit.halves(&writer) {
            break Progress::Behind;
        } else if count < page_size {
            break Progress::Current;
        }
    };
    Ok(Changes { writer, day: day.unwrap_or_default(), cursor, progress })
}

/// Joins the small files of the previous day, and those of the present day once they are many.
async fn join(update: &Update<'_>) -> Result<()> {
    let (mut table, limit, mut has_joined) = (update.open().await?, update.pacing.limit(), false);
    for (index, small_count_min) in (0..table.manifests.len()).rev().zip([SMALL_FILES_MAX, 2]) {
        let manifest = &table.manifests[index];
        let Some(day) = day_of(manifest).filter(|_| small_count_min <= manifest.file_count()) else { continue };
        let (mut small, mut files): (Vec<DataFile>, Vec<_>) =
            table.files(manifest).await?.into_iter().partition(is_small);
        if small.len() < small_count_min {
            continue;
        }
        // The limit keeps one table from delaying the others.
        files.extend(small.split_off(small.len().min(2 * SMALL_FILES_MAX)));
        let mut writer = Writer::new(&MetadataTable::Journal.columns());
        for (file, number) in small.iter().zip(1..) {
            writer = table.read_rows(file, writer).await?;
            if 1 <= limit.halves(&writer) || number == small.len() {
                let joined;
                (joined, writer) = update.catalog.env.blocking(move || (limit.finish(&mut writer), writer)).await;
                files.push(table.write_rows(joined).await?);
            }
        }
        table.manifests[index] = table.write_manifest(&day.to_string(), files).await?;
        has_joined = true;
    }
    if has_joined { table.commit("replace", &[]).await } else { Ok(()) }
}

fn day_number(update: &Update<'_>, time: UnixMillis) -> u64 {
    time.0 / u64::try_from(update.pacing.day.as_millis()).unwrap_or(u64::MAX).max(1)
}

fn day_of(manifest: &ManifestFile) -> Option<u64> {
    manifest.path.rsplit('/').next()?.split_once('-')?.0.parse().ok()
}
