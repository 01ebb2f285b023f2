//! Uploads and reads on a node whose memory for bodies is exhausted.

use std::time::Duration;

use bytes::Bytes;
use env::SimFiles;
use futures_util::future::join_all;
use futures_util::stream;
use store::bucket::NewBucket;
use store::{ByteRange, Error, GetRequest, PutRequest, StoreConfig, StreamBody};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;

use crate::node::{Node, bytes, disk_path};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_upload_in_progress_that_gets_no_memory_is_refused_with_slow_down() {
    // The share for large requests holds eight stripes.
    let config = StoreConfig { memory_size_max: 6 << 20, timeout: Duration::from_millis(10), ..Node::config() };
    let (stripe_size, footprint) = (4 * config.shard_unit, 6 * config.shard_unit);
    let node = Node::open_with(SimFiles::new(1), 6, "4+2", config).await;
    node.store.buckets().create(NewBucket::new("bucket", "owner")).await.unwrap();
    let extents = || (0..6).map(|disk| disk_path(disk).join("extents"));
    extents().for_each(|directory| node.files.hang(&directory));

    let put = |key| node.put(key, bytes(1, 3 * stripe_size));
    let third = async {
        while node.maintenance.status().memory_used != 6 * footprint {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        // This upload gets the memory for two of its three stripes.
        let outcome = put("third").await;
        extents().for_each(|directory| node.files.release(&directory));
        outcome
    };
    let (first, second, third) = tokio::join!(put("first"), put("second"), third);
    assert!(matches!(third, Err(Error::SlowDown)), "{third:?}");
    assert!(first.is_ok() && second.is_ok(), "{first:?}, {second:?}");
    assert_eq!(node.maintenance.status().memory_used, 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reconstructions_reserve_their_sources_and_wait_for_each_other() {
    let config = StoreConfig { memory_size_max: 3 << 20, ..Node::config() };
    let (unit, count) = (config.shard_unit, 20);
    let node = Node::open_with(SimFiles::new(1), 7, "4+3", config).await;
    node.store.buckets().create(NewBucket::new("bucket", "owner")).await.unwrap();
    let body = bytes(1, 4 * unit);
    node.put("key", body.clone()).await.unwrap();
    node.lose(&[0, 1, 2]).await;
    let extents = || (3..7).map(|disk| disk_path(disk).join("extents"));
    extents().for_each(|directory| node.files.hang(&directory));

    let read = async |number: usize| {
        let start = number % 4 * unit;
        let range = Some(ByteRange::Between(start as u64, (start + unit - 1) as u64));
        let (_, read) = node.get_with("key", GetRequest { range, ..GetRequest::default() }).await.unwrap();
        assert!(read == body[start..start + unit], "read {number}");
    };
    let observe = async {
        // The reads themselves reserve one shard each, and a reconstruction four more.
        let is_reserved = async {
            while node.maintenance.status().memory_used < (count + 4) * unit {
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
        };
        let reserved = tokio::time::timeout(Duration::from_secs(15), is_reserved).await;
        extents().for_each(|directory| node.files.release(&directory));
        reserved
    };
    let (_, reserved) = tokio::join!(join_all((0..count).map(read)), observe);
    assert!(reserved.is_ok(), "no reconstruction has reserved memory");
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn paused_uploads_leave_their_buffers_to_a_slow_upload() {
    // Buffers get a quarter of the budget, which is twelve shards.
    let count = 4;
    let config = StoreConfig { memory_size_max: 3 << 20, ..Node::config() };
    let (unit, footprint) = (config.shard_unit, 6 * config.shard_unit);
    let node = Node::open_with(SimFiles::new(1), 6, "4+2", config).await;
    node.store.buckets().create(NewBucket::new("bucket", "owner")).await.unwrap();
    let content = |number: u64| Bytes::from(bytes(number, 8 * unit));
    let mut paused = Vec::new();
    for number in 0..count {
        let used = node.maintenance.status().memory_used;
        let (chunks, task) = begin_upload(&node, number).await;
        chunks.send(content(number).slice(..3 * unit)).unwrap();
        while !(used + 1..used + footprint).contains(&node.maintenance.status().memory_used) {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        paused.push((chunks, task));
    }

    let (chunks, task) = begin_upload(&node, count).await;
    for chunk in content(count).chunks(unit) {
        chunks.send(Bytes::copy_from_slice(chunk)).unwrap();
        tokio::time::sleep(Duration::from_millis(150)).await;
    }
    drop(chunks);
    task.await.unwrap();

    for ((chunks, task), number) in paused.into_iter().zip(0..) {
        chunks.send(content(number).slice(3 * unit..)).unwrap();
        drop(chunks);
        task.await.unwrap();
    }
    for number in 0..=count {
        assert!(node.get(&number.to_string()).await.unwrap() == content(number), "upload {number}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lone_upload_has_many_stripes_in_flight_only_on_hard_disks() {
    // On other disks, three stripes are being written, and the fourth has been received.
    for (hard_disk_count, factor, stripe_count) in [(0, 1, 4), (6, 8, 6)] {
        let files = SimFiles::new(1);
        (0..hard_disk_count).for_each(|disk| files.set_rotational(&disk_path(disk)));
        let node = Node::open_with(files, 6, "4+2", Node::config()).await;
        node.store.buckets().create(NewBucket::new("bucket", "owner")).await.unwrap();
        let unit = factor * Node::config().shard_unit;
        let expected = stripe_count * 6 * unit;
        let extents = || (0..6).map(|disk| disk_path(disk).join("extents"));
        extents().for_each(|directory| node.files.hang(&directory));
        let release = async {
            while node.maintenance.status().memory_used < expected {
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
            let used = node.maintenance.status().memory_used;
            extents().for_each(|directory| node.files.release(&directory));
            Ok(used)
        };
        let outcome = tokio::try_join!(node.put("key", bytes(1, 6 * 4 * unit)), release);
        assert_eq!(outcome.unwrap().1, expected);
    }
}

/// Starts an upload whose body ends when the sender is dropped.
async fn begin_upload(node: &Node, number: u64) -> (mpsc::UnboundedSender<Bytes>, JoinHandle<()>) {
    let (store, bucket, (sender, mut chunks)) = (node.store.clone(), node.bucket().await, mpsc::unbounded_channel());
    let body = Box::new(StreamBody(stream::poll_fn(move |context| chunks.poll_recv(context).map(|it| it.map(Ok)))));
    let put = async move {
        store.put_object(&bucket, &number.to_string(), PutRequest::default(), body).await.unwrap();
    };
    (sender, tokio::spawn(put))
}
