//! [`FirstStarts`]: cuts the power of a machine at each file operation of a first start or a join, and restarts it with
//! the same settings.
//!
//! Every process that starts to serve commits a value, and then reads all values that any process has committed. A
//! missing value shows a second store, even one with the same cluster ID. In the end, all machines must serve.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use cluster::{
    Cluster, ClusterConfig, ClusterSecret, Discovery, Entry, Error, NodeConfig, Role, SecondStore, StoreRecord,
};
use env::{Buffers, Env, Failure, Files, OpenMode, Pace, SeededEntropy, SimFiles, SimSpawn};
use parking_lot::Mutex;

use super::clock::{EPOCH_MILLIS, SimClock};
use super::crash::CrashingSpawn;
use super::machine::disk_path;
use super::net::SimNet;
use super::{LOOK_PERIOD, TIMEOUT, panics};
use crate::entropy;
use crate::oracle::Violation;

const DISK_COUNT: usize = 2;
const NAMES: [&str; 2] = ["first", "second"];

/// A sweep over the file operations of every kind of first start.
#[derive(Clone, Copy, Debug)]
pub struct FirstStarts {
    /// The seed, which determines the unsynced writes that survive, and the first operation of the sweep.
    pub seed: u64,
    /// The distance between two interrupted operations. 1 interrupts all of them.
    pub stride: u64,
}

/// The settings with which the machines start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Setup {
    Single,
    /// `--init` on the first machine, and a token on the second.
    Token,
    /// The cluster secret, and the same list on both machines.
    Secret,
    /// As `Secret`, after each machine has run as a single node.
    SecretAfterInstallation,
}

/// One interrupted start.
#[derive(Clone, Copy, Debug)]
struct Cut {
    setup: Setup,
    /// The index of the machine that loses its power.
    victim: usize,
    /// The number of its file operations that succeed.
    step: u64,
    /// Whether its node files are also corrupted or deleted.
    loses_node_file: bool,
    seed: u64,
}

/// The state of the victim when it lost its power.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Reached {
    NoNodeFile,
    NodeFile,
    /// The start had ended before the chosen operation.
    End,
}

impl FirstStarts {
    /// Runs the sweep, and returns the number of interrupted starts.
    ///
    /// # Errors
    ///
    /// There are two stores, or a machine never serves.
    pub fn run(self) -> Result<u64, Violation> {
        let clusters = [Setup::Token, Setup::Secret, Setup::SecretAfterInstallation];
        let victims = clusters.into_iter().flat_map(|setup| [(setup, 0), (setup, 1)]);
        // Deriving the key of a secret takes as long as a whole start.
        let secret = ClusterSecret::new("the secret of the cluster");
        let mut count = 0;
        for (setup, victim) in victims.chain([(Setup::Single, 0)]) {
            for step in (0..).map(|number| self.seed % self.stride + number * self.stride) {
                let cut = Cut { setup, victim, step, loses_node_file: false, seed: self.seed.wrapping_add(step << 16) };
                match cut.run(&secret)? {
                    Reached::End => break,
                    Reached::NoNodeFile => count += 1,
                    Reached::NodeFile => count += Cut { loses_node_file: true, ..cut }.run(&secret).map(|_| 2)?,
                }
            }
        }
        Ok(count)
    }
}

/// What the clients and the operator have seen.
#[derive(Default)]
struct Seen {
    committed: BTreeSet<String>,
    token: Option<String>,
    violation: Option<String>,
}

/// The progress of a machine's process.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Progress {
    Starting,
    Serving,
    /// The node lists exactly the running machines, and has read this many values.
    Settled(usize),
    /// The node has failed, and its supervisor restarts it.
    Failed(String),
    /// The node has lost its node file, and refuses to start.
    Refused,
}

struct Host {
    index: usize,
    clock: Arc<SimClock>,
    files: Mutex<SimFiles>,
    /// `None` while the package's first start runs.
    setup: Mutex<Option<Setup>>,
    seed: Mutex<u64>,
    progress: Mutex<Progress>,
    secret: ClusterSecret,
    seen: Arc<Mutex<Seen>>,
}

impl Cut {
    fn run(self, secret: &ClusterSecret) -> Result<Reached, Violation> {
        let mut reached = Reached::End;
        let run = || panics::catch(|| self.run_here(secret).map(|found| reached = found));
        entropy::with_seed(self.seed, run).map_err(|Violation(text)| Violation(format!("{self:?}: {text}")))?;
        Ok(reached)
    }

