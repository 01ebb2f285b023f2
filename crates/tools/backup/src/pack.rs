//! Packs: files of a backup repository that consist of individually encrypted chunks.

use std::collections::BTreeMap;

use replication_wire::protocol::READ_SIZE_MAX;
use serde::{Deserialize, Serialize};

use crate::error::Result;
use crate::repository::Repository;

/// A pack is written once it reaches this size, in bytes.
const PACK_SIZE: usize = 16 << 20;
/// Maximum plaintext size of a chunk, in bytes.
pub(crate) const CHUNK_SIZE: usize = 4 << 20;
const _: () = assert!(CHUNK_SIZE as u64 <= READ_SIZE_MAX);

/// The identifier of a pack file in a backup repository.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct PackId {
    /// The number of the restore point that the backup run which wrote the pack intended to create.
    pub(crate) generation: u64,
    random: u64,
}

/// The location of an encrypted chunk in a pack file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Chunk {
    pub(crate) pack: PackId,
    pub(crate) offset: u64,
    pub(crate) size: u64,
}

/// A byte string of any length, as the list of its chunks.
pub(crate) type Blob = Vec<Chunk>;

/// Appends chunks to a pack, and starts a new pack when that one is full.
pub(crate) struct PackWriter<'a> {
    repository: &'a Repository,
    id: PackId,
    content: Vec<u8>,
    /// The last chunk of the pack that is being filled.
    last: Option<Chunk>,
    /// The total size of the packs written so far, in bytes.
    pub(crate) written: u64,
    /// The last chunk of each written pack whose length the backup run has not yet recorded in the body index.
    pub(crate) ends: Vec<Chunk>,
}

impl PackId {
    pub(crate) const FOLDER: &str = "packs";

    fn new(repository: &Repository, generation: u64) -> Self {
        Self { generation, random: (repository.env.random_u128() >> 64) as u64 }
    }

    /// Returns the id under which the body index records the last chunk of this pack.
    pub(crate) fn body_id(self) -> [u8; 16] {
        (u128::from(self.random) << 64 | u128::from(self.generation)).to_be_bytes()
    }

    pub(crate) fn name(self) -> String {
        format!("{}/{:02x}/{:010}-{:016x}", Self::FOLDER, self.random >> 56, self.generation, self.random)
    }
}

impl Chunk {
    /// Returns whether the chunk's pack is among `files` (names and sizes), and is long enough to contain it.
    pub(crate) fn is_stored_in(self, files: &BTreeMap<String, u64>) -> bool {
        files.get(&self.pack.name()).is_some_and(|size| self.offset + self.size <= *size)
    }
}

impl<'a> PackWriter<'a> {
    pub(crate) fn new(repository: &'a Repository, generation: u64) -> Self {
        let id = PackId::new(repository, generation);
        Self { repository, id, content: Vec::new(), last: None, written: 0, ends: Vec::new() }
    }

    /// Encrypts `plain` and appends it to the current pack. The returned blob is readable after the next
    /// [`PackWriter::flush`].
    pub(crate) async fn append(&mut self, plain: &[u8]) -> Result<Blob> {
        let mut blob = Blob::new();
        for chunk in plain.chunks(CHUNK_SIZE) {
            let offset = self.content.len() as u64;
            self.repository.key.seal(&self.repository.env, &self.id.name(), chunk, &mut self.content);
            self.last = Some(Chunk { pack: self.id, offset, size: self.content.len() as u64 - offset });
            blob.extend(self.last);
            if PACK_SIZE <= self.content.len() {
                self.flush().await?;
            }
        }
        Ok(blob)
    }

    pub(crate) async fn flush(&mut self) -> Result<()> {
        if let Some(last) = self.last.take() {
            self.repository.check_present().await?;
            self.written += self.content.len() as u64;
            self.repository.storage.write(&self.id.name(), std::mem::take(&mut self.content).into()).await?;
            self.ends.push(last);
            self.id = PackId::new(self.repository, self.id.generation);
        }
        Ok(())
    }
}
