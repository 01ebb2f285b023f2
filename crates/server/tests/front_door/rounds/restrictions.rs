//! Tests that a replica gives nobody more access than its source does.

use bucket_config::ReplicationRule;
use identity::TemporaryCredential;
use replication::{Existing, Overwrites};
use s3_wire::sites::TargetState;
use serde_json::json;

use super::{Clusters, SITE, rule};
use crate::door::Door;
use crate::restrictions::{ann, document, for_principal, reads, statement, store_for_other_account, succeed};

const ABAC: &str = "<AbacStatus><Status>Enabled</Status></AbacStatus>";

impl Clusters {
    /// Returns the cluster that has the originals, and the one that gets their copies.
    fn in_direction(&self, is_sent: bool) -> (&Door, &Door) {
        if is_sent { (&self.here, &self.there) } else { (&self.there, &self.here) }
    }

    /// Starts a pair or a one-way replication, and completes its first round.
    async fn replicate(&self, is_pair: bool) {
        if is_pair {
            self.pair(Overwrites::LastWriterWins).await.unwrap();
        } else {
            self.link(rule(), Existing::Refuse).await.unwrap();
        }
        assert_eq!(self.round().await, TargetState::Proven);
    }
}

/// Returns the statuses of reading the two objects of the other account.
async fn reads_foreign(door: &Door, session: &TemporaryCredential) -> [u16; 2] {
    let read = async |key| door.get(&format!("/bucket/{key}")).by_session(session).send().await.status.as_u16();
    [read("theirs").await, read("given").await]
}

#[tokio::test]
async fn a_replica_withholds_the_private_objects_of_another_account_and_a_plain_target_gets_none() {
    for (is_plain, state, status) in [(false, TargetState::Proven, 403), (true, TargetState::Failing, 404)] {
        let clusters = Clusters::open_with(|options| options.plain = is_plain).await;
        let ann = ann(&clusters.there).await;
        clusters.link(rule(), Existing::Refuse).await.unwrap();
        clusters.run_round().await;
        store_for_other_account(&clusters.here).await;
        assert_eq!(clusters.round().await, state);
        assert_eq!(reads_foreign(&clusters.there, &ann).await, [status, 200]);
        if !is_plain {
            clusters.network.peer("bucket").promote_with_settings().await.unwrap();
            assert_eq!(reads_foreign(&clusters.there, &ann).await, [403, 200]);
        }
    }
}

#[tokio::test]
async fn a_partner_withholds_the_private_objects_of_another_account() {
    for is_sent in [true, false] {
        let clusters = Clusters::open().await;
        let (from, to) = clusters.in_direction(is_sent);
        let ann = ann(to).await;
        store_for_other_account(from).await;
        clusters.replicate(true).await;
        assert_eq!(reads_foreign(to, &ann).await, [403, 200]);
    }
}

/// Sets the canned `acl` of the shared object, as the account that owns it.
async fn share(door: &Door, acl: &str) {
    succeed(door.put("/bucket/given?acl").header("x-amz-acl", acl).by_other()).await;
}

/// Returns the statuses of anonymous reads of an own object and the shared one, under a public policy.
async fn reads_in_public(door: &Door) -> [u16; 2] {
    let public = for_principal("*", statement("Allow", "s3:GetObject", "bucket/*"));
    succeed(door.put("/bucket?policy").body(document(&[public]))).await;
    let read = async |key| door.get(&format!("/bucket/{key}")).anonymously().send().await.status.as_u16();
    [read("menu").await, read("given").await]
}

#[tokio::test]
async fn the_copy_of_a_shared_object_follows_its_acl_and_is_no_more_public_than_the_original() {
    for (is_pair, is_sent) in [(false, true), (true, true), (true, false)] {
        let clusters = Clusters::open().await;
        let (from, to) = clusters.in_direction(is_sent);
        let ann = ann(to).await;
        from.store("menu", "1").await;
        store_for_other_account(from).await;
        clusters.replicate(is_pair).await;
        for (acl, is_tagged, status) in [
            ("private", false, 403),
            ("bucket-owner-full-control", false, 200),
            ("private", true, 403),
            ("bucket-owner-read", false, 200),
        ] {
            if is_tagged {
                succeed(from.put("/bucket/given?tagging").body(tags("a", "b")).by_other()).await;
            }
            share(from, acl).await;
            let original = from.get("/bucket/given?acl").by_other().send().await.text().to_owned();
            for _ in 0..2 {
                let outcome = (clusters.round().await, reads_foreign(to, &ann).await);
                assert_eq!(outcome, (TargetState::Proven, [403, status]), "{acl}, {is_pair}, {is_sent}");
            }
            if acl == "bucket-owner-full-control" {
                let copied = to.get("/bucket/given?acl").send().await;
                assert!(copied.text().contains(from.other_account().canonical_id()), "the uploader can read the copy");
            }
            assert_eq!(from.get("/bucket/given?acl").by_other().send().await.text(), original);
        }
        if !is_pair {
            clusters.network.peer("bucket").promote_with_settings().await.unwrap();
        }
        assert_eq!([reads_in_public(from).await, reads_in_public(to).await], [[200, 403]; 2]);
    }
}

