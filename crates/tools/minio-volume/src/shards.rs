//! [`PartReader`]: reads the stored bytes of one part from its shards, and repairs them block by block.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;

use env::UserFiles;
use erasure::{Codec, Geometry};
use highway::{HighwayHash, HighwayHasher};

use crate::drives::Drives;
use crate::record::Part;
use crate::version::Source;
use crate::xl_meta::XL_META;
use crate::{Error, Result, files};

pub(crate) const TOO_FEW_SHARDS: &str = "too few drives have intact data";
const HASH_SIZE: usize = 32;
const HASH_KEY: [u64; 4] = [0xcd8a_238e_fa34_e74b, 0x5285_96bb_e683_3e26, 0x1444_9fa3_5d93_0f04, 0xa036_de22_139d_e097];

/// One drive's share of a version.
#[derive(Default)]
pub(crate) struct Shard {
    pub(crate) drive: usize,
    /// The offset of the shard in `xl.meta`.
    pub(crate) inline: Option<u64>,
    pub(crate) directory: String,
    /// The numbers of the parts that have a regular file in `directory`, in ascending order.
    pub(crate) part_numbers: Vec<u32>,
}

pub(crate) struct PartReader {
    geometry: Geometry,
    block_size: u64,
    /// The number of intact shards to read for each block.
    read_count: usize,
    /// The data shards come first.
    files: Vec<ShardFile>,
    codec: Option<Codec>,
    /// The number of blocks that were read.
    block_count: u64,
    remaining_size: u64,
}

pub(crate) struct Block {
    pub(crate) bytes: Vec<u8>,
    pub(crate) is_repaired: bool,
    /// Whether the block was compared with one more shard.
    pub(crate) is_confirmed: bool,
}

struct ShardFile {
    index: u8,
    path: PathBuf,
    start: u64,
    /// The size of the hash before each block. The format `fs` has none.
    hash_size: usize,
    file: Option<File>,
}

impl Shard {
    /// Returns the file that holds `part`, relative to the key's directory, and the offset in it.
    pub(crate) fn locate(&self, part: &Part) -> Option<(String, u64)> {
        if self.part_numbers.binary_search(&part.number).is_ok() {
            return Some((format!("{}/{}", self.directory, part.file_name()), 0));
        }
        Some((XL_META.to_owned(), self.inline?))
    }
}

impl PartReader {
    pub(crate) fn new(drives: &Drives, source: &Source, part: &Part) -> Self {
        let file = |shard: &Shard| {
            if drives.is_plain {
                let earlier = source.layout.parts.iter().take_while(|other| !std::ptr::eq(*other, part));
                let start = earlier.map(|other| other.size).sum();
                let path = drives.paths[0].join(&source.directory);
                return Some(ShardFile { index: 0, path, start, hash_size: 0, file: None });
            }
            let (name, start) = shard.locate(part)?;
            let index = *source.layout.distribution.get(drives.places[shard.drive])?;
            let path = drives.paths[shard.drive].join(&source.directory).join(name);
            Some(ShardFile { index, path, start, hash_size: HASH_SIZE, file: None })
        };
        let mut files = Vec::from_iter(source.shards.iter().filter_map(file));
        files.sort_by_key(|file| file.index);
        let geometry = source.layout.geometry;
        let block_size = source.layout.block_size;
        // A shard in the wrong place passes its hash. Without an MD5 of the body, one more shard must reveal it.
        let read_count = geometry.data_count() + usize::from(source.content.md5.is_none());
        Self { geometry, block_size, read_count, files, codec: None, block_count: 0, remaining_size: part.size }
    }

    /// Compares each block with one more shard, if one is intact.
    pub(crate) fn with_spare(self) -> Self {
        Self { read_count: self.geometry.data_count() + 1, ..self }
    }

    pub(crate) fn next(&mut self) -> Result<Option<Block>> {
        let size = usize::try_from(self.remaining_size.min(self.block_size)).expect("a block has at most 16 MiB");
        if size == 0 {
            return Ok(None);
        }
        let data_count = self.geometry.data_count();
        let shard_size = size.div_ceil(data_count);
        let mut intact = Vec::<(u8, Vec<u8>)>::new();
        for file in &mut self.files {
            if intact.len() < self.read_count {
                let offset = self.block_count * (file.hash_size as u64 + self.block_size.div_ceil(data_count as u64));
                intact.extend(file.read(offset, shard_size)?.map(|framed| (file.index, framed)));
            }
        }
        let present =
            Vec::from_iter(intact.iter().map(|(index, framed)| (*index, &framed[framed.len() - shard_size..])));
        let (present, spare) =
            present.split_at_checked(data_count).ok_or(Error::Unreadable { reason: TOO_FEW_SHARDS })?;

        let mut bytes = vec![0; shard_size * data_count];
        let mut wanted = Vec::new();
        for (target, index) in bytes.chunks_mut(shard_size).zip(0..=u8::MAX) {
            match present.iter().find(|(found, _)| *found == index) {
                Some((_, shard)) => target.copy_from_slice(shard),
                None => wanted.push((index, target)),
            }
        }
        let is_repaired = !wanted.is_empty();
        let mut computed = vec![0; shard_size * spare.len()];
        wanted.extend(spare.first().map(|(index, _)| (*index, &mut computed[..])));
        if !wanted.is_empty() {
            let codec = self.codec.get_or_insert_with(|| Codec::new(self.geometry));
            codec.reconstruct(present, &mut wanted).expect("the distribution is a permutation");
        }
        if spare.iter().any(|(_, shard)| *shard != computed) {
            return Err(Error::Unreadable { reason: "the data does not match its parity" });
        }
        bytes.truncate(size);
        self.block_count += 1;
        self.remaining_size -= size as u64;
        Ok(Some(Block { bytes, is_repaired, is_confirmed: !spare.is_empty() }))
    }
}

impl ShardFile {
    /// Returns a hash and the `size` bytes after it, or `None` if they do not match.
    fn read(&mut self, offset: u64, size: usize) -> Result<Option<Vec<u8>>> {
        if self.file.is_none() {
            self.file = files::unless_damaged(&self.path, UserFiles.open(&self.path))?;
        }
        let Some(file) = &self.file else { return Ok(None) };
        let mut framed = vec![0; self.hash_size + size];
        let read = files::unless_damaged(&self.path, file.read_exact_at(&mut framed, self.start + offset))?;
        let (expected, block) = framed.split_at(self.hash_size);
        let is_intact = read.is_some() && (expected.is_empty() || expected == hash(block).as_flattened());
        Ok(is_intact.then_some(framed))
    }
}

/// Returns the HighwayHash-256 that precedes each block of a shard.
pub(crate) fn hash(block: &[u8]) -> [[u8; 8]; 4] {
    HighwayHasher::new(highway::Key(HASH_KEY)).hash256(block).map(u64::to_le_bytes)
}
