//! Tests that forks, snapshots, restores and new identities give nobody more access than a bucket does now.

use std::collections::BTreeMap;
use std::time::Duration;

use env::Env;
use iam::Account;
use identity::{
    Directory, Error, HolderKind, Identities, KeyHolder, NewAccessKey, NewRole, SessionRequest, SessionSubject,
    TemporaryCredential,
};
use replication_wire::protocol::SnapshotPin;
use serde_json::{Value, json};
use store::snapshot::Origins;

use crate::door::{Call, Door};

fn account() -> String {
    Account::root().account_id().to_owned()
}

fn arn(name: &str) -> String {
    format!("arn:aws:iam::{}:{name}", account())
}

pub fn document(statements: &[Value]) -> String {
    json!({ "Version": "2012-10-17", "Statement": statements }).to_string()
}

pub fn statement(effect: &str, action: &str, resource: &str) -> Value {
    json!({ "Effect": effect, "Action": action, "Resource": format!("arn:aws:s3:::{resource}") })
}

pub fn for_principal(name: &str, mut statement: Value) -> Value {
    statement["Principal"] = json!({ "AWS": name });
    statement
}

async fn status(call: Call<'_>) -> u16 {
    call.send().await.status.as_u16()
}

pub async fn succeed(call: Call<'_>) {
    let response = call.send().await;
    assert!(response.status.is_success(), "{}", response.text());
}

async fn create_user(door: &Door, name: &str) -> identity::Result<()> {
    door.identities.users().create(account(), name.to_owned(), "/".to_owned(), BTreeMap::new(), None).await.map(drop)
}

/// Creates a user with a policy, and returns a session of that user.
pub async fn user(door: &Door, name: &str, statements: &[Value]) -> TemporaryCredential {
    let directory = &door.identities;
    create_user(door, name).await.unwrap();
    let holder = (HolderKind::User, name.to_owned());
    directory.policies().put_inline(account(), holder, "own".to_owned(), document(statements)).await.unwrap();
    let holder = KeyHolder { account: account(), user: Some(name.to_owned()) };
    let key = directory.users().create_access_key(holder, None).await.unwrap().entry.id;
    let known = directory.find(&key, None).await.unwrap().known;
    let subject = SessionSubject::Own { account: account(), user: Some(name.to_owned()), has_key_policy: false };
    directory.begin_session(SessionRequest::derived(&known, subject, Duration::from_secs(900))).await.unwrap()
}

pub async fn with_salaries() -> Door {
    let door = Door::open().await;
    door.store("salaries/a", "secret").await;
    door.store("menu", "open").await;
    door
}

/// Returns the statuses of reading the secret object and the open one.
pub async fn reads(door: &Door, session: &TemporaryCredential, bucket: &str) -> [u16; 2] {
    let read = async |key| status(door.get(&format!("/{bucket}/{key}")).by_session(session)).await;
    [read("salaries/a").await, read("menu").await]
}

#[tokio::test]
async fn the_denials_of_a_bucket_policy_follow_into_forks_of_forks() {
    let door = with_salaries().await;
    let ann = user(&door, "ann", &[statement("Allow", "s3:*", "*")]).await;
    succeed(door.put("/bucket--at-early")).await;
    let all_but = json!({ "Effect": "Deny", "Action": "s3:GetObject", "NotResource": "arn:aws:s3:::bucket/menu" });
    let denials = ["bucket/salaries/*", "buck*/a", "ESCAPED"].map(|name| statement("Deny", "s3:GetObject", name));
    for (number, denial) in denials.into_iter().chain([all_but]).enumerate() {
        let public = for_principal("*", statement("Allow", "s3:GetObject", "bucket/menu"));
        let policy = document(&[for_principal(&arn("user/ann"), denial), public]);
        succeed(door.put("/bucket?policy").body(policy.replace("ESCAPED", r"\u0062ucket\/salaries/*"))).await;
        succeed(door.post(&format!("/bucket--at-early?stonecrop-fork&to=fork-{number}"))).await;
        succeed(door.post(&format!("/fork-{number}?stonecrop-fork&to=second-{number}"))).await;
        for fork in [format!("fork-{number}"), format!("second-{number}")] {
            assert_eq!(reads(&door, &ann, &fork).await, [403, 200], "{policy}");
            assert_eq!(status(door.get(&format!("/{fork}/menu")).anonymously()).await, 403);
        }
    }
    succeed(door.delete("/bucket?policy")).await;
    assert_eq!(reads(&door, &ann, "fork-0").await, [403, 200]);
    succeed(door.delete("/fork-0?policy")).await;
    assert_eq!(reads(&door, &ann, "fork-0").await, [200, 200]);
}

