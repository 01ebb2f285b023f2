//! Tests that a replica gives nobody more access than its source does.

use bucket_config::ReplicationRule;
use replication::Existing;
use s3_wire::sites::TargetState;

use super::{Clusters, rule};
use crate::restrictions::{ann, document, for_principal, reads, statement, store_for_other_account, succeed};

#[tokio::test]
async fn only_the_root_user_replicates_the_private_objects_of_another_account() {
    for (is_plain, arrived) in [(false, TargetState::Proven), (true, TargetState::Compared)] {
        let clusters = Clusters::open_with(|options| options.plain = is_plain).await;
        let has = async |key| clusters.there.get(&format!("/bucket/{key}")).send().await.status.is_success();
        succeed(clusters.there.delete("/bucket")).await;
        clusters.link(rule(), Existing::RefuseEvenEmpty).await.unwrap();
        assert_eq!(clusters.round().await, arrived);
        store_for_other_account(&clusters.here).await;
        assert_eq!(clusters.round().await, TargetState::Failing);
        assert_eq!([has("theirs").await, has("given").await], [false, true]);

        // A user who repeats the rule of the root user does not limit it.
        for existing in [Existing::Refuse, Existing::RefuseEvenEmpty] {
            clusters.link(rule(), existing).await.unwrap();
        }
        assert_eq!(clusters.round().await, arrived);
        assert!(has("theirs").await);
    }
}

/// Returns a policy with one statement on `resource`, whose text has about `size` bytes.
fn large_policy(effect: &str, resource: &str, size: usize) -> String {
    let mut statement = for_principal("*", statement(effect, "s3:GetObject", resource));
    let more = (0..size / 30).map(|number| format!("arn:aws:s3:::bucket/{number:07}"));
    statement["Resource"] = more.chain([format!("arn:aws:s3:::{resource}")]).collect();
    document(&[statement])
}

#[tokio::test]
async fn a_replica_is_closed_while_a_denial_does_not_fit_into_its_policy() {
    let clusters = Clusters::open().await;
    let (here, there) = (&clusters.here, &clusters.there);
    let ann = ann(there).await;
    for key in ["salaries/a", "menu"] {
        here.store(key, "1").await;
    }
    clusters.link(rule(), Existing::Refuse).await.unwrap();
    assert_eq!(clusters.round().await, TargetState::Proven);
    let own = large_policy("Allow", "bucket/*", 12_000);
    succeed(there.put("/bucket?policy").body(own.clone())).await;
    for (size, state, expected) in [
        (12_000, TargetState::Incomplete, [403, 403]),
        (0, TargetState::Proven, [403, 200]),
        (12_000, TargetState::Incomplete, [403, 403]),
    ] {
        succeed(here.put("/bucket?policy").body(large_policy("Deny", "bucket/salaries/*", size))).await;
        for _ in 0..2 {
            assert_eq!((clusters.round().await, reads(there, &ann, "bucket").await), (state, expected));
            assert_eq!(there.get("/bucket?policy").send().await.text(), own);
        }
    }
    assert_eq!(there.put("/bucket?policy").body(own).send().await.error(), (409, "InvalidBucketState"));
    succeed(there.delete("/bucket?policy")).await;
    assert_eq!(reads(there, &ann, "bucket").await, [403, 200]);
    assert_eq!(clusters.round().await, TargetState::Proven);
    clusters.network.peer("bucket").promote_with_settings().await.unwrap();
    assert_eq!(there.get("/bucket/menu").anonymously().send().await.status, 403);
}

#[tokio::test]
async fn a_replica_is_closed_while_its_name_makes_the_denials_too_large() {
    let (clusters, name) = (Clusters::open().await, "a-replica-with-a-much-longer-name");
    let (here, there) = (&clusters.here, &clusters.there);
    let ann = ann(there).await;
    for key in ["salaries/a", "menu"] {
        here.store(key, "1").await;
    }
    clusters.link(ReplicationRule { bucket: name.to_owned(), ..rule() }, Existing::Refuse).await.unwrap();
    for (size, state, expected) in [(18_000, TargetState::Incomplete, [403, 403]), (0, TargetState::Proven, [403, 200])]
    {
        succeed(here.put("/bucket?policy").body(large_policy("Deny", "bucket/salaries/*", size))).await;
        for _ in 0..2 {
            assert_eq!((clusters.round().await, reads(there, &ann, name).await), (state, expected));
        }
    }
}
