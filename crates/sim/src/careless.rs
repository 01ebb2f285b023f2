//! A careless operator of one node. Disks are absent, late, reordered or restored from old copies, any subset of them
//! is inspected, and the power fails at random I/O calls. Each start must serve all acknowledged objects, or be
//! refused.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use bytes::Bytes;
use cluster::{Cluster, ClusterConfig, LocalMetadata, Purpose, StoppedNode};
use env::{Buffers, CountedFiles, Env, Failure, Files, OpenMode, RealClock, RealSpawn, SeededEntropy, SimFiles};
use futures_util::TryStreamExt;
use store::bucket::NewBucket;
use store::read::get::GetRequest;
use store::write::put::PutRequest;
use store::{Store, StoreConfig};

use crate::oracle::Written;
use crate::rng::Rng;
use crate::writer::BUCKET;

/// Maximum number of I/O calls of a start and its writes before a power cut.
const CALLS_MAX: u64 = 900;
/// The interval between the checks of the disks.
const PROBE_INTERVAL: Duration = Duration::from_millis(10);
/// The sizes of an object that is stored in the metadata, and of one that has shards.
const SIZES: [usize; 2] = [900, 20_000];

/// A series of careless starts of one node.
#[derive(Clone, Copy, Debug)]
pub struct Careless {
    /// Number of starts.
    pub starts: u64,
    /// Number of disks of the node.
    pub disk_count: usize,
    /// The seed, which determines the operator's actions. Threads interleave freely, so runs are not identical.
    pub seed: u64,
}

/// Statistics of a series of careless starts that found no violation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Outcomes {
    /// Starts that accepted changes.
    pub served: u64,
    /// Starts that served only reads.
    pub read_only: u64,
    /// Starts that were refused.
    pub refused: u64,
    /// Objects that the store acknowledged.
    pub acknowledged: usize,
}

/// The machine, and what its clients know.
struct Machine {
    files: SimFiles,
    rng: Rng,
    paths: Vec<PathBuf>,
    is_mounted: Vec<bool>,
    objects: Vec<Written>,
    sequence: u64,
    /// Whether a disk was restored from an old copy, which may have taken shards beyond the parity.
    has_lost_shards: bool,
    outcomes: Outcomes,
}

impl Careless {
    /// Runs the series.
    ///
    /// # Errors
    ///
    /// An acknowledged object is lost, an inspection or a refused start has written, or all disks together are refused.
    pub async fn run(self) -> anyhow::Result<Outcomes> {
        let paths: Vec<PathBuf> = (0..self.disk_count).map(|number| format!("/disk{number}").into()).collect();
        let (files, rng) = (SimFiles::new(self.seed), Rng::new(self.seed));
        paths.iter().for_each(|path| files.mount(path));
        let (is_mounted, outcomes) = (vec![true; paths.len()], Outcomes::default());
        let mut machine = Machine {
            files,
            rng,
            paths,
            is_mounted,
            objects: Vec::new(),
            sequence: 0,
            has_lost_shards: false,
            outcomes,
        };
        machine.start(false).await.context("first start")?;
        let image = machine.files.image(self.seed);
        for start in 0..self.starts {
            machine.step().await.with_context(|| format!("start {start} on {:?}", machine.is_mounted))?;
            if start == self.starts * 3 / 4 && 1 < self.disk_count {
                machine.restore(&image).await.context("restoring a disk")?;
            }
        }
        machine.mount(|_| true);
        machine.start(false).await.context("last start")?;
        Ok(Outcomes { acknowledged: machine.objects.len(), ..machine.outcomes })
    }
}

impl Machine {
    async fn step(&mut self) -> anyhow::Result<()> {
        let (kept, share) = (self.pick(), 2 + self.rng.below(5));
        let wanted: Vec<bool> = (0..self.paths.len()).map(|it| it == kept || 0 < self.rng.below(share)).collect();
        self.mount(|number| wanted[number]);
        if self.rng.below(2) == 0 {
            self.inspect().await?;
        }
        self.start(true).await
    }

    fn pick(&self) -> usize {
        usize::try_from(self.rng.below(self.paths.len() as u64)).expect("an index fits")
    }

    fn mount(&mut self, is_wanted: impl Fn(usize) -> bool) {
        for (number, path) in self.paths.iter().enumerate() {
            match (std::mem::replace(&mut self.is_mounted[number], is_wanted(number)), is_wanted(number)) {
                (false, true) => self.files.remount(path),
                (true, false) => self.files.unmount(path),
                _ => {}
            }
        }
    }

    /// Returns an environment, and a function that tells whether it has written.
    fn env(&self) -> (Env, impl Fn() -> bool + use<>) {
        let files = CountedFiles::new(Arc::new(self.files.clone()));
        let counts = files.counts();
        let env = Env {
            clock: Arc::new(RealClock::new()),
            entropy: Arc::new(SeededEntropy::new(self.rng.below(u64::MAX))),
            files: Arc::new(files),
            net: Arc::new(env::RealNet),
            spawn: Arc::new(RealSpawn),
            buffers: Buffers::default(),
        };
        (env, move || 0 < counts.syncs() + counts.bytes_written())
    }

    /// Returns the settings for `paths` in a random order.
    fn config(&self, mut paths: Vec<PathBuf>) -> ClusterConfig {
        paths.sort_by_cached_key(|_| self.rng.below(u64::MAX));
        let mut config = ClusterConfig::new(paths);
        (config.extent_size_max, config.meta.log_segment_bytes) = (1 << 20, 64 << 10);
        (config.probe_interval, config.meta.replay_commands_max) = (PROBE_INTERVAL, 20);
        config
    }

