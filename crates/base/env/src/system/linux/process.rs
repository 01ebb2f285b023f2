//! The resource usage and the parent of this process, as reported by `/proc`.

use std::fs;

use crate::ProcessUsage;

/// Clock ticks per second in `/proc` (`USER_HZ`). It is 100 on every supported architecture.
const TICKS: f64 = 100.0;

impl ProcessUsage {
    /// Reads the current resource usage of this process. Returns `None` if `/proc` does not provide it.
    #[expect(clippy::disallowed_methods, reason = "accesses kernel files, not a data disk")]
    pub(super) fn from_proc() -> Option<Self> {
        let own = |name: &str| fs::read_to_string(format!("/proc/self/{name}")).ok();
        let machine = fs::read_to_string("/proc/stat").ok()?;
        // The I/O counters are optional, because kernels may be built without I/O accounting.
        let io = own("io").unwrap_or_default();
        let usage = Self::parse(&own("stat")?, &own("status")?, &own("limits")?, &io, &machine)?;
        Some(Self { open_files: fs::read_dir("/proc/self/fd").ok()?.count() as u64, ..usage })
    }

    fn parse(stat: &str, status: &str, limits: &str, io: &str, machine: &str) -> Option<Self> {
        // The program name in `/proc/self/stat` may contain spaces and parentheses. Field 3 is the first one after it.
        let fields: Vec<&str> = stat.rsplit_once(')')?.1.split_whitespace().collect();
        let ticks = |number: usize| fields.get(number - 3)?.parse::<f64>().ok();
        let booted: f64 = value(machine, "btime")?.parse().ok()?;
        let count = |name| value(io, name).and_then(|count| count.parse().ok()).unwrap_or_default();
        let open_files_max = value(limits, "Max open files")?;
        Some(Self {
            started: booted + ticks(22)? / TICKS,
            cpu_seconds: (ticks(14)? + ticks(15)?) / TICKS,
            resident: value(status, "VmRSS:")?.parse::<u64>().ok()? * 1024,
            threads: value(status, "Threads:")?.parse().ok()?,
            open_files: 0,
            open_files_max: if open_files_max == "unlimited" { u64::MAX } else { open_files_max.parse().ok()? },
            read_bytes: count("rchar:"),
            written_bytes: count("wchar:"),
            reads: count("syscr:"),
            writes: count("syscw:"),
        })
    }
}

/// Returns the first word after `name` on the first line that starts with it.
fn value<'a>(lines: &'a str, name: &str) -> Option<&'a str> {
    lines.lines().find_map(|line| line.strip_prefix(name))?.split_whitespace().next()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_the_kernel_tells_is_read() {
        let stat = "7 (a (b) c) S 1 7 7 0 -1 4194304 9 0 0 0 250 50 0 0 20 0 12 0 1000 99 9 18446744073709551615";
        let status = "Name:\ta (b) c\nVmRSS:\t    2048 kB\nThreads:\t12\n";
        let limits = "Limit                     Soft Limit           Hard Limit           Units\n\
                      Max open files            1024                 4096                 files\n";
        let io = "rchar: 5\nwchar: 6\nsyscr: 7\nsyscw: 8\n";
        let usage = ProcessUsage::parse(stat, status, limits, io, "cpu 1 2\nbtime 1700000000\n").unwrap();
        let expected = ProcessUsage {
            started: 1_700_000_010.0,
            cpu_seconds: 3.0,
            resident: 2 << 20,
            threads: 12,
            open_files: 0,
            open_files_max: 1024,
            read_bytes: 5,
            written_bytes: 6,
            reads: 7,
            writes: 8,
        };
        assert_eq!(usage, expected);
        assert_eq!(ProcessUsage::parse("7 (a) S", status, limits, io, ""), None);
    }

    #[test]
    fn this_process_has_files_and_threads() {
        let usage = ProcessUsage::from_proc().unwrap();
        assert!(2 < usage.open_files && usage.open_files <= usage.open_files_max && 0 < usage.threads, "{usage:?}");
        assert!(1 << 16 < usage.resident, "{usage:?}");
    }
}