#[tokio::test]
async fn a_later_denial_of_the_origin_reaches_its_forks_until_their_own_policy_allows() {
    let door = with_salaries().await;
    let ann = user(&door, "ann", &[statement("Allow", "*", "*")]).await;
    succeed(door.put("/bucket/salaries/a").header("x-amz-tagging", "class=secret")).await;
    succeed(door.post("/bucket?stonecrop-fork&to=first")).await;
    succeed(door.post("/first?stonecrop-fork&to=second")).await;
    let mut by_tag = statement("Deny", "s3:GetObject", "bucket/*");
    by_tag["Condition"] = json!({ "StringEquals": { "s3:ExistingObjectTag/class": "secret" } });
    let of_ann = |statement| document(&[for_principal(&arn("user/ann"), statement)]);
    let by_name = of_ann(statement("Deny", "s3:*", "bucket/salaries/*"));
    for policy in [of_ann(by_tag), by_name.clone()] {
        succeed(door.put("/bucket?policy").body(policy.clone())).await;
        for fork in ["first", "second", "second--at-forked"] {
            assert_eq!(reads(&door, &ann, fork).await, [403, 200], "{fork}: {policy}");
        }
        let copy = door.put("/second/mine").header("x-amz-copy-source", "second/salaries/a");
        let rename = door.put("/second/mine?renameObject").header("x-amz-rename-source", "second/salaries/a");
        for call in [copy, rename, door.post("/second?stonecrop-fork&to=third")] {
            assert_eq!(status(call.by_session(&ann)).await, 403, "{policy}");
        }
    }
    succeed(door.put("/second/salaries/b").by_session(&ann)).await;
    succeed(door.put("/first?policy").body(of_ann(statement("Allow", "s3:GetObject*", "first/*")))).await;
    assert_eq!(reads(&door, &ann, "first").await, [200, 200]);
    assert_eq!(reads(&door, &ann, "second").await, [403, 200]);

    // The deletion of the origin changes nothing, and another bucket of the same name is not the origin.
    succeed(door.post("/bucket?stonecrop-remove")).await;
    succeed(door.put("/bucket")).await;
    succeed(door.put("/bucket?policy").body(of_ann(statement("Deny", "s3:*", "bucket/*")))).await;
    assert_eq!(reads(&door, &ann, "first").await, [200, 200]);
    assert_eq!(reads(&door, &ann, "second").await, [403, 200]);
    succeed(door.post("/first?stonecrop-fork&to=third").by_session(&ann)).await;
}

/// Gives `bucket` a policy that denies Ann the secret object.
pub async fn deny_ann(door: &Door, bucket: &str) {
    let denial = for_principal(&arn("user/ann"), statement("Deny", "s3:GetObject", &format!("{bucket}/salaries/*")));
    succeed(door.put(&format!("/{bucket}?policy")).body(document(&[denial]))).await;
}

pub async fn ann(door: &Door) -> TemporaryCredential {
    user(door, "ann", &[statement("Allow", "s3:*", "*")]).await
}

/// Returns the key of a new user who may do everything except set a bucket policy.
pub async fn key_without_policy_rights(door: &Door) -> NewAccessKey {
    key_of_user(door, &[statement("Allow", "*", "*"), statement("Deny", "s3:PutBucketPolicy", "*")]).await
}

/// Returns the key of a new user with a policy.
pub async fn key_of_user(door: &Door, statements: &[Value]) -> NewAccessKey {
    user(door, "site", statements).await;
    let holder = KeyHolder { account: account(), user: Some("site".to_owned()) };
    door.identities.users().create_access_key(holder, None).await.unwrap()
}

/// Lets another account write to `bucket`: the private object `theirs`, and `given`, which the owner may read.
pub async fn store_for_other_account(door: &Door) {
    let grant = format!("id=\"{}\"", door.other_account().canonical_id());
    succeed(door.put("/bucket?acl").header("x-amz-grant-write", &grant)).await;
    succeed(door.put("/bucket/theirs").body("private").by_other()).await;
    succeed(door.put("/bucket/given").header("x-amz-acl", "bucket-owner-read").body("shared").by_other()).await;
}

