//! [`Repository`]: creates, opens and reads a backup repository.

use std::collections::BTreeSet;
use std::sync::Arc;

use env::Env;
use futures_util::{StreamExt, stream};
use replication_wire::message;
use replication_wire::protocol::SnapshotPin;
use serde::Serialize;
use serde::de::DeserializeOwned;
use zeroize::Zeroizing;

use crate::error::{Error, Result};
use crate::file_name::generation;
use crate::key::Key;
use crate::pack::Chunk;
use crate::point::Point;
use crate::storage::Storage;

pub(crate) const HEAD: &str = "repository";
const MAGIC: &[u8] = b"stonecrop backup 1\n";
/// Maximum number of concurrent small reads from a backup repository.
pub(crate) const READS_AT_ONCE: usize = 8;

/// An open backup repository. Clones share it.
#[derive(Clone)]
pub struct Repository {
    pub(crate) env: Env,
    pub(crate) storage: Storage,
    pub(crate) key: Arc<Key>,
    /// The id that marks pinned snapshots in the cluster as belonging to this repository.
    pub(crate) holder: u64,
}

/// The restore points of a repository.
#[derive(Default)]
pub struct Points {
    /// The readable restore points, oldest first.
    pub intact: Vec<Point>,
    /// One error for each unreadable restore point.
    pub damaged: Vec<Error>,
    /// The highest number of any restore point, whether intact or damaged; 0 if there is none.
    pub(crate) newest: u64,
}

impl Repository {
    /// Creates a repository with a random data key, which `key` wraps.
    ///
    /// # Errors
    ///
    /// [`Error::NotEmpty`], and storage errors.
    pub async fn create(env: &Env, storage: &Storage, key: &Key) -> Result<()> {
        if !storage.is_empty().await? {
            return Err(Error::NotEmpty);
        }
        let mut head = MAGIC.to_vec();
        key.seal(env, HEAD, Key::random(env).0.as_slice(), &mut head);
        storage.create(HEAD, head.into()).await
    }

    /// Opens an existing repository.
    ///
    /// # Errors
    ///
    /// [`Error::NoRepository`], [`Error::WrongKey`], and storage errors.
    pub async fn open(env: &Env, storage: Storage, key: &Key) -> Result<Self> {
        let head = match storage.read(HEAD, None).await {
            Err(Error::Damaged { .. }) => return Err(Error::NoRepository),
            head => head?,
        };
        let sealed = head.strip_prefix(MAGIC).ok_or_else(|| Error::damaged(HEAD))?;
        let own = Zeroizing::new(key.open(HEAD, MAGIC.len() as u64, sealed).map_err(|_| Error::WrongKey)?);
        let key = Key(Zeroizing::new(own.as_slice().try_into().map_err(|_| Error::damaged(HEAD))?));
        Ok(Self { env: env.clone(), storage, key: Arc::new(key), holder: holder_of(&head) })
    }

    /// Reads all restore points.
    ///
    /// # Errors
    ///
    /// Fails if the storage fails.
    pub async fn points(&self) -> Result<Points> {
        let numbers = self.point_numbers().await?;
        let mut points = Points { newest: numbers.last().copied().unwrap_or(0), ..Points::default() };
        let read = |number| async move { self.read_file(&Point::file_name(number)).await };
        let mut reads = stream::iter(numbers).map(read).buffered(READS_AT_ONCE);
        while let Some(read) = reads.next().await {
            match read {
                Err(error @ Error::Damaged { .. }) => points.damaged.push(error),
                read => points.intact.push(read?),
            }
        }
        Ok(points)
    }

    /// Returns whether deleted repository files remain in their bucket as noncurrent versions, or `None` if its
    /// versioning state cannot be read.
    pub async fn keeps_deleted_files(&self) -> Option<bool> {
        let Storage::Bucket(service, bucket, _) = &self.storage else { return Some(false) };
        service.versioning_and_lock(bucket).await.ok().map(|(is_versioned, _)| is_versioned)
    }

    /// Checks that the storage still has this repository. A disk can be unmounted or exchanged at any time.
    pub(crate) async fn check_present(&self) -> Result<()> {
        match self.storage.read(HEAD, None).await {
            Ok(head) if holder_of(&head) == self.holder => Ok(()),
            Ok(_) | Err(Error::Damaged { .. }) => Err(Error::Exchanged),
            Err(error) => Err(error),
        }
    }

    pub(crate) async fn point_numbers(&self) -> Result<BTreeSet<u64>> {
        let names = self.storage.list(Point::FOLDER).await?.into_keys();
        Ok(names.filter_map(|name| generation(&name).filter(|number| Point::file_name(*number) == name)).collect())
    }

    pub(crate) async fn read_file<T: DeserializeOwned>(&self, name: &str) -> Result<T> {
        let plain = self.key.open(name, 0, &self.storage.read(name, None).await?)?;
        message::decode(&plain).map_err(|_| Error::damaged(name))
    }

    pub(crate) async fn create_file(&self, name: &str, value: &impl Serialize) -> Result<()> {
        let mut content = Vec::new();
        self.key.seal(&self.env, name, &message::encode(value), &mut content);
        self.check_present().await?;
        self.storage.create(name, content.into()).await
    }

    pub(crate) async fn read_chunk(&self, Chunk { pack, offset, size }: Chunk) -> Result<Vec<u8>> {
        let name = pack.name();
        self.key.open(&name, offset, &self.storage.read(&name, Some(offset..offset + size)).await?)
    }

    /// Reads, decrypts and decodes the value stored in a blob.
    pub(crate) async fn read<T: DeserializeOwned>(&self, blob: &[Chunk]) -> Result<T> {
        let mut plain = Vec::new();
        for chunk in blob {
            plain.append(&mut self.read_chunk(*chunk).await?);
        }
        message::decode(&plain).map_err(|_| Error::damaged("a page"))
    }
}

impl Points {
    /// Returns the snapshot of the newest complete backup of `bucket`.
    pub(crate) fn last_pin(&self, bucket: &str) -> Option<SnapshotPin> {
        self.intact.iter().rev().find_map(|point| point.buckets.get(bucket)?.pin)
    }

    /// Returns the newest restore point of each series, newest first. Backup runs build on these points, and pruning
    /// keeps them.
    pub(crate) fn heads(&self) -> Vec<&Point> {
        let mut seen = BTreeSet::new();
        self.intact.iter().rev().filter(|point| seen.insert(&point.selection)).collect()
    }
}

/// Derives the id that marks a repository's pinned snapshots from the repository's header file.
pub(crate) fn holder_of(head: &[u8]) -> u64 {
    u64::from_be_bytes(*blake3::hash(head).as_bytes().first_chunk().expect("a hash has 32 bytes"))
}