#[tokio::test]
async fn nightly_a_new_pair_of_equal_buckets_is_proven_only_after_it_has_sent_an_earlier_revocation() {
    for is_sent in [true, false] {
        let clusters = Clusters::open().await;
        let (from, to) = clusters.in_direction(is_sent);
        let ann = ann(to).await;
        store_for_other_account(from).await;
        clusters.replicate(true).await;
        for (count, (acl, status)) in
            (0..).step_by(3).zip([("private", 403), ("bucket-owner-read", 200)].iter().cycle())
        {
            Box::pin(clusters.sites().stop(&clusters.bucket().await, SITE)).await.unwrap();
            share(from, acl).await;
            clusters.pair(Overwrites::LastWriterWins).await.unwrap();
            clusters.network.cut_after(count);
            clusters.run_round().await;
            let was_cut = clusters.network.reconnect();
            if clusters.state().await != TargetState::Proven {
                assert_eq!(clusters.round().await, TargetState::Proven, "{is_sent}, cut after {count} requests");
            }
            assert_eq!(reads_foreign(to, &ann).await, [403, *status], "{is_sent}, cut after {count} requests");
            if !was_cut {
                break;
            }
        }
    }
}

#[tokio::test]
async fn an_upgrade_restricts_the_copies_that_were_made_before_it() {
    for (is_pair, is_sent) in [(false, true), (true, true), (true, false)] {
        let clusters = Clusters::at_levels(8, 8).await;
        let (from, to) = clusters.in_direction(is_sent);
        from.store("menu", "1").await;
        store_for_other_account(from).await;
        // Without an ACL among the copies, only the source shows that the bucket has objects of another account.
        succeed(from.delete("/bucket/theirs")).await;
        clusters.replicate(is_pair).await;
        assert_eq!(reads_in_public(to).await, [200, 200]);
        if is_pair {
            succeed(to.delete("/bucket?publicAccessBlock")).await;
            succeed(to.put("/bucket/given?acl").header("x-amz-acl", "public-read")).await;
        }
        let clusters = clusters.upgraded().await;
        assert_eq!(clusters.state().await, TargetState::Behind);
        assert_eq!(clusters.round().await, TargetState::Proven);
        assert_eq!(reads_in_public(clusters.in_direction(is_sent).1).await, [200, 403], "{is_pair}, {is_sent}");
        let last = async || {
            format!("{:?}", Box::pin(clusters.sites().status(&clusters.bucket().await)).await.unwrap().targets[0].last)
        };
        let before = last().await;
        clusters.run_round().await;
        assert_eq!(last().await, before, "the comparison is not repeated");
    }
}

#[tokio::test]
async fn a_copy_is_withheld_when_its_original_returns_to_another_account() {
    for (is_pair, is_sent) in [(false, true), (true, true), (true, false)] {
        let clusters = Clusters::open().await;
        let (from, to) = clusters.in_direction(is_sent);
        let ann = ann(to).await;
        store_for_other_account(from).await;
        succeed(from.put("/bucket?acl").header("x-amz-acl", "private")).await;
        set_ownership(from, "BucketOwnerEnforced").await;
        clusters.replicate(is_pair).await;
        assert_eq!(reads_foreign(to, &ann).await, [200, 200]);
        set_ownership(from, "ObjectWriter").await;
        assert_eq!(clusters.state().await, TargetState::Behind);
        let outcome = (clusters.round().await, reads_foreign(to, &ann).await);
        assert_eq!(outcome, (TargetState::Proven, [403, 200]), "{is_pair}, {is_sent}");
    }
}

async fn set_ownership(door: &Door, ownership: &str) {
    let rule = format!("<Rule><ObjectOwnership>{ownership}</ObjectOwnership></Rule>");
    succeed(door.put("/bucket?ownershipControls").body(format!("<OwnershipControls>{rule}</OwnershipControls>"))).await;
}

