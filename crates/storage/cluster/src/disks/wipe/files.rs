//! [`LockedDisk`]: deletes the files of a closed disk (`docs/formats/disk.md`). All functions block.

use std::io;
use std::path::{Path, PathBuf};

use disk::{Disk, DiskIdentity};
use env::{Env, FileLock, Files, OpenMode};

use crate::disks::names::{Content, EXTENTS, INCOMPLETE, LOCK, MASTER_KEY};
use crate::disks::{marker, small_file};
use crate::error::{Error, Result};

/// The start of the name of a directory that is being deleted. No reader thus finds a partial mirror or index.
const DOOMED: &str = "erased.tmp-";

/// A closed disk that no process can open.
pub(crate) struct LockedDisk {
    env: Env,
    path: PathBuf,
    _lock: Box<dyn FileLock>,
}

impl LockedDisk {
    /// Locks the directory `path`. Fails unless it has the disk `identity`.
    pub(crate) fn lock(env: Env, path: PathBuf, identity: DiskIdentity) -> Result<Self> {
        let check = || match Disk::inspect(&env, &path)?.identity == identity {
            true => Ok(()),
            false => Err(disk::Error::Failed { path: path.clone(), reason: "another disk is there".to_owned() }),
        };
        // The lock would create a file in a blank directory.
        check()?;
        let lock = env.files.try_lock(&path.join(LOCK)).map_err(failed(&path))?;
        let lock = lock.ok_or_else(|| disk::Error::InUse { path: path.clone() })?;
        check()?;
        Ok(Self { env, path, _lock: lock })
    }

    /// Deletes the keys and the metadata. Durable on return.
    ///
    /// The disk at `heir` first gets the key files that it lacks. Without an heir, whatever other nodes may lack stays.
    pub(crate) fn erase_secrets(&self, heir: Option<&Path>) -> Result<()> {
        // The disks of a storage node have no marker. Without its node file, one would look like an interrupted join.
        if !marker::is_marked(&self.env, &self.path)? {
            marker::mark(&self.env, &self.path, 0)?;
        }
        let files = self.env.files.as_ref();
        let names = files.sync_directory(&self.path).and_then(|()| files.list(&self.path));
        let names = names.map_err(failed(&self.path))?;
        // One unreadable file must not keep the others.
        let erased = names.iter().map(|name| self.erase_entry(name, heir).map_err(failed(&self.path.join(name))));
        let erased = erased.fold(Ok(()), Result::and);
        delete_leftovers(files, &self.path).map_err(failed(&self.path)).and(erased)
    }

    /// Returns whether the disk has any files for shards.
    pub(crate) fn has_shards(&self) -> Result<bool> {
        let (files, extents) = (self.env.files.as_ref(), self.path.join(EXTENTS));
        let look = || Ok(files.exists(&extents)? && !files.list(&extents)?.is_empty());
        look().map_err(failed(&extents))
    }

    /// Deletes the shards. Durable on return.
    pub(crate) fn erase_shards(&self) -> Result<()> {
        let (files, extents, has_shards) = (self.env.files.as_ref(), self.path.join(EXTENTS), self.has_shards()?);
        let erase = || {
            if has_shards {
                self.doom(&extents)?;
            }
            files.create_directories(&extents)?;
            delete_leftovers(files, &self.path)
        };
        erase().map_err(failed(&extents))
    }

    /// Returns whether the disk is the `subdirectory` of a drive that also has other files.
    pub(crate) fn shares_drive(&self, subdirectory: &str) -> Result<bool> {
        let Some(drive) = self.path.parent().filter(|_| self.path.ends_with(subdirectory)) else { return Ok(false) };
        let names = self.env.files.list(drive).map_err(failed(drive))?;
        Ok(names.iter().any(|name| name != subdirectory && name != "lost+found"))
    }

    fn erase_entry(&self, name: &str, heir: Option<&Path>) -> io::Result<()> {
        let (files, path) = (self.env.files.as_ref(), self.path.join(name));
        match (Content::of(name), heir) {
            (Some(Content::Mirror), _) | (Some(Content::AsideMirror), Some(_)) => self.doom(&path),
            (Some(Content::SharedSecret), _) => shred(files, &path),
            (Some(Content::Keys), _) if name.ends_with(INCOMPLETE) => shred(files, &path),
            (Some(Content::Keys), Some(heir)) => self.bequeath(name, heir).and_then(|()| shred(files, &path)),
            (Some(Content::Keys), None) if is_recorded_master_key(name) => shred(files, &path),
            _ => Ok(()),
        }
    }

