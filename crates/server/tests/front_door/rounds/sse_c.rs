//! Tests the replication of objects with customer-provided keys (SSE-C), also across an upgrade.

use meta::Command;
use meta::command::{DropReason, DropSnapshot};
use replication::{Existing, Overwrites};
use replication_wire::protocol::Receive;
use s3_wire::extension::replication::Recovery;
use s3_wire::sites::TargetState;

use super::{Clusters, MIB, SITE, rule};
use crate::customer_keys::{self, check_copies, texts};
use crate::network::Network;

impl Clusters {
    /// Returns two clusters at these feature levels that can store SSE-C objects.
    pub(super) async fn at_levels(here: u16, there: u16) -> Self {
        Box::pin(Self::between(customer_keys::open(here).await, customer_keys::open(there).await, |_| ())).await
    }

    /// Returns the same clusters after both have finished their upgrades.
    pub(super) async fn upgraded(self) -> Self {
        let Self { here, there, network, pair_failures_max } = self;
        drop(network);
        let (here, there) = (Box::pin(here.upgraded()).await, Box::pin(there.upgraded()).await);
        Self { network: Network::to(&there), here, there, pair_failures_max }
    }
}

#[tokio::test]
async fn a_link_copies_and_repairs_sse_c_objects_and_a_failback_keeps_their_deletion() {
    let clusters = Clusters::at_levels(9, 9).await;
    customer_keys::write_originals(&clusters.here).await;
    clusters.link(rule(), Existing::Refuse).await.unwrap();
    assert_eq!(clusters.round().await, TargetState::Proven);
    customer_keys::lose_shards(&clusters.there).await;
    assert_eq!(clusters.round().await, TargetState::Proven);
    check_copies(&clusters.here, &clusters.there, "bucket").await;

    clusters.network.peer("bucket").order(&Receive::Promote).await.unwrap();
    clusters.there.remove("inline").await;
    // The failback sends a copy of a copy.
    clusters.here.remove("parts").await;
    let clusters = clusters.reversed().await;
    clusters.link(rule(), Existing::Overwrite).await.unwrap();
    assert_eq!(clusters.round().await, TargetState::Proven);
    assert_eq!(clusters.there.keys().await, ["empty", "parts", "striped", "tail"]);
    clusters.here.remove("striped").await;
    assert_eq!(clusters.round().await, TargetState::Proven);
    assert_eq!(clusters.there.keys().await, ["empty", "parts", "tail"]);
    check_copies(&clusters.here, &clusters.there, "bucket").await;
}

#[tokio::test]
async fn corrupted_ciphertext_is_refused_and_an_interrupted_transfer_resumes() {
    let clusters = Clusters::at_levels(9, 9).await;
    customer_keys::store_parts(&clusters.here).await;
    clusters.link(rule(), Existing::Refuse).await.unwrap();
    clusters.network.faults.lock().corrupts_version = true;
    assert_eq!(clusters.round().await, TargetState::Failing);
    assert!(clusters.there.keys().await.is_empty());
    clusters.network.faults.lock().version_size_max = Some(6 * MIB + MIB / 2);
    assert_eq!(clusters.round().await, TargetState::Failing);
    assert_eq!(clusters.round().await, TargetState::Proven);
    assert_eq!(Vec::from_iter(clusters.network.faults.lock().version_sizes.iter().map(|size| size / MIB)), [7, 7, 2]);
    check_copies(&clusters.here, &clusters.there, "bucket").await;
}

#[tokio::test]
async fn a_link_omits_sse_c_objects_until_both_sites_are_upgraded() {
    for (here, there) in [(8, 9), (9, 8)] {
        let clusters = Clusters::at_levels(here, there).await;
        customer_keys::store(&clusters.here, "a", "1").await;
        clusters.link(rule(), Existing::Refuse).await.unwrap();
        assert_eq!(clusters.round().await, TargetState::Incomplete);
        assert!(clusters.there.keys().await.is_empty() && has_promotion_warning(&clusters).await);
        let clusters = clusters.upgraded().await;
        assert_eq!(clusters.round().await, TargetState::Proven);
        assert!(!has_promotion_warning(&clusters).await);
        assert_eq!(texts(&clusters.there).await, ["a=1"]);
    }
}

async fn has_promotion_warning(clusters: &Clusters) -> bool {
    clusters.network.peer("bucket").compare_settings().await.unwrap().unwrap().take_warning().is_some()
}

#[tokio::test]
async fn an_upgraded_replica_keeps_its_own_sse_c_object_that_no_snapshot_has() {
    let clusters = Clusters::at_levels(8, 8).await;
    customer_keys::store(&clusters.here, "a", "1").await;
    customer_keys::store(&clusters.there, "own", "2").await;
    clusters.link(rule(), Existing::Overwrite).await.unwrap();
    clusters.run_round().await;
    let (snapshots, bucket) = (clusters.there.store.snapshots(), clusters.there.store.buckets().find("bucket").await);
    for undo in snapshots.list(&bucket.unwrap()).await.unwrap().iter().filter(|it| it.name().starts_with("before-")) {
        let deletion = DropSnapshot { snapshot: undo.bucket.id, reason: DropReason::Requested };
        clusters.there.cluster.consensus().propose(Command::DropSnapshot(deletion)).await.unwrap().unwrap();
    }
    let clusters = clusters.upgraded().await;
    assert_eq!(clusters.round().await, TargetState::Proven);
    assert_eq!(texts(&clusters.there).await, ["a=1", "own=2"]);
}