#[tokio::test]
async fn the_copy_of_a_shared_object_loses_the_permissions_that_its_original_withdraws() {
    let clusters = Clusters::open().await;
    store_for_other_account(&clusters.here).await;
    clusters.link(rule(), Existing::Refuse).await.unwrap();
    for (acl, status) in [("bucket-owner-full-control", 200), ("bucket-owner-read", 403)] {
        share(&clusters.here, acl).await;
        assert_eq!(clusters.round().await, TargetState::Proven);
        assert_eq!(clusters.there.get("/bucket/given?acl").send().await.status, status, "{acl}");
    }
}

#[tokio::test]
async fn a_copy_that_outlives_its_original_does_not_get_its_grants() {
    let clusters = Clusters::open().await;
    let (here, there) = (&clusters.here, &clusters.there);
    let grant = format!("id=\"{}\"", here.other_account().canonical_id());
    succeed(here.put("/bucket/menu").header("x-amz-grant-read", &grant).body("1")).await;
    clusters.link(ReplicationRule { removes: false, sends_markers: false, ..rule() }, Existing::Refuse).await.unwrap();
    clusters.round().await;
    succeed(here.delete("/bucket/menu")).await;
    clusters.round().await;
    succeed(there.get("/bucket/menu")).await;
    assert!(!there.get("/bucket/menu?acl").send().await.text().contains(here.other_account().canonical_id()));
}

#[tokio::test]
async fn a_plain_target_reports_the_copy_of_an_object_that_has_become_private() {
    let clusters = Clusters::open_with(|options| options.plain = true).await;
    store_for_other_account(&clusters.here).await;
    succeed(clusters.here.delete("/bucket/theirs")).await;
    clusters.link(rule(), Existing::Refuse).await.unwrap();
    assert_ne!(clusters.round().await, TargetState::Failing);
    share(&clusters.here, "private").await;
    assert_eq!(clusters.round().await, TargetState::Failing);
}

fn tags(name: &str, value: &str) -> String {
    format!("<Tagging><TagSet><Tag><Key>{name}</Key><Value>{value}</Value></Tag></TagSet></Tagging>")
}

/// Returns two clusters whose local bucket denies the secret object because of a bucket tag.
async fn with_denial_by_tag() -> Clusters {
    let clusters = Clusters::open().await;
    let mut denial = for_principal("*", statement("Deny", "s3:GetObject", "bucket/salaries/*"));
    denial["Condition"] = json!({ "StringEquals": { "aws:ResourceTag/class": "secret" } });
    for key in ["salaries/a", "menu"] {
        clusters.here.store(key, "1").await;
    }
    for (query, body) in [("tagging", tags("class", "secret")), ("abac", ABAC.into()), ("policy", document(&[denial]))]
    {
        succeed(clusters.here.put(&format!("/bucket?{query}")).body(body)).await;
    }
    clusters
}

#[tokio::test]
async fn a_replica_has_the_tags_that_policies_use_or_is_closed() {
    let clusters = with_denial_by_tag().await;
    let (there, ann) = (&clusters.there, ann(&clusters.there).await);
    succeed(there.put("/bucket?tagging").body(tags("site", "tokyo"))).await;
    clusters.link(rule(), Existing::Refuse).await.unwrap();
    for _ in 0..2 {
        assert_eq!((clusters.round().await, reads(there, &ann, "bucket").await), (TargetState::Incomplete, [403, 403]));
    }
    clusters.link(rule(), Existing::Overwrite).await.unwrap();
    assert_eq!((clusters.round().await, reads(there, &ann, "bucket").await), (TargetState::Proven, [403, 200]));
    succeed(clusters.here.put("/bucket?abac").body(ABAC.replace("Enabled", "Disabled"))).await;
    assert_eq!((clusters.round().await, reads(there, &ann, "bucket").await), (TargetState::Proven, [200, 200]));
}

#[tokio::test]
async fn a_closed_replica_gets_the_tags_of_its_source_when_its_policy_is_deleted() {
    let clusters = with_denial_by_tag().await;
    let (there, ann) = (&clusters.there, ann(&clusters.there).await);
    succeed(there.put("/bucket?tagging").body(tags("site", "tokyo"))).await;
    clusters.link(rule(), Existing::Refuse).await.unwrap();
    assert_eq!(clusters.round().await, TargetState::Incomplete);
    succeed(there.delete("/bucket?policy")).await;
    assert_eq!(reads(there, &ann, "bucket").await, [403, 200]);
    assert_eq!(clusters.round().await, TargetState::Proven);
    for change in [
        clusters.here.put("/bucket?abac").body(ABAC.replace("Enabled", "Disabled")),
        clusters.here.put("/bucket?tagging").body(tags("team", "sales")),
        clusters.here.put("/bucket?abac").body(ABAC),
    ] {
        succeed(change).await;
    }
    assert_eq!((clusters.round().await, reads(there, &ann, "bucket").await), (TargetState::Proven, [200, 200]));
    assert!(!there.get("/bucket?tagging").send().await.text().contains("class"), "the tags follow the source");
}

