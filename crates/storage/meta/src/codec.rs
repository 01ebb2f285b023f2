//! The canonical codec: the layout that all records share.
//!
//! `docs/formats/metadata-records.md` is the specification. A record consists of its kind, its version, a bitmap of the
//! fields that are present, and the length-prefixed fields in order. Readers can therefore skip unknown fields, and
//! writers can preserve them.
//!
//! Every value has exactly one encoding, and readers reject any other. Every value that can be encoded can be decoded,
//! so the log never contains a command that replicas cannot read. `apply` checks whether a value is valid.

use bytes::Bytes;
pub(crate) use prolly::varint::encode as write_varint;
use prolly::varint::{self, Malformed};

use crate::error::CodecError;

/// The format version of all records so far. Only a new layout needs a new version; new fields do not.
const VERSION: u8 = 1;

/// The number of fields that a record's presence bitmap can hold.
const FIELD_COUNT_MAX: u8 = 64;

/// Fields of a record that this release does not know, by ascending number. They are written back unchanged.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UnknownFields(Vec<(u8, Bytes)>);

/// A record that is stored as a value in a metadata tree.
pub trait Record: Sized {
    /// The kind of the record, which is the first byte of its encoding.
    const KIND: u8;

    /// Returns the record's canonical encoding.
    fn encode(&self) -> Bytes;

    /// Decodes the output of [`Record::encode`], and rejects any other input.
    ///
    /// # Errors
    ///
    /// [`CodecError`] for anything that `encode` does not produce. Never panics.
    fn decode(encoded: &Bytes) -> Result<Self, CodecError>;
}

/// The content of a record's field, or a part of it. The encoding is self-delimiting.
pub(crate) trait Value: Sized {
    /// Appends the value's canonical encoding to `out`.
    fn write(&self, out: &mut Vec<u8>);

    /// Takes one value off the front of `input`.
    fn read(input: &mut Input<'_>) -> Result<Self, CodecError>;
}

/// Builds one record, field by field in ascending order.
pub(crate) struct FieldWriter {
    present: u64,
    fields: Vec<u8>,
    scratch: Vec<u8>,
}

impl FieldWriter {
    /// Creates a writer for a record that has no fields yet.
    pub(crate) fn new() -> Self {
        Self { present: 0, fields: Vec::with_capacity(128), scratch: Vec::with_capacity(32) }
    }

    /// Adds a field that holds one value.
    pub(crate) fn value<V: Value>(&mut self, number: u8, value: &V) {
        let mut scratch = std::mem::take(&mut self.scratch);
        scratch.clear();
        value.write(&mut scratch);
        self.bytes(number, &scratch);
        self.scratch = scratch;
    }

    /// Adds a field unless it is absent.
    pub(crate) fn option<V: Value>(&mut self, number: u8, value: Option<&V>) {
        if let Some(value) = value {
            self.value(number, value);
        }
    }

    /// Adds a field that holds a collection unless that is empty.
    pub(crate) fn collection<V: Value + Collection>(&mut self, number: u8, value: &V) {
        if !value.is_empty() {
            self.value(number, value);
        }
    }

    /// Adds an empty field if `is` is true.
    pub(crate) fn flag(&mut self, number: u8, is: bool) {
        if is {
            self.bytes(number, &[]);
        }
    }

    /// Adds a field that consists of `bytes`.
    pub(crate) fn bytes(&mut self, number: u8, bytes: &[u8]) {
        let bit = 1_u64 << number;
        assert!(self.present < bit, "fields are written in ascending order");
        self.present |= bit;
        write_varint(bytes.len() as u64, &mut self.fields);
        self.fields.extend_from_slice(bytes);
    }

    /// Returns the encoded record, including the unknown fields.
    pub(crate) fn finish(self, kind: u8, unknown: &UnknownFields) -> Bytes {
        let Self { present, fields, .. } = if unknown.0.is_empty() { self } else { self.merged(unknown) };
        let mut record = Vec::with_capacity(12 + fields.len());
        record.extend_from_slice(&[kind, VERSION]);
        write_varint(present, &mut record);
        record.extend_from_slice(&fields);
        record.into()
    }

    /// Encodes a record whose only known field is number 0. Without unknown fields, `bytes` are copied only once.
    pub(crate) fn single(kind: u8, bytes: &[u8], unknown: &UnknownFields) -> Bytes {
        if !unknown.0.is_empty() {
            let mut fields = Self::new();
            fields.bytes(0, bytes);
            return fields.finish(kind, unknown);
        }
        let present = 1;
        let mut record = Vec::with_capacity(12 + bytes.len());
        record.extend_from_slice(&[kind, VERSION, present]);
        write_varint(bytes.len() as u64, &mut record);
        record.extend_from_slice(bytes);
        record.into()
    }

