//! Frees the space of a deleted extent in small steps, so that other I/O proceeds between them.
//!
//! A file system can delay all syncs while it discards the blocks of a large file. The reasons are
//! in `docs/decisions/0003-disk-io.md`.

use std::io;
use std::time::Duration;

use env::{Clock, File};

/// The space that one step frees, in bytes.
const STEP_SIZE: u64 = 4 << 20;
/// The pause after a step, as a multiple of the step's duration.
const PAUSE_FACTOR: u32 = 4;
/// The longest pause, which bounds the delay of a shutdown.
const PAUSE_MAX: Duration = Duration::from_millis(100);

/// Shortens a detached `file` while `may_wait` holds. Closing the file frees the rest, also after an error.
pub(crate) async fn shorten(clock: &dyn Clock, file: &dyn File, may_wait: impl Fn() -> bool) -> io::Result<()> {
    let mut size = file.size()?;
    while STEP_SIZE < size && may_wait() {
        let started = clock.monotonic();
        size -= STEP_SIZE;
        file.set_size(size)?;
        clock.sleep((clock.monotonic().saturating_sub(started) * PAUSE_FACTOR).min(PAUSE_MAX)).await;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use env::{Files, ManualClock, OpenMode, RealFiles, UnixMillis};

    use super::*;

    #[tokio::test]
    async fn steps_end_with_the_file_or_when_the_caller_cannot_wait() {
        let directory = tempfile::tempdir().unwrap();
        let file = RealFiles::default().open(&directory.path().join("extent"), OpenMode::CreateNew).unwrap();
        file.set_size(64 * STEP_SIZE).unwrap();
        let (clock, steps_left) = (ManualClock::new(UnixMillis(0)), || file.size().unwrap() / STEP_SIZE);
        shorten(&clock, &*file, || 40 < steps_left()).await.unwrap();
        assert_eq!(steps_left(), 40);
        shorten(&clock, &*file, || true).await.unwrap();
        assert_eq!(steps_left(), 1);
    }
}
