//! Tests that a rename or an append fails if its object is not the one against which it was authorized.

use bytes::Bytes;
use meta::command::EtagCondition;
use store::write::append::Append;
use store::write::put::PutRequest;
use store::write::rename::{RenameCondition, RenameRequest};
use store::{Error, Object, Precondition};

use crate::door::Door;

async fn head(door: &Door) -> Object {
    door.store.head_object(&door.store.buckets().find("bucket").await.unwrap(), "key", None).await.unwrap()
}

#[tokio::test]
async fn an_append_fails_for_an_object_with_other_attributes() {
    let door = Door::open().await;
    door.put("/bucket/key").header("x-amz-tagging", "class=open").send().await;
    let former = head(&door).await;
    door.delete("/bucket/key?tagging").send().await;
    let bucket = door.store.buckets().find("bucket").await.unwrap();
    for (seen, is_current) in [(None, false), (Some(former), false), (Some(head(&door).await), true)] {
        let append = Append { offset: 0, names_encryption: false, expected: Some(seen.map(Box::new)) };
        let body = Box::new(Bytes::from("more"));
        let result = door.store.append_object(&bucket, "key", &append, PutRequest::default(), body).await;
        assert!(matches!((is_current, &result), (true, Ok(_)) | (false, Err(Error::ConcurrentChange))), "{result:?}");
    }
}

#[tokio::test]
async fn no_condition_of_a_rename_disables_the_comparison_of_its_source() {
    let door = Door::open().await;
    let any = Precondition { if_match: Some(EtagCondition::Any), ..Precondition::default() };
    let since = |seconds| RenameCondition { unmodified_since_seconds: Some(seconds), ..RenameCondition::default() };
    let any = RenameCondition { tags: any, ..RenameCondition::default() };
    for (source_condition, holds) in [(any, true), (since(u64::MAX), true), (since(0), false)] {
        door.store("key", "one").await;
        let etag = head(&door).await.etag;
        door.store("key", "two").await;
        let (current, bucket) = (head(&door).await, door.store.buckets().find("bucket").await.unwrap());
        let request = RenameRequest { source: "key".to_owned(), source_condition, ..RenameRequest::default() };
        for (seen, succeeds) in [(Object { etag, ..current.clone() }, false), (current, holds)] {
            let request = RenameRequest { expected: Some(seen), ..request.clone() };
            assert_eq!(door.store.rename_object(&bucket, "new", request).await.is_ok(), succeeds);
        }
    }
}
