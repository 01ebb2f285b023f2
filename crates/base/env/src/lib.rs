//! Traits for all sources of nondeterminism: time, randomness, tasks, files and sockets.
//!
//! The rest of the workspace reaches the wall clock, OS randomness, threads and the file system only
//! through an [`Env`]; clippy's disallowed lists enforce it. The same code therefore runs on the real
//! machine ([`Env::real`]) and on a simulated disk that loses unsynced writes.
//!
//! Invariant: this crate knows nothing of objects, shards or trees.

mod backoff;
mod buffer;
mod clock;
mod descriptors;
mod entropy;
mod file;
mod net;
mod probe;
mod process;
mod read_ahead;
mod size;
mod system;
mod task;
mod throttle;
pub mod units;
mod user_files;

pub use backoff::{Backoff, Jitter};
pub use buffer::{Buffer, Buffers, DIRECT_ALIGNMENT};
pub use clock::{Clock, ManualClock, RealClock, UnixMillis, timeout};
pub use descriptors::raise_open_files;
pub use entropy::{Entropy, RealEntropy, SeededEntropy};
pub use file::{
    Call, CountedFiles, DirectoryId, DirectoryStamp, Failure, File, FileCounts, FileLock, Files, Flip, OpenMode,
    OverlayFiles, RealFiles, SimFiles, Space, Watch, Watchdog, read_text,
};
pub use net::{Listener, Net, NetFuture, RealNet, Stream, keep_alive, limit_unsent};
pub use probe::{Bug, CoveragePoint, DeletedWrites, Mishap};
pub use process::{ProcessUsage, memory_allowed, memory_installed};
pub use read_ahead::{ReadAhead, ReadAheadPool};
pub use size::size_text;
#[cfg(target_os = "linux")]
pub use system::linux;
pub use system::{drive_vendor, file_system_type, open_files, other_process_names};
pub use task::{
    DeferredWork, DeferringSpawn, Pace, Priority, RealSpawn, SimSpawn, Spawn, Task, TaskFailed, Work, Worker,
};
pub use throttle::Throttle;
pub use user_files::{FileKind, FileStat, UserFiles};

use std::any::Any;
use std::io;
use std::path::Path;
use std::sync::Arc;

use tokio::sync::oneshot;

type Erased = Box<dyn Any + Send>;

/// The process's access to clocks, randomness, files, the network and tasks. `server` builds it and passes it to the
/// other crates.
#[derive(Clone)]
pub struct Env {
    /// Wall clock, monotonic clock and timers.
    pub clock: Arc<dyn Clock>,
    /// Source of unpredictable bytes.
    pub entropy: Arc<dyn Entropy>,
    /// The file system.
    pub files: Arc<dyn Files>,
    /// Sockets to other nodes.
    pub net: Arc<dyn Net>,
    /// Tasks and workers.
    pub spawn: Arc<dyn Spawn>,
    /// The pool of buffers for object bodies and I/O transfers.
    pub buffers: Buffers,
}

impl Env {
    /// Returns the environment of the real machine. Spawning a task requires a running tokio runtime.
    pub fn real() -> Self {
        let buffers = Buffers::default();
        Self {
            clock: Arc::new(RealClock::new()),
            entropy: Arc::new(RealEntropy),
            files: Arc::new(RealFiles::new(buffers.clone())),
            net: Arc::new(RealNet),
            spawn: Arc::new(RealSpawn),
            buffers,
        }
    }

    /// Returns this environment with a [`Watchdog`], which runs until the process ends.
    #[must_use]
    pub fn with_disk_deadlines(self) -> Self {
        let (watchdog, clock) = (Watchdog::new(Watchdog::DEADLINE), self.clock.clone());
        let files = watchdog.files(self.files);
        let tick = async move {
            loop {
                clock.sleep(Watchdog::TICK).await;
                watchdog.tick();
            }
        };
        drop(self.spawn.worker("disk-watchdog".to_owned(), Box::pin(tick)));
        Self { files, ..self }
    }

    /// Returns a random 128-bit number, for ids that must never collide.
    pub fn random_u128(&self) -> u128 {
        let mut bytes = [0; 16];
        self.entropy.fill(&mut bytes);
        u128::from_le_bytes(bytes)
    }

    /// Creates a file with mode 0600 that holds `line` and a line feed. Blocks; durable on return.
    ///
    /// # Errors
    ///
    /// `AlreadyExists` if the file exists; otherwise as `open(2)`, `write(2)` and `fsync(2)`.
    pub fn create_secret_file(&self, path: &Path, line: &str) -> io::Result<()> {
        let file = self.files.open(path, OpenMode::CreateNew)?;
        file.write_all_at(&[line.as_bytes(), b"\n"], 0)?;
        file.sync_data()?;
        self.files.sync_directory(self.files.canonical(path)?.parent().unwrap_or(path))
    }

    /// Runs `work` where blocking is allowed (off the reactor) and waits for its result.
    ///
    /// If the future is dropped before it resolves, `work` still runs to completion.
    ///
    /// # Panics
    ///
    /// Panics if `work` panicked, so that the panic surfaces at the caller.
    pub async fn blocking<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> T {
        let result = self.start_blocking(Box::new(move || Box::new(work()))).await.expect("blocking work panicked");
        *result.downcast().expect("`work` returns a `T`")
    }

    /// Starts the blocking `work`. The result's type is erased, so that the channel is compiled once and not for each
    /// of the several hundred callers of [`Env::blocking`].
    fn start_blocking(&self, work: Box<dyn FnOnce() -> Erased + Send>) -> oneshot::Receiver<Erased> {
        let (sender, receiver) = oneshot::channel();
        self.spawn.blocking(Box::new(move || {
            // A failure to send the result is ignored, because the caller may have stopped waiting.
            let _ = sender.send(work());
        }));
        receiver
    }
}
