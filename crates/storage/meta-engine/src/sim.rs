//! Simulated disks for the tests of this crate.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use env::{Buffers, Env, RealClock, RealSpawn, SeededEntropy, SimFiles};

/// Returns an environment on `files` whose RNG is seeded with `seed`.
pub(crate) fn env_of(files: &SimFiles, seed: u64) -> Env {
    Env {
        clock: Arc::new(RealClock::new()),
        entropy: Arc::new(SeededEntropy::new(seed)),
        files: Arc::new(files.clone()),
        net: Arc::new(env::RealNet),
        spawn: Arc::new(RealSpawn),
        buffers: Buffers::default(),
    }
}

/// Returns a simulated file system with `count` mounted disks.
pub(crate) fn new_files(count: usize, seed: u64) -> SimFiles {
    let files = SimFiles::new(seed);
    for number in 0..count {
        files.mount(Path::new(&format!("/disk{number}")));
    }
    files
}

/// Returns the metadata directory of each disk.
pub(crate) fn directories(count: usize) -> Vec<PathBuf> {
    (0..count).map(|number| PathBuf::from(format!("/disk{number}/meta"))).collect()
}

pub(crate) fn block_on<T>(future: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap().block_on(future)
}

/// Returns the multiplier for the number of test cases, from `STONECROP_TEST_CASES`.
pub(crate) fn case_factor() -> u64 {
    #[expect(clippy::disallowed_methods, reason = "the environment selects a longer test run")]
    let factor = std::env::var("STONECROP_TEST_CASES").ok().and_then(|text| text.parse().ok());
    factor.unwrap_or(1)
}
