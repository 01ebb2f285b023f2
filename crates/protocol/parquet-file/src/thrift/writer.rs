//! [`Builder`]: encodes a structure in the Thrift compact protocol.

use super::{BINARY, FALSE, I32, I64, LIST, STRUCT, TRUE};

/// Fields must be added in the order of their IDs, at most 15 apart.
#[derive(Default)]
pub(crate) struct Builder {
    bytes: Vec<u8>,
    last_id: u8,
}

impl Builder {
    pub(crate) fn boolean(self, id: u8, value: bool) -> Self {
        self.field(id, if value { TRUE } else { FALSE })
    }

    /// Adds an `i32` or an enumeration.
    pub(crate) fn int(self, id: u8, value: usize) -> Self {
        self.field(id, I32).unsigned(value << 1)
    }

    pub(crate) fn long(self, id: u8, value: usize) -> Self {
        self.field(id, I64).unsigned(value << 1)
    }

    pub(crate) fn binary(self, id: u8, value: &[u8]) -> Self {
        self.field(id, BINARY).unsigned(value.len()).raw(value)
    }

    pub(crate) fn child(self, id: u8, child: Self) -> Self {
        self.field(id, STRUCT).raw(&child.finish())
    }

    pub(crate) fn ints(self, id: u8, values: &[usize]) -> Self {
        values.iter().fold(self.list(id, I32, values.len()), |list, value| list.unsigned(value << 1))
    }

    pub(crate) fn texts(self, id: u8, texts: &[&str]) -> Self {
        texts.iter().fold(self.list(id, BINARY, texts.len()), |list, it| list.unsigned(it.len()).raw(it.as_bytes()))
    }

    pub(crate) fn children(self, id: u8, children: Vec<Self>) -> Self {
        let list = self.list(id, STRUCT, children.len());
        children.into_iter().fold(list, |list, child| list.raw(&child.finish()))
    }

    pub(crate) fn finish(self) -> Vec<u8> {
        self.raw(&[0]).bytes
    }

    fn field(mut self, id: u8, kind: u8) -> Self {
        let step = id - std::mem::replace(&mut self.last_id, id);
        assert!((1..=15).contains(&step), "field IDs rise in small steps");
        self.raw(&[step << 4 | kind])
    }

    fn list(self, id: u8, kind: u8, length: usize) -> Self {
        match u8::try_from(length) {
            Ok(short @ ..15) => self.field(id, LIST).raw(&[short << 4 | kind]),
            _ => self.field(id, LIST).raw(&[0xf0 | kind]).unsigned(length),
        }
    }

    fn unsigned(mut self, value: usize) -> Self {
        write_varint(value, &mut self.bytes);
        self
    }

    fn raw(mut self, bytes: &[u8]) -> Self {
        self.bytes.extend_from_slice(bytes);
        self
    }
}

/// Appends an integer in the ULEB128 encoding.
pub(crate) fn write_varint(mut value: usize, out: &mut Vec<u8>) {
    while 0x80 <= value {
        out.push(value.to_le_bytes()[0] | 0x80);
        value >>= 7;
    }
    out.push(value.to_le_bytes()[0]);
}
