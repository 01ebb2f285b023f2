//! [`StoreRecord`]: a file outside the disks that remembers the store of one list of storage directories
//! (`docs/formats/node-file.md`).
//!
//! Empty directories cannot show whether they are new, or whether their disks are missing. The record can. It also
//! leads to the disks that have replaced the named ones.

use std::ffi::OsStr;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use disk::{Disk, DiskIdentity};
use env::{Env, Files};
use jobs::JobHandle;
use placement::NodeId;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use crate::disks::monitor::with_timeout;
use crate::disks::{resolve, small_file};
use crate::topology::{Publisher, Topology};

/// The subdirectory of the state directory that has the records.
const FOLDER: &str = "stores";
const MAGIC: [u8; 8] = *b"SCSTOR\r\n";
const VERSION: u8 = 1;
const CONTEXT: &str = "stonecrop 2027 store record v1";
const HASH_SIZE: usize = 32;
/// The number of hexadecimal digits in the name of a record.
const NAME_SIZE: usize = 16;
/// Backoff after a failure to write the record.
const RETRY_BACKOFF: Duration = Duration::from_secs(60);

/// The location of the record for one list of storage directories.
#[derive(Clone, Debug)]
pub struct StoreRecord {
    folder: PathBuf,
    name: String,
    /// The directories of the list, as absolute paths. Links stay, because their targets may be absent.
    named: Vec<PathBuf>,
    /// The port on which this start serves clients.
    port: Option<u16>,
    is_consulted: bool,
    is_written: Arc<AtomicBool>,
}

/// The content of a record. The order of the fields is part of the format.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Content {
    pub(crate) cluster_id: u128,
    /// Whether the node has an address for other nodes.
    pub(crate) is_member: bool,
    /// The port on which the node served clients.
    port: Option<u16>,
    disks: Vec<RecordedDisk>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct RecordedDisk {
    id: u128,
    path: Vec<u8>,
    /// The nearest mount point at or above `path`, and its [`Files::mount_depth`].
    mount_point: Vec<u8>,
    mount_depth: usize,
}

/// A record that exists.
#[derive(Clone, Debug)]
pub(crate) struct Remembered {
    pub(crate) file: PathBuf,
    /// `None` if the file is damaged. It still shows that there was a store.
    pub(crate) content: Option<Content>,
}

impl StoreRecord {
    /// Returns the record of the storage directories `named`, in the user's `state_directory`. Their order is ignored.
    pub fn new(files: &dyn Files, state_directory: &Path, named: &[PathBuf]) -> Self {
        let working = files.canonical(Path::new(".")).unwrap_or_default();
        let mut named: Vec<PathBuf> = named.iter().map(|path| working.join(path).components().collect()).collect();
        named.sort();
        let list = Vec::from_iter(named.iter().map(|path| bytes_of(path))).join(&0);
        let name = blake3::hash(&list).to_hex()[..NAME_SIZE].to_owned();
        let folder = state_directory.join(FOLDER);
        Self { folder, name, named, port: None, is_consulted: true, is_written: Arc::default() }
    }

    /// Returns the record for a start that serves clients on `port`.
    #[must_use]
    pub fn serving(self, port: u16) -> Self {
        Self { port: Some(port), ..self }
    }

    /// Returns whether `content` is that of a single node that was deleted, and whose clients do not reach this start.
    /// The caller has checked that its file systems are mounted. Blocks.
    pub(crate) fn supersedes(&self, files: &dyn Files, content: &Content) -> bool {
        let has_other_port = self.port.zip(content.port).is_some_and(|(own, former)| own != former);
        let is_deleted = |directory: &PathBuf| files.exists(directory).is_ok_and(|exists| !exists);
        has_other_port && !content.is_member && content.directories().iter().all(is_deleted)
    }

    /// Returns a record that this start only writes. The caller knows by other means that the disks are present.
    #[must_use]
    pub fn unconsulted(self) -> Self {
        Self { is_consulted: false, ..self }
    }

    /// Returns whether this process has written the record.
    pub fn is_written(&self) -> bool {
        self.is_written.load(Ordering::Relaxed)
    }

    /// Returns the further directories that a start on `named` needs: if none of those has a recorded disk or another
    /// store, the directories in which the recorded disks are. Blocks.
    pub(crate) fn further_disks(&self, env: &Env, named: &[PathBuf]) -> Vec<PathBuf> {
        let Some(Content { cluster_id, disks, .. }) = self.own(env).and_then(|own| own.content) else {
            return Vec::new();
        };
        let identity = |path: &Path| Disk::inspect(env, path).ok().map(|superblock| superblock.identity);
        let is_recorded =
            |found: DiskIdentity| found.cluster_id == cluster_id && disks.iter().any(|disk| disk.id == found.disk_id);
        if named.iter().filter_map(|path| identity(path)).any(|it| it.cluster_id != cluster_id || is_recorded(it)) {
            return Vec::new();
        }
        let paths = disks.iter().map(|disk| path_of(&disk.path));
        paths.filter(|path| identity(path).is_some_and(is_recorded)).collect()
    }

