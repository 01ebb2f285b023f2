//! The division of a layout into the objects at its tier, and their names.

use std::fmt;
use std::ops::Range;

use encryption::{ChunkFormat, Ending};
use meta::record::{Coding, IntentEpoch, Segment, TierLayout, WriteId};

use crate::error::{Error, Result};

/// The bytes of a layout that one object holds, before encryption. The value is part of the format.
pub(super) const OBJECT_SIZE: u64 = 16 << 20;

/// The name of an object below the prefix of its cluster: `LAYOUT/EPOCH.NUMBER`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ObjectName {
    pub(super) layout: WriteId,
    pub(super) intent_epoch: IntentEpoch,
    pub(super) number: u64,
}

/// The objects that hold one layout.
#[derive(Clone, Copy, Debug)]
pub(super) struct Objects {
    pub(super) layout: WriteId,
    pub(super) intent_epoch: IntentEpoch,
    /// The size of the layout before encryption.
    pub(super) size: u64,
}

impl ObjectName {
    /// Parses a name. Only the exact text that a name is displayed as is accepted.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let (layout, rest) = text.split_once('/')?;
        let (intent_epoch, number) = rest.split_once('.')?;
        let name = Self {
            layout: WriteId(u128::from_str_radix(layout, 16).ok()?),
            intent_epoch: IntentEpoch(intent_epoch.parse().ok()?),
            number: number.parse().ok()?,
        };
        (name.to_string() == text).then_some(name)
    }
}

impl fmt::Display for ObjectName {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}/{}.{}", folder(self.layout), self.intent_epoch.0, self.number)
    }
}

/// Returns the first component of the names of a layout's objects. Folders sort like the ids of their layouts.
pub(super) fn folder(layout: WriteId) -> String {
    format!("{:032x}", layout.0)
}

impl Objects {
    /// Returns the objects of `layout`, and the part of its manifest that describes the tier.
    ///
    /// # Errors
    ///
    /// `Unavailable` if the layout is not at a tier.
    pub(super) fn of(layout: &Segment) -> Result<(Self, &TierLayout)> {
        let Coding::Tier(tier) = &layout.coding else {
            return Err(Error::Unavailable { reason: "the layout is not stored at a tier".to_owned() });
        };
        Ok((Self { layout: layout.write_id, intent_epoch: tier.intent_epoch, size: layout.size }, tier))
    }

    pub(super) fn count(self) -> u64 {
        self.size.div_ceil(OBJECT_SIZE)
    }

    pub(super) fn name(self, number: u64) -> ObjectName {
        ObjectName { layout: self.layout, intent_epoch: self.intent_epoch, number }
    }

    /// Returns the bytes of the layout that the object `number` holds.
    pub(super) fn range(self, number: u64) -> Range<u64> {
        number * OBJECT_SIZE..self.size.min((number + 1) * OBJECT_SIZE)
    }

    /// Returns the size of the object `number` at the tier.
    pub(super) fn stored_size(self, number: u64) -> u64 {
        let range = self.range(number);
        chunk_format().encrypted_size(range.end - range.start)
    }

    /// Returns whether an object of this name and size is one of these objects.
    pub(super) fn includes(self, name: ObjectName, stored_size: u64) -> bool {
        name.number < self.count() && name == self.name(name.number) && stored_size == self.stored_size(name.number)
    }

    /// Returns whether chunks that end at the byte `end` of the layout are its last ones.
    pub(super) fn ending(self, end: u64) -> Ending {
        if self.size <= end { Ending::Final } else { Ending::More }
    }
}

/// Returns the chunk format of all objects at tiers.
pub(super) fn chunk_format() -> ChunkFormat {
    ChunkFormat::new(1).expect("one layer is valid")
}

/// Converts a size within one object, or within one read.
pub(super) fn in_memory(size: u64) -> usize {
    usize::try_from(size).expect("an object of a tier fits into memory")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_canonical_text_is_a_name() {
        let name = ObjectName { layout: WriteId(0xab), intent_epoch: IntentEpoch(12), number: 3 };
        let text = "000000000000000000000000000000ab/12.3";
        assert_eq!(name.to_string(), text);
        assert_eq!(ObjectName::parse(text), Some(name));
        for other in [&text[1..], &text.to_uppercase(), &text.replace('.', ".+"), &format!("{text}.bak"), "notes.txt"] {
            assert_eq!(ObjectName::parse(other), None, "{other}");
        }
    }

    #[test]
    fn objects_hold_sixteen_mebibytes_and_a_tag_for_each_chunk() {
        let objects = |size| Objects { layout: WriteId(1), intent_epoch: IntentEpoch(2), size };
        let sizes = |size| (0..objects(size).count()).map(|n| objects(size).stored_size(n)).collect::<Vec<_>>();
        assert_eq!(sizes(1), [17]);
        assert_eq!(sizes(16 << 20), [16_781_312]);
        assert_eq!(sizes((32 << 20) + 1), [16_781_312, 16_781_312, 17]);
        let one = objects(1);
        assert!(one.includes(one.name(0), 17));
        assert!(!one.includes(one.name(0), 16) && !one.includes(one.name(u64::MAX), 17));
    }
}