/// Makes `bucket` a fork of `origin`, which has the secret object and the open one.
pub async fn fork_bucket_from_origin(door: &Door) {
    for call in [
        door.delete("/bucket"),
        door.put("/origin"),
        door.put("/origin/salaries/a"),
        door.put("/origin/menu"),
        door.post("/origin?stonecrop-fork&to=bucket"),
    ] {
        succeed(call).await;
    }
}

#[tokio::test]
async fn the_denials_of_a_deleted_origin_survive_a_recovery_and_the_reuse_of_its_name() {
    let door = with_salaries().await;
    let ann = ann(&door).await;
    succeed(door.post("/bucket?stonecrop-fork&to=first")).await;
    succeed(door.post("/bucket?stonecrop-fork&to=gone")).await;
    succeed(door.put("/gone--at-last")).await;
    deny_ann(&door, "bucket").await;
    // A deletion that fails leaves the origin in control.
    assert_eq!(status(door.delete("/bucket")).await, 409);
    succeed(door.delete("/bucket?policy")).await;
    assert_eq!(reads(&door, &ann, "first").await, [200, 200]);

    deny_ann(&door, "bucket").await;
    let gone = format!("deleted_gone_{}--at-last", door.store.buckets().find("gone").await.unwrap().id.0);
    succeed(door.post("/gone?stonecrop-remove")).await;
    succeed(door.post("/bucket?stonecrop-remove")).await;
    succeed(door.post("/first?stonecrop-fork&to=bucket")).await;
    succeed(door.post(&format!("/{gone}?stonecrop-fork&to=gone"))).await;
    for bucket in ["first", "bucket", "gone"] {
        assert_eq!(reads(&door, &ann, bucket).await, [403, 200], "{bucket}");
    }
}

#[tokio::test]
async fn a_deleted_fork_gets_the_last_denials_of_an_origin_that_is_deleted_later() {
    let door = with_salaries().await;
    let ann = ann(&door).await;
    succeed(door.post("/bucket?stonecrop-fork&to=gone")).await;
    succeed(door.put("/gone--at-last")).await;
    let gone = format!("deleted_gone_{}--at-last", door.store.buckets().find("gone").await.unwrap().id.0);
    succeed(door.post("/gone?stonecrop-remove")).await;
    deny_ann(&door, "bucket").await;
    succeed(door.post("/bucket?stonecrop-remove")).await;
    succeed(door.post(&format!("/{gone}?stonecrop-fork&to=gone"))).await;
    assert_eq!(reads(&door, &ann, "gone").await, [403, 200]);
}

#[tokio::test]
async fn a_denial_that_races_the_deletion_of_an_origin_reaches_its_forks() {
    let door = with_salaries().await;
    let ann = ann(&door).await;
    succeed(door.post("/bucket?stonecrop-fork&to=fork")).await;
    let origin = door.store.buckets().find("bucket").await.unwrap();
    let removal = async |origin| {
        deny_ann(&door, "bucket").await;
        door.store.buckets().remove(&origin).await
    };
    let removed = door.store.snapshots().with_cleanup(&origin, removal).await;
    assert!(matches!(removed, Err(store::Error::ConcurrentChange)), "{removed:?}");
    succeed(door.post("/bucket?stonecrop-remove")).await;
    assert_eq!(reads(&door, &ann, "fork").await, [403, 200]);
}

#[tokio::test]
async fn forks_without_a_record_of_their_origins_get_the_denials_of_their_ancestors() {
    for denied in ["bucket", "first"] {
        let door = with_salaries().await;
        let ann = ann(&door).await;
        for (from, to) in [("bucket", "sibling"), ("bucket", "first"), ("first", "second")] {
            succeed(door.post(&format!("/{from}?stonecrop-fork&to={to}"))).await;
            let fork = door.store.buckets().find(to).await.unwrap();
            door.store.buckets().set_configuration(&fork, Origins::KIND, None).await.unwrap();
        }
        deny_ann(&door, "sibling").await;
        assert_eq!(reads(&door, &ann, "second").await, [200, 200]);
        deny_ann(&door, denied).await;
        assert_eq!(reads(&door, &ann, "second").await, [403, 200], "{denied}");
        succeed(door.post(&format!("/{denied}?stonecrop-remove"))).await;
        assert_eq!(reads(&door, &ann, "second").await, [403, 200], "{denied}");
    }
}

