//! Uploads on a node whose memory for bodies is exhausted.

use std::time::Duration;

use env::SimFiles;
use store::bucket::NewBucket;
use store::{Error, StoreConfig};

use crate::node::{Node, bytes, disk_path};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_upload_in_progress_that_gets_no_memory_is_refused_with_slow_down() {
    // A limit of 0 selects the smallest memory budget, which holds eight stripes.
    let config = StoreConfig { memory_size_max: 0, timeout: Duration::from_millis(10), ..Node::config() };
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