    fn run_here(self, secret: &ClusterSecret) -> Result<Reached, Violation> {
        let mut sim = turmoil::Builder::new()
            .rng_seed(self.seed)
            .epoch(std::time::UNIX_EPOCH + Duration::from_millis(EPOCH_MILLIS))
            .simulation_duration(4 * TIMEOUT)
            .tick_duration(Duration::from_millis(10))
            .max_message_latency(Duration::from_millis(10))
            .tcp_capacity(1 << 16)
            .build();
        let (seen, count) = (Arc::<Mutex<Seen>>::default(), if self.setup == Setup::Single { 1 } else { NAMES.len() });
        let hosts =
            Vec::from_iter((0..count).map(|index| Arc::new(Host::new(index, self.seed, secret.clone(), seen.clone()))));
        for host in &hosts {
            let host = host.clone();
            sim.host(NAMES[host.index], move || host.clone().serve());
        }
        if self.setup == Setup::SecretAfterInstallation {
            run_until(&mut sim, &hosts, || hosts.iter().all(|host| host.progress() == Progress::Serving))?;
        }
        for host in &hosts {
            *host.setup.lock() = Some(self.setup);
            host.restart(&mut sim, SimFiles::kill);
        }
        let victim = &hosts[self.victim];
        let files = victim.files();
        files.fail_call(files.calls() + self.step, Failure::Crash);
        run_until(&mut sim, &hosts, || files.has_crashed() || victim.has_started())?;
        if !files.has_crashed() {
            return Ok(Reached::End);
        }
        victim.restart(&mut sim, |files| files.power_cut(self.seed));
        let files = victim.files();
        let mut node_files = Vec::from_iter((0..DISK_COUNT).map(|number| disk_path(number).join("node")));
        node_files.retain(|path| files.exists(path).is_ok_and(|exists| exists));
        for path in node_files.iter().filter(|_| self.loses_node_file) {
            let overwrite = || files.open(path, OpenMode::CreateOrOpen)?.write_all_at(&[b"damage"], 20);
            let damaged = if self.step.is_multiple_of(2) { files.remove(path) } else { overwrite() };
            damaged.expect("the file system has no faults");
        }
        let is_settled = |host: &Arc<Host>| host.progress() == Progress::Settled(seen.lock().committed.len());
        let is_refused = || self.loses_node_file && victim.progress() == Progress::Refused;
        run_until(&mut sim, &hosts, || hosts.iter().all(is_settled) || is_refused())?;
        Ok(if node_files.is_empty() { Reached::NoNodeFile } else { Reached::NodeFile })
    }
}

/// Advances the simulation until `holds`, and restarts the nodes that fail.
fn run_until(sim: &mut turmoil::Sim<'_>, hosts: &[Arc<Host>], holds: impl Fn() -> bool) -> Result<(), Violation> {
    let (deadline, mut failure) = (sim.elapsed() + TIMEOUT, None);
    while !holds() {
        if deadline < sim.elapsed() {
            let progress = Vec::from_iter(hosts.iter().map(|host| host.progress()));
            return Err(Violation(format!("the machines are stuck: {progress:?}; the last failure was {failure:?}")));
        }
        for host in hosts {
            if let Progress::Failed(reason) = host.progress() {
                failure = Some(reason);
                host.restart(sim, SimFiles::kill);
            }
        }
        sim.step().map_err(|error| Violation(error.to_string()))?;
        panics::check()?;
        hosts[0].seen.lock().violation.take().map_or(Ok(()), |text| Err(Violation(text)))?;
    }
    Ok(())
}

impl Host {
    fn new(index: usize, seed: u64, secret: ClusterSecret, seen: Arc<Mutex<Seen>>) -> Self {
        let files = SimFiles::new(seed);
        (0..DISK_COUNT).for_each(|number| files.mount(&disk_path(number)));
        Self {
            index,
            clock: Arc::new(SimClock::new(index as u64 + 1)),
            files: Mutex::new(files),
            setup: Mutex::new(None),
            seed: Mutex::new(seed ^ ((index as u64) << 48)),
            progress: Mutex::new(Progress::Starting),
            secret,
            seen,
        }
    }

    fn files(&self) -> SimFiles {
        self.files.lock().clone()
    }

    fn progress(&self) -> Progress {
        self.progress.lock().clone()
    }

    fn has_started(&self) -> bool {
        matches!(self.progress(), Progress::Serving | Progress::Settled(_))
    }

    /// Ends the process, applies `end` to its files, and starts another.
    fn restart(&self, sim: &mut turmoil::Sim<'_>, end: impl FnOnce(&SimFiles) -> SimFiles) {
        sim.crash(NAMES[self.index]);
        let files = end(&self.files());
        *self.files.lock() = files;
        *self.progress.lock() = Progress::Starting;
        *self.seed.lock() += 1;
        sim.bounce(NAMES[self.index]);
    }