fn tagging(name: &str, value: &str) -> String {
    format!("<Tagging><TagSet><Tag><Key>{name}</Key><Value>{value}</Value></Tag></TagSet></Tagging>")
}

fn if_class(effect: &str, resource: &str, value: &str) -> Value {
    let mut statement = statement(effect, "s3:GetObject", resource);
    statement["Condition"] = json!({ "StringEquals": { "s3:ExistingObjectTag/class": value } });
    statement
}

#[tokio::test]
async fn a_fork_is_read_by_the_tags_of_its_origin_until_it_sets_its_own() {
    let door = with_salaries().await;
    let ann = user(&door, "ann", &[statement("Allow", "s3:*", "*"), if_class("Deny", "*", "secret")]).await;
    succeed(door.put("/bucket--at-early")).await;
    succeed(door.post("/bucket?stonecrop-fork&to=before")).await;
    succeed(door.put("/before--at-now")).await;
    succeed(door.put("/bucket/salaries/a?tagging").body(tagging("class", "secret"))).await;
    succeed(door.post("/bucket--at-early?stonecrop-fork&to=after")).await;
    succeed(door.put("/before/salaries/a?tagging").body(tagging("colour", "red"))).await;
    for fork in ["before", "before--at-now", "after"] {
        assert_eq!(reads(&door, &ann, fork).await, [403, 200], "{fork}");
    }
    succeed(door.put("/after/salaries/a?tagging").body(tagging("class", "open"))).await;
    assert_eq!(reads(&door, &ann, "after").await, [200, 200]);
}

#[tokio::test]
async fn a_restore_brings_back_no_tag_that_a_policy_depends_on() {
    for (is_of_bucket, is_versioned) in [(true, false), (false, false), (false, true)] {
        let door = Door::open().await;
        if is_versioned {
            door.enable_versioning().await;
        }
        let own = if is_of_bucket { statement("Allow", "s3:ListBucket", "*") } else { if_class("Allow", "*", "open") };
        let ann = user(&door, "ann", &[own]).await;
        if is_of_bucket {
            let grant = for_principal(&arn("user/ann"), if_class("Allow", "bucket/*", "open"));
            succeed(door.put("/bucket?policy").body(document(&[grant]))).await;
        }
        for (key, tags) in [("salaries/a", "class=open"), ("menu", "class=open"), ("other", "colour=red")] {
            succeed(door.put(&format!("/bucket/{key}")).header("x-amz-tagging", tags).body("old")).await;
        }
        succeed(door.put("/bucket--at-early")).await;
        succeed(door.delete("/bucket/salaries/a?tagging")).await;
        succeed(door.put("/bucket/other?tagging").body(tagging("colour", "blue"))).await;
        door.store("menu", "new").await;
        if is_versioned {
            door.store("salaries/a", "new").await;
        }
        let page = door.post("/bucket?stonecrop-restore&to=early&undo=undo").send().await;
        assert_eq!(page.text().matches("\"skipped\"").count(), 1, "{}", page.text());
        assert_eq!(reads(&door, &ann, "bucket").await, [403, 200]);
        assert_eq!(door.get("/bucket/other?tagging").send().await.element("Value"), Some("red"));
    }
}

#[tokio::test]
async fn a_restore_ignores_the_tag_conditions_for_other_buckets() {
    for (resource, is_skipped) in [("bucket/m*", true), ("b?cket/*", true), ("bucket-2/*", false), ("other*", false)] {
        let door = with_salaries().await;
        user(&door, "ann", &[if_class("Deny", resource, "secret")]).await;
        succeed(door.put("/bucket--at-early")).await;
        succeed(door.put("/bucket/menu?tagging").body(tagging("class", "secret"))).await;
        succeed(door.post("/bucket?stonecrop-restore&to=early&undo=undo")).await;
        assert_eq!(door.get("/bucket/menu?tagging").send().await.element("Value").is_some(), is_skipped, "{resource}");
    }
}

