//! Tests null versions that have the date of a deleted one. An overwrite is dated a millisecond after its predecessor,
//! so two sequences of writes within one millisecond end with the same date.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use env::{Clock, Env, UnixMillis};
use futures_util::stream;
use store::StreamBody;
use store::annotation::{AnnotationRequest, AnnotationTarget};
use store::snapshot::TakeSnapshot;

use crate::door::Door;

/// A clock whose time of day stands still.
struct StoppedClock(Arc<dyn Clock>, UnixMillis);

impl Clock for StoppedClock {
    fn now(&self) -> UnixMillis {
        self.1
    }

    fn monotonic(&self) -> Duration {
        self.0.monotonic()
    }

    fn sleep(&self, span: Duration) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        self.0.sleep(span)
    }
}

/// Returns a node whose object `key` has the date that each call of [`recreate`] gives it.
async fn open() -> Door {
    let real = Env::real();
    let clock = Arc::new(StoppedClock(real.clock.clone(), real.clock.now()));
    let door = Door::open_with(Env { clock, ..real }, |_| ()).await;
    recreate(&door, "old").await;
    door
}

async fn recreate(door: &Door, body: &str) {
    door.remove("key").await;
    door.store("key", "").await;
    door.store("key", body).await;
}

#[tokio::test]
async fn a_restore_counts_a_new_object_with_the_date_of_the_restored_one() {
    let door = open().await;
    let (snapshots, bucket) = (door.store.snapshots(), door.store.buckets().find("bucket").await.unwrap());
    snapshots.take(TakeSnapshot::manual(bucket.id, "old".to_owned())).await.unwrap();
    recreate(&door, "new").await;
    let from = snapshots.find(&bucket, "old").await.unwrap().bucket;
    let date = async |bucket| door.store.head_object(bucket, "key", None).await.unwrap().modified;
    assert_eq!(date(&bucket).await, date(&from).await);
    assert_eq!(snapshots.count_removed_versions(&bucket, &from).await.unwrap(), (1, true));
}

#[tokio::test]
async fn an_annotation_is_not_attached_to_a_new_object_with_the_date_of_its_own() {
    let door = Arc::new(open().await);
    let (bucket, writer) = (door.store.buckets().find("bucket").await.unwrap(), door.clone());
    let body = Box::pin(stream::once(async move {
        recreate(&writer, "new").await;
        Ok(Bytes::from("about the old object"))
    }));
    let target = AnnotationTarget { key: "key".to_owned(), version: None, name: "note".to_owned() };
    let put = door.store.annotations().put(&bucket, target, AnnotationRequest::default(), Box::new(StreamBody(body)));
    assert!(matches!(Box::pin(put).await, Err(store::Error::ConcurrentChange)));
}
