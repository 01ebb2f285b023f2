//! Reads the names and the open files of the machine's other processes from `/proc`.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

#[expect(clippy::disallowed_methods, reason = "this module implements file system access")]
pub(super) fn open_files() -> Vec<(u64, u64)> {
    let files = processes().flat_map(|process| entries(&process.join("fd"))).flat_map(fs::metadata);
    files.map(|file| (file.dev(), file.ino())).collect()
}

#[expect(clippy::disallowed_methods, reason = "this module implements file system access")]
pub(super) fn process_names() -> Option<Vec<String>> {
    let name = |process: &Path| Some(String::from_utf8_lossy(&fs::read(process.join("comm")).ok()?).trim().to_owned());
    // A container, and the mount option `hidepid`, hide the kernel's threads together with the other processes.
    let others = processes().filter(|process| !process.ends_with(std::process::id().to_string()));
    (name(Path::new("/proc/2"))? == "kthreadd").then(|| others.filter_map(|process| name(&process)).collect())
}

fn processes() -> impl Iterator<Item = PathBuf> {
    let is_process = |path: &PathBuf| path.file_name().and_then(|name| name.to_str()?.parse::<u32>().ok()).is_some();
    entries(Path::new("/proc")).filter(is_process)
}

#[expect(clippy::disallowed_methods, reason = "this module implements file system access")]
fn entries(directory: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_listed_while_it_is_open() {
        let (file, _path) = tempfile::NamedTempFile::new().unwrap().into_parts();
        let identity = file.metadata().map(|found| (found.dev(), found.ino())).unwrap();
        assert!(open_files().contains(&identity));
        drop(file);
        assert!(!open_files().contains(&identity));
    }
}