#[tokio::test]
async fn identity_policies_withhold_a_fork_by_the_name_of_its_origin() {
    let door = with_salaries().await;
    succeed(door.post("/bucket?stonecrop-fork&to=first")).await;
    succeed(door.post("/first?stonecrop-fork&to=second")).await;
    succeed(door.post("/first?stonecrop-remove")).await;
    let ann = user(&door, "ann", &[statement("Allow", "*", "*"), statement("Deny", "s3:*", "bucket/salaries/*")]).await;
    for bucket in ["second", "second--at-forked"] {
        assert_eq!(reads(&door, &ann, bucket).await, [403, 200], "{bucket}");
    }
    let rename = door.put("/second/mine?renameObject").header("x-amz-rename-source", "second/salaries/a");
    assert_eq!(status(rename.by_session(&ann)).await, 403);
    assert_eq!(status(door.post("/second?stonecrop-fork&to=third").by_session(&ann)).await, 403);
    succeed(door.put("/second/salaries/b").by_session(&ann)).await;
}

#[tokio::test]
async fn a_fork_keeps_the_block_and_the_tags_that_restrict_its_origin() {
    let door = with_salaries().await;
    let mut denial = statement("Deny", "s3:GetObject", "*");
    denial["Condition"] = json!({ "StringEquals": { "aws:ResourceTag/class": "secret" } });
    let ann = user(&door, "ann", &[statement("Allow", "s3:*", "*"), denial]).await;
    for (query, body) in [
        ("tagging", "<Tagging><TagSet><Tag><Key>class</Key><Value>secret</Value></Tag></TagSet></Tagging>"),
        ("abac", "<AbacStatus><Status>Enabled</Status></AbacStatus>"),
        (
            "publicAccessBlock",
            "<PublicAccessBlockConfiguration><BlockPublicPolicy>true</BlockPublicPolicy></PublicAccessBlockConfiguration>",
        ),
    ] {
        succeed(door.put(&format!("/bucket?{query}")).body(body)).await;
    }
    succeed(door.post("/bucket?stonecrop-fork&to=fork")).await;
    assert_eq!(reads(&door, &ann, "fork").await, [403, 403]);
    let block = door.get("/fork?publicAccessBlock").send().await;
    assert_eq!(["BlockPublicPolicy", "IgnorePublicAcls"].map(|name| block.element(name)), [Some("true"); 2]);
}

#[tokio::test]
async fn a_later_tag_of_the_origin_withholds_its_forks_also_after_its_deletion() {
    let mut denial = statement("Deny", "s3:GetObject", "*/salaries/*");
    denial["Condition"] = json!({ "StringEquals": { "aws:ResourceTag/class": "secret" } });
    for is_in_bucket_policy in [false, true] {
        let door = with_salaries().await;
        let own = [statement("Allow", "s3:*", "*"), denial.clone()];
        let ann = user(&door, "ann", if is_in_bucket_policy { &own[..1] } else { &own }).await;
        succeed(door.post("/bucket?stonecrop-fork&to=fork")).await;
        if is_in_bucket_policy {
            let mut denial = for_principal(&arn("user/ann"), denial.clone());
            denial["Resource"] = json!("arn:aws:s3:::bucket/salaries/*");
            succeed(door.put("/bucket?policy").body(document(&[denial]))).await;
        }
        succeed(door.put("/bucket?tagging").body(tagging("class", "secret"))).await;
        assert_eq!(reads(&door, &ann, "fork").await, [200, 200], "tags decide only with ABAC");
        succeed(door.put("/bucket?abac").body("<AbacStatus><Status>Enabled</Status></AbacStatus>")).await;
        assert_eq!(reads(&door, &ann, "fork").await, [403, 200]);
        succeed(door.put("/fork/salaries/new").body("own").by_session(&ann)).await;

        succeed(door.post("/bucket?stonecrop-remove")).await;
        succeed(door.post("/fork?stonecrop-fork&to=second")).await;
        for fork in ["fork", "second"] {
            assert_eq!(reads(&door, &ann, fork).await, [403, 200], "{fork}");
        }
    }
}

#[tokio::test]
async fn a_deleted_and_a_recovered_bucket_keep_their_denials_but_lock_out_no_root_user() {
    let door = with_salaries().await;
    let ann = user(&door, "ann", &[statement("Allow", "*", "*")]).await;
    succeed(door.put("/bucket--at-last")).await;
    let denial = for_principal("*", statement("Deny", "s3:GetObject", "bucket/salaries/*"));
    succeed(door.put("/bucket?policy").body(document(&[denial]))).await;
    let deleted = format!("deleted_bucket_{}--at-last", door.store.buckets().find("bucket").await.unwrap().id.0);
    succeed(door.post("/bucket?stonecrop-remove")).await;
    assert_eq!(reads(&door, &ann, &deleted).await, [403, 200]);
    let recover = || door.post(&format!("/{deleted}?stonecrop-fork&to=bucket"));
    assert_eq!(status(recover().by_session(&ann)).await, 403);
    succeed(recover()).await;
    assert_eq!(reads(&door, &ann, "bucket").await, [403, 200]);
}