    /// Copies the file `name` to the disk at `heir`, unless a key file there has its content. Durable on return.
    fn bequeath(&self, name: &str, heir: &Path) -> io::Result<()> {
        let files = self.env.files.as_ref();
        let read = |path: PathBuf| {
            let file = files.open(&path, OpenMode::Read)?;
            file.read_at(0, usize::try_from(file.size()?).map_err(io::Error::other)?)
        };
        let content = read(self.path.join(name))?;
        // The heir's directory may be a bare mount point by now.
        Disk::inspect(&self.env, heir).map_err(io::Error::other)?;
        let has_keys = |name: &String| Content::of(name) == Some(Content::Keys) && !name.ends_with(INCOMPLETE);
        let mut others = files.list(heir)?.into_iter().filter(has_keys);
        if others.any(|other| read(heir.join(other)).is_ok_and(|found| found == content)) {
            return files.sync_directory(heir);
        }
        let name = format!("{name}.kept-{}", &blake3::hash(&content).to_hex()[..16]);
        small_file::replace(&self.env, heir, &name, &content)?;
        tracing::warn!(path = %heir.join(name).display(), "kept a key file that only a removed disk had");
        Ok(())
    }

    /// Renames the directory at `path`, so that [`delete_leftovers`] deletes it. Durable on return.
    fn doom(&self, path: &Path) -> io::Result<()> {
        self.env.files.rename(path, &self.path.join(format!("{DOOMED}{:016x}", self.env.random_u128() >> 64)))?;
        self.env.files.sync_directory(&self.path)
    }
}

/// Deletes the directories that an erasure has renamed on the disk at `disk`. Durable on return.
pub(crate) fn delete_leftovers(files: &dyn Files, disk: &Path) -> io::Result<()> {
    let mut doomed = files.list(disk)?.into_iter().filter(|name| name.starts_with(DOOMED));
    doomed.try_for_each(|name| delete_tree(files, &disk.join(name)))?;
    files.sync_directory(disk)
}

/// Deletes a file, or a directory with its content. It follows no link.
fn delete_tree(files: &dyn Files, path: &Path) -> io::Result<()> {
    match files.remove(path) {
        Err(error) if error.kind() == io::ErrorKind::IsADirectory => {}
        removed => return removed,
    }
    files.list(path)?.iter().try_for_each(|name| delete_tree(files, &path.join(name)))?;
    files.sync_directory(path)?;
    match files.remove_directory(path) {
        // Only the files of the operating system are left, which a listing omits.
        Err(error) if error.kind() == io::ErrorKind::DirectoryNotEmpty => Ok(()),
        removed => removed,
    }
}

/// Deletes a small file, and overwrites its blocks unless it has another name.
fn shred(files: &dyn Files, path: &Path) -> io::Result<()> {
    if let Some(file) = files.detach(path)? {
        file.write_all_at(&[&vec![0; usize::try_from(file.size()?).map_err(io::Error::other)?]], 0)?;
        file.sync_data()?;
    }
    Ok(())
}

/// Returns whether the file `name` has a master key of the cluster, which every node with metadata has.
fn is_recorded_master_key(name: &str) -> bool {
    let is_fingerprint = |text: &str| text.len() == 16 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    name.strip_prefix(MASTER_KEY).is_some_and(|it| it.is_empty() || it.strip_prefix('.').is_some_and(is_fingerprint))
}

