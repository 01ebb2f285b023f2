//! The process's limit on open files and sockets.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// The limit on open files that is assumed if the system reports none. POSIX guarantees only 20.
const UNKNOWN: u64 = 256;

/// Raises the limit on open files as far as permitted, and returns the resulting limit. Shells and service managers
/// start processes with 1,024, for the sake of programs that use `select`.
pub fn raise_open_files() -> u64 {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    // Even without a hard limit the kernel rejects values above `fs.nr_open`, so lower values are tried too.
    // The last one is `OPEN_MAX` of macOS.
    for wanted in [maximum, Some(1 << 20), Some(1 << 16), Some(10_240)] {
        let is_higher = wanted.is_none_or(|wanted| current.is_some_and(|current| current < wanted));
        if is_higher && setrlimit(Resource::Nofile, Rlimit { current: wanted, maximum }).is_ok() {
            return wanted.unwrap_or(u64::MAX);
        }
    }
    current.unwrap_or(UNKNOWN)
}
