//! The resource usage, the memory limits and the parent of this process.

use crate::system;

/// The resource usage of this process.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct ProcessUsage {
    /// The start time of the process, in seconds since 1970.
    pub started: f64,
    /// User and system CPU time, in seconds.
    pub cpu_seconds: f64,
    /// The resident memory of the process, in bytes.
    pub resident: u64,
    /// Number of threads.
    pub threads: u64,
    /// Number of open files and sockets.
    pub open_files: u64,
    /// Limit on open files and sockets.
    pub open_files_max: u64,
    /// Bytes read from files and sockets, including page cache hits.
    pub read_bytes: u64,
    /// Bytes written.
    pub written_bytes: u64,
    /// Number of read system calls.
    pub reads: u64,
    /// Number of write system calls.
    pub writes: u64,
}

impl ProcessUsage {
    /// Reads the current resource usage of this process. Returns `None` if the system does not report it.
    pub fn read() -> Option<Self> {
        system::current().process_usage()
    }
}

/// Returns the memory limit of this process's container or service in bytes, or `None` if there is none.
pub fn memory_allowed() -> Option<u64> {
    system::current().memory_allowed()
}

/// Returns the machine's installed memory in bytes, or `None` if the system does not report it.
pub fn memory_installed() -> Option<u64> {
    system::current().memory_installed()
}
