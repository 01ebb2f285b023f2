//! Writes the binary encoding of Avro, and container files with one uncompressed block.

use serde_json::Value;

use super::decoder::Decoder;
use super::{MAGIC, SYNC_SIZE, read_header};
use crate::compression::Codec;
use crate::error::{Result, ensure};

/// A file has one block, so no reader searches for the marker.
const SYNC: &[u8; SYNC_SIZE] = b"stonecrop-avro-1";

const SCHEMA_SIZE_MAX: usize = 8 << 10;

#[derive(Default)]
pub(super) struct Encoder(Vec<u8>);

impl Encoder {
    /// Writes a variable-length integer in zigzag encoding.
    pub(super) fn long(&mut self, value: i64) -> &mut Self {
        let mut bits = (value << 1 ^ value >> 63).cast_unsigned();
        while 0x80 <= bits {
            self.0.push(bits.to_le_bytes()[0] | 0x80);
            bits >>= 7;
        }
        self.0.push(bits.to_le_bytes()[0]);
        self
    }

    pub(super) fn size(&mut self, size: usize) -> &mut Self {
        self.long(size.try_into().unwrap_or(i64::MAX))
    }

    pub(super) fn bytes(&mut self, bytes: &[u8]) -> &mut Self {
        self.size(bytes.len()).0.extend_from_slice(bytes);
        self
    }

    /// Selects the branch of a union that is not null.
    pub(super) fn present(&mut self) -> &mut Self {
        self.long(1)
    }

    /// Writes an array or a map.
    pub(super) fn items<T>(&mut self, items: &[T], write: impl Fn(&mut Self, &T)) -> &mut Self {
        if !items.is_empty() {
            self.size(items.len());
            items.iter().for_each(|item| write(self, item));
        }
        self.long(0)
    }

    /// Wraps the `count` records that were written. `properties` has the schema.
    pub(super) fn into_file(self, count: usize, properties: &[(&str, &str)]) -> Vec<u8> {
        let mut file = Self(MAGIC.to_vec());
        let properties = [properties, &[("avro.codec", "null")]].concat();
        file.items(&properties, |file, (name, value)| _ = file.bytes(name.as_bytes()).bytes(value.as_bytes()));
        file.0.extend_from_slice(SYNC);
        if 0 < count {
            file.size(count).bytes(&self.0).0.extend_from_slice(SYNC);
        }
        file.0
    }
}

/// Reads a result of [`Encoder::into_file`] that has exactly this `schema`.
pub(super) fn read_file<T>(file: &[u8], schema: &Value, read: fn(&mut Decoder<'_>) -> Result<T>) -> Result<Vec<T>> {
    let mut file = Decoder::new(file.strip_prefix(MAGIC).unwrap_or_default());
    let (found, codec) = read_header(&mut file)?;
    let is_same = found.len() < SCHEMA_SIZE_MAX && serde_json::from_slice::<Value>(found).is_ok_and(|it| it == *schema);
    let is_own = is_same && matches!(codec, Codec::Null) && file.take(SYNC_SIZE)? == SYNC;
    ensure!(is_own, "another program has written it");
    if file.is_empty() {
        return Ok(Vec::new());
    }
    let (count, mut block) = (file.size()?, Decoder::new(file.bytes()?));
    let records = (0..count).map(|_| read(&mut block)).collect::<Result<_>>()?;
    ensure!(block.is_empty() && file.take(SYNC_SIZE)? == SYNC && file.is_empty(), "the Avro file has surplus bytes");
    Ok(records)
}
