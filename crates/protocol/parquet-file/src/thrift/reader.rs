//! [`Struct`]: a Thrift struct, read in place without allocating.

use bytes::Buf;

use super::{BINARY, BYTE, DOUBLE, FALSE, I16, I64, LIST, SET, STRUCT, TRUE};

/// The maximum nesting depth of Thrift values, which is twice that of Parquet's own structures.
const DEPTH_MAX: usize = 16;

/// A Thrift struct: the type and the bytes of each field, by field number. Numbers above 15 are not needed.
#[derive(Default)]
pub struct Struct<'a>([Option<(u8, &'a [u8])>; 16]);

impl<'a> Struct<'a> {
    /// Consumes a Thrift struct from `input`, and checks that all its content is well-formed.
    pub fn read(input: &mut &'a [u8]) -> Option<Self> {
        Self::read_at(input, 0)
    }

    fn read_at(input: &mut &'a [u8], depth: usize) -> Option<Self> {
        let (mut fields, mut number) = (Self::default(), 0_i64);
        while let head @ 1.. = *input.split_off_first()? {
            number = if head >> 4 == 0 { signed(input)? } else { number.checked_add((head >> 4).into())? };
            let (kind, start) = (head & 15, *input);
            if kind != TRUE && kind != FALSE {
                skip(input, kind, depth)?;
            }
            if let Some(field) = usize::try_from(number).ok().and_then(|number| fields.0.get_mut(number)) {
                *field = Some((kind, &start[..start.len() - input.len()]));
            }
        }
        Some(fields)
    }

    /// Returns a boolean field.
    pub fn flag(&self, number: usize) -> Option<bool> {
        Some(self.0[number]?.0 == TRUE)
    }

    /// Returns an integer field of any width.
    pub fn int(&self, number: usize) -> Option<i64> {
        let (I16..=I64, mut bytes) = self.0[number]? else { return None };
        signed(&mut bytes)
    }

    /// Returns an integer field, unless it is negative.
    pub fn size(&self, number: usize) -> Option<usize> {
        self.int(number)?.try_into().ok()
    }

    /// Returns a binary field, if it is UTF-8.
    pub fn text(&self, number: usize) -> Option<&'a str> {
        let (BINARY, mut bytes) = self.0[number]? else { return None };
        unsigned(&mut bytes)?;
        str::from_utf8(bytes).ok()
    }

    /// Returns a field that is a struct.
    pub fn child(&self, number: usize) -> Option<Self> {
        let (STRUCT, mut bytes) = self.0[number]? else { return None };
        Self::read(&mut bytes)
    }

    /// Returns the field number and the content of the variant that a Thrift union holds.
    pub fn variant(&self, number: usize) -> Option<(usize, Self)> {
        let union = self.child(number)?;
        let variant = union.0.iter().position(Option::is_some)?;
        Some((variant, union.child(variant)?))
    }

    /// Returns the items of a Thrift field that is a list of structs. A field of any other type yields nothing.
    pub fn list(&self, number: usize) -> impl Iterator<Item = Self> {
        let structs = |(kind, mut bytes)| (kind == LIST && list_head(&mut bytes)?.0 == STRUCT).then_some(bytes);
        let mut bytes = self.0[number].and_then(structs).unwrap_or_default();
        std::iter::from_fn(move || Self::read(&mut bytes))
    }
}

/// Reads a ULEB128 integer.
pub fn unsigned(input: &mut impl Buf) -> Option<u64> {
    let mut number = 0;
    for shift in (0..64).step_by(7) {
        let byte = input.try_get_u8().ok()?;
        number |= u64::from(byte & 0x7F) << shift;
        if byte < 0x80 {
            return Some(number);
        }
    }
    None
}

/// Reads a zigzag-encoded integer.
pub fn signed(input: &mut impl Buf) -> Option<i64> {
    unsigned(input).map(|number| (number >> 1).cast_signed() ^ -(number & 1).cast_signed())
}

/// Reads the header of a Thrift list: the type and the number of its items.
fn list_head(input: &mut &[u8]) -> Option<(u8, u64)> {
    let head = *input.split_off_first()?;
    Some((head & 15, if head >> 4 == 15 { unsigned(input)? } else { (head >> 4).into() }))
}

/// Skips one Thrift value. It consumes at least one byte, so the input length bounds a loop over any declared item
/// count.
fn skip(input: &mut &[u8], kind: u8, depth: usize) -> Option<()> {
    let size = match kind {
        _ if DEPTH_MAX < depth => return None,
        TRUE | FALSE | BYTE => 1,
        DOUBLE => 8,
        BINARY => unsigned(input)?.try_into().ok()?,
        I16..=I64 => return unsigned(input).map(drop),
        STRUCT => return Struct::read_at(input, depth + 1).map(drop),
        LIST | SET => {
            let (kind, count) = list_head(input)?;
            return (0..count).try_for_each(|_| skip(input, kind, depth + 1));
        }
        _ => return None,
    };
    input.split_off(..size).map(drop)
}