    /// Returns the record of this list. Blocks.
    pub(crate) fn own(&self, env: &Env) -> Option<Remembered> {
        self.is_consulted.then(|| self.read(env, &self.name))?
    }

    /// Returns the records of other lists that have a disk in a directory of this list. Blocks.
    pub(crate) fn overlapping(&self, env: &Env) -> Vec<Remembered> {
        let named = Vec::from_iter(self.named.iter().map(|path| bytes_of(&resolve(env, path))));
        let overlaps = |other: &Remembered| {
            other.content.iter().flat_map(|content| &content.disks).any(|disk| named.contains(&disk.path))
        };
        let mut names = env.files.list(&self.folder).unwrap_or_default();
        names.retain(|name| self.is_consulted && name.len() == NAME_SIZE && *name != self.name);
        names.iter().filter_map(|name| self.read(env, name)).filter(overlaps).collect()
    }

    fn read(&self, env: &Env, name: &str) -> Option<Remembered> {
        let file = self.folder.join(name);
        env.files.exists(&file).unwrap_or(false).then(|| {
            let bytes = small_file::read(env, &self.folder, name).ok().flatten();
            Remembered { file, content: bytes.and_then(|bytes| Content::decode(&bytes)) }
        })
    }

    /// Records that the cluster `cluster_id` has admitted this node, which has no disks yet.
    pub(crate) async fn note_admission(&self, env: &Env, cluster_id: u128) {
        // The keeper repeats the write, and reports a failure.
        drop(self.write(env, Content { cluster_id, is_member: true, port: self.port, disks: Vec::new() }).await);
    }

    /// Replaces the record. Durable on return.
    async fn write(&self, env: &Env, content: Content) -> io::Result<()> {
        let (write_env, folder, name) = (env.clone(), self.folder.clone(), self.name.clone());
        let writing = env.blocking(move || {
            write_env.files.create_directories_durably(&folder)?;
            small_file::replace(&write_env, &folder, &name, &content.encode())
        });
        with_timeout(env, writing).await.ok_or(io::ErrorKind::TimedOut)?
    }
}

impl Content {
    /// Returns the directories of the disks.
    pub(crate) fn directories(&self) -> Vec<PathBuf> {
        self.disks.iter().map(|disk| path_of(&disk.path)).collect()
    }

    /// Returns a mount point that had one of the disks, and on which nothing is mounted now. Blocks.
    pub(crate) fn unmounted(&self, files: &dyn Files) -> Option<PathBuf> {
        let is_unmounted = |(point, depth): &(PathBuf, usize)| match files.directory_id(point) {
            // The volume of a container is a mount point even if the host has not mounted the disk.
            Ok(id) => !id.is_mount_point || *depth < files.mount_depth(point),
            Err(error) => error.kind() == io::ErrorKind::NotFound,
        };
        let points = self.disks.iter().map(|disk| (path_of(&disk.mount_point), disk.mount_depth));
        points.filter(|(point, _)| point.parent().is_some()).find(is_unmounted).map(|(point, _)| point)
    }

    fn encode(&self) -> Vec<u8> {
        let mut bytes = MAGIC.to_vec();
        bytes.extend(postcard::to_vec(&(VERSION, self)).expect("plain values always encode"));
        let hash = blake3::derive_key(CONTEXT, &bytes);
        bytes.extend_from_slice(&hash);
        bytes
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let (content, hash) = bytes.split_last_chunk::<HASH_SIZE>()?;
        let body = content.strip_prefix(&MAGIC)?.strip_prefix(&[VERSION])?;
        (blake3::derive_key(CONTEXT, content) == *hash).then(|| postcard::from_bytes(body).ok())?
    }
}

impl RecordedDisk {
    /// Describes the open disk `id` at `path`. Blocks.
    fn find(files: &dyn Files, id: u128, path: &Path) -> Self {
        let is_mount_point = |directory: &&Path| files.directory_id(directory).is_ok_and(|id| id.is_mount_point);
        let point = path.ancestors().find(is_mount_point).unwrap_or(Path::new("/"));
        Self { id, path: bytes_of(path), mount_point: bytes_of(point), mount_depth: files.mount_depth(point) }
    }
}

fn bytes_of(path: &Path) -> Vec<u8> {
    path.as_os_str().as_bytes().to_vec()
}

fn path_of(bytes: &[u8]) -> PathBuf {
    OsStr::from_bytes(bytes).into()
}

