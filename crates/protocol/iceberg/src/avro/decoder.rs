//! The binary encoding of Avro.

use super::schema::{Node, Role, Schema};
use crate::error::{Result, ensure, invalid};
use crate::json::DEPTH_MAX;

/// Nulls and records take no bytes, so only this limit ties the work to the size. A manifest has fewer than 2.
const VALUES_PER_BYTE_MAX: usize = 4;

/// The selected fields of a record.
#[derive(Default)]
pub(super) struct Row<'a> {
    pub(super) status: i64,
    pub(super) path: &'a [u8],
    pub(super) size: i64,
    pub(super) content: i64,
}

pub(super) struct Decoder<'a> {
    rest: &'a [u8],
    values_left: usize,
    depth: usize,
}

impl<'a> Decoder<'a> {
    pub(super) fn new(bytes: &'a [u8]) -> Self {
        Self { rest: bytes, values_left: bytes.len().saturating_mul(VALUES_PER_BYTE_MAX), depth: 0 }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.rest.is_empty()
    }

    /// Reads a value of the type `node`, and stores its selected fields in `row`.
    pub(super) fn value(&mut self, schema: &Schema, node: usize, row: &mut Row<'a>) -> Result<()> {
        ensure!(0 < self.values_left, "an Avro block has too many values for its size");
        ensure!(self.depth < DEPTH_MAX, "an Avro value is nested more than {DEPTH_MAX} levels deep");
        self.values_left -= 1;
        self.depth += 1;
        match &schema.nodes[node] {
            Node::Fixed(size) => _ = self.take(*size)?,
            Node::Integer => _ = self.long()?,
            Node::Bytes => _ = self.bytes()?,
            Node::Selected(Role::Status) => row.status = self.long()?,
            Node::Selected(Role::Path) => row.path = self.bytes()?,
            Node::Selected(Role::Size) => row.size = self.long()?,
            Node::Selected(Role::Content) => row.content = self.long()?,
            Node::Forbidden => return Err(invalid!("a required field of an Avro record is null")),
            Node::Record(fields) => fields.iter().try_for_each(|field| self.value(schema, field.node, row))?,
            Node::Union(branches) => {
                let branch = branches.get(self.size()?).ok_or_else(|| invalid!("an Avro union has no such branch"))?;
                self.value(schema, *branch, row)?;
            }
            Node::Array(item) => self.items(&mut |decoder| decoder.value(schema, *item, row))?,
            Node::Map(item) => self.items(&mut |decoder| {
                decoder.bytes()?;
                decoder.value(schema, *item, row)
            })?,
        }
        self.depth -= 1;
        Ok(())
    }

    /// Calls `read` for each item of an array or a map.
    pub(super) fn items(&mut self, read: &mut dyn FnMut(&mut Self) -> Result<()>) -> Result<()> {
        loop {
            let count = self.long()?;
            if count == 0 {
                return Ok(());
            }
            let stated_size = if count < 0 { Some(self.size()?) } else { None };
            let before = self.rest.len();
            for _ in 0..count.unsigned_abs() {
                read(self)?;
            }
            // A reader that skips by the stated size must find the same paths.
            let is_consistent = stated_size.is_none_or(|size| size == before - self.rest.len());
            ensure!(is_consistent, "an Avro array or map states a wrong size");
        }
    }

    pub(super) fn take(&mut self, size: usize) -> Result<&'a [u8]> {
        self.rest.split_off(..size).ok_or_else(|| invalid!("the Avro file is truncated"))
    }

    pub(super) fn bytes(&mut self) -> Result<&'a [u8]> {
        let size = self.size()?;
        self.take(size)
    }

    pub(super) fn size(&mut self) -> Result<usize> {
        self.long()?.try_into().map_err(|_| invalid!("the Avro file has a negative size"))
    }

    /// Reads a variable-length integer in zigzag encoding.
    pub(super) fn long(&mut self) -> Result<i64> {
        let mut bits = 0;
        for shift in (0..64).step_by(7) {
            let byte = self.take(1)?[0];
            bits |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 && (shift < 63 || byte <= 1) {
                return Ok((bits >> 1).cast_signed() ^ -(bits & 1).cast_signed());
            }
        }
        Err(invalid!("an Avro integer exceeds 64 bits"))
    }
}
