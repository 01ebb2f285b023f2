//! Tests the rounds of two-way pairs, their start and their recovery.

use bytes::Bytes;
use env::Env;
use replication::{Error, Existing, Overwrites};
use replication_wire::protocol::{FencingToken, Receive};
use s3_wire::extension::replication::Recovery;
use s3_wire::sites::TargetState;
use store::bucket::ConfigurationKind;
use store::snapshot::SnapshotTerm;

use super::{Clusters, SITE, lasting_versions, rule};
use crate::door::Door;
use crate::network::Network;
use crate::versions::Version;

#[tokio::test]
async fn a_versioned_pair_keeps_the_writes_of_both_sides() {
    let clusters = Clusters::open().await;
    clusters.here.enable_versioning().await;
    clusters.pair(Overwrites::KeptAsVersions).await.unwrap();
    assert_eq!(clusters.round().await, TargetState::Proven);
    clusters.here.store("a", "1").await;
    clusters.there.store("a", "2").await;
    let written = [clusters.here.versions("bucket").await, clusters.there.versions("bucket").await].concat();

    assert_eq!(clusters.round().await, TargetState::Proven);
    let merged = clusters.here.versions("bucket").await;
    assert!(merged.len() == 2 && written.iter().all(|version| merged.contains(version)), "{merged:?}");
    assert_eq!(clusters.there.versions("bucket").await, merged);

    clusters.there.remove(&format!("a?versionId={}", written[0].id)).await;
    assert_eq!(clusters.state().await, TargetState::Behind);
    assert_eq!(clusters.round().await, TargetState::Proven);
    assert_eq!(clusters.here.versions("bucket").await, written[1..]);
}

#[tokio::test]
async fn last_writer_wins_must_be_requested_and_preserves_the_loser() {
    let clusters = Clusters::open().await;
    clusters.here.store("a", "1").await;
    clusters.there.store("a", "2").await;
    assert!(matches!(clusters.pair(Overwrites::KeptAsVersions).await, Err(Error::Invalid(_))));
    clusters.pair(Overwrites::LastWriterWins).await.unwrap();
    assert_eq!(clusters.round().await, TargetState::Proven);
    assert!(clusters.are_equal().await);

    // Both writes may have the same timestamp, so either one may win.
    let conflicts = clusters.sites().conflicts(&clusters.bucket().await).await.unwrap();
    let [conflict] = &conflicts.lost[..] else { panic!("{conflicts:?}") };
    let side = if conflict.site.is_some() { &clusters.there } else { &clusters.here };
    let loser = side.get(&format!("/{}/a", conflict.snapshot)).send().await;
    let winner = side.get("/bucket/a").send().await;
    assert!(matches!((loser.text(), winner.text()), ("1", "2") | ("2", "1")), "{loser:?} {winner:?}");
}

/// Returns a verified pair whose buckets have the objects `keys`.
async fn paired(keys: &[&str]) -> Clusters {
    let clusters = Clusters::open().await;
    for key in keys {
        clusters.here.store(key, "old").await;
    }
    clusters.pair(Overwrites::LastWriterWins).await.unwrap();
    assert_eq!(clusters.round().await, TargetState::Proven);
    clusters
}

#[tokio::test]
async fn an_interrupted_pair_loses_no_write_and_revives_no_deleted_object() {
    let clusters = paired(&["a", "b", "c"]).await;
    clusters.here.remove("a").await;
    clusters.there.remove("b").await;
    // A write takes precedence over a concurrent deletion.
    clusters.here.remove("c").await;
    clusters.there.store("c", "there").await;
    clusters.here.store("d", "here").await;

    clusters.interrupted_rounds().await;
    assert_eq!(clusters.here.versions("bucket").await, [Version::null("c", "there"), Version::null("d", "here")]);
}

#[tokio::test]
async fn repeating_the_pairing_revives_no_deleted_object() {
    let clusters = paired(&["a", "b", "c"]).await;
    clusters.here.remove("a").await;
    clusters.there.remove("b").await;
    clusters.pair(Overwrites::LastWriterWins).await.unwrap();
    assert_eq!(clusters.round().await, TargetState::Proven);
    assert_eq!(clusters.here.keys().await, ["c"]);

    // The repeated command does not authorize a new pairing after a later promotion.
    clusters.pair(Overwrites::LastWriterWins).await.unwrap();
    clusters.network.peer("bucket").order(&Receive::Promote).await.unwrap();
    assert_eq!(clusters.round().await, TargetState::Failing);
}

