//! Persists the confirmed time on the disks for the next start.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use env::{Env, UnixMillis};
use jobs::JobHandle;
use tokio::sync::watch;

use super::{Reading, Timekeeper, file};
use crate::disks::monitor::with_timeout;
use crate::topology::Publisher;

/// Maximum interval between saved clock readings. After a power failure, the time since the last one is downtime.
pub(super) const PERIOD: Duration = Duration::from_secs(3600);

/// Interval between checks for a clock that was set or confirmed. The next boot must not rely on an outdated reading.
const LOOK_PERIOD: Duration = Duration::from_secs(60);

/// Saves clock readings for the next start.
pub(crate) struct Keeper {
    env: Env,
    timekeeper: Arc<Timekeeper>,
    /// The last saved clock reading, and its sequence number.
    kept: Option<Reading>,
    number: u64,
}

impl Keeper {
    /// Initializes `timekeeper` from the readings on `disks` and from the log's clock, `log`. Must be called before
    /// this process commits anything, because a clock that is ahead advances the log's clock.
    pub(crate) async fn begin(
        env: &Env,
        timekeeper: Arc<Timekeeper>,
        disks: Vec<PathBuf>,
        log: Option<UnixMillis>,
    ) -> Self {
        let (read_env, read_disks) = (env.clone(), disks.clone());
        let kept = env.blocking(move || file::read(&read_env, &read_disks)).await;
        if let Some((_, saved)) = kept {
            timekeeper.succeed(saved, log);
        }
        timekeeper.begin(kept.map(|(_, saved)| saved), log);
        let number = kept.map_or(0, |(number, _)| number);
        let mut keeper = Self { env: env.clone(), timekeeper, kept: None, number };
        // The job repeats a failed write.
        drop(keeper.keep(disks).await);
        keeper
    }

    /// Saves a clock reading periodically and at shutdown.
    pub(crate) async fn run(mut self, job: JobHandle, publisher: Arc<Publisher>, mut stopping: watch::Receiver<bool>) {
        loop {
            let is_over = tokio::select! {
                biased;
                _ = stopping.wait_for(|stopping| *stopping) => true,
                () = self.timekeeper.jumped.notified() => false,
                () = self.env.clock.sleep(LOOK_PERIOD) => false,
            };
            if !is_over && self.is_kept() {
                continue;
            }
            let disks = publisher.current().local_disks().map(|disk| disk.path().to_path_buf()).collect();
            job.record(
                &self.keep(disks).await.map_err(|error| format!("cannot write the clock file to any disk: {error}")),
            );
            if is_over {
                return;
            }
        }
    }

    /// Returns whether the last saved reading is recent and consistent with the clock.
    fn is_kept(&self) -> bool {
        self.timekeeper.read().zip(self.kept).is_some_and(|(now, kept)| now.follows(&kept, PERIOD))
    }

    async fn keep(&mut self, disks: Vec<PathBuf>) -> io::Result<()> {
        let Some(reading) = self.timekeeper.read() else { return Ok(()) };
        // Until the doubt is recorded, only the saved reading would show the slow clock after a crash.
        if self.timekeeper.slow_clock().is_some() {
            return Ok(());
        }
        self.number += 1;
        let (env, content) = (self.env.clone(), (self.number, self.timekeeper.to_saved(reading)));
        // The timeout keeps a hung disk from blocking the shutdown.
        let written = with_timeout(&self.env, self.env.blocking(move || file::write(&env, &disks, content))).await;
        written.ok_or(io::ErrorKind::TimedOut)??;
        self.kept = Some(reading);
        Ok(())
    }
}
