//! Fuzzing of the XML request bodies that operations parse themselves.

use env::UnixMillis;
use s3_wire::xml::Element;

use super::{
    bucket, bucket_tags, complete_upload, delete_object, object_encryption, object_lock, restore_object, versioning,
};
use crate::protocol::header::lock;

/// Parses `body` as each kind of XML request document.
pub fn document(body: &[u8]) {
    let _ = bucket::read_configuration(body, Some("us-east-1"));
    let _ = bucket_tags::read_more(body);
    let _ = object_encryption::decode(body);
    let _ = restore_object::check(body);
    let _ = versioning::read_configuration(body);
    let _ =
        Element::parse(body, "ObjectLockConfiguration").is_ok_and(|lock| object_lock::read_bucket_lock(&lock).is_ok());
    if let Ok(retention) = Element::parse(body, "Retention")
        && let Ok(Some(until)) = retention.child_text("RetainUntilDate")
    {
        let _ = lock::parse_until(until.trim(), UnixMillis(0));
    }
    if let Ok(parts) = complete_upload::read_parts(body) {
        assert!((1..=complete_upload::PARTS_MAX).contains(&parts.len()));
    }
    if let Ok(delete) = Element::parse(body, "Delete") {
        delete.children("Object").for_each(|object| drop(delete_object::read_deletion(object, "key")));
    }
}