/// Returns a pair that has been verified. Since then, each side has deleted one object and written another.
async fn diverged() -> Clusters {
    let clusters = paired(&["a", "b"]).await;
    for (side, deleted, written) in [(&clusters.here, "a", "here"), (&clusters.there, "b", "there")] {
        side.remove(deleted).await;
        side.store(written, "new").await;
    }
    clusters
}

#[tokio::test]
async fn only_the_pair_deletes_its_snapshots() {
    let clusters = diverged().await;
    for side in [&clusters.here, &clusters.there] {
        let bucket = side.store.buckets().find("bucket").await.unwrap();
        let pin = side.store.snapshots().list(&bucket).await.unwrap().pop().unwrap().bucket;
        assert!(matches!(side.store.buckets().delete(&pin).await, Err(store::Error::InvalidBucketState(_))));
        assert!(side.store.snapshots().set_term(&pin, SnapshotTerm::Expiry(Some(1))).await.is_err());
    }
}

#[tokio::test]
async fn a_pair_without_its_base_changes_nothing_until_the_right_disks_return() {
    let clusters = diverged().await;
    assert!(matches!(clusters.recover(Recovery::Local).await, Err(Error::Invalid(_))));
    let right = clusters.binding_there().await;
    clusters.set_binding_there(FencingToken { round: !right.round, ..right }).await;
    for _ in 0..3 {
        assert_eq!(clusters.round().await, TargetState::Failing);
        assert!(matches!(clusters.pair(Overwrites::LastWriterWins).await, Err(Error::BaseLost)));
        assert_eq!([clusters.here.keys().await, clusters.there.keys().await], [["b", "here"], ["a", "there"]]);
    }
    clusters.set_binding_there(right).await;
    assert_eq!(clusters.round().await, TargetState::Proven);
    assert_eq!(clusters.here.keys().await, ["here", "there"]);
}

#[tokio::test]
async fn nightly_an_interrupted_recovery_keeps_the_chosen_side_and_preserves_the_other() {
    let outcomes: [(_, &[&str]); 3] = [
        (Recovery::Local, &["b", "here", "later"]),
        (Recovery::Remote, &["a", "later", "there"]),
        (Recovery::Both, &["a", "b", "here", "later", "there"]),
    ];
    for cause in ["old disks", "promoted there", "promoted here", "ended"] {
        for (recovery, expected) in outcomes {
            let clusters = diverged().await;
            let right = clusters.binding_there().await;
            match cause {
                "old disks" => clusters.set_binding_there(FencingToken { round: !right.round, ..right }).await,
                "promoted there" => clusters.network.peer("bucket").order(&Receive::Promote).await.unwrap(),
                "promoted here" => clusters.here.store.records().promote(&clusters.bucket().await).await.unwrap(),
                _ => Box::pin(clusters.sites().stop(&clusters.bucket().await, SITE)).await.unwrap(),
            }
            let before = [clusters.here.versions("bucket").await, clusters.there.versions("bucket").await];
            for count in 0.. {
                let refusal = clusters.pair(Overwrites::LastWriterWins).await.unwrap_err();
                assert!(refusal.to_string().contains("--recover-from"), "{cause}: {refusal}");
                clusters.network.cut_after(count);
                let recovered = clusters.recover(recovery).await;
                if !clusters.network.reconnect() {
                    recovered.unwrap();
                    break;
                }
            }
            let replaced = if recovery == Recovery::Local { &clusters.there } else { &clusters.here };
            replaced.store("later", "new").await;
            if recovery == Recovery::Both {
                // Its first pass has the state at the time of the command.
                clusters.run_round().await;
            }
            assert_eq!(clusters.round().await, TargetState::Proven, "{cause}, {recovery:?}");
            assert!(clusters.are_equal().await);
            assert_eq!(clusters.here.keys().await, expected, "{cause}, {recovery:?}");
            let kept = [clusters.here.versions("bucket").await, lasting_versions(replaced).await].concat();
            assert!(before.iter().flatten().all(|version| kept.contains(version)), "{cause}, {recovery:?}");
        }
    }
}

