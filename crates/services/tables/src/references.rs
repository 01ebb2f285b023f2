//! Verifies that the files which new metadata references exist (decision 0067, rules 1 to 3).

use std::collections::{BTreeMap, BTreeSet};

use iceberg::{Metadata, SnapshotFiles};
use store::change::Condition;

use crate::attempt::Attempt;
use crate::error::{Error, Result};
use crate::memory::{BUDGET, Memory, Reservation, Reserved};

/// The properties that choose where writers put files.
pub(crate) const PATH_PROPERTIES: [&str; 4] =
    ["write.data.path", "write.metadata.path", "write.object-storage.path", "write.folder-storage.path"];

/// The number of keys in one query.
const BATCH_SIZE: usize = 1000;

/// The memory for one visited path, and the number of paths per reservation.
const VISIT_SIZE: usize = 80;
const VISITS_PER_RESERVATION: usize = 256;

/// The number of a table's newest manifest lists whose existence is a condition. The conditions catch a client that
/// gives up and deletes its files. Deletions by the catalog are caught by the record and the epoch.
const LIST_CONDITIONS_MAX: usize = 16;

/// Checks the files that `metadata` references and `base` does not.
pub(crate) async fn verify(attempt: &mut Attempt<'_>, metadata: &Metadata, base: Option<&Metadata>) -> Result<()> {
    let folder = attempt.names.folder(metadata.location())?;
    for path in PATH_PROPERTIES.iter().filter_map(|property| metadata.property(property)) {
        if !attempt.names.folder(path)?.starts_with(&folder) {
            return Err(attempt.names.outside(&folder, path));
        }
    }
    let mut walk = Walk { attempt, folder: &folder, visited: Visited::default() };
    let old: BTreeSet<_> = base.map(Metadata::statistics_files).into_iter().flatten().collect();
    let statistics: Vec<_> =
        metadata.statistics_files().into_iter().filter(|path| !old.contains(path)).map(str::to_owned).collect();
    walk.check_files(&statistics).await?;

    let old: BTreeMap<_, _> = base.map(Metadata::snapshots).into_iter().flatten().map(|old| (old.id, old)).collect();
    let mut added = metadata.snapshots();
    added.retain(|new| {
        old.get(&new.id).is_none_or(|old| (old.manifest_list, old.manifests) != (new.manifest_list, new.manifests))
    });
    for snapshot in &added {
        if let Some(list) = snapshot.parent.and_then(|parent| old.get(&parent)?.manifest_list) {
            walk.trust(list).await?;
        }
        walk.check_snapshot(snapshot).await?;
    }
    for list in added.iter().rev().filter_map(|snapshot| snapshot.manifest_list).take(LIST_CONDITIONS_MAX) {
        attempt.change.conditions.push(Condition::Present(attempt.names.required_key_in(&folder, list)?.to_owned()));
    }
    Ok(())
}

/// Refuses to enable Iceberg's own encryption, which would hide the files of a table from all checks.
pub(crate) fn check_unencrypted(metadata: &Metadata, base: Option<&Metadata>) -> Result<()> {
    let has_key = |metadata: &Metadata| metadata.property("encryption.key-id").is_some();
    if has_key(metadata) && !base.is_some_and(has_key) {
        let advice = "Remove the property encryption.key-id, and use the bucket's default encryption";
        return Err(Error::Invalid(format!("The catalog cannot verify the manifests of an encrypted table. {advice}")));
    }
    Ok(())
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Role {
    ParentList,
    List,
    Manifest,
    Metadata,
}

/// Reads each file at most once in each role.
struct Walk<'a> {
    attempt: &'a Attempt<'a>,
    folder: &'a str,
    visited: Visited,
}

impl Walk<'_> {
    /// Exempts the manifests of a committed snapshot from checks. A damaged snapshot exempts none, and can be replaced.
    async fn trust(&mut self, list: &str) -> Result<()> {
        if !self.visit(Role::ParentList, list)? {
            return Ok(());
        }
        // A tolerated failure must not count for `Attempt::lacks_key`.
        let reader = self.attempt.for_reading(self.attempt.bucket.clone());
        match read_paths(&reader, self.folder, Role::ParentList, list).await {
            Err(Error::Invalid(_)) => Ok(()),
            manifests => manifests?.value.iter().try_for_each(|path| self.visit(Role::Manifest, path).map(drop)),
        }
    }

    async fn check_snapshot(&mut self, snapshot: &SnapshotFiles<'_>) -> Result<()> {
        if let Some(list) = snapshot.manifest_list {
            let manifests = self.read_once(Role::List, list).await?;
            self.check_manifests(&manifests.value).await?;
        }
        self.check_manifests(snapshot.manifests).await
    }

    async fn check_manifests(&mut self, manifests: &[String]) -> Result<()> {
        for manifest in manifests {
            let files = self.read_once(Role::Manifest, manifest).await?;
            self.check_files(&files.value).await?;
            tokio::task::coop::consume_budget().await;
        }
        Ok(())
    }

    /// Checks the files that are in this bucket.
    async fn check_files(&self, paths: &[String]) -> Result<()> {
        let Attempt { store, bucket, names, .. } = self.attempt;
        for batch in paths.chunks(BATCH_SIZE) {
            let mut keys = Vec::new();
            for path in batch {
                keys.extend(names.key_in(self.folder, path)?.map(str::to_owned));
            }
            if let Some(key) = store.warehouses().first_missing(bucket, keys).await? {
                return Err(self.attempt.missing(&key));
            }
        }
        Ok(())
    }

    /// Returns the paths in a manifest or a manifest list, or none if it has been visited.
    async fn read_once(&mut self, role: Role, path: &str) -> Result<Reserved<Vec<String>>> {
        if self.visit(role, path)? {
            read_paths(self.attempt, self.folder, role, path).await
        } else {
            Ok(self.attempt.memory.reserve(0)?.hold(Vec::new()))
        }
    }

    fn visit(&mut self, role: Role, path: &str) -> Result<bool> {
        self.visited.insert(self.attempt.memory, role, path)
    }
}

/// The files that were read, with their roles.
#[derive(Default)]
pub(crate) struct Visited {
    hashes: BTreeSet<(Role, [u8; 32])>,
    reservations: Vec<Reservation>,
}

impl Visited {
    pub(crate) fn contains(&self, role: Role, path: &str) -> bool {
        self.hashes.contains(&(role, blake3::hash(path.as_bytes()).into()))
    }

    /// Returns whether this is the first visit.
    pub(crate) fn insert(&mut self, memory: &Memory, role: Role, path: &str) -> Result<bool> {
        if self.hashes.len() == self.reservations.len() * VISITS_PER_RESERVATION {
            self.reservations.push(memory.reserve(VISITS_PER_RESERVATION * VISIT_SIZE)?);
        }
        Ok(self.hashes.insert((role, blake3::hash(path.as_bytes()).into())))
    }
}

/// Returns the paths in a manifest or a manifest list, which must be in `folder`.
pub(crate) async fn read_paths(
    attempt: &Attempt<'_>,
    folder: &str,
    role: Role,
    path: &str,
) -> Result<Reserved<Vec<String>>> {
    let key = attempt.names.required_key_in(folder, path)?;
    let decode = if role == Role::Manifest { iceberg::live_files } else { iceberg::manifest_paths };
    let file = attempt.read_file(key, BUDGET).await?;
    let paths = attempt.memory.decode(file, decode).await.map_err(|error| error.in_file(key))?.value;
    let size = paths.iter().map(|path| path.len() + 2 * size_of::<String>()).sum();
    Ok(attempt.memory.reserve(size)?.hold(paths))
}
