//! A random workload with power cuts, checked against a model: no acknowledged write is lost, and no deletion is
//! undone.

use std::collections::BTreeMap;

use store::bucket::NewBucket;
use store::list::ListRequest;
use store::multipart::complete_upload::{CompleteRequest, CompletedPart};
use store::multipart::upload::CreateUploadRequest;
use store::write::put::ExpectedBody;
use store::{ByteRange, Deletion, Error, GetRequest};

use bytes::Bytes;
use env::{Entropy, SeededEntropy, SimFiles};

use crate::node::{Node, bucket, bytes};

const KEYS: u64 = 8;

/// A seeded random number generator.
struct Rng(SeededEntropy);

impl Rng {
    fn below(&self, bound: u64) -> u64 {
        let mut bytes = [0; 8];
        self.0.fill(&mut bytes);
        u64::from_le_bytes(bytes) % bound
    }

    fn size(&self) -> usize {
        const BORDERS: [u64; 5] = [100, 16 << 10, 64 << 10, 256 << 10, 900 << 10];
        self.below(BORDERS[self.below(5) as usize]) as usize
    }
}

/// The allowed values of each key: the acknowledged one, and the results of operations with an unknown outcome.
type Model = BTreeMap<String, Vec<Option<Vec<u8>>>>;

fn rounds() -> u64 {
    std::env::var("STONECROP_TEST_CASES").ok().and_then(|cases| cases.parse().ok()).unwrap_or(8)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn acknowledged_objects_survive_power_cuts() {
    let mut files = SimFiles::new(3);
    let mut model = Model::new();
    let node = Node::open(files.clone(), 6, "4+2").await;
    node.store.buckets().create(NewBucket::new("bucket", "owner")).await.unwrap();
    files = node.stop().await;
    for round in 0..rounds() {
        let rng = Rng(SeededEntropy::new(round));
        let mut node = Node::open(files.clone(), 6, "4+2").await;
        check(&node, &mut model, round).await;
        let crash_at = files.calls() + 50 + rng.below(1500);
        let mut step = 0;
        while files.calls() < crash_at && step < 60 {
            act(&mut node, &mut model, &rng).await;
            step += 1;
        }
        // One more operation is in flight when the power is cut.
        let key = format!("key-{}", rng.below(KEYS));
        let body = bytes(rng.below(1 << 40), rng.size());
        let put = tokio::spawn({
            let store = node.store.clone();
            let (key, body) = (key.clone(), Bytes::from(body.clone()));
            async move { store.put_object(&bucket(&store).await, &key, Default::default(), Box::new(body)).await }
        });
        for _ in 0..rng.below(40) {
            tokio::task::yield_now().await;
        }
        files = node.cut_power(round).await;
        let known = model.entry(key).or_insert_with(|| vec![None]);
        match put.await.unwrap() {
            Ok(_) => *known = vec![Some(body)],
            Err(_) => known.push(Some(body)),
        }
    }
    let node = Node::open(files, 6, "4+2").await;
    check(&node, &mut model, rounds()).await;
    for _ in 0..3 {
        node.maintenance.intent_epochs().advance().await.unwrap();
        node.maintenance.garbage_collector().run().await.unwrap();
    }
    node.maintenance.shard_auditor().run().await.unwrap();
    node.maintenance.repairer().run().await.unwrap();
    let report = node.maintenance.fsck().await.unwrap();
    assert!(report.is_clean() && report.orphaned_shards == 0, "{report:?}");
    check(&node, &mut model, rounds() + 1).await;
}

/// Applies one random operation to the node and to the model.
async fn act(node: &mut Node, model: &mut Model, rng: &Rng) {
    let key = format!("key-{}", rng.below(KEYS));
    match rng.below(10) {
        0..5 => {
            let body = bytes(rng.below(1 << 40), rng.size());
            node.put(&key, body.clone()).await.unwrap();
            model.insert(key, vec![Some(body)]);
        }
        5 => {
            node.store.delete_object(&node.bucket().await, Deletion::of(&key)).await.unwrap();
            model.insert(key, vec![None]);
        }
        6 => {
            let body = bytes(rng.below(1 << 40), rng.size());
            let upload =
                node.store.uploads().create(&node.bucket().await, &key, CreateUploadRequest::default()).await.unwrap();
            let part = Box::new(Bytes::from(body.clone()));
            let part = node
                .store
                .uploads()
                .put_part(&node.bucket().await, &upload.id, 1, ExpectedBody::default(), part)
                .await
                .unwrap();
            let parts = vec![CompletedPart { number: 1, etag: part.etag.to_string(), checksum: None }];
            let request = CompleteRequest { parts, ..CompleteRequest::default() };
            node.store.uploads().complete(&node.bucket().await, &upload.id, request).await.unwrap();
            model.insert(key, vec![Some(body)]);
        }
        7 => {
            node.maintenance.intent_epochs().advance().await.unwrap();
            node.maintenance.garbage_collector().run().await.unwrap();
        }
        8 => {
            node.drain_queues().await;
            node.maintenance.shard_auditor().run().await.unwrap();
            node.maintenance.repairer().run().await.unwrap();
        }
        _ => {
            if let Some([Some(body)]) = model.get(&key).map(Vec::as_slice)
                && !body.is_empty()
            {
                let first = rng.below(body.len() as u64);
                let last = first + rng.below(body.len() as u64 - first);
                let range = Some(ByteRange::Between(first, last));
                let (_, read) = node.get_with(&key, GetRequest { range, ..GetRequest::default() }).await.unwrap();
                assert!(read == body[first as usize..=last as usize], "{key}: bytes {first} to {last}");
            }
        }
    }
}

/// Checks that every key has a value that the model allows, and narrows the model to that value.
async fn check(node: &Node, model: &mut Model, round: u64) {
    let mut listed = 0;
    for (key, allowed) in model.iter_mut() {
        let found = match node.get(key).await {
            Ok(body) => Some(body),
            Err(Error::NoSuchKey) => None,
            Err(error) => panic!("round {round}: {key}: {error}"),
        };
        assert!(allowed.contains(&found), "round {round}: {key} has {:?} bytes", found.map(|body| body.len()));
        listed += usize::from(found.is_some());
        *allowed = vec![found];
    }
    let page = node
        .store
        .listings()
        .objects(&node.bucket().await, &ListRequest { limit: 1000, ..ListRequest::default() })
        .await
        .unwrap();
    assert_eq!(page.objects.len(), listed, "round {round}");
}
