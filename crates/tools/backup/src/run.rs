//! A backup run: takes snapshots of all selected buckets, saves each bucket, and finally writes the restore point.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use replication_client::{Failures, Peer, request_cluster};
use replication_wire::protocol::{BACKUP_PIN_MILLIS, Cluster, Description, Excerpt, Secrets, SnapshotPin};
use replication_wire::{Piece, message};
use s3_client::Service;

use crate::bodies::Bodies;
use crate::bucket_writer::BucketWriter;
use crate::continuity::pin_for;
use crate::error::{Error, Result, unless_damaged};
use crate::own_files::OwnFiles;
use crate::pack::{Chunk, PackId, PackWriter};
use crate::point::{Entry, Index, Point, SavedBucket};
use crate::repository::{Points, Repository};
use crate::restore::is_being_restored;
use crate::salvage::Salvage;

/// The options of a backup run.
#[derive(Clone, Debug)]
pub struct RunOptions {
    /// The buckets to save. If empty, all buckets of all accounts and the identities are saved.
    pub buckets: BTreeSet<String>,
    /// Whether the backed-up identities include access keys.
    pub secrets: Secrets,
    /// Whether the run is a full backup, which shares no data with earlier restore points.
    pub is_full: bool,
    /// Whether the backup proceeds even if the cluster lacks the data of the previous restore point.
    pub allows_missing: bool,
}

/// The result of a backup run.
pub struct RunReport {
    /// The new point.
    pub point: Point,
    /// The number of bytes added to the repository.
    pub added: u64,
    /// The versions and buckets that could not be read, as `BUCKET/KEY` or `BUCKET`.
    pub failures: Failures,
    /// The repository's own files, which the backup omits if they are stored in one of the selected buckets.
    pub omitted: Option<OwnFiles>,
}

/// The output state of a backup run. Pages of version records get their own packs, because they become obsolete sooner
/// than object bodies.
pub(crate) struct Output<'a> {
    pub(crate) repository: &'a Repository,
    generation: u64,
    pub(crate) data: PackWriter<'a>,
    pub(crate) pages: PackWriter<'a>,
    pub(crate) bodies: Bodies,
    /// The last backup of each bucket, unless one of its files is missing or truncated.
    last: BTreeMap<String, SavedBucket>,
    /// The last backup of each bucket, even if damaged. It supplies the data that the cluster cannot read.
    fallback: BTreeMap<String, SavedBucket>,
    failures: Failures,
    pub(crate) omitted: Option<OwnFiles>,
}

impl Repository {
    /// Adds a restore point. Unreadable versions and buckets are reported, and all others are saved.
    ///
    /// # Errors
    ///
    /// [`Error::Replaced`], [`Error::Overtaken`], [`Error::Exchanged`], and errors of the cluster or the storage.
    pub async fn run(&self, cluster: &Service, options: &RunOptions) -> Result<RunReport> {
        let (points, is_all) = (self.points().await?, options.buckets.is_empty());
        let mut output = Output::open(self, &points, options).await?;
        let names = if is_all { all_buckets(cluster).await? } else { options.buckets.clone() };
        if !options.allows_missing {
            self.check_continuity(cluster, &points, &options.buckets, &names).await?;
        }
        output.omitted = self.own_files(cluster).await.filter(|own| names.contains(&own.bucket));
        let sources: Vec<_> = names.into_iter().map(|bucket| Peer { service: cluster.clone(), bucket }).collect();
        let point = output.point(cluster, &sources, options).await;
        // Failed backup runs must not accumulate pinned snapshots. Any that remain are released by the next run, or
        // expire.
        let releases = match &point {
            Err(Error::Cluster(error)) => {
                matches!(error, replication_client::Error::Request(s3_client::Error::Refused { .. }))
            }
            Err(Error::Overtaken) => false,
            _ => true,
        };
        for source in sources.iter().filter(|_| releases) {
            let kept = match point.as_ref().map(|point| point.buckets.get(&source.bucket)) {
                Ok(None) => None,
                // The last complete backup keeps its snapshot, so that the cluster can detect an overdue backup.
                saved => saved.ok().flatten().and_then(|saved| saved.pin).or_else(|| points.last_pin(&source.bucket)),
            };
            drop(source.release(self.holder, kept).await);
        }
        let point = point?;
        let added = output.data.written + output.pages.written;
        Ok(RunReport { point, added, failures: output.failures, omitted: output.omitted })
    }
}

