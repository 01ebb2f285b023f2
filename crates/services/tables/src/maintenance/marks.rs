//! [`Marks`]: one pass of mark and sweep over a range of a table's keys.
//!
//! A pass lists the old files of its range, and holds their hashes. It marks those that metadata references, and lists
//! the range again to find the others. Marks are never removed, so a later commit costs only the files that it added.
//! Keys with the same hash share a mark, which can only keep a file. The next pass uses another hash function.

use iceberg::Metadata;
use jobs::Pace;
use store::list::{ListRequest, ListedObject};

use super::foreign;
use crate::attempt::Attempt;
use crate::error::{Error, Result};
use crate::location::{BucketNames, KEY_SIZE_MAX, SWEEP_PROPERTY, is_generated};
use crate::memory::Reservation;
use crate::record::Entry;
use crate::references::{PATH_PROPERTIES, Role, Visited, read_paths};

const PAGE_SIZE: usize = 1000;

/// The number of paths that are hashed before other tasks get the thread.
const PATHS_PER_TURN: usize = 256;

/// The bit of a hash that marks its file as referenced.
const MARK: u64 = 1;

/// The files that are kept without a reference. Hidden names include the catalog's `.dropped`, streaming checkpoints
/// and the logs of other table formats. Readers without a catalog use the hint.
const KEPT_PREFIXES: [&str; 3] = [".", "_", "metadata/version-hint.text"];

/// The files that a sweep has yet to consider.
#[derive(Clone)]
pub(super) struct Scope {
    folder: String,
    /// The parts of `folder` in which files are deleted.
    swept: Vec<String>,
    /// Whether files of any name are deleted.
    takes_all: bool,
    /// Only files that were written until this time are deleted.
    newest_millis: u64,
    /// The key after which the scope starts. `None` if it is empty.
    pub(super) after: Option<String>,
}

pub(super) struct Marks {
    /// The part of the range that the second listing has not reached.
    scope: Scope,
    /// The last key of the range.
    last: String,
    hash_key: [u8; 32],
    /// The sorted and distinct hashes, each with its mark.
    hashes: Vec<u64>,
    unmarked_count: usize,
    /// The manifests and manifest lists whose files are all marked.
    visited: Visited,
    _reservation: Reservation,
}

impl Scope {
    /// Returns the scope of a table's sweep. Fails if another catalog may need the unreferenced files.
    pub(super) async fn open(
        attempt: &Attempt<'_>,
        entry: &Entry,
        metadata: &Metadata,
        age_seconds: u64,
    ) -> Result<Self> {
        let folder = attempt.names.folder(&entry.location)?;
        // A client may have chosen a folder that has other objects. Only the parts that writers use are swept there.
        let parts: &[&str] = if is_generated(&folder) { &[""] } else { &["data/", "metadata/"] };
        let mut swept: Vec<_> = parts.iter().map(|part| format!("{folder}{part}")).collect();
        for path in PATH_PROPERTIES.iter().filter_map(|property| metadata.property(property)) {
            swept.push(attempt.names.folder(path)?);
        }
        let now = attempt.store.warehouses().confirmed_time().0;
        let newest_millis = now.saturating_sub(age_seconds.saturating_mul(1000));
        let setting = metadata.property(SWEEP_PROPERTY).unwrap_or("true");
        let takes_all = setting.eq_ignore_ascii_case("all");
        let is_enabled = takes_all || setting.eq_ignore_ascii_case("true");
        if is_enabled && !takes_all {
            Box::pin(foreign::refuse_other_catalog(attempt, entry, metadata)).await?;
        }
        swept.retain(|_| is_enabled);
        Ok(Self { folder, swept, takes_all, newest_millis, after: is_enabled.then(String::new) })
    }

    fn may_delete(&self, file: &ListedObject) -> bool {
        file.modified.0 <= self.newest_millis
            && (self.takes_all || foreign::has_generated_name(&file.key))
            && self.swept.iter().any(|part| file.key.starts_with(part))
            && !KEPT_PREFIXES.iter().any(|kept| file.key[self.folder.len()..].starts_with(kept))
    }

    /// Lists the next `limit` files, and returns those that may be deleted if they are unreferenced.
    async fn next_page(&mut self, attempt: &Attempt<'_>, limit: usize) -> Result<Vec<ListedObject>> {
        let Some(after) = self.after.clone() else { return Ok(Vec::new()) };
        let request = ListRequest { prefix: self.folder.clone(), delimiter: None, after, limit: limit.min(PAGE_SIZE) };
        let mut page = attempt.store.listings().objects(&attempt.bucket, &request).await?;
        self.after = page.next;
        page.objects.retain(|file| self.may_delete(file));
        Ok(page.objects)
    }
}

