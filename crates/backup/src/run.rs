//! A run: snapshots of all its buckets first, then each bucket, then the restore point.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use canonical::protocol::{BACKUP_HOLD_MILLIS, Cluster, Excerpt, Hold, Secrets};
use canonical::{Piece, message};
use client::Service;
use peer::{Failures, Peer, ask_cluster};

use crate::bodies::Bodies;
use crate::bucket_writer::BucketWriter;
use crate::error::{Error, Result};
use crate::own_files::OwnFiles;
use crate::pack::{PackId, PackWriter};
use crate::point::{Entry, Index, Point, SavedBucket};
use crate::repository::{Points, Repository};
use crate::salvage::Salvage;

/// What a run saves.
#[derive(Clone, Debug)]
pub struct RunOptions {
    /// None for all buckets of all accounts, and the identities.
    pub buckets: BTreeSet<String>,
    /// Whether the identities include access keys.
    pub secrets: Secrets,
    /// Whether it shares nothing with earlier points.
    pub is_full: bool,
}

/// What a run has done.
pub struct RunReport {
    /// The new point.
    pub point: Point,
    /// Bytes that it has added to the repository.
    pub added: u64,
    /// What could not be read, as `BUCKET/KEY` or `BUCKET`.
    pub failures: Failures,
    /// The repository's own files, if they lie in one of the selected buckets.
    pub omitted: Option<OwnFiles>,
}

/// Where a run writes. Pages have packs of their own, as they are replaced sooner than bodies.
pub(crate) struct Output<'a> {
    pub(crate) repository: &'a Repository,
    generation: u64,
    pub(crate) data: PackWriter<'a>,
    pub(crate) pages: PackWriter<'a>,
    pub(crate) bodies: Bodies,
    /// The last backup of each bucket, unless a file of it is missing.
    last: BTreeMap<String, SavedBucket>,
    /// The same, whole or not: what a bucket keeps that cannot be read.
    fallback: BTreeMap<String, SavedBucket>,
    failures: Failures,
    pub(crate) omitted: Option<OwnFiles>,
}