async fn all_buckets(cluster: &Service) -> Result<BTreeSet<String>> {
    let mut names = BTreeSet::<String>::new();
    loop {
        let (count, after) = (names.len(), names.last().cloned().unwrap_or_default());
        names.extend(request_cluster::<Vec<String>>(cluster, &Cluster::Buckets(after)).await?);
        if names.len() == count {
            return Ok(names);
        }
    }
}

/// Returns the description of a bucket. Fails if the bucket is only partly restored.
async fn describe(source: &Peer) -> Result<Description> {
    Some(source.describe().await?).filter(|found| !is_being_restored(found)).ok_or(Error::BeingRestored)
}

impl<'a> Output<'a> {
    /// Prepares the output of a backup run. It reuses only data that a concurrent pruning keeps: the newest restore
    /// point of each series, and packs that are newer than all points.
    async fn open(repository: &'a Repository, points: &Points, options: &RunOptions) -> Result<Self> {
        let (generation, present) = (points.newest + 1, repository.storage.list(PackId::FOLDER).await?);
        let (mut bases, mut fallback, mut kept) = (Vec::new(), BTreeMap::new(), BTreeSet::new());
        for (name, saved) in points.heads().into_iter().flat_map(|point| &point.buckets) {
            let Some(index) = unless_damaged(repository.read::<Index>(&saved.index).await)? else { continue };
            let packs: BTreeSet<PackId> = index.packs().collect();
            fallback.entry(name.clone()).or_insert_with(|| saved.clone());
            kept.extend(packs.iter().copied());
            bases.push((name, saved, packs));
        }
        let (mut bodies, mut last) = (Bodies::default(), BTreeMap::new());
        // A full backup is the remedy for a damaged repository, so it does not even reuse the packs of an interrupted
        // run.
        if !options.is_full {
            let is_lost = |pack: &PackId| present.get(&pack.name()).is_none_or(|size| *size == 0);
            let mut damaged: BTreeSet<PackId> = kept.iter().copied().filter(is_lost).collect();
            let usable = |chunk: Chunk| {
                let is_kept = chunk.pack.generation == generation || kept.contains(&chunk.pack);
                if is_kept && !chunk.is_stored_in(&present) {
                    damaged.insert(chunk.pack);
                }
                is_kept && !damaged.contains(&chunk.pack)
            };
            let files = repository.storage.list(Bodies::FOLDER).await?.into_keys().collect();
            bodies = Bodies::load(repository, files, usable).await?;
            bodies.forget(&damaged);
            for (name, saved, _) in bases.into_iter().filter(|(_, _, packs)| packs.is_disjoint(&damaged)) {
                last.entry(name.clone()).or_insert_with(|| saved.clone());
            }
        }
        let (data, pages) = (PackWriter::new(repository, generation), PackWriter::new(repository, generation));
        let failures = Failures::default();
        Ok(Self { repository, generation, data, pages, bodies, last, fallback, failures, omitted: None })
    }

    async fn point(&mut self, cluster: &Service, sources: &[Peer], options: &RunOptions) -> Result<Point> {
        let (number, taken, selection) = (self.generation, self.repository.env.clock.now().0, options.buckets.clone());
        let mut point = Point { number, taken, selection, buckets: BTreeMap::new(), failed: 0, identities: None };
        let held = self.pin_all(sources, options).await?;
        if options.buckets.is_empty() {
            let text: String = request_cluster(cluster, &Cluster::Identities(options.secrets)).await?;
            point.identities = Some(self.pages.append(&message::encode(&text)).await?);
        }
        for source in sources {
            let saved = match held.get(&source.bucket) {
                Some(pin) => self.bucket(source, *pin, taken).await?,
                None => None,
            };
            // An unreadable bucket keeps its previous backup in the new restore point. Otherwise pruning would delete
            // that backup.
            let saved = saved.or_else(|| self.fallback.get(&source.bucket).cloned());
            let saved = saved.filter(|saved| !(options.buckets.is_empty() && self.is_only_repository(source, saved)));
            point.buckets.extend(saved.map(|saved| (source.bucket.clone(), saved)));
        }
        point.failed = self.failures.count;
        self.commit(&point).await.map(|()| point)
    }

    /// Returns whether a bucket holds nothing but this repository. A restore from it could never fill that bucket.
    fn is_only_repository(&self, source: &Peer, saved: &SavedBucket) -> bool {
        let is_empty = saved.digest.versions == 0 && saved.digest.skipped == 0;
        is_empty && self.omitted.as_ref().is_some_and(|own| own.bucket == source.bucket)
    }