impl Marks {
    /// Starts a pass over the first `size` old files of `scope`. Also returns the rest of the scope.
    pub(super) async fn list(
        attempt: &Attempt<'_>,
        scope: &Scope,
        size: usize,
        pace: &mut Pace<'_>,
    ) -> Result<(Self, Scope)> {
        // The hashes take at most a quarter of the memory.
        let size = size.min(attempt.memory.size_max() / 4 / (2 * size_of::<u64>()));
        let hash_key = blake3::hash(&attempt.env.random_u128().to_le_bytes()).into();
        let (mut rest, mut hashes, mut last) = (scope.clone(), Vec::new(), String::new());
        let mut reservations = Vec::new();
        while rest.after.is_some() && hashes.len() < size {
            let files = rest.next_page(attempt, size - hashes.len()).await?;
            if let Some(file) = files.last() {
                // The vector doubles as it grows.
                reservations.push(attempt.memory.reserve(2 * size_of::<u64>() * files.len())?);
                hashes.extend(files.iter().map(|file| hash(&hash_key, &file.key)));
                last.clone_from(&file.key);
            }
            pace.rest().await;
        }
        let hashes_size = size_of_val(&hashes[..]);
        let sort = move || {
            hashes.sort_unstable();
            hashes.dedup();
            hashes.shrink_to_fit();
            hashes
        };
        let hashes = attempt.memory.run(8 * hashes_size, sort).await;
        drop(reservations);
        let (_reservation, unmarked_count) = (attempt.memory.reserve(hashes_size)?, hashes.len());
        let (scope, visited) = (scope.clone(), Visited::default());
        Ok((Self { scope, last, hash_key, hashes, unmarked_count, visited, _reservation }, rest))
    }

    /// Marks all files that `metadata` references, and its own file `path` (decision 0067, rule 2).
    pub(super) async fn mark(
        &mut self,
        attempt: &Attempt<'_>,
        (path, metadata): (&str, &Metadata),
        pace: &mut Pace<'_>,
    ) -> Result<()> {
        for path in [vec![path], metadata.metadata_log(), metadata.statistics_files()].concat() {
            self.mark_path(&attempt.names, path)?;
        }
        for snapshot in metadata.snapshots() {
            self.mark_manifests(attempt, snapshot.manifests, pace).await?;
            if let Some(list) = snapshot.manifest_list.filter(|list| !self.visited.contains(Role::List, list)) {
                let manifests = read_paths(attempt, &self.scope.folder, Role::List, list).await?;
                self.mark_manifests(attempt, &manifests.value, pace).await?;
                self.mark_path(&attempt.names, list)?;
                self.visited.insert(attempt.memory, Role::List, list)?;
                pace.rest().await;
            }
            tokio::task::coop::consume_budget().await;
        }
        Ok(())
    }

    /// Returns the next unmarked files that may be deleted, at most `limit`. The result is empty only at the end of the
    /// range.
    pub(super) async fn next_orphans(
        &mut self,
        attempt: &Attempt<'_>,
        limit: usize,
        pace: &mut Pace<'_>,
    ) -> Result<Vec<ListedObject>> {
        let mut orphans = Vec::new();
        while 0 < self.unmarked_count && self.scope.after.as_ref().is_some_and(|after| *after < self.last) {
            for file in self.scope.next_page(attempt, PAGE_SIZE).await? {
                let is_orphan = self.is_unmarked(&file.key)
                    && (self.scope.takes_all || Box::pin(foreign::has_iceberg_writer(attempt, &file.key)).await);
                orphans.extend(is_orphan.then_some(file));
                if limit <= orphans.len() {
                    self.scope.after = orphans.last().map(|file| file.key.clone());
                    return Ok(orphans);
                }
            }
            pace.rest().await;
        }
        Ok(orphans)
    }

    /// Makes the next call of [`Marks::mark`] read all manifests again.
    pub(super) fn forget_manifests(&mut self) {
        self.visited = Visited::default();
    }

    pub(super) fn is_unmarked(&self, key: &str) -> bool {
        self.find_unmarked(key).is_some()
    }

    async fn mark_manifests(&mut self, attempt: &Attempt<'_>, manifests: &[String], pace: &mut Pace<'_>) -> Result<()> {
        for manifest in manifests {
            tokio::task::coop::consume_budget().await;
            if self.visited.contains(Role::Manifest, manifest) {
                continue;
            }
            let files = read_paths(attempt, &self.scope.folder, Role::Manifest, manifest).await?;
            for paths in files.value.chunks(PATHS_PER_TURN) {
                paths.iter().try_for_each(|path| self.mark_path(&attempt.names, path))?;
                tokio::task::yield_now().await;
            }
            drop(files);
            self.mark_path(&attempt.names, manifest)?;
            self.visited.insert(attempt.memory, Role::Manifest, manifest)?;
            pace.rest().await;
        }
        Ok(())
    }

    fn mark_path(&mut self, names: &BucketNames, path: &str) -> Result<()> {
        if let Some(key) = names.key(path)? {
            self.mark_key(key);
        } else if path.contains(":/") {
            // Another scheme or host may be an alias of this bucket. Only the end of a long path can be a key.
            let suffixes = path.rmatch_indices('/').map(|(slash, _)| &path[slash + 1..]);
            suffixes.take_while(|key| key.len() <= KEY_SIZE_MAX).for_each(|key| self.mark_key(key));
        } else {
            return Err(Error::Invalid(format!("The path is ambiguous, because it has no scheme: {path}")));
        }
        Ok(())
    }

    fn mark_key(&mut self, key: &str) {
        if let Some(index) = self.find_unmarked(key) {
            self.hashes[index] |= MARK;
            self.unmarked_count -= 1;
        }
    }

    fn find_unmarked(&self, key: &str) -> Option<usize> {
        let is_in_range = key.starts_with(&self.scope.folder) && key <= self.last.as_str();
        if is_in_range { self.hashes.binary_search(&hash(&self.hash_key, key)).ok() } else { None }
    }
}

/// Returns the hash of an unmarked file.
fn hash(hash_key: &[u8; 32], key: &str) -> u64 {
    let hash = blake3::keyed_hash(hash_key, key.as_bytes());
    u64::from_le_bytes(*hash.as_bytes().first_chunk().expect("a hash has 32 bytes")) & !MARK
}
