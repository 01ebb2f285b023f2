//! A MessagePack decoder that neither allocates nor recurses, so no length or depth in its input needs a limit.

use std::io::{self, ErrorKind, Read};

/// The start of a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Head {
    Nil,
    /// An integer that is not negative.
    Integer(u64),
    /// A string, a binary, or an extension with its type byte. That many bytes follow.
    Bytes(u64),
    /// That many values follow.
    Array(u64),
    /// That many names follow, each with its value.
    Map(u64),
    /// A Boolean, a negative integer or a floating-point number.
    Other,
}

/// One well-formed value. Nil also stands for an empty string, array or map.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Value<'a> {
    head: Head,
    rest: &'a [u8],
}

impl Head {
    pub(crate) fn read(input: &mut impl Read) -> io::Result<Self> {
        let mut number = |size: usize| {
            let mut bytes = [0; 8];
            input.read_exact(&mut bytes[8 - size..]).map(|()| u64::from_be_bytes(bytes))
        };
        let marker = number(1)?;
        Ok(match marker {
            0x00..=0x7f => Self::Integer(marker),
            0x80..=0x8f => Self::Map(marker - 0x80),
            0x90..=0x9f => Self::Array(marker - 0x90),
            0xa0..=0xbf => Self::Bytes(marker - 0xa0),
            0xc0 => Self::Nil,
            0xc1 => return Err(ErrorKind::InvalidData.into()),
            0xc2 | 0xc3 | 0xe0.. => Self::Other,
            0xc4..=0xc6 => Self::Bytes(number(1 << (marker - 0xc4))?),
            0xc7..=0xc9 => Self::Bytes(number(1 << (marker - 0xc7))? + 1),
            0xca | 0xcb => number(4 << (marker - 0xca)).map(|_| Self::Other)?,
            0xcc..=0xcf => Self::Integer(number(1 << (marker - 0xcc))?),
            0xd0..=0xd3 => {
                let size = 1 << (marker - 0xd0);
                let signed = number(size)?;
                if signed >> (8 * size - 1) == 0 { Self::Integer(signed) } else { Self::Other }
            }
            0xd4..=0xd8 => Self::Bytes((1 << (marker - 0xd4)) + 1),
            0xd9..=0xdb => Self::Bytes(number(1 << (marker - 0xd9))?),
            0xdc | 0xdd => Self::Array(number(2 << (marker - 0xdc))?),
            0xde | 0xdf => Self::Map(number(2 << (marker - 0xde))?),
        })
    }
}

impl<'a> Value<'a> {
    /// Removes the first value from `input`.
    pub(crate) fn decode(input: &mut &'a [u8]) -> Option<Self> {
        let head = Head::read(input).ok()?;
        let rest = *input;
        let mut next = head;
        let mut pending_count = 0u64;
        loop {
            match next {
                Head::Bytes(size) => *input = input.get(usize::try_from(size).ok()?..)?,
                Head::Array(count) => pending_count = pending_count.checked_add(count)?,
                Head::Map(count) => pending_count = pending_count.checked_add(2 * count)?,
                Head::Nil | Head::Integer(_) | Head::Other => {}
            }
            if pending_count == 0 {
                return Some(Self { head, rest: &rest[..rest.len() - input.len()] });
            }
            pending_count -= 1;
            next = Head::read(input).ok()?;
        }
    }

    pub(crate) fn integer(self) -> Option<u64> {
        if let Head::Integer(integer) = self.head { Some(integer) } else { None }
    }

    pub(crate) fn bytes(self) -> Option<&'a [u8]> {
        matches!(self.head, Head::Bytes(_) | Head::Nil).then_some(self.rest)
    }

    pub(crate) fn text(self) -> Option<&'a str> {
        str::from_utf8(self.bytes()?).ok()
    }

    /// Returns the values of an array.
    pub(crate) fn items(mut self) -> Option<impl Iterator<Item = Self>> {
        let is_array = matches!(self.head, Head::Array(_) | Head::Nil);
        is_array.then_some(std::iter::from_fn(move || Self::decode(&mut self.rest)))
    }

    /// Returns the names and values of a map.
    pub(crate) fn entries(mut self) -> Option<impl Iterator<Item = (&'a [u8], Self)>> {
        let is_map = matches!(self.head, Head::Map(_) | Head::Nil);
        let next = move || Some((Self::decode(&mut self.rest)?.rest, Self::decode(&mut self.rest)?));
        is_map.then_some(std::iter::from_fn(next))
    }

    /// Returns the value of a map's entry.
    pub(crate) fn get(self, name: &str) -> Option<Self> {
        self.entries()?.find(|(found, _)| *found == name.as_bytes()).map(|(_, value)| value)
    }
}