#[tokio::test]
async fn implicit_snapshots_open_only_to_those_who_may_copy_the_past() {
    let door = with_salaries().await;
    let (bucket, pin) = (door.store.buckets().find("bucket").await.unwrap(), SnapshotPin { holder: 1, tag: 2 });
    door.store.records().pin(&bucket, pin, 60_000).await.unwrap();
    succeed(door.put("/bucket--at-manual")).await;
    succeed(door.post("/bucket?stonecrop-fork&to=fork")).await;
    door.store("later", "later").await;
    succeed(door.post("/bucket?stonecrop-restore&to=manual&undo=undo")).await;
    let all = statement("Allow", "s3:*", "*");
    let guest = user(&door, "guest", std::slice::from_ref(&all)).await;
    let restorer = user(&door, "restorer", &[all, statement("Allow", "stonecrop:RestoreBucket", "bucket")]).await;
    let pinned = format!("bucket--at-{}", pin.name());
    for snapshot in ["bucket--at-manual", pinned.as_str(), "bucket--at-undo", "fork--at-forked"] {
        let of_guest = if snapshot.ends_with("manual") { 200 } else { 403 };
        for (session, expected) in [(&guest, of_guest), (&restorer, 200)] {
            let calls = [
                door.get(&format!("/{snapshot}/menu")),
                door.get(&format!("/{snapshot}?list-type=2")),
                door.get(&format!("/{snapshot}?versions")),
                door.get(&format!("/bucket?stonecrop-diff&from={snapshot}")),
                door.put("/bucket/copy").header("x-amz-copy-source", &format!("{snapshot}/menu")),
            ];
            for (number, call) in calls.into_iter().enumerate() {
                assert_eq!(status(call.by_session(session)).await, expected, "{snapshot}, call {number}");
            }
        }
    }
}

#[tokio::test]
async fn no_snapshot_fork_or_restore_opens_the_objects_of_another_account() {
    let door = Door::open().await;
    let grant = format!("id=\"{}\"", door.other_account().canonical_id());
    succeed(door.put("/bucket?acl").header("x-amz-grant-write", &grant)).await;
    succeed(door.put("/bucket/theirs").by_other()).await;
    succeed(door.put("/bucket/given").header("x-amz-acl", "bucket-owner-full-control").by_other()).await;
    succeed(door.put("/bucket--at-now")).await;
    succeed(door.post("/bucket?stonecrop-fork&to=first")).await;
    succeed(door.post("/first?stonecrop-fork&to=second")).await;
    for bucket in ["bucket", "bucket--at-now", "first", "second", "second--at-forked"] {
        assert_eq!(status(door.get(&format!("/{bucket}/theirs"))).await, 403, "{bucket}");
        assert_eq!(status(door.get(&format!("/{bucket}/given"))).await, 200, "{bucket}");
    }
    assert_eq!(status(door.put("/first/mine").header("x-amz-copy-source", "first/theirs")).await, 403);
    assert_eq!(status(door.get("/first/theirs").by_other()).await, 403);

    succeed(door.put("/bucket/later").by_other()).await;
    succeed(door.put("/bucket/ours")).await;
    succeed(door.post("/bucket?stonecrop-fork&to=sibling")).await;
    succeed(door.post("/first?stonecrop-merge&from=sibling&undo=undo")).await;
    assert_eq!([status(door.get("/first/later")).await, status(door.get("/first/ours")).await], [404, 200]);

    for (key, expected) in [("theirs", 404), ("given", 200)] {
        succeed(door.delete(&format!("/bucket/{key}"))).await;
        succeed(door.post(&format!("/bucket?stonecrop-restore&to=now&key={key}&undo={key}"))).await;
        assert_eq!(status(door.get(&format!("/bucket/{key}"))).await, expected, "{key}");
    }
    let rule = "<Rule><ObjectOwnership>BucketOwnerEnforced</ObjectOwnership></Rule>";
    succeed(door.put("/bucket?acl").header("x-amz-acl", "private")).await;
    succeed(door.put("/bucket?ownershipControls").body(format!("<OwnershipControls>{rule}</OwnershipControls>"))).await;
    succeed(door.post("/bucket?stonecrop-restore&to=now&key=theirs&undo=again")).await;
    for bucket in ["bucket", "second"] {
        succeed(door.get(&format!("/{bucket}/theirs"))).await;
    }
}