/// The job that makes the record follow the disks of a running node.
pub(crate) struct RecordKeeper {
    env: Env,
    record: StoreRecord,
    node: NodeId,
    content: Content,
    /// Whether the file has `content`.
    is_current: bool,
}

impl RecordKeeper {
    /// Writes the record of `node`, which is about to serve. A failure is only logged, because a container may have no
    /// writable directory besides its disks.
    pub(crate) async fn begin(
        env: &Env,
        record: StoreRecord,
        (cluster_id, node): (u128, NodeId),
        topology: &Topology,
        address: &str,
    ) -> Self {
        let (read_env, own) = (env.clone(), record.clone());
        let before = env.blocking(move || own.read(&read_env, &own.name)?.content).await;
        // An open disk may be on another mount now.
        let mut disks = before.filter(|before| before.cluster_id == cluster_id).unwrap_or_default().disks;
        disks.retain(|disk| topology.local_disks().all(|open| open.identity().disk_id != disk.id));
        let content = Content { cluster_id, is_member: !address.is_empty(), port: record.port, disks };
        let mut keeper = Self { env: env.clone(), record, node, content, is_current: false };
        if let Err(error) = keeper.follow(topology).await {
            tracing::warn!(
                directory = %keeper.record.folder.display(),
                %error,
                "cannot record the store outside its disks, so a start without them would create a new store: set \
                 XDG_STATE_HOME to a writable directory"
            );
        }
        keeper
    }

    /// Follows the disks until `stopping` is set.
    pub(crate) async fn run(mut self, job: JobHandle, disks: Arc<Publisher>, mut stopping: watch::Receiver<bool>) {
        let mut topologies = disks.subscribe();
        loop {
            let (is_over, topology) = (*stopping.borrow(), topologies.borrow_and_update().clone());
            let followed = self.follow(&topology).await;
            drop(topology);
            match followed {
                Err(_) if !self.record.is_written() => job.stand_by(),
                followed => job.record(&followed.map_err(|error| format!("cannot write the store record: {error}"))),
            }
            if is_over {
                return;
            }
            tokio::select! {
                biased;
                stopped = stopping.wait_for(|stopping| *stopping) => if stopped.is_err() { return },
                Ok(()) = topologies.changed(), if self.is_current => {}
                () = async { self.env.clock.sleep(RETRY_BACKOFF).await }, if !self.is_current => {}
            }
        }
    }

    /// Adds the open disks to the record, and drops those that have left the node. A disk that was never open is not
    /// added, because the roster of a copy has the paths of the original.
    async fn follow(&mut self, topology: &Topology) -> io::Result<()> {
        let mut disks = Vec::new();
        for (id, disk) in topology.disks().iter().filter(|(_, disk)| disk.node == self.node) {
            let known = self.content.disks.iter().find(|known| known.id == id.0).cloned();
            match disk.local().map(|open| open.path().to_path_buf()) {
                Some(path) if known.as_ref().is_none_or(|known| known.path != bytes_of(&path)) => {
                    let (files, id) = (self.env.files.clone(), id.0);
                    disks.push(self.env.blocking(move || RecordedDisk::find(files.as_ref(), id, &path)).await);
                }
                _ => disks.extend(known),
            }
        }
        if self.is_current && disks == self.content.disks {
            return Ok(());
        }
        (self.content.disks, self.is_current) = (disks, false);
        self.record.write(&self.env, self.content.clone()).await?;
        self.is_current = true;
        self.record.is_written.store(true, Ordering::Relaxed);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use env::SimFiles;

    use super::*;

    #[test]
    fn a_record_is_read_as_written_and_damage_is_noticed() {
        let disk =
            RecordedDisk { id: 300, path: b"/mnt/a/b".to_vec(), mount_point: b"/mnt/a".to_vec(), mount_depth: 1 };
        let content = Content { cluster_id: 1 << 100, is_member: true, port: Some(9000), disks: vec![disk] };
        let bytes = content.encode();
        assert_eq!(Content::decode(&bytes), Some(content));
        for position in 0..bytes.len() {
            let mut damaged = bytes.clone();
            damaged[position] ^= 1;
            assert_eq!([Content::decode(&damaged), Content::decode(&bytes[..position])], [None, None], "at {position}");
        }
    }

    #[test]
    fn the_name_depends_only_on_the_set_of_directories() {
        let name = |named: &[&str]| {
            let named = Vec::from_iter(named.iter().map(PathBuf::from));
            StoreRecord::new(&SimFiles::new(1), Path::new("/state"), &named).name
        };
        assert_eq!(name(&["/a", "/b"]), name(&["/b/", "/./a"]));
        assert_ne!(name(&["/a", "/b"]), name(&["/a/b"]));
    }
}
