//! Tests that the replica of a fork gets the restrictions of the fork's origins.

use bucket_config::ReplicationRule;
use replication::{Existing, Overwrites};
use s3_wire::sites::{NewSite, TargetState};

use super::{Clusters, rule, site_options};
use crate::restrictions::{ann, deny_ann, fork_bucket_from_origin, key_without_policy_rights, reads, succeed};

#[tokio::test]
async fn the_replica_of_a_fork_follows_the_denials_of_its_origin() {
    let clusters = Clusters::open().await;
    let ann = ann(&clusters.there).await;
    fork_bucket_from_origin(&clusters.here).await;
    clusters.link(rule(), Existing::Refuse).await.unwrap();
    for is_denied in [false, true, false, true] {
        if is_denied {
            deny_ann(&clusters.here, "origin").await;
        } else {
            assert!(clusters.here.delete("/origin?policy").send().await.status.is_success());
        }
        assert_eq!(clusters.round().await, TargetState::Proven);
        assert_eq!(reads(&clusters.there, &ann, "bucket").await, [if is_denied { 403 } else { 200 }, 200]);
    }
    clusters.network.peer("bucket").promote_with_settings().await.unwrap();
    assert_eq!(reads(&clusters.there, &ann, "bucket").await, [403, 200]);
}

#[tokio::test]
async fn a_site_key_that_may_set_no_policy_adds_the_denials_of_an_origin_unless_they_stop_it() {
    let clusters = Clusters::open().await;
    let ann = ann(&clusters.there).await;
    let key = key_without_policy_rights(&clusters.there).await;
    let (name, options) = ("limited".to_owned(), site_options());
    let site = NewSite { name: name.clone(), access_key: key.entry.id, secret_key: key.secret_key, options };
    Box::pin(clusters.sites().add(site)).await.unwrap();
    fork_bucket_from_origin(&clusters.here).await;
    clusters.link(ReplicationRule { site: name, ..rule() }, Existing::Refuse).await.unwrap();
    assert_eq!(clusters.round().await, TargetState::Proven);
    deny_ann(&clusters.here, "origin").await;
    assert_eq!(clusters.round().await, TargetState::Proven);
    assert_eq!(reads(&clusters.there, &ann, "bucket").await, [403, 200]);

    let fence = r#"{"Statement":{"Effect":"Deny","Principal":"*","Action":"s3:*","Resource":"arn:aws:s3:::origin"}}"#;
    assert!(clusters.here.put("/origin?policy").body(fence).send().await.status.is_success());
    for body in ["1", "2"] {
        clusters.here.store("later", body).await;
        assert_eq!(clusters.round().await, TargetState::Proven);
    }
    assert_eq!(reads(&clusters.there, &ann, "bucket").await, [403, 200]);
}

#[tokio::test]
async fn the_empty_partner_of_a_fork_starts_with_the_denials_of_its_origin() {
    let clusters = Clusters::open().await;
    let ann = ann(&clusters.there).await;
    fork_bucket_from_origin(&clusters.here).await;
    deny_ann(&clusters.here, "origin").await;
    clusters.pair(Overwrites::LastWriterWins).await.unwrap();
    clusters.run_round().await;
    assert_eq!(reads(&clusters.there, &ann, "bucket").await, [403, 200]);
}

#[tokio::test]
async fn a_fork_that_is_overwritten_by_another_keeps_its_own_origins_and_follows_the_new_ones() {
    let clusters = Clusters::open().await;
    let (here, there) = (&clusters.here, &clusters.there);
    let ann = ann(there).await;
    fork_bucket_from_origin(here).await;
    for call in [
        there.delete("/bucket"),
        there.put("/local"),
        there.put("/local/salaries/a"),
        there.put("/local/menu"),
        there.post("/local?stonecrop-fork&to=bucket"),
        there.put("/bucket--at-early"),
    ] {
        succeed(call).await;
    }
    clusters.link(rule(), Existing::Overwrite).await.unwrap();
    assert_eq!(clusters.round().await, TargetState::Proven);
    deny_ann(there, "local").await;
    assert_eq!(reads(there, &ann, "bucket--at-early").await, [403, 200]);

    succeed(there.delete("/local?policy")).await;
    assert_eq!(reads(there, &ann, "bucket").await, [200, 200]);
    deny_ann(here, "origin").await;
    assert_eq!(clusters.round().await, TargetState::Proven);
    assert_eq!(reads(there, &ann, "bucket").await, [403, 200]);
    succeed(here.delete("/origin?policy")).await;
    assert_eq!(clusters.round().await, TargetState::Proven);
    assert_eq!(reads(there, &ann, "bucket").await, [200, 200]);
}
