//! The memory limit of the process, and the machine's installed memory.

use std::fs;
use std::path::{Path, PathBuf};

/// Cgroup mount points and their limit files: version 2, version 2 in hybrid mode, and version 1's memory controller.
const MOUNTS: [(&str, &str); 3] = [
    ("sys/fs/cgroup", "memory.max"),
    ("sys/fs/cgroup/unified", "memory.max"),
    ("sys/fs/cgroup/memory", "memory.limit_in_bytes"),
];

/// Returns the cgroup memory limit of this process in bytes, or `None` if there is none. It is the lowest limit of the
/// process's own group (its container or service) and all enclosing groups.
pub(super) fn memory_allowed() -> Option<u64> {
    allowed(Path::new("/"))
}

/// Returns the machine's installed memory in bytes, or `None` if the system does not report it.
#[expect(clippy::disallowed_methods, reason = "accesses kernel files, not a data disk")]
pub(super) fn memory_installed() -> Option<u64> {
    installed(&fs::read_to_string("/proc/meminfo").ok()?)
}

/// Parses the line `MemTotal: 24576000 kB` of `/proc/meminfo` into bytes.
fn installed(lines: &str) -> Option<u64> {
    let total = lines.lines().find_map(|line| line.strip_prefix("MemTotal:"))?;
    total.split_whitespace().next()?.parse::<u64>().ok()?.checked_mul(1024)
}

#[expect(clippy::disallowed_methods, reason = "accesses kernel files, not a data disk")]
fn allowed(root: &Path) -> Option<u64> {
    let groups = fs::read_to_string(root.join("proc/self/cgroup")).unwrap_or_default();
    // The lines of `/proc/self/cgroup` are `number:controllers:/path`. Cgroup version 2 has the number 0 and no
    // controllers.
    let own = groups.lines().filter_map(|line| {
        let (controllers, path) = line.split_once(':')?.1.split_once(':')?;
        let is_version_2 = controllers.is_empty();
        (is_version_2 || controllers.split(',').any(|name| name == "memory")).then_some((is_version_2, path))
    });
    let limits = own.flat_map(|(is_version_2, path)| {
        let mounts = MOUNTS.into_iter().filter(move |(_, file)| (*file == "memory.max") == is_version_2);
        mounts.flat_map(move |(mount, file)| limits(root.join(mount), path, file))
    });
    // Cgroup version 1 represents "no limit" as a number near 2^63.
    limits.min().filter(|limit| *limit < 1 << 62)
}

/// Returns the memory limits in `file` for the cgroup at `path` and its ancestors. In a container, `path` may be the
/// host's path, while only the container's own group is visible, at the mount point itself.
#[expect(clippy::disallowed_methods, reason = "accesses kernel files, not a data disk")]
fn limits(mount: PathBuf, path: &str, file: &'static str) -> impl Iterator<Item = u64> {
    let ancestors: Vec<PathBuf> = Path::new(path.trim_start_matches('/')).ancestors().map(Path::to_path_buf).collect();
    // Cgroup version 2 represents "no limit" as "max", which does not parse and is therefore skipped.
    ancestors
        .into_iter()
        .filter_map(move |group| fs::read_to_string(mount.join(group).join(file)).ok()?.trim().parse().ok())
}

#[cfg(test)]
#[expect(clippy::disallowed_methods, reason = "accesses kernel files, not a data disk")]
mod tests {
    use super::*;

    /// Returns the memory limit of a process that sees these files.
    fn allowed_with(files: &[(&str, &str)]) -> Option<u64> {
        let root = tempfile::tempdir().unwrap();
        for (path, content) in files {
            let path = root.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, content).unwrap();
        }
        allowed(root.path())
    }

    #[test]
    fn the_tightest_group_of_either_version_counts() {
        let service = [
            ("proc/self/cgroup", "0::/system.slice/stonecrop.service\n"),
            ("sys/fs/cgroup/system.slice/memory.max", "1000000\n"),
            ("sys/fs/cgroup/system.slice/stonecrop.service/memory.max", "max\n"),
        ];
        assert_eq!(allowed_with(&service), Some(1_000_000));
        let container = [("proc/self/cgroup", "0::/\n"), ("sys/fs/cgroup/memory.max", "268435456\n")];
        assert_eq!(allowed_with(&container), Some(256 << 20));
        let old_container = [
            ("proc/self/cgroup", "9:name=systemd:/docker/1f\n4:cpu,memory:/docker/1f\n0::/docker/1f\n"),
            ("sys/fs/cgroup/memory/memory.limit_in_bytes", "536870912\n"),
        ];
        assert_eq!(allowed_with(&old_container), Some(512 << 20));
    }

    #[test]
    fn the_kernel_says_what_is_installed() {
        assert_eq!(installed("MemTotal:       24576000 kB\nMemFree:        1 kB\n"), Some(24_576_000 * 1024));
        assert_eq!(installed("MemFree: 1 kB"), None);
        assert!(memory_installed().is_some_and(|size| 64 << 20 < size));
    }

    #[test]
    fn without_a_limit_there_is_none() {
        let version_1 = [
            ("proc/self/cgroup", "4:memory:/\n"),
            ("sys/fs/cgroup/memory/memory.limit_in_bytes", "9223372036854771712\n"),
        ];
        assert_eq!(allowed_with(&version_1), None);
        assert_eq!(
            allowed_with(&[("proc/self/cgroup", "0::/user.slice\n"), ("sys/fs/cgroup/user.slice/memory.max", "max\n")]),
            None
        );
        assert_eq!(allowed_with(&[]), None);
    }
}
