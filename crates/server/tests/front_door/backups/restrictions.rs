//! Tests that a backup and its restore give nobody more access than the bucket does.

use backup::{Restored, Target};
use replication_wire::protocol::LifecycleRules;
use s3_client::{Endpoint, Service};
use serde_json::json;

use super::{Backups, incremental};
use crate::door::{Door, HOST};
use crate::network::{Network, REGION};
use crate::restrictions::{
    ann, deny_ann, document, for_principal, fork_bucket_from_origin, key_of_user, reads, statement,
    store_for_other_account, succeed, user, with_salaries,
};

const OWNER_ENFORCED: &str =
    "<OwnershipControls><Rule><ObjectOwnership>BucketOwnerEnforced</ObjectOwnership></Rule></OwnershipControls>";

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
    store_for_other_account(door).await;
    door.store("ours", "own").await;
    let failures = Box::pin(backups.repository.run(&service, &incremental())).await.unwrap().failures;
    assert!(failures.count == 1 && format!("{failures:?}").contains("theirs"), "{failures:?}");
    assert!(matches!(backups.restore(&backups.run().await, "copy").await, Ok(Restored::Verified)));
    succeed(door.put("/copy?ownershipControls").body(OWNER_ENFORCED)).await;
    assert_eq!(door.versions("copy").await.len(), 3);
}

#[tokio::test]
async fn a_copy_withholds_the_private_objects_of_another_account_and_grants_nothing() {
    let backups = Backups::open(1).await;
    let (door, ann) = (&backups.door, ann(&backups.door).await);
    store_for_other_account(door).await;
    succeed(door.put("/bucket/theirs").header("x-amz-acl", "authenticated-read").body("private").by_other()).await;
    let statuses = async |bucket: &str| {
        let read = async |key| door.get(&format!("/{bucket}/{key}")).by_session(&ann).send().await.status.as_u16();
        [read("theirs").await, read("given").await]
    };
    assert!(matches!(backups.restore(&backups.run().await, "copy").await, Ok(Restored::Verified)));
    succeed(door.delete("/copy?publicAccessBlock")).await;
    assert_eq!(statuses("copy").await, [403, 200]);

    succeed(door.put("/bucket?acl").header("x-amz-acl", "private")).await;
    succeed(door.put("/bucket?ownershipControls").body(OWNER_ENFORCED)).await;
    backups.restore(&backups.run().await, "taken").await.unwrap();
    assert_eq!(statuses("taken").await, [200, 200]);
}

#[tokio::test]
async fn a_copy_has_the_tags_that_policies_use_or_is_refused() {
    let backups = Backups::of(with_salaries().await, 1).await;
    let (door, mut denial) = (&backups.door, statement("Deny", "s3:GetObject", "*"));
    denial["Condition"] = json!({ "StringEquals": { "aws:ResourceTag/class": "secret" } });
    let ann = user(door, "ann", &[statement("Allow", "s3:*", "*"), denial]).await;
    let tags = |class| format!("<Tagging><TagSet><Tag><Key>class</Key><Value>{class}</Value></Tag></TagSet></Tagging>");
    succeed(door.put("/bucket?tagging").body(tags("secret"))).await;
    let earlier = backups.run().await;
    succeed(door.put("/bucket?abac").body("<AbacStatus><Status>Enabled</Status></AbacStatus>")).await;
    let later = backups.run().await;
    backups.restore(&earlier, "current").await.unwrap();
    succeed(door.post("/bucket?stonecrop-remove")).await;
    backups.restore(&later, "saved").await.unwrap();
    assert_eq!([reads(door, &ann, "current").await, reads(door, &ann, "saved").await], [[403, 403]; 2]);

    succeed(door.put("/tagged")).await;
    succeed(door.put("/tagged?tagging").body(tags("open"))).await;
    assert!(matches!(backups.restore(&later, "tagged").await, Err(backup::Error::Unrestricted(_))));
    assert!(door.versions("tagged").await.is_empty());
}