    /// Merges in the unknown fields from a newer release, whose numbers may be between those of the known fields.
    fn merged(self, unknown: &UnknownFields) -> Self {
        let mut rest = Input(&self.fields);
        let known = (0..FIELD_COUNT_MAX).filter(|number| self.present & 1 << number != 0);
        let known = known.map(|number| (number, rest.prefixed().expect("this writer encoded the field")));
        let mut fields: Vec<_> = known.chain(unknown.0.iter().map(|(number, bytes)| (*number, &bytes[..]))).collect();
        fields.sort_by_key(|(number, _)| *number);
        let mut merged = Self::new();
        fields.into_iter().for_each(|(number, bytes)| merged.bytes(number, bytes));
        merged
    }
}

/// Reads one record, field by field in ascending order.
pub(crate) struct FieldReader<'a> {
    /// The bitmap of the record's fields that have not been read yet.
    present: u64,
    rest: Input<'a>,
    /// Unknown fields that were skipped.
    unknown: Vec<(u8, &'a [u8])>,
    /// The lowest field number that may be read next.
    next: u8,
}

impl<'a> FieldReader<'a> {
    /// Reads the head of a record of `kind`.
    pub(crate) fn open(kind: u8, encoded: &'a [u8]) -> Result<Self, CodecError> {
        let mut rest = Input(encoded);
        let found = rest.u8()?;
        if found != kind {
            return Err(CodecError::Kind { expected: kind, found });
        }
        let version = rest.u8()?;
        if version != VERSION {
            return Err(CodecError::Version { kind, version });
        }
        let present = rest.varint()?;
        Ok(Self { present, rest, unknown: Vec::new(), next: 0 })
    }

    /// Returns the bytes of field `number`; `None` if it is absent. Callers read every known field, in ascending order.
    pub(crate) fn bytes(&mut self, number: u8) -> Result<Option<&'a [u8]>, CodecError> {
        assert!(self.next <= number, "fields are read in ascending order");
        self.next = number + 1;
        self.skip_below(number)?;
        let bit = 1_u64 << number;
        if self.present & bit == 0 {
            return Ok(None);
        }
        self.present &= !bit;
        self.rest.prefixed().map(Some)
    }

    /// Skips the unknown fields before `number`, and saves them.
    fn skip_below(&mut self, number: u8) -> Result<(), CodecError> {
        while let skipped @ 0..FIELD_COUNT_MAX = lowest(self.present)
            && skipped < number
        {
            self.present &= !(1 << skipped);
            self.unknown.push((skipped, self.rest.prefixed()?));
        }
        Ok(())
    }

    /// Returns whether field `number` is present and has not been read yet.
    pub(crate) fn has(&self, number: u8) -> bool {
        self.present & 1 << number != 0
    }

    /// Reads an optional field.
    pub(crate) fn option<V: Value>(&mut self, number: u8) -> Result<Option<V>, CodecError> {
        self.bytes(number)?.map(read_whole).transpose()
    }

    /// Reads a required field.
    pub(crate) fn value<V: Value>(&mut self, number: u8) -> Result<V, CodecError> {
        self.option(number)?.ok_or(CodecError::Missing(number))
    }

    /// Reads a flag: an empty field whose presence means true.
    pub(crate) fn flag(&mut self, number: u8) -> Result<bool, CodecError> {
        match self.bytes(number)? {
            None => Ok(false),
            Some([]) => Ok(true),
            Some(_) => Err(CodecError::Invalid("flag")),
        }
    }

    /// Reads a collection. An absent field means an empty collection.
    pub(crate) fn collection<V: Value + Collection + Default>(&mut self, number: u8) -> Result<V, CodecError> {
        match self.option::<V>(number)? {
            None => Ok(V::default()),
            Some(empty) if empty.is_empty() => Err(CodecError::NotCanonical("empty collection")),
            Some(value) => Ok(value),
        }
    }

    /// Takes the remaining fields, all unknown, and checks that nothing follows. `encoded` is the whole record.
    pub(crate) fn finish(mut self, encoded: &Bytes) -> Result<UnknownFields, CodecError> {
        self.skip_below(FIELD_COUNT_MAX)?;
        self.rest.end()?;
        let unknown = self.unknown.into_iter().map(|(number, bytes)| (number, encoded.slice_ref(bytes)));
        Ok(UnknownFields(unknown.collect()))
    }
}

