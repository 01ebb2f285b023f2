//! Runs blocking probes on disks that may hang.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use env::Env;
use parking_lot::Mutex;

use crate::disks::monitor::with_timeout;

/// Runs at most one probe per path at a time. A hung disk thus occupies one thread, and cannot exhaust the pool.
pub(crate) struct DiskProbes {
    env: Env,
    under_way: Arc<Mutex<BTreeSet<PathBuf>>>,
}

/// Marks a disk probe as running until this guard is dropped.
struct UnderWay {
    place: PathBuf,
    all: Arc<Mutex<BTreeSet<PathBuf>>>,
}

impl Drop for UnderWay {
    fn drop(&mut self) {
        self.all.lock().remove(&self.place);
    }
}

impl DiskProbes {
    pub(crate) fn new(env: Env) -> Self {
        Self { env, under_way: Arc::default() }
    }

    /// Runs the blocking `probe` for the directory `place`. Returns `None` if it times out, or if an earlier probe is
    /// still running.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        place: &Path,
        probe: impl FnOnce() -> T + Send + 'static,
    ) -> Option<T> {
        if !self.under_way.lock().insert(place.to_path_buf()) {
            return None;
        }
        let under_way = UnderWay { place: place.to_path_buf(), all: self.under_way.clone() };
        let probed = self.env.blocking(move || {
            let _under_way = under_way;
            probe()
        });
        with_timeout(&self.env, probed).await
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use env::{ManualClock, UnixMillis};

    use super::*;

    #[tokio::test]
    async fn a_disk_that_hangs_holds_one_thread() {
        // Timers of the manual clock expire immediately, so a hung probe times out at once.
        let env = Env { clock: Arc::new(ManualClock::new(UnixMillis(0))), ..Env::real() };
        let probes = DiskProbes::new(env);
        let (begun, (sender, hangs)) = (Arc::new(AtomicUsize::new(0)), std::sync::mpsc::sync_channel::<()>(0));
        let hangs = Arc::new(Mutex::new(hangs));
        for _ in 0..20 {
            let (begun, hangs) = (begun.clone(), hangs.clone());
            let found = probes.run(Path::new("/sick"), move || {
                begun.fetch_add(1, Ordering::SeqCst);
                let _ = hangs.lock().recv();
            });
            assert_eq!(found.await, None);
        }
        sender.send(()).unwrap();
        assert_eq!(begun.load(Ordering::SeqCst), 1);
        while !probes.under_way.lock().is_empty() {
            tokio::task::yield_now().await;
        }
    }
}