fn failed(path: &Path) -> impl FnOnce(io::Error) -> Error + use<> {
    let path = path.to_path_buf();
    move |source| Error::Io { operation: "erasure", path, source }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use env::{Failure, SimFiles};

    use super::*;

    const IDENTITY: DiskIdentity = DiskIdentity { cluster_id: 1, disk_id: 2 };
    const OLD: &str = "/old";
    const HEIR: &str = "/heir";
    const MIRROR_FILES: [&str; 2] = ["meta/log", "meta/packs/1"];
    const UNIQUE: [&str; 3] = ["account-keys-1.txt", "encryption-key.toml.replaced-1", "meta.aside-1/log"];
    const COMMON: [&str; 6] = [
        "credentials.toml",
        "encryption-key.toml",
        "encryption-key.toml.0123456789abcdef",
        "extents/1.extent",
        "node",
        "node.new",
    ];
    const UNTOUCHED: [&str; 3] = ["audit/1.ndjson", "metadata/notes", "nodes.txt"];

    fn on(files: &SimFiles) -> Env {
        Env { files: Arc::new(files.clone()), ..Env::real() }
    }

    /// Returns two disks. Each file has its name as content.
    fn disks(seed: u64) -> SimFiles {
        let files = SimFiles::new(seed);
        let old = [&MIRROR_FILES[..], &UNIQUE, &COMMON, &UNTOUCHED].concat();
        for (disk, disk_id, names) in [(OLD, 2, &old[..]), (HEIR, 3, &COMMON[1..3])] {
            files.mount(Path::new(disk));
            Disk::format(&on(&files), Path::new(disk), DiskIdentity { disk_id, ..IDENTITY }).unwrap();
            for name in names {
                let path = Path::new(disk).join(name);
                let (folder, file) = (path.parent().unwrap(), path.file_name().unwrap().to_str().unwrap());
                files.create_directories_durably(folder).unwrap();
                small_file::replace(&on(&files), folder, file, name.as_bytes()).unwrap();
            }
        }
        files
    }

    /// Returns the contents of the test's files below `path`.
    fn contents(files: &SimFiles, path: &Path) -> Vec<String> {
        let Ok(file) = files.open(path, OpenMode::Read) else {
            return files.list(path).unwrap().iter().flat_map(|name| contents(files, &path.join(name))).collect();
        };
        let content = file.read_at(0, usize::try_from(file.size().unwrap()).unwrap()).unwrap();
        let all = [&MIRROR_FILES[..], &UNIQUE, &COMMON, &UNTOUCHED].concat();
        all.into_iter().filter(|name| name.as_bytes() == &content[..]).map(str::to_owned).collect()
    }

    fn erase(files: &SimFiles, heir: Option<&Path>) -> Result<()> {
        let disk = LockedDisk::lock(on(files), OLD.into(), IDENTITY)?;
        disk.erase_secrets(heir)?;
        disk.erase_shards()
    }

    #[test]
    fn a_power_cut_at_any_call_loses_no_last_copy_and_a_repetition_leaves_nothing() {
        let (old, heir) = (Path::new(OLD), Path::new(HEIR));
        for call in 0.. {
            let files = disks(call);
            files.fail_call(files.calls() + call, Failure::Crash);
            let is_done = erase(&files, Some(heir)).is_ok() && !files.has_crashed();
            let files = files.power_cut(call);
            let is_present = |name: &&str| files.exists(&old.join(name)).unwrap();
            assert_ne!(MIRROR_FILES.into_iter().filter(is_present).count(), 1, "a part of the mirror, call {call}");
            assert!(is_present(&"node") || marker::is_marked(&on(&files), old).unwrap(), "call {call}");
            if !is_done {
                erase(&files, Some(heir)).unwrap();
            }
            let files = files.power_cut(call);
            assert_eq!(contents(&files, old), UNTOUCHED, "call {call}");
            assert_eq!(contents(&files, heir), [UNIQUE[0], COMMON[1], COMMON[2], UNIQUE[1]], "call {call}");
            assert_eq!(Disk::inspect(&on(&files), old).unwrap().identity, IDENTITY);
            if is_done {
                return;
            }
        }
    }

    #[test]
    fn without_an_heir_the_last_copies_stay() {
        let files = disks(1);
        erase(&files, None).unwrap();
        let mut expected = [UNIQUE, UNTOUCHED].concat();
        expected.sort_unstable();
        assert_eq!(contents(&files, Path::new(OLD)), expected);
    }

    #[test]
    fn another_disk_and_one_in_use_are_refused() {
        let files = disks(1);
        assert!(LockedDisk::lock(on(&files), HEIR.into(), IDENTITY).is_err());
        assert!(LockedDisk::lock(on(&files), OLD.into(), DiskIdentity { cluster_id: 9, ..IDENTITY }).is_err());
        let _held = LockedDisk::lock(on(&files), OLD.into(), IDENTITY).unwrap();
        assert!(matches!(erase(&files, None), Err(Error::Disk(disk::Error::InUse { .. }))));
    }
}