/// Returns the number of the lowest field in a bitmap; [`FIELD_COUNT_MAX`] if it is empty.
fn lowest(present: u64) -> u8 {
    u8::try_from(present.trailing_zeros()).expect("there are 64 bits")
}

/// A value that is omitted from a record when it is empty.
pub(crate) trait Collection {
    /// Returns whether the value is empty.
    fn is_empty(&self) -> bool;
}

/// The input that remains to be decoded.
pub(crate) struct Input<'a>(pub(crate) &'a [u8]);

impl<'a> Input<'a> {
    pub(crate) fn take(&mut self, size: usize) -> Result<&'a [u8], CodecError> {
        let (taken, rest) = self.0.split_at_checked(size).ok_or(CodecError::Truncated)?;
        self.0 = rest;
        Ok(taken)
    }

    pub(crate) fn array<const SIZE: usize>(&mut self) -> Result<[u8; SIZE], CodecError> {
        let (taken, rest) = self.0.split_first_chunk().ok_or(CodecError::Truncated)?;
        self.0 = rest;
        Ok(*taken)
    }

    pub(crate) fn u8(&mut self) -> Result<u8, CodecError> {
        self.array::<1>().map(|[byte]| byte)
    }

    pub(crate) fn varint(&mut self) -> Result<u64, CodecError> {
        varint::decode(&mut self.0).map_err(|malformed| match malformed {
            Malformed::Truncated => CodecError::Truncated,
            Malformed::NotCanonical => CodecError::NotCanonical("integer"),
        })
    }

    /// Reads a varint that must fit the target type.
    pub(crate) fn narrow<T: TryFrom<u64>>(&mut self, what: &'static str) -> Result<T, CodecError> {
        T::try_from(self.varint()?).map_err(|_| CodecError::Invalid(what))
    }

    /// Reads the number of items that follow. Each takes at least `item_size_min` bytes, and the count is checked
    /// against the remaining input, so that a corrupt count cannot cause a large allocation.
    pub(crate) fn count(&mut self, item_size_min: usize) -> Result<usize, CodecError> {
        let count: usize = self.narrow("count")?;
        if self.0.len() / item_size_min < count {
            return Err(CodecError::Truncated);
        }
        Ok(count)
    }

    /// Reads length-prefixed bytes.
    pub(crate) fn prefixed(&mut self) -> Result<&'a [u8], CodecError> {
        let size = self.narrow("length")?;
        self.take(size)
    }

    /// Checks that no input is left to decode.
    pub(crate) fn end(self) -> Result<(), CodecError> {
        if self.0.is_empty() { Ok(()) } else { Err(CodecError::Trailing(self.0.len())) }
    }
}

/// Reads one value that takes all of `bytes`.
pub(crate) fn read_whole<V: Value>(bytes: &[u8]) -> Result<V, CodecError> {
    let mut input = Input(bytes);
    let value = V::read(&mut input)?;
    input.end()?;
    Ok(value)
}

/// Appends length-prefixed bytes.
pub(crate) fn write_prefixed(bytes: &[u8], out: &mut Vec<u8>) {
    write_varint(bytes.len() as u64, out);
    out.extend_from_slice(bytes);
}

impl Value for u64 {
    fn write(&self, out: &mut Vec<u8>) {
        write_varint(*self, out);
    }

    fn read(input: &mut Input<'_>) -> Result<Self, CodecError> {
        input.varint()
    }
}

impl Value for u128 {
    fn write(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.to_be_bytes());
    }

    fn read(input: &mut Input<'_>) -> Result<Self, CodecError> {
        input.array().map(Self::from_be_bytes)
    }
}

impl Value for String {
    fn write(&self, out: &mut Vec<u8>) {
        write_prefixed(self.as_bytes(), out);
    }

    fn read(input: &mut Input<'_>) -> Result<Self, CodecError> {
        let text = std::str::from_utf8(input.prefixed()?).map_err(|_| CodecError::Invalid("UTF-8"))?;
        Ok(text.to_owned())
    }
}

impl Value for Bytes {
    fn write(&self, out: &mut Vec<u8>) {
        write_prefixed(self, out);
    }

    fn read(input: &mut Input<'_>) -> Result<Self, CodecError> {
        input.prefixed().map(Self::copy_from_slice)
    }
}