#[tokio::test]
async fn a_replica_with_its_own_abac_keeps_its_tags_and_loses_those_that_its_source_removes() {
    for has_own_tag in [true, false] {
        let clusters = with_denial_by_tag().await;
        let (here, there) = (&clusters.here, &clusters.there);
        let has = async |name| there.get("/bucket?tagging").send().await.text().contains(name);
        if has_own_tag {
            succeed(there.put("/bucket?tagging").body(tags("site", "tokyo"))).await;
        }
        succeed(there.put("/bucket?abac").body(ABAC)).await;
        clusters.link(rule(), Existing::Refuse).await.unwrap();
        clusters.round().await;
        if has_own_tag {
            succeed(there.delete("/bucket?policy")).await;
        }
        assert_eq!([has("class").await, has("tokyo").await], [true, has_own_tag]);
        succeed(here.put("/bucket?abac").body(ABAC.replace("Enabled", "Disabled"))).await;
        succeed(here.delete("/bucket?tagging")).await;
        clusters.round().await;
        assert_eq!([has("class").await, has("tokyo").await], [false, has_own_tag]);
    }
}

#[tokio::test]
async fn a_local_tag_that_starts_like_a_denied_one_does_not_close_the_replica() {
    let clusters = with_denial_by_tag().await;
    let (there, ann) = (&clusters.there, ann(&clusters.there).await);
    let both = tags("class", "secret").replace("<TagSet>", "<TagSet><Tag><Key>cl</Key><Value>1</Value></Tag>");
    succeed(there.put("/bucket?tagging").body(both)).await;
    succeed(there.put("/bucket?abac").body(ABAC)).await;
    clusters.link(rule(), Existing::Refuse).await.unwrap();
    clusters.round().await;
    assert_eq!(reads(there, &ann, "bucket").await, [403, 200]);
}

#[tokio::test]
async fn a_tag_that_only_the_replica_has_lifts_no_denial() {
    let clusters = Clusters::open().await;
    let (here, there, ann) = (&clusters.here, &clusters.there, ann(&clusters.there).await);
    let mut denial = for_principal("*", statement("Deny", "s3:GetObject", "bucket/salaries/*"));
    denial["Condition"] = json!({ "StringNotEquals": { "aws:ResourceTag/Open": "yes" } });
    for key in ["salaries/a", "menu"] {
        here.store(key, "1").await;
    }
    succeed(here.put("/bucket?abac").body(ABAC)).await;
    succeed(here.put("/bucket?policy").body(document(&[denial]))).await;
    succeed(there.put("/bucket?tagging").body(tags("open", "yes"))).await;
    clusters.link(rule(), Existing::Refuse).await.unwrap();
    assert_eq!((clusters.round().await, reads(there, &ann, "bucket").await), (TargetState::Incomplete, [403, 403]));
    succeed(there.delete("/bucket?policy")).await;
    assert_eq!((clusters.round().await, reads(there, &ann, "bucket").await), (TargetState::Proven, [403, 200]));
}

#[tokio::test]
async fn an_empty_partner_gets_the_tags_that_policies_use_or_no_objects() {
    for (name, state, expected) in [
        ("site", TargetState::Proven, [403, 200]),
        ("class", TargetState::Failing, [404, 404]),
        ("Class", TargetState::Failing, [404, 404]),
    ] {
        let clusters = with_denial_by_tag().await;
        let (there, ann) = (&clusters.there, ann(&clusters.there).await);
        succeed(there.put("/bucket?tagging").body(tags(name, "tokyo"))).await;
        clusters.pair(Overwrites::LastWriterWins).await.unwrap();
        assert_eq!((clusters.round().await, reads(there, &ann, "bucket").await), (state, expected));
        assert!(there.get("/bucket?tagging").send().await.text().contains("tokyo"));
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
    let refusal = clusters.network.peer("bucket").promote_with_settings().await.unwrap_err();
    assert!(refusal.has_code("InvalidBucketState"), "{refusal}");
    assert_eq!(there.get("/bucket?policy").send().await.text(), own);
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
