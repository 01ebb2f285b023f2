//! [`Sensor`]: detects a running MinIO by the modification times of its temporary files.
//!
//! Only a new time counts as a change. Times disappear when a drive fails or is emptied.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use env::{Clock, Env};
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use minio_volume::Stamp;

use super::disks::is_of_minio;

/// Interval between readings.
const PERIOD: Duration = Duration::from_secs(1);

/// The explanation of a wait for the stamp to rest.
pub(super) const WAITING: &str =
    "MinIO has used the volume, and the server waits until MinIO has been stopped for up to 90 s";

/// The source of a volume's stamp.
#[derive(Clone)]
pub(super) struct Sensor {
    clock: Arc<dyn Clock>,
    read: Arc<dyn Fn() -> BoxFuture<'static, Stamp> + Send + Sync>,
    needed_rest: Arc<dyn Fn() -> BoxFuture<'static, Duration> + Send + Sync>,
    has_seen_files: Arc<AtomicBool>,
}

impl Sensor {
    pub(super) fn of_drives(env: &Env, drives: &[PathBuf]) -> Self {
        let (env, drives, clock) = (env.clone(), drives.to_vec(), env.clock.clone());
        let (own_env, own_drives) = (env.clone(), drives.clone());
        Self {
            clock,
            needed_rest: Arc::new(move || {
                on_responsive(own_env.clone(), own_drives.clone(), Stamp::needed_rest).boxed()
            }),
            has_seen_files: Arc::default(),
            read: Arc::new(move || on_responsive(env.clone(), drives.clone(), Stamp::read_available).boxed()),
        }
    }

    pub(super) async fn read(&self) -> Stamp {
        let stamp = (self.read)().await;
        self.has_seen_files.store(stamp != Stamp::default(), Ordering::Relaxed);
        stamp
    }

    /// Returns whether the latest reading has found MinIO's files.
    pub(super) fn has_seen_files(&self) -> bool {
        self.has_seen_files.load(Ordering::Relaxed)
    }

    /// Returns the time since the last change of `stamp`. It is wrong if the file server has another clock.
    pub(super) fn age(&self, stamp: &Stamp) -> Duration {
        stamp.age(self.clock.now())
    }

    /// Returns whether MinIO has run since the stamp `known`.
    pub(super) async fn has_changed(&self, known: &Stamp) -> bool {
        is_newer(&self.read().await, known)
    }

    /// Waits until MinIO has run since the stamp `known`.
    pub(super) async fn changed(&self, known: &Stamp) {
        while !self.has_changed(known).await {
            self.clock.sleep(PERIOD).await;
        }
    }

    /// Returns whether a MinIO that has left `stamp` of the given `age` may still be running.
    pub(super) async fn must_wait(&self, stamp: &Stamp, age: Duration) -> bool {
        *stamp != Stamp::default() && age < (self.needed_rest)().await
    }

    /// Waits until MinIO counts as stopped, or its files are gone. `stamp` is a reading of the given `age`.
    pub(super) async fn rested(&self, mut stamp: Stamp, mut age: Duration) -> Stamp {
        while self.must_wait(&stamp, age).await {
            self.clock.sleep(PERIOD).await;
            let next = self.read().await;
            age = if is_newer(&next, &stamp) { Duration::ZERO } else { age + PERIOD };
            stamp = next;
        }
        stamp
    }
}

/// Returns whether MinIO has run between the stamps `known` and `stamp`.
pub(super) fn is_newer(stamp: &Stamp, known: &Stamp) -> bool {
    !stamp.0.is_subset(&known.0)
}

async fn on_responsive<T: Send + 'static>(env: Env, mut drives: Vec<PathBuf>, read: fn(&[PathBuf]) -> T) -> T {
    let files = env.files.clone();
    env.blocking(move || {
        // Only the calls through `files` have a deadline.
        drives.retain(|drive| is_of_minio(files.as_ref(), drive));
        read(&drives)
    })
    .await
}

#[cfg(test)]
mod tests {
    use env::{ManualClock, UnixMillis};

    use super::*;

    /// Returns a sensor whose stamp has the times that `history` returns for the current time, all in seconds.
    fn sensor(history: fn(u64) -> Vec<u64>) -> Sensor {
        let clock = Arc::new(ManualClock::new(UnixMillis(0)));
        let own = clock.clone();
        let read = move || Stamp(history(own.monotonic().as_secs()).iter().map(|time| time * 1_000_000_000).collect());
        Sensor {
            clock,
            has_seen_files: Arc::default(),
            read: Arc::new(move || std::future::ready(read()).boxed()),
            needed_rest: Arc::new(|| std::future::ready(Stamp::REST).boxed()),
        }
    }

    #[tokio::test]
    async fn a_start_of_minio_is_a_change_and_the_absence_of_a_drive_is_not() {
        let sensor = sensor(|now| match now {
            10..20 => vec![1],
            30..40 => vec![],
            50.. => vec![1, 50],
            _ => vec![1, 2],
        });
        sensor.changed(&sensor.read().await).await;
        assert_eq!(sensor.clock.monotonic().as_secs(), 50);
    }

    #[tokio::test]
    async fn the_wait_ends_90_seconds_after_the_last_change() {
        for (sensor, start, end) in [
            (sensor(|now| vec![now.min(300) / 60 * 60]), 0, 390),
            (sensor(|_| vec![10]), 40, 100),
            (sensor(|_| vec![10]), 500, 500),
            (sensor(|_| vec![9999]), 0, 90),
            (sensor(|now| if now < 5 { vec![0] } else { vec![] }), 0, 5),
        ] {
            sensor.clock.sleep(Duration::from_secs(start)).await;
            let stamp = sensor.rested(sensor.read().await, sensor.age(&sensor.read().await)).await;
            assert_eq!((sensor.clock.monotonic().as_secs(), stamp), (end, sensor.read().await));
        }
    }
}