    /// Opens some of the disks as `fsck` or `recover` does. Either may fail.
    async fn inspect(&self) -> anyhow::Result<()> {
        let kept = self.pick();
        let chosen = self.paths.iter().enumerate().filter(|(number, _)| *number == kept || self.rng.below(3) == 0);
        let config = self.config(chosen.map(|(_, path)| path.clone()).collect());
        let (env, has_written) = self.env();
        if self.rng.below(2) == 0 {
            if let Ok(node) = StoppedNode::open(&env, config.disks).await {
                node.close().await;
            }
        } else if let Ok(cluster) = Cluster::open(&env, ClusterConfig { purpose: Purpose::Inspect, ..config }).await {
            cluster.close().await?;
        }
        ensure!(!has_written(), "an inspection has written to the disks");
        Ok(())
    }

    /// Starts the node, reads all objects, writes some, and stops it. `has_faults` adds late disks and a power cut.
    async fn start(&mut self, has_faults: bool) -> anyhow::Result<()> {
        if has_faults && self.rng.below(3) == 0 {
            self.files.fail_call(self.files.calls() + self.rng.below(CALLS_MAX), Failure::Crash);
        }
        let ((env, has_written), has_all) = (self.env(), !self.is_mounted.contains(&false));
        let outcome = match Cluster::open(&env, self.config(self.paths.clone())).await {
            Ok(cluster) => {
                let cluster = Arc::new(cluster);
                let is_read_only = LocalMetadata::of(&cluster).is_read_only();
                *if is_read_only { &mut self.outcomes.read_only } else { &mut self.outcomes.served } += 1;
                let served =
                    self.serve(Env { files: LocalMetadata::of(&cluster).files(), ..env }, &cluster, has_faults).await;
                // A failed close loses nothing, which the next start checks.
                drop(cluster.close().await);
                served.map(|()| is_read_only)
            }
            Err(cluster::Error::MetadataUnproven { .. } | cluster::Error::MetadataMissing { .. }) => {
                self.outcomes.refused += 1;
                Ok(true)
            }
            Err(error) => Err(error.into()),
        };
        let has_crashed = self.files.has_crashed();
        self.files.cancel_failures();
        self.files = self.files.power_cut(self.rng.below(u64::MAX));
        match outcome {
            _ if has_crashed => Ok(()),
            Ok(true) if has_all => bail!("all disks together accept no changes"),
            Ok(true) if has_written() => bail!("a start without a majority has written to the disks"),
            outcome => outcome.map(|_| ()),
        }
    }

    async fn serve(&mut self, env: Env, cluster: &Arc<Cluster>, has_faults: bool) -> anyhow::Result<()> {
        let (store, _maintenance, _queues) = Store::open(env.clone(), cluster.clone(), StoreConfig::default()).await?;
        if self.sequence == 0 {
            store.buckets().create(NewBucket::new(BUCKET, "root")).await?;
        }
        let bucket = store.buckets().find(BUCKET).await?;
        let has_shards = !self.is_mounted.contains(&false) && !self.has_lost_shards;
        for written in self.objects.iter().filter(|written| has_shards || written.size == SIZES[0]) {
            let key = written.sequence.to_string();
            let found = store.get_object(&bucket, &key, GetRequest::default()).await;
            let body: Vec<Bytes> = found.with_context(|| format!("object {key} is lost"))?.body.try_collect().await?;
            ensure!(body.concat() == written.content(), "object {key} has changed");
        }
        for _ in 0..4 {
            if has_faults && self.rng.below(4) == 0 {
                let (changed, before) = (self.pick(), self.is_mounted.clone());
                self.mount(|number| before[number] != (number == changed));
                env.clock.sleep(PROBE_INTERVAL * u32::try_from(self.rng.below(8)).expect("few")).await;
            }
            self.sequence += 1;
            let written = Written { writer: 0, sequence: self.sequence, size: self.rng.pick(&SIZES) };
            let (key, body) = (self.sequence.to_string(), Box::new(written.content()));
            if store.put_object(&bucket, &key, PutRequest::default(), body).await.is_ok() {
                self.objects.push(written);
            }
        }
        Ok(())
    }

    /// Replaces one disk with its copy in `image`, after all disks have caught up.
    async fn restore(&mut self, image: &SimFiles) -> anyhow::Result<()> {
        self.mount(|_| true);
        self.start(false).await?;
        let path = self.paths[self.pick()].clone();
        self.files.vanish(&path);
        self.files.mount(&path);
        copy(image, &self.files, &path)?;
        self.has_lost_shards = true;
        self.start(false).await
    }
}

/// Copies the file or directory `path` durably.
fn copy(source: &SimFiles, target: &SimFiles, path: &Path) -> std::io::Result<()> {
    let Ok(names) = source.list(path) else {
        let (from, to) = (source.open(path, OpenMode::Read)?, target.open(path, OpenMode::CreateNew)?);
        to.write_all_at(&[&from.read_at(0, usize::try_from(from.size()?).expect("a small file"))?], 0)?;
        return to.sync_data();
    };
    target.create_directories(path)?;
    names.iter().try_for_each(|name| copy(source, target, &path.join(name)))?;
    target.sync_directory(path)
}
