//! How many files and sockets the process may have open.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// What a process may have open at least where nothing else is known (POSIX gives it 20).
const UNKNOWN: u64 = 256;

/// Raises the limit of open files as far as the system lets this process do it; returns what it is then. Shells and
/// service managers start processes with 1,024, for the sake of programs that use `select`.
pub fn raise_open_files() -> u64 {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    // Without a maximum the kernel still has one (`fs.nr_open`), which it does not accept to be exceeded.
    for wanted in [maximum, Some(1 << 20), Some(1 << 16)] {
        let is_higher = wanted.is_none_or(|wanted| current.is_some_and(|current| current < wanted));
        if is_higher && setrlimit(Resource::Nofile, Rlimit { current: wanted, maximum }).is_ok() {
            return wanted.unwrap_or(u64::MAX);
        }
    }
    current.unwrap_or(UNKNOWN)
}
