//! Deletes restore points, and garbage-collects unreferenced packs (mark and sweep). Safe during a concurrent run.

use std::collections::{BTreeMap, BTreeSet};

use env::UnixMillis;

use crate::bodies::Bodies;
use crate::error::{Error, Result};
use crate::file_name::generation;
use crate::pack::PackId;
use crate::point::{Index, Point};
use crate::repository::Repository;

/// A plan of the restore points and pack files that pruning will delete.
pub struct Pruning {
    /// The numbers of the restore points to delete.
    pub removed: Vec<u64>,
    /// The number of restore points that pruning keeps.
    pub kept: usize,
    /// The total size of the packs to delete, in bytes. The space is freed unless the storage keeps deleted files.
    pub freed: u64,
    newest: u64,
    needed: BTreeSet<PackId>,
    unneeded: Vec<String>,
}

impl Repository {
    /// Plans a pruning without deleting anything. `keeps` receives the timestamps of one series of restore points,
    /// oldest first, and returns which of them to keep. The newest point of a series is always kept, and so is its
    /// newest point without failures.
    ///
    /// # Errors
    ///
    /// [`Error::Damaged`] if a point or index is unreadable, so that its packs are unknown;
    /// [`Error::KeptPointDamaged`]; and storage errors.
    pub async fn plan_pruning(&self, keeps: impl Fn(&[UnixMillis]) -> Vec<bool>) -> Result<Pruning> {
        let mut points = self.points().await?;
        points.damaged.pop().map_or(Ok(()), Err)?;
        let (mut all_series, mut kept) = (BTreeMap::<_, Vec<&Point>>::new(), BTreeMap::new());
        points.intact.iter().for_each(|point| all_series.entry(&point.selection).or_default().push(point));
        for series in all_series.values() {
            let stays = keeps(&series.iter().map(|point| UnixMillis(point.taken)).collect::<Vec<_>>());
            let by_rule = series.iter().zip(stays).filter_map(|(point, stays)| stays.then_some(point));
            let always = series.last().into_iter().chain(series.iter().rfind(|point| point.failed == 0));
            kept.extend(by_rule.chain(always).map(|point| (point.number, *point)));
        }
        if kept.len() < points.intact.len() {
            let staying: Vec<Point> = kept.values().copied().cloned().collect();
            if let Some(problem) = self.verify_points(&staying, 0).await?.problems.into_iter().next() {
                return Err(Error::KeptPointDamaged { problem });
            }
        }
        let indexes: BTreeSet<_> = kept.values().flat_map(|point| point.buckets.values()).map(|it| &it.index).collect();
        let blobs = kept.values().flat_map(|point| &point.identities).chain(indexes.iter().copied());
        let mut needed: BTreeSet<PackId> = blobs.flatten().map(|chunk| chunk.pack).collect();
        for index in indexes {
            needed.extend(self.read::<Index>(index).await?.packs());
        }
        let mut unneeded = self.files_up_to(PackId::FOLDER, points.newest).await?;
        for pack in &needed {
            unneeded.remove(&pack.name());
        }
        let removed = points.intact.iter().map(|point| point.number).filter(|it| !kept.contains_key(it)).collect();
        let (freed, unneeded) = (unneeded.values().sum(), unneeded.into_keys().collect());
        Ok(Pruning { removed, kept: kept.len(), freed, newest: points.newest, needed, unneeded })
    }

    /// Executes a pruning plan. Restore points are deleted first, so that an interruption never leaves a point without
    /// its packs.
    ///
    /// # Errors
    ///
    /// Fails if the storage fails.
    pub async fn prune(&self, pruning: &Pruning) -> Result<()> {
        self.check_present().await?;
        for name in pruning.removed.iter().copied().map(Point::file_name).chain(pruning.unneeded.iter().cloned()) {
            self.storage.remove(&name).await?;
        }
        if pruning.removed.is_empty() {
            return Ok(());
        }
        let files: Vec<_> = self.files_up_to(Bodies::FOLDER, pruning.newest).await?.into_keys().collect();
        let bodies = Bodies::load(self, files.clone(), |chunk| pruning.needed.contains(&chunk.pack)).await?;
        bodies.save_all(self, pruning.newest).await?;
        for name in &files {
            self.storage.remove(name).await?;
        }
        Ok(())
    }

    /// Lists the files in `folder` that were written for restore points up to number `newest`. Later files belong to a
    /// backup run that may still add its point.
    async fn files_up_to(&self, folder: &'static str, newest: u64) -> Result<BTreeMap<String, u64>> {
        let mut files = self.storage.list(folder).await?;
        files.retain(|name, _| generation(name).is_some_and(|generation| generation <= newest));
        Ok(files)
    }
}
