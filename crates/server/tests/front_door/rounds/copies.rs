//! Tests the pairing of buckets that a client has copied.

use std::time::Duration;

use replication::Overwrites;
use s3_wire::extension::replication::Recovery;

use super::Clusters;
use super::pairs::check_needs_recovery;

#[tokio::test]
async fn the_copies_of_a_client_are_recognized_by_common_data() {
    for body in ["same", ""] {
        let clusters = Clusters::open().await;
        for (side, key) in [(&clusters.here, "a"), (&clusters.here, "b"), (&clusters.there, "b")] {
            side.store(key, body).await;
            side.env.clock.sleep(Duration::from_millis(2)).await;
        }
        if body.is_empty() {
            clusters.pair(Overwrites::LastWriterWins).await.unwrap();
        } else {
            Box::pin(check_needs_recovery(&clusters, Recovery::Remote, &["b"])).await;
        }
    }
}