    async fn serve(self: Arc<Self>) -> turmoil::Result {
        let spawn = CrashingSpawn { spawn: SimSpawn::new(self.clock.clone(), Arc::new(Prompt)), files: self.files() };
        let env = Env {
            clock: self.clock.clone(),
            entropy: Arc::new(SeededEntropy::new(*self.seed.lock())),
            files: Arc::new(self.files()),
            net: Arc::new(SimNet),
            spawn: Arc::new(spawn),
            buffers: Buffers::default(),
        };
        let spawn = env.spawn.clone();
        let node = async move {
            let progress = match self.run(&env).await {
                Error::SecondStore(SecondStore::NodeFileLost { .. }) => Progress::Refused,
                error => Progress::Failed(error.to_string()),
            };
            env.clock.sleep(LOOK_PERIOD).await;
            *self.progress.lock() = progress;
        };
        let _node = spawn.task("node", Box::pin(node));
        std::future::pending().await
    }

    /// Runs a node, and returns the error that ends it.
    async fn run(&self, env: &Env) -> Error {
        let setup = *self.setup.lock();
        let cluster = match self.open(env, setup).await {
            Ok(cluster) => cluster,
            Err(error) => return error,
        };
        *self.progress.lock() = Progress::Serving;
        let Some(setup) = setup else { return std::future::pending().await };
        loop {
            match self.compare(&cluster, setup).await {
                Ok(progress) => *self.progress.lock() = progress,
                Err(error) => tracing::debug!(%error, "the values cannot be compared yet"),
            }
            env.clock.sleep(LOOK_PERIOD).await;
        }
    }

    async fn open(&self, env: &Env, setup: Option<Setup>) -> cluster::Result<Cluster> {
        let addresses = NAMES.map(|name| format!("{name}:7000"));
        let mut discovery = None;
        let entry = match setup {
            None | Some(Setup::Single) => return Cluster::open(env, config(env)).await,
            Some(Setup::Token) if self.index == 0 => Entry::Init,
            Some(Setup::Token) => loop {
                let token = self.seen.lock().token.clone();
                match token {
                    Some(token) => break Entry::Join { seeds: addresses[..1].to_vec(), token },
                    None => env.clock.sleep(LOOK_PERIOD).await,
                }
            },
            Some(Setup::Secret | Setup::SecretAfterInstallation) => {
                let secret = self.secret.clone();
                discovery = Some(Discovery { secret, listed: addresses.to_vec(), metadata_count: 0 });
                Entry::Member { seeds: addresses.to_vec() }
            }
        };
        let address = addresses[self.index].clone();
        let node = NodeConfig { address, rack: String::new(), role: Role::All, entry, discovery };
        match Cluster::open(env, ClusterConfig { node: Some(node.clone()), ..config(env) }).await {
            // The operator omits `--init`, as the error says.
            Err(Error::AlreadyStarted { .. }) => {
                let node = NodeConfig { entry: Entry::Member { seeds: Vec::new() }, ..node };
                Cluster::open(env, ClusterConfig { node: Some(node), ..config(env) }).await
            }
            opened => opened,
        }
    }

    /// Commits the value of this process, and reads all that were committed.
    async fn compare(&self, cluster: &Cluster, setup: Setup) -> cluster::Result<Progress> {
        if setup == Setup::Token && self.seen.lock().token.is_none() {
            let token = cluster.create_join_token(4 * TIMEOUT).await?;
            self.seen.lock().token = Some(token);
        }
        let own = format!("{}-{}", NAMES[self.index], self.seed.lock());
        cluster.agree(&own, Some(vec![1])).await?;
        self.seen.lock().committed.insert(own.clone());
        let committed = self.seen.lock().committed.clone();
        for name in &committed {
            if cluster.agree(name, None).await?.is_none() {
                self.seen.lock().violation = Some(format!("two stores: {own} lacks the value of {name}"));
            }
        }
        let is_complete = cluster.overview().await?.nodes.len() == if setup == Setup::Single { 1 } else { NAMES.len() };
        Ok(if is_complete { Progress::Settled(committed.len()) } else { Progress::Serving })
    }
}

/// Returns the settings of a single node, as the server makes them.
fn config(env: &Env) -> ClusterConfig {
    let disks: Vec<PathBuf> = (0..DISK_COUNT).map(disk_path).collect();
    let mut config = ClusterConfig::new(disks);
    config.record = Some(StoreRecord::new(env.files.as_ref(), Path::new("/state"), &config.disks));
    config.waits_for_disks = true;
    config.extent_size_max = 1 << 20;
    config.probe_interval = Duration::from_millis(500);
    config.meta.log_segment_bytes = 64 << 10;
    config
}

/// Lets all workers run without a delay.
struct Prompt;

impl Pace for Prompt {
    fn is_stuck(&self, _: &str) -> bool {
        false
    }

    fn delay(&self, _: &str) -> Option<Duration> {
        None
    }
}