#[tokio::test]
async fn a_pair_copies_and_deletes_sse_c_objects_in_both_directions() {
    let clusters = Clusters::at_levels(9, 9).await;
    customer_keys::write_originals(&clusters.there).await;
    customer_keys::store(&clusters.here, "own", "1").await;
    clusters.pair(Overwrites::LastWriterWins).await.unwrap();
    assert_eq!(clusters.round().await, TargetState::Proven);
    assert_eq!(clusters.there.keys().await.len(), 6);
    check_copies(&clusters.there, &clusters.here, "bucket").await;
    clusters.here.remove("parts").await;
    clusters.there.remove("own").await;
    assert_eq!(clusters.round().await, TargetState::Proven);
    for side in [&clusters.here, &clusters.there] {
        assert_eq!(side.keys().await, ["empty", "inline", "striped", "tail"]);
    }
}

/// Returns the buckets of an ended pair, which both have the SSE-C objects `a` and `b`.
async fn former_partners() -> Clusters {
    let clusters = Clusters::at_levels(9, 9).await;
    customer_keys::store(&clusters.here, "a", "1").await;
    customer_keys::store(&clusters.there, "b", "2").await;
    clusters.pair(Overwrites::LastWriterWins).await.unwrap();
    assert_eq!(clusters.round().await, TargetState::Proven);
    Box::pin(clusters.sites().stop(&clusters.bucket().await, SITE)).await.unwrap();
    clusters
}

#[tokio::test]
async fn copies_that_differ_only_in_an_sse_c_object_need_a_recovery() {
    for (recovery, expected) in [(Recovery::Remote, &["b=2"][..]), (Recovery::Local, &["a=1", "b=2"])] {
        let clusters = former_partners().await;
        clusters.there.remove("a").await;
        let refusal = clusters.pair(Overwrites::LastWriterWins).await.unwrap_err();
        assert!(refusal.to_string().contains("--recover-from"), "{refusal}");
        clusters.recover(recovery).await.unwrap();
        assert_eq!(clusters.round().await, TargetState::Proven);
        for side in [&clusters.here, &clusters.there] {
            assert_eq!(texts(side).await, expected);
        }
    }
}

#[tokio::test]
async fn sse_c_objects_that_are_deleted_after_the_pairing_of_equal_copies_stay_deleted() {
    let clusters = former_partners().await;
    clusters.pair(Overwrites::LastWriterWins).await.unwrap();
    clusters.here.remove("a").await;
    clusters.there.remove("b").await;
    assert_eq!(clusters.round().await, TargetState::Proven);
    assert!(clusters.here.keys().await.is_empty() && clusters.there.keys().await.is_empty());
}

#[tokio::test]
async fn an_sse_c_object_that_is_deleted_after_a_recovery_from_both_sides_stays_deleted() {
    let clusters = former_partners().await;
    clusters.there.remove("b").await;
    clusters.recover(Recovery::Both).await.unwrap();
    clusters.here.remove("a").await;
    clusters.run_round().await;
    assert_eq!(clusters.round().await, TargetState::Proven);
    assert_eq!(texts(&clusters.there).await, ["b=2"]);
}

#[tokio::test]
async fn nightly_an_upgrade_at_any_step_of_a_pair_takes_no_omitted_object_for_a_deletion() {
    Box::pin(check_upgrades_of_a_pair(1)).await;
}

#[tokio::test]
async fn an_upgrade_of_a_pair_takes_no_omitted_object_for_a_deletion() {
    Box::pin(check_upgrades_of_a_pair(16)).await;
}

/// Upgrades pairs whose last round was cut after each multiple of `step` requests.
async fn check_upgrades_of_a_pair(step: usize) {
    for count in (0..).step_by(step) {
        let clusters = Clusters::at_levels(9, 8).await;
        for key in ["a", "b"] {
            clusters.here.store(key, "plain").await;
        }
        customer_keys::store(&clusters.there, "c", "3").await;
        clusters.pair(Overwrites::LastWriterWins).await.unwrap();
        assert_eq!(clusters.round().await, TargetState::Incomplete);
        // Each of these writes reaches the other side as a deletion, which leaves a receipt.
        customer_keys::store(&clusters.here, "a", "1").await;
        customer_keys::store(&clusters.there, "b", "2").await;
        clusters.network.cut_after(count);
        clusters.run_round().await;
        let was_cut = clusters.network.reconnect();
        let clusters = clusters.upgraded().await;
        clusters.run_round().await;
        assert_eq!(clusters.round().await, TargetState::Proven, "cut after {count} requests");
        for side in [&clusters.here, &clusters.there] {
            assert_eq!(texts(side).await, ["a=1", "b=2", "c=3"], "cut after {count} requests");
        }
        if !was_cut {
            break;
        }
    }
}