/// Checks that the buckets become a pair only with a recovery, which leaves them with the keys `expected`.
pub(super) async fn check_needs_recovery(clusters: &Clusters, recovery: Recovery, expected: &[&str]) {
    let refusal = clusters.pair(Overwrites::LastWriterWins).await.unwrap_err();
    assert!(refusal.to_string().contains("--recover-from"), "{refusal}");
    clusters.recover(recovery).await.unwrap();
    assert_eq!(clusters.round().await, TargetState::Proven);
    assert!(clusters.are_equal().await);
    assert_eq!(clusters.here.keys().await, expected);
}

#[tokio::test]
async fn an_ended_pair_that_the_other_site_starts_again_revives_no_deleted_object() {
    for is_promoted in [false, true] {
        // The buckets have no version in common any more.
        let clusters = diverged().await;
        if is_promoted {
            clusters.network.peer("bucket").order(&Receive::Promote).await.unwrap();
            clusters.here.store.records().promote(&clusters.bucket().await).await.unwrap();
        } else {
            Box::pin(clusters.sites().stop(&clusters.bucket().await, SITE)).await.unwrap();
        }
        Box::pin(check_needs_recovery(&clusters.reversed().await, Recovery::Remote, &["b", "here"])).await;
    }
}

/// Returns a source and its promoted replica, which both have the objects `keys`.
async fn promoted(keys: &[&str]) -> Clusters {
    let clusters = Clusters::open().await;
    for key in keys {
        clusters.here.store(key, "old").await;
    }
    clusters.link(rule(), Existing::Refuse).await.unwrap();
    assert_eq!(clusters.round().await, TargetState::Proven);
    Box::pin(clusters.sites().stop(&clusters.bucket().await, SITE)).await.unwrap();
    clusters.network.peer("bucket").order(&Receive::Promote).await.unwrap();
    // The idle loop of the ended link would look like the end of the pair's round.
    let mut links = clusters.here.store.documents().list("sites/link/".to_owned()).await.unwrap();
    links.iter_mut().for_each(|link| link.value = Bytes::new());
    clusters.here.store.documents().replace(links).await.unwrap();
    clusters
}

#[tokio::test]
async fn a_promoted_replica_that_becomes_a_partner_revives_no_deleted_object() {
    for written in [&[][..], &["b"]] {
        for is_reversed in [false, true] {
            let clusters = promoted(&["a"]).await;
            clusters.there.remove("a").await;
            for key in written {
                clusters.there.store(key, "new").await;
            }
            let (clusters, recovery) =
                if is_reversed { (clusters.reversed().await, Recovery::Local) } else { (clusters, Recovery::Remote) };
            Box::pin(check_needs_recovery(&clusters, recovery, written)).await;
        }
    }
}

#[tokio::test]
async fn copies_without_a_record_are_recognized_by_a_common_version() {
    let clusters = promoted(&["a", "b"]).await;
    let (buckets, mark) = (clusters.there.store.buckets(), ConfigurationKind::new(57).unwrap());
    buckets.set_configuration(&buckets.find("bucket").await.unwrap(), mark, None).await.unwrap();
    clusters.there.remove("a").await;
    Box::pin(check_needs_recovery(&clusters, Recovery::Remote, &["b"])).await;
}

#[tokio::test]
async fn deletions_after_the_pairing_of_equal_copies_stay() {
    let clusters = promoted(&["a", "b", "c"]).await;
    clusters.pair(Overwrites::LastWriterWins).await.unwrap();
    clusters.here.remove("a").await;
    clusters.there.remove("b").await;
    clusters.interrupted_rounds().await;
    assert_eq!(clusters.here.keys().await, ["c"]);
}

#[tokio::test]
async fn the_first_round_finishes_a_comparison_that_the_command_could_not() {
    for differ in [false, true] {
        let mut started_count = 0;
        for count in 0.. {
            let clusters = promoted(&["a", "b"]).await;
            if differ {
                clusters.there.remove("a").await;
            }
            clusters.network.cut_after(count);
            let started = clusters.pair(Overwrites::LastWriterWins).await;
            if !clusters.network.reconnect() {
                break;
            }
            if started.is_ok() {
                started_count += 1;
                assert_eq!(clusters.round().await, if differ { TargetState::Failing } else { TargetState::Proven });
                if differ {
                    Box::pin(check_needs_recovery(&clusters, Recovery::Remote, &["b"])).await;
                }
            }
        }
        assert!(0 < started_count);
    }
}

