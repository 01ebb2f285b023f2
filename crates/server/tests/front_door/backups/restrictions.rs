//! Tests that a backup and its restore give nobody more access than the bucket does.

use backup::{Restored, Target};
use replication_wire::protocol::LifecycleRules;
use s3_client::{Endpoint, Service};

use super::{Backups, incremental};
use crate::door::{Door, HOST};
use crate::network::{Network, REGION};
use crate::restrictions::{
    ann, deny_ann, document, for_principal, fork_bucket_from_origin, key_of_user, reads, statement, succeed, user,
    with_salaries,
};

/// Returns a client of a new user who may use S3, export buckets and fill empty ones.
async fn limited_service(backups: &Backups) -> Service {
    let statements =
        ["s3:*", "stonecrop:ExportBucket", "stonecrop:ReceiveReplica"].map(|it| statement("Allow", it, "*"));
    let key = key_of_user(&backups.door, &statements).await;
    let endpoint = Endpoint::new(&format!("http://{HOST}"), REGION, &key.entry.id, &key.secret_key).unwrap();
    Service::new(&backups.network.env(), endpoint)
}

#[tokio::test]
async fn a_restored_fork_keeps_the_denials_of_its_origin() {
    let (backups, new) = (Backups::open(1).await, Door::open().await);
    fork_bucket_from_origin(&backups.door).await;
    deny_ann(&backups.door, "origin").await;
    let (point, target) = (backups.run().await, Target::Original(LifecycleRules::Kept));
    backups.restore_to(&Network::to(&new), &point, "bucket", target).await.unwrap();
    assert_eq!(reads(&new, &ann(&new).await, "bucket").await, [403, 200]);
}

#[tokio::test]
async fn a_copy_has_the_saved_and_the_current_denials_until_its_policy_allows() {
    let backups = Backups::of(with_salaries().await, 1).await;
    let (door, earlier) = (&backups.door, backups.run().await);
    let ann = ann(door).await;
    let bob = user(door, "bob", &[statement("Allow", "s3:*", "*"), statement("Deny", "s3:*", "bucket/menu")]).await;
    deny_ann(door, "bucket").await;
    let later = backups.run().await;
    backups.restore(&earlier, "current").await.unwrap();
    succeed(door.post("/bucket?stonecrop-remove")).await;
    let peer = replication_client::Peer { service: limited_service(&backups).await, bucket: "saved".to_owned() };
    let restore = backups.repository.restore(("bucket", &later.buckets["bucket"]), &peer, Target::Copy, async || true);
    assert!(matches!(Box::pin(restore).await.unwrap().restored, Restored::Verified));
    for copy in ["current", "saved"] {
        assert_eq!([reads(door, &ann, copy).await, reads(door, &bob, copy).await], [[403, 200], [200, 403]], "{copy}");
    }
    let grant = for_principal(iam::Account::root().account_id(), statement("Allow", "s3:GetObject", "saved/*"));
    succeed(door.put("/saved?policy").body(document(&[grant]))).await;
    assert_eq!(reads(door, &ann, "saved").await, [200, 200]);
}

#[tokio::test]
async fn a_restored_policy_keeps_the_denials_that_the_bucket_has() {
    let backups = Backups::of(with_salaries().await, 1).await;
    let saved = for_principal("*", statement("Deny", "s3:GetObject", "bucket/menu"));
    succeed(backups.door.put("/bucket?policy").body(document(&[saved]))).await;
    let (point, new) = (backups.run().await, Door::open().await);
    let ann = ann(&new).await;
    deny_ann(&new, "bucket").await;
    backups.restore_to(&Network::to(&new), &point, "bucket", Target::Original(LifecycleRules::Kept)).await.unwrap();
    assert_eq!(reads(&new, &ann, "bucket").await, [403, 403]);
}

#[tokio::test]
async fn only_the_root_user_saves_the_private_objects_of_another_account() {
    let backups = Backups::open(1).await;
    let (door, service) = (&backups.door, limited_service(&backups).await);
    let grant = format!("id=\"{}\"", door.other_account().canonical_id());
    succeed(door.put("/bucket?acl").header("x-amz-grant-write", &grant)).await;
    succeed(door.put("/bucket/theirs").body("private").by_other()).await;
    succeed(door.put("/bucket/given").header("x-amz-acl", "bucket-owner-read").body("shared").by_other()).await;
    door.store("ours", "own").await;
    let failures = Box::pin(backups.repository.run(&service, &incremental())).await.unwrap().failures;
    assert!(failures.count == 1 && format!("{failures:?}").contains("theirs"), "{failures:?}");
    assert_eq!(backups.restored_versions(&backups.run().await).await.len(), 3);
}
