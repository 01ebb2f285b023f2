//! The contribution of each record to the aggregates that every inner page of a tree stores.

pub use prolly::Summary;

use crate::keys;
use crate::record::{Hlc, ObjectHead, PartRecord};

/// The summary rule of all metadata trees. `objects` counts current versions, `bytes` sums all versions and their
/// annotations, and `other_bytes` sums the parts of unfinished uploads.
///
/// The kind byte of a key identifies its tree, so one rule serves all trees.
pub struct RecordSummaries;

impl prolly::Summarize for RecordSummaries {
    fn version(&self) -> u32 {
        1
    }

    fn summarize(&self, key: &[u8], value: &[u8]) -> Summary {
        summarize(key, value)
    }
}

/// Returns the summary of one record. An undecodable record counts as a record of zero bytes; the corruption is
/// reported when the record is read.
pub(crate) fn summarize(key: &[u8], value: &[u8]) -> Summary {
    let record = Summary { records: 1, ..Summary::EMPTY };
    if keys::is_object(key) {
        let Ok(head) = ObjectHead::decode(value) else { return record };
        Summary { objects: 1, bytes: head.size, ..stamped(record, head.modified) }
    } else if keys::is_version(key) || keys::is_annotation(key) {
        // A delete marker does not decode as an object, and adds no bytes.
        let Ok(head) = ObjectHead::decode(value) else { return record };
        Summary { bytes: head.size, ..stamped(record, head.modified) }
    } else if keys::is_part(key) {
        let Ok((size, modified)) = PartRecord::decode_size(value) else { return record };
        Summary { other_bytes: size, ..stamped(record, modified) }
    } else {
        record
    }
}

fn stamped(record: Summary, modified: Hlc) -> Summary {
    let seconds = modified.millis().0 / 1000;
    Summary { oldest: u32::try_from(seconds).unwrap_or(u32::MAX), newest: modified.bits(), ..record }
}