#[tokio::test]
async fn a_restore_brings_back_no_withdrawn_acl() {
    for is_public in [true, false] {
        let door = Door::open().await;
        let grant = format!("id=\"{}\"", door.other_account().canonical_id());
        let (header, value) = if is_public { ("x-amz-acl", "public-read") } else { ("x-amz-grant-read", &*grant) };
        if is_public {
            succeed(door.delete("/bucket?publicAccessBlock")).await;
        }
        succeed(door.put("/bucket/key").header(header, value).body("old")).await;
        assert_eq!(status(door.get("/bucket/key").by_other()).await, 200);
        succeed(door.put("/bucket--at-shared")).await;
        door.store("key", "new").await;
        succeed(door.post("/bucket?stonecrop-restore&to=shared&undo=undo")).await;
        assert_eq!(door.get("/bucket/key").send().await.text(), "old");
        assert_eq!(status(door.get("/bucket/key").by_other()).await, 403);
    }
}

#[tokio::test]
async fn a_name_is_refused_while_a_policy_favours_its_former_holder() {
    let door = Door::open().await;
    let (users, roles) = (door.identities.users(), door.identities.roles());
    let is_refused = |outcome: identity::Result<()>| matches!(outcome, Err(Error::InvalidInput(_)));
    let role = async |name: &str, trusted: &str| {
        let trust = document(&[for_principal(trusted, json!({ "Effect": "Allow", "Action": "sts:AssumeRole" }))]);
        let role = NewRole { name: name.to_owned(), path: "/team/".to_owned(), trust, ..NewRole::default() };
        roles.create(account(), role).await.map(drop)
    };
    let [allow, deny] = ["Allow", "Deny"].map(|effect| statement(effect, "s3:GetObject", "bucket/*"));
    let mut all_but = deny.clone();
    all_but["NotPrincipal"] = json!({ "AWS": arn("user/exempt") });
    let session = format!("arn:aws:sts::{}:assumed-role/backup/nightly", account());
    let statements = [
        for_principal(&arn("user/alex"), allow.clone()),
        for_principal(&session, allow),
        for_principal(&arn("user/denied"), deny),
        all_but,
    ];
    succeed(door.put("/bucket?policy").body(document(&statements))).await;
    role("admin", &arn("user/trusted")).await.unwrap();
    // The first holder of a name may come after the policies.
    for name in ["alex", "exempt", "trusted", "denied"] {
        create_user(&door, name).await.unwrap();
        users.delete(account(), name.to_owned()).await.unwrap();
        assert_eq!(is_refused(create_user(&door, name).await), name != "denied", "{name}");
    }
    role("backup", "*").await.unwrap();
    roles.delete(account(), "backup".to_owned()).await.unwrap();
    assert!(is_refused(role("backup", "*").await));
    create_user(&door, "Alex").await.unwrap();
    assert!(is_refused(users.update(account(), "Alex".to_owned(), Some("alex".to_owned()), None).await));
    succeed(door.delete("/bucket?policy")).await;
    create_user(&door, "exempt").await.unwrap();
}

async fn grant_to_alex(door: &Door) {
    let grant = for_principal(&arn("user/alex"), statement("Allow", "s3:GetObject", "bucket/*"));
    succeed(door.put("/bucket?policy").body(document(&[grant]))).await;
}

#[tokio::test]
async fn a_renamed_user_can_return_and_a_new_bucket_can_anticipate_a_used_name() {
    let door = Door::open().await;
    let users = door.identities.users();
    let rename = async |from: &str, to: &str| users.update(account(), from.to_owned(), Some(to.to_owned()), None).await;
    for _round in 0..2 {
        grant_to_alex(&door).await;
        create_user(&door, "alex").await.unwrap();
        rename("alex", "bob").await.unwrap();
        assert!(create_user(&door, "alex").await.is_err());
        rename("bob", "alex").await.unwrap();
        users.delete(account(), "alex".to_owned()).await.unwrap();
        succeed(door.delete("/bucket")).await;
        succeed(door.put("/bucket")).await;
    }
}

