//! Short series of power cuts; `cargo run --release -p sim -- --cuts 1000` runs a long one.

use sim::PowerCuts;

async fn check(disk_count: usize, cuts: u64) {
    let counts = PowerCuts { cuts, disk_count, seed: 42 }.run().await.expect("nothing acknowledged is lost");
    let is_exercised = [counts.kills, counts.acknowledged, counts.checked].iter().all(|it| 0 < *it);
    assert!(counts.cuts == cuts && is_exercised, "{counts:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_acknowledged_is_lost_on_three_disks() {
    check(3, 15).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_nothing_acknowledged_is_lost_on_one_disk_or_on_six() {
    check(1, 15).await;
    check(6, 30).await;
}