#[tokio::test]
async fn a_former_partner_fills_a_new_bucket() {
    let old = diverged().await;
    old.network.peer("bucket").order(&Receive::Promote).await.unwrap();
    let clusters = Box::pin(Clusters::open_to(old.there, |_| ())).await;
    clusters.pair(Overwrites::LastWriterWins).await.unwrap();
    assert_eq!(clusters.round().await, TargetState::Proven);
    assert_eq!(clusters.here.keys().await, ["a", "there"]);
}

#[tokio::test]
async fn a_pair_that_ends_before_its_first_round_leaves_no_snapshot() {
    let clusters = promoted(&["a"]).await;
    clusters.pair(Overwrites::LastWriterWins).await.unwrap();
    Box::pin(clusters.sites().stop(&clusters.bucket().await, SITE)).await.unwrap();
    let bucket = clusters.there.store.buckets().find("bucket").await.unwrap();
    assert!(clusters.there.store.snapshots().list(&bucket).await.unwrap().is_empty());
}

#[tokio::test]
async fn other_changes_travel_while_too_many_conflicts_fail_in_both_directions() {
    let clusters = Clusters { pair_failures_max: 1, ..Clusters::open().await };
    let sides = [(&clusters.here, "here"), (&clusters.there, "there")];
    for (side, name) in sides {
        for key in ["a", "b", "c"] {
            side.store(key, name).await;
        }
        side.enable_versioning().await;
    }
    clusters.pair(Overwrites::KeptAsVersions).await.unwrap();
    assert_eq!(clusters.round().await, TargetState::Failing);
    for (side, name) in sides {
        side.store(name, "later").await;
    }
    for _ in 0..3 {
        assert_eq!(clusters.round().await, TargetState::Failing);
    }
    for (side, name) in sides {
        assert_eq!(side.keys().await, ["a", "b", "c", "here", "there"]);
        assert_eq!(side.versions("bucket").await[..3], ["a", "b", "c"].map(|key| Version::null(key, name)));
    }

    // Deleting one of two conflicting versions keeps the other.
    for (side, key) in [(&clusters.here, "a"), (&clusters.there, "b"), (&clusters.here, "c")] {
        side.remove(&format!("{key}?versionId=null")).await;
    }
    for _ in 0..3 {
        clusters.run_round().await;
    }
    assert_eq!(clusters.state().await, TargetState::Proven);
    let kept = [Version::null("a", "there"), Version::null("b", "here"), Version::null("c", "there")];
    assert_eq!(clusters.here.versions("bucket").await[..3], kept);
}

#[tokio::test]
async fn the_status_of_a_pair_names_a_partner_whose_snapshots_may_expire() {
    for (level, is_named) in [(7, true), (meta::level::HIGHEST, false)] {
        let there = Door::open_with(Env::real(), |config| config.meta.highest_level = level).await;
        let clusters = Box::pin(Clusters::open_to(there, |_| ())).await;
        clusters.pair(Overwrites::LastWriterWins).await.unwrap();
        let status = Box::pin(clusters.sites().status(&clusters.bucket().await)).await.unwrap();
        assert_eq!(status.targets[0].notes.iter().any(|note| note.contains("the pair can stop")), is_named);
    }
}

#[tokio::test]
async fn a_deposed_leader_whose_pass_was_replaced_revives_no_deleted_object() {
    let clusters = paired(&["deleted"]).await;
    clusters.there.store("new", "1").await;

    // The second leader finds a pass without a snapshot, and replaces it.
    let networks = [(); 2].map(|()| Network::to(&clusters.there));
    let mut rounds = networks.each_ref().map(|network| Box::pin(clusters.run_round_through(network)));
    for (network, round) in networks.iter().zip(&mut rounds) {
        network.next_pin.begin(round).await;
    }
    clusters.here.remove("deleted").await;
    for (network, round) in networks.iter().zip(rounds) {
        network.next_pin.end();
        round.await;
    }

    clusters.run_round().await;
    assert_eq!(clusters.round().await, TargetState::Proven);
    assert_eq!(clusters.here.keys().await, ["new"]);
}
