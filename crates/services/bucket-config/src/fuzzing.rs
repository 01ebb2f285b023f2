//! The fuzz target for bucket configurations. It panics if an input violates the round-trip property.
//!
//! `fuzz/` runs it under libFuzzer. The test below replays the saved corpus.

use iam::acl::Acl;
use iam::{ObjectOwnership, PublicAccessBlock};

use crate::document::check_round_trip;
use crate::inventory::{Inventories, Inventory};
use crate::{
    Abac, Acceleration, BucketEncryption, Cors, Document, Lifecycle, LoggingStatus, Notifications, Payer, Tags,
    Website, tags,
};

/// Parses `input` as each kind of configuration. A document that parses must survive a round trip, and must have only
/// one serialized form.
pub fn configuration(input: &[u8]) {
    document::<Abac>(input);
    document::<Acceleration>(input);
    document::<BucketEncryption>(input);
    document::<Cors>(input);
    document::<Lifecycle>(input);
    document::<LoggingStatus>(input);
    document::<Notifications>(input);
    document::<ObjectOwnership>(input);
    document::<Payer>(input);
    document::<PublicAccessBlock>(input);
    document::<Tags>(input);
    document::<Website>(input);
    if let Ok(acl) = Acl::parse(input, "bucket") {
        let written = Acl::parse(acl.write().as_bytes(), "bucket").expect("a serialized value parses");
        // Serializing an ACL moves grants to groups to the front, so the order of grants may differ.
        let same =
            acl.grants.len() == written.grants.len() && acl.grants.iter().all(|grant| written.grants.contains(grant));
        assert!(same && acl.owner == written.owner, "{acl:?}");
        check_round_trip(&written);
    }
    if let Ok(inventory) = Inventory::parse(input) {
        let mut stored = Inventories::default();
        stored.put(&inventory).expect("the list is empty");
        check_round_trip(&stored);
    }
    if let Ok(found) = tags::of_object(input) {
        assert_eq!(tags::of_header(&tags::to_header(&found)).expect("a serialized value parses"), found);
    }
}

fn document<D: Document + std::fmt::Debug + PartialEq>(body: &[u8]) {
    if let Ok(document) = D::parse(body, "bucket") {
        check_round_trip(&document);
    }
}

#[cfg(test)]
mod tests {
    #[test]
    #[expect(clippy::disallowed_methods, reason = "reads the repository itself, not stored data")]
    fn what_was_kept_holds() {
        let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../fuzz/corpus/xml");
        for entry in std::fs::read_dir(folder).expect("the target has a corpus") {
            let path = entry.unwrap().path();
            println!("{}", path.display());
            super::configuration(&std::fs::read(path).unwrap());
        }
    }
}