impl Repository {
    /// Adds a restore point. What cannot be read is reported, and the rest is saved.
    ///
    /// # Errors
    ///
    /// [`Error::Overtaken`], and as the cluster or the storage fails.
    pub async fn run(&self, cluster: &Service, options: &RunOptions) -> Result<RunReport> {
        let (points, is_all) = (self.points().await?, options.buckets.is_empty());
        let mut output = Output::open(self, &points, options).await?;
        let names = if is_all { all_buckets(cluster).await? } else { options.buckets.clone() };
        output.omitted = self.own_files(cluster).await.filter(|own| names.contains(&own.bucket));
        let sources: Vec<_> = names.into_iter().map(|bucket| Peer { service: cluster.clone(), bucket }).collect();
        let hold = Hold::new(self.holder, self.env.random_u128());
        let point = output.point(cluster, &sources, hold, options).await;
        // Runs that fail must not pile up snapshots. Those that stay here go with the next run, or expire.
        let releases = match &point {
            Err(Error::Cluster(error)) => matches!(error, peer::Error::Request(client::Error::Refused { .. })),
            Err(Error::Overtaken) => false,
            _ => true,
        };
        for source in sources.iter().filter(|_| releases) {
            let kept = match point.as_ref().map(|point| point.buckets.get(&source.bucket)) {
                Ok(None) => None,
                // The snapshot of the last complete backup stays, so that the cluster notices when it is overdue.
                saved => saved.ok().flatten().and_then(|saved| saved.hold).or_else(|| points.last_hold(&source.bucket)),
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
        names.extend(ask_cluster::<Vec<String>>(cluster, &Cluster::Buckets(after)).await?);
        if names.len() == count {
            return Ok(names);
        }
    }
}

impl<'a> Output<'a> {
    /// Builds only on what pruning keeps meanwhile: the newest points, and packs that are newer than all points.
    async fn open(repository: &'a Repository, points: &Points, options: &RunOptions) -> Result<Self> {
        let (generation, present) = (points.newest + 1, repository.storage.list(PackId::FOLDER).await?);
        let (mut last, mut fallback, mut kept) = (BTreeMap::new(), BTreeMap::new(), BTreeSet::new());
        for (name, saved) in points.heads().into_iter().flat_map(|point| &point.buckets) {
            let packs: BTreeSet<PackId> = match repository.read::<Index>(&saved.index).await {
                Err(Error::Damaged { .. }) => continue,
                index => index?.packs().collect(),
            };
            fallback.entry(name.clone()).or_insert_with(|| saved.clone());
            if !options.is_full && packs.iter().all(|pack| present.contains_key(&pack.name())) {
                last.entry(name.clone()).or_insert_with(|| saved.clone());
            }
            kept.extend(packs);
        }
        let files: Vec<_> = repository.storage.list(Bodies::FOLDER).await?.into_keys().collect();
        let usable = |pack: PackId| {
            (pack.generation == generation || kept.contains(&pack)) && present.contains_key(&pack.name())
        };
        // A full run is the remedy for damage, so it does not even reuse the packs of an interrupted run.
        let bodies = if options.is_full { Bodies::default() } else { Bodies::load(repository, &files, usable).await? };
        let (data, pages) = (PackWriter::new(repository, generation), PackWriter::new(repository, generation));
        let failures = Failures::default();
        Ok(Self { repository, generation, data, pages, bodies, last, fallback, failures, omitted: None })
    }

    async fn point(&mut self, cluster: &Service, sources: &[Peer], hold: Hold, options: &RunOptions) -> Result<Point> {
        let (number, taken, selection) = (self.generation, self.repository.env.clock.now().0, options.buckets.clone());
        let mut point = Point { number, taken, selection, buckets: BTreeMap::new(), failed: 0, identities: None };
        let held = self.hold_all(sources, hold, options).await?;
        if options.buckets.is_empty() {
            let text: String = ask_cluster(cluster, &Cluster::Identities(options.secrets)).await?;
            point.identities = Some(self.pages.append(&message::encode(&text)).await?);
        }
        for source in sources {
            let saved = if held.contains(&source.bucket) { self.bucket(source, hold, taken).await? } else { None };
            // Otherwise pruning would take the last backup of a bucket that cannot be read.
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

    /// Takes the snapshots, one right after the other. Returns the buckets that have one.
    async fn hold_all(&mut self, sources: &[Peer], hold: Hold, options: &RunOptions) -> Result<BTreeSet<String>> {
        let mut held = BTreeSet::new();
        for source in sources {
            match source.hold(hold, Duration::from_millis(BACKUP_HOLD_MILLIS)).await {
                Ok(()) => drop(held.insert(source.bucket.clone())),
                // Of none of its buckets: the keys or the names are wrong.
                Err(error) if self.failures.count + 1 == options.buckets.len() as u64 => return Err(error.into()),
                Err(error) => self.note(source, error.into())?,
            }
        }
        Ok(held)
    }

    async fn bucket(&mut self, source: &Peer, hold: Hold, taken: u64) -> Result<Option<SavedBucket>> {
        let written = match self.write_bucket(source, hold, taken).await {
            // A page of its last backup is lost.
            Err(Error::Damaged { .. }) if self.last.remove(&source.bucket).is_some() => {
                self.write_bucket(source, hold, taken).await
            }
            written => written,
        };
        written.map(Some).or_else(|error| self.note(source, error).map(|()| None))
    }

    /// Goes on if the cluster has refused this one bucket.
    fn note(&mut self, source: &Peer, error: Error) -> Result<()> {
        match &error {
            Error::Cluster(peer::Error::Request(client::Error::Refused { status, .. })) if status.is_client_error() => {
                self.failures.add(&source.bucket, &error.to_string());
                Ok(())
            }
            _ => Err(error),
        }
    }

    async fn write_bucket(&mut self, source: &Peer, hold: Hold, taken: u64) -> Result<SavedBucket> {
        let (versioning, settings) = (source.describe().await?.versioning, source.settings().await?);
        let last = self.last.get(&source.bucket).cloned();
        let last_index: Option<Index> = match &last {
            Some(last) => Some(self.repository.read(&last.index).await?),
            None => None,
        };
        let salvage = Salvage::new(self.fallback.get(&source.bucket).map(|saved| saved.index.clone()));
        let mut writer = BucketWriter::new(self, source, hold, last_index.as_ref(), salvage);
        match last.as_ref().and_then(|last| last.hold) {
            Some(base) if source.is_unchanged(base).await?.is_some() => writer.follow(base).await?,
            _ => writer.compare().await?,
        }
        let BucketWriter { pages, sum, failures, .. } = writer;
        let (digest, index) = (sum.digest(), Index { versioning, settings, sum, pages });
        let index = match last.filter(|_| last_index.as_ref() == Some(&index)) {
            Some(last) => last.index,
            None => self.pages.append(&message::encode(&index)).await?,
        };
        failures.named.iter().for_each(|(key, reason)| self.failures.add(&format!("{}/{key}", source.bucket), reason));
        self.failures.count += failures.count - failures.named.len() as u64;
        Ok(SavedBucket { taken, digest, hold: (failures.count == 0).then_some(hold), index })
    }

    /// Adds the next chunk of a piece to its entry.
    pub(crate) async fn save(
        &mut self,
        entry: &mut Entry,
        Excerpt { piece, range, .. }: Excerpt,
        bytes: &[u8],
    ) -> Result<()> {
        let ends_body =
            piece == Piece::Body && entry.record.object.as_ref().is_some_and(|it| it.content.size == range.end);
        let blob = entry.pieces.entry(piece).or_default();
        blob.extend(self.data.append(bytes).await?);
        if ends_body && self.bodies.add(&entry.record, blob) {
            self.bodies.save(self.repository, self.generation).await?;
        }
        Ok(())
    }

    async fn commit(&mut self, point: &Point) -> Result<()> {
        self.data.flush().await?;
        self.pages.flush().await?;
        self.bodies.save(self.repository, self.generation).await?;
        // With a newer point, pruning may have taken what this run builds on.
        if Some(&point.number) <= self.repository.point_numbers().await?.last() {
            return Err(Error::Overtaken);
        }
        self.repository.create_file(&Point::file_name(point.number), point).await
    }
}