#[tokio::test]
async fn a_start_during_the_upgrade_counts_unheld_names_as_deleted() {
    for (level, is_available) in [(8, false), (9, true)] {
        let door = Door::open_with(Env::real(), |config| config.meta.highest_level = level).await;
        grant_to_alex(&door).await;
        let root = door.identities.root().credential.clone();
        Directory::open(door.env.clone(), door.cluster.consensus(), root, None).await.unwrap();
        assert_eq!(create_user(&door, "alex").await.is_ok(), is_available, "level {level}");
    }
}

#[tokio::test]
async fn a_site_withholds_the_successor_of_a_user_whom_its_policy_favours() {
    for sees_deletion in [true, false] {
        let (source, site) = (Door::open().await, Door::open().await);
        source.identities.accounts().delete("other".to_owned()).await.unwrap();
        let send = async || {
            let export = Identities::parse(&source.identities.export().await.unwrap().text()).unwrap();
            site.identities.receive(Some(1), export).await
        };
        let grant = for_principal(&arn("user/alex"), statement("Allow", "s3:GetObject", "bucket/*"));
        succeed(site.put("/bucket?policy").body(document(&[grant]))).await;
        create_user(&source, "alex").await.unwrap();
        send().await.unwrap();
        source.identities.users().delete(account(), "alex".to_owned()).await.unwrap();
        if sees_deletion {
            send().await.unwrap();
        }
        create_user(&source, "alex").await.unwrap();
        let holder = KeyHolder { account: account(), user: Some("alex".to_owned()) };
        let key = source.identities.users().create_access_key(holder, None).await.unwrap().entry.id;
        for _repetition in 0..2 {
            assert!(send().await.unwrap_err().to_string().contains("the policy of the bucket bucket"));
            assert!(site.identities.find(&key, None).await.is_err());
        }
        succeed(site.delete("/bucket?policy")).await;
        send().await.unwrap();
        assert!(site.identities.find(&key, None).await.is_ok());
    }
}

#[tokio::test]
async fn a_received_trust_policy_reserves_its_missing_names_for_its_source() {
    for source_id in [None, Some(1)] {
        let (source, target) = (Door::open().await, Door::open().await);
        source.identities.accounts().delete("other".to_owned()).await.unwrap();
        let send = async || target.identities.receive(source_id, source.identities.export().await.unwrap()).await;
        let assume = json!({ "Effect": "Allow", "Action": "sts:AssumeRole" });
        let trust = document(&[for_principal(&arn("user/alex"), assume)]);
        let role = NewRole { name: "admin".to_owned(), path: "/".to_owned(), trust, ..NewRole::default() };
        source.identities.roles().create(account(), role).await.unwrap();
        send().await.unwrap();
        assert!(create_user(&target, "alex").await.unwrap_err().to_string().contains("the role admin"));
        create_user(&source, "alex").await.unwrap();
        send().await.unwrap();
        assert!(matches!(create_user(&target, "alex").await, Err(Error::EntityAlreadyExists { .. })));
    }
}

#[tokio::test]
async fn the_received_trust_policy_of_a_tenant_reserves_only_its_own_names() {
    let (source, target) = (Door::open().await, Door::open().await);
    source.identities.accounts().delete("other".to_owned()).await.unwrap();
    let tenant = source.identities.accounts().create("tenant".to_owned(), None, None).await.unwrap().entry.account;
    let tenant = tenant.account_id().to_owned();
    let assume = json!({ "Effect": "Allow", "Action": "sts:AssumeRole" });
    let arns = [arn("user/alex"), format!("arn:aws:iam::{tenant}:user/alex")];
    let trust = document(&arns.map(|arn| for_principal(&arn, assume.clone())));
    let role = NewRole { name: "admin".to_owned(), path: "/".to_owned(), trust, ..NewRole::default() };
    source.identities.roles().create(tenant.clone(), role).await.unwrap();
    target.identities.receive(None, source.identities.export().await.unwrap()).await.unwrap();
    create_user(&target, "alex").await.unwrap();
    let own = target.identities.users().create(tenant, "alex".to_owned(), "/".to_owned(), BTreeMap::new(), None).await;
    assert!(own.unwrap_err().to_string().contains("the role admin"));
}