    /// Takes a pinned snapshot of each bucket in quick succession, and returns them by bucket name.
    async fn pin_all(&mut self, sources: &[Peer], options: &RunOptions) -> Result<BTreeMap<String, SnapshotPin>> {
        let (repository, mut held) = (self.repository, BTreeMap::new());
        for source in sources {
            let pin = async {
                // Check for an unfinished restore before taking the snapshot, so that a restore that ends just after
                // the snapshot is not missed.
                let pin = pin_for(repository.holder, &describe(source).await?, repository.env.random_u128());
                source.pin(pin, Duration::from_millis(BACKUP_PIN_MILLIS)).await?;
                Ok::<_, Error>(pin)
            };
            match pin.await {
                Ok(pin) => drop(held.insert(source.bucket.clone(), pin)),
                // All selected buckets have failed, so the credentials or the names are probably wrong.
                Err(error) if self.failures.count + 1 == options.buckets.len() as u64 => return Err(error),
                Err(error) => self.note(source, error)?,
            }
        }
        Ok(held)
    }

    async fn bucket(&mut self, source: &Peer, pin: SnapshotPin, taken: u64) -> Result<Option<SavedBucket>> {
        let written = match self.write_bucket(source, pin, taken).await {
            // A page of the last backup is damaged, so the bucket is saved again without building on that backup.
            Err(Error::Damaged { .. }) if self.last.remove(&source.bucket).is_some() => {
                self.write_bucket(source, pin, taken).await
            }
            written => written,
        };
        written.map(Some).or_else(|error| self.note(source, error).map(|()| None))
    }

    /// Records a backup error that affects only the bucket `source`. Returns any other error.
    fn note(&mut self, source: &Peer, error: Error) -> Result<()> {
        if !error.is_refusal() && !matches!(error, Error::BeingRestored) {
            return Err(error);
        }
        self.failures.add(&source.bucket, &error.to_string());
        Ok(())
    }

    async fn write_bucket(&mut self, source: &Peer, pin: SnapshotPin, taken: u64) -> Result<SavedBucket> {
        let (versioning, settings) = (describe(source).await?.versioning, source.settings().await?);
        let last = self.last.get(&source.bucket).cloned();
        let last_index: Option<Index> = match &last {
            Some(last) => Some(self.repository.read(&last.index).await?),
            None => None,
        };
        let salvage = Salvage::new(self.fallback.get(&source.bucket).map(|saved| saved.index.clone()));
        let mut writer = BucketWriter::new(self, source, pin, last_index.as_ref(), salvage);
        // The changes since a backup do not include the SSE-C versions that it has omitted.
        match last.as_ref().filter(|last| last.digest.skipped == 0).and_then(|last| last.pin) {
            Some(base) if source.is_unchanged(base).await?.is_some() => writer.follow(base).await?,
            _ => writer.compare().await?,
        }
        let BucketWriter { pages, set_digest, failures, .. } = writer;
        let (digest, index) = (set_digest.digest(), Index { versioning, settings, set_digest, pages });
        let index = match last.filter(|_| last_index.as_ref() == Some(&index)) {
            Some(last) => last.index,
            None => self.pages.append(&message::encode(&index)).await?,
        };
        failures.named.iter().for_each(|(key, reason)| self.failures.add(&format!("{}/{key}", source.bucket), reason));
        self.failures.count += failures.count - failures.named.len() as u64;
        Ok(SavedBucket { taken, digest, pin: (failures.count == 0).then_some(pin), index })
    }

    /// Saves the next chunk of a version's body or annotation, and adds it to the version's backup entry.
    pub(crate) async fn save(
        &mut self,
        entry: &mut Entry,
        Excerpt { piece, range, .. }: Excerpt,
        bytes: &[u8],
    ) -> Result<()> {
        let ends_body = piece == Piece::Body && entry.record.body_size() == range.end;
        let blob = entry.pieces.entry(piece).or_default();
        blob.extend(self.data.append(bytes).await?);
        if ends_body && self.bodies.add(&entry.record, blob) {
            self.save_bodies().await?;
        }
        Ok(())
    }

    async fn save_bodies(&mut self) -> Result<()> {
        for last in self.data.ends.drain(..).chain(self.pages.ends.drain(..)) {
            self.bodies.add_end(last);
        }
        self.bodies.save(self.repository, self.generation).await
    }

    async fn commit(&mut self, point: &Point) -> Result<()> {
        self.data.flush().await?;
        self.pages.flush().await?;
        self.save_bodies().await?;
        // Fail if a newer restore point exists, because pruning may then have deleted data that this run refers to.
        if Some(&point.number) <= self.repository.point_numbers().await?.last() {
            return Err(Error::Overtaken);
        }
        self.repository.create_file(&Point::file_name(point.number), point).await
    }
}
