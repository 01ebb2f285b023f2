//! Incomplete multipart uploads: their usage, the quota, and their expiry.

use std::time::Duration;

use bytes::Bytes;
use env::SimFiles;
use store::bucket::{IncompleteUploads, NewBucket, Quota};
use store::multipart::complete_upload::{CompleteRequest, CompletedPart};
use store::multipart::upload::{CreateUploadRequest, UploadId};
use store::write::copy::CopySource;
use store::write::put::ExpectedBody;
use store::{Error, Result, StoreConfig, UploadExpiry};

use crate::node::{Node, bytes};

async fn create(node: &Node, key: &str) -> UploadId {
    node.store.uploads().create(&node.bucket().await, key, CreateUploadRequest::default()).await.unwrap().id
}

async fn put_part(node: &Node, upload: &UploadId, number: u16, size: usize) -> Result<CompletedPart> {
    let expected = ExpectedBody { size: Some(size as u64), ..ExpectedBody::default() };
    let body = Box::new(Bytes::from(bytes(1, size)));
    let put = node.store.uploads().put_part(&node.bucket().await, upload, number, expected, body).await?;
    Ok(CompletedPart { number, etag: put.etag.to_string(), checksum: None })
}

async fn complete(node: &Node, upload: &UploadId, part: CompletedPart) {
    let request = CompleteRequest { parts: vec![part], ..CompleteRequest::default() };
    node.store.uploads().complete(&node.bucket().await, upload, request).await.unwrap();
}

async fn uploads(node: &Node) -> (u64, u64) {
    let IncompleteUploads { count, bytes } = node.store.buckets().usage(&node.bucket().await).await.unwrap().uploads;
    (count, bytes)
}

async fn set_quota(node: &Node, bytes: Option<u64>, objects: Option<u64>) {
    node.store.buckets().set_quota(&node.bucket().await, Some(Quota { bytes, objects })).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_usage_follows_uploads_and_their_parts() {
    let node = Node::start(3, "2+1").await;
    let (kept, aborted) = (create(&node, "kept").await, create(&node, "aborted").await);
    put_part(&node, &aborted, 1, 700).await.unwrap();
    put_part(&node, &kept, 1, 5000).await.unwrap();
    node.cluster.engine().flush().await.unwrap();
    let part = put_part(&node, &kept, 1, 3000).await.unwrap();
    assert_eq!(uploads(&node).await, (2, 3700));
    assert_eq!(node.cluster.overview().await.unwrap().uploads, IncompleteUploads { count: 2, bytes: 3700 });
    node.store.uploads().abort(&node.bucket().await, &aborted).await.unwrap();
    assert_eq!(uploads(&node).await, (1, 3000));
    complete(&node, &kept, part).await;
    assert_eq!(uploads(&node).await, (0, 0));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_part_that_cannot_fit_the_quota_is_refused() {
    let node = Node::start(3, "2+1").await;
    node.put("old", bytes(1, 40_000)).await.unwrap();
    set_quota(&node, Some(100_000), None).await;
    let (upload, other, bucket) = (create(&node, "new").await, create(&node, "other").await, node.bucket().await);
    put_part(&node, &upload, 1, 50_000).await.unwrap();
    let shards = node.shard_count();
    assert!(matches!(put_part(&node, &other, 1, 10_001).await, Err(Error::QuotaExceeded)));
    assert_eq!(node.shard_count(), shards, "the body is not stored");
    let unknown = Box::new(Bytes::from(bytes(1, 10_001)));
    let refused = node.store.uploads().put_part(&bucket, &other, 1, ExpectedBody::default(), unknown).await;
    assert!(matches!(refused, Err(Error::QuotaExceeded)));
    let source = CopySource {
        bucket: bucket.clone(),
        key: "old".into(),
        version: None,
        conditions: Default::default(),
        customer_key: None,
    };
    for range in [None, Some(store::ByteRange::Between(0, 10_000))] {
        let refused = node.store.uploads().copy_part(&source, range, &bucket, &other, 1).await;
        assert!(matches!(refused, Err(Error::QuotaExceeded)), "{range:?}");
    }
    let part = put_part(&node, &upload, 1, 60_000).await.expect("the replaced part does not count");
    complete(&node, &upload, part).await;

    let overwrite = create(&node, "old").await;
    assert!(matches!(put_part(&node, &overwrite, 1, 40_001).await, Err(Error::QuotaExceeded)));
    let part = put_part(&node, &overwrite, 1, 40_000).await.expect("the replaced object does not count");
    complete(&node, &overwrite, part).await;
    set_quota(&node, None, Some(2)).await;
    assert!(matches!(put_part(&node, &other, 1, 1).await, Err(Error::QuotaExceeded)));
    put_part(&node, &create(&node, "old").await, 1, 1).await.expect("the key exists");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn uploads_expire_only_with_the_setting_and_at_its_age() {
    let mut node = Node::start(3, "2+1").await;
    node.store.buckets().create(NewBucket::new("another", "owner")).await.unwrap();
    put_part(&node, &create(&node, "key").await, 1, 700).await.unwrap();
    // These uploads fill more than one page of the search.
    for _ in 0..260 {
        create(&node, "key").await;
    }
    let expiry = |age| Some(UploadExpiry { age, interval: Duration::ZERO });
    let reopen = |files: SimFiles, upload_expiry| {
        Node::open_with(files, 3, "2+1", StoreConfig { upload_expiry, ..Node::config() })
    };
    for upload_expiry in [None, expiry(Duration::from_secs(3600))] {
        node = reopen(node.stop().await, upload_expiry).await;
        node.maintenance.expirer().run().await.unwrap();
        assert_eq!(uploads(&node).await, (261, 700));
    }
    node = reopen(node.stop().await, expiry(Duration::from_millis(1))).await;
    for _ in 0..6000 {
        node.maintenance.expirer().run().await.unwrap();
        if uploads(&node).await == (0, 0) {
            return;
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    panic!("the uploads did not expire");
}
