//! Keeps on the disks what was proven, for the next start.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use env::{Env, UnixMillis};
use tokio::sync::watch;

use super::{Reading, Timekeeper, file};
use crate::disks::monitor::answer;
use crate::topology::Publisher;

/// How often a reading is kept at least: after a power cut what came later is not proven by it.
const PERIOD: Duration = Duration::from_secs(3600);

/// How often it is looked whether somebody has set the clock, or confirmed it: the next boot must not take the old
/// reading's word.
const LOOK_PERIOD: Duration = Duration::from_secs(60);

/// Reads the clock for the next start.
pub(crate) struct Keeper {
    env: Env,
    timekeeper: Arc<Timekeeper>,
    /// The last reading that was kept, and its number.
    kept: Option<Reading>,
    number: u64,
}

impl Keeper {
    /// Has `timekeeper` begin with what the disks at `disks` say, and with the log's clock, `log`. To be called before
    /// this start of the process has anything decided: a clock that is ahead moves the log's.
    pub(crate) async fn begin(
        env: &Env,
        timekeeper: Arc<Timekeeper>,
        disks: Vec<PathBuf>,
        log: Option<UnixMillis>,
    ) -> Self {
        let (read_env, read_disks) = (env.clone(), disks.clone());
        let kept = env.blocking(move || file::read(&read_env, &read_disks)).await;
        timekeeper.begin(kept.map(|(_, reading)| reading), log);
        let number = kept.map_or(0, |(number, _)| number);
        let mut keeper = Self { env: env.clone(), timekeeper, kept: None, number };
        keeper.keep(disks).await;
        keeper
    }

    /// Keeps a reading now and then, and at the end.
    pub(crate) async fn run(mut self, publisher: Arc<Publisher>, mut stopping: watch::Receiver<bool>) {
        loop {
            let is_over = tokio::select! {
                biased;
                _ = stopping.wait_for(|stopping| *stopping) => true,
                () = self.env.clock.sleep(LOOK_PERIOD) => false,
            };
            if !is_over && self.is_kept() {
                continue;
            }
            let disks = publisher.current().local_disks().map(|disk| disk.path().to_path_buf()).collect();
            self.keep(disks).await;
            if is_over {
                return;
            }
        }
    }

    /// Whether the last reading that was kept says enough.
    fn is_kept(&self) -> bool {
        self.timekeeper.read().zip(self.kept).is_some_and(|(now, kept)| now.follows(&kept, PERIOD))
    }

    async fn keep(&mut self, disks: Vec<PathBuf>) {
        let Some(reading) = self.timekeeper.read() else { return };
        self.number += 1;
        self.kept = Some(reading);
        let (env, content) = (self.env.clone(), (self.number, reading));
        // A disk that hangs keeps nobody from stopping.
        answer(&self.env, self.env.blocking(move || file::write(&env, &disks, content))).await;
    }
}
