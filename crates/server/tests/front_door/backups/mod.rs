//! Tests a backup repository in a directory against a real cluster: run, restore, verify and prune.

#![expect(clippy::disallowed_methods, reason = "the tests damage the files of a repository directly")]

mod restrictions;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use backup::{Error, Key, Point, Pruning, Repository, Restored, Result, RunOptions, Storage, Target};
use env::{Env, SeededEntropy};
use http::StatusCode;
use replication_wire::protocol::{LifecycleRules, Secrets};
use replication_wire::settings::TABLE_MAINTENANCE;
use tempfile::TempDir;

use crate::customer_keys;
use crate::door::Door;
use crate::kms;
use crate::network::Network;
use crate::services;
use crate::versions::Version;

/// The size from which a backup run deduplicates object bodies.
const LARGE_SIZE: usize = 256 << 10;

/// A test cluster with the bucket `bucket`, and a new backup repository.
struct Backups {
    door: Door,
    network: Network,
    /// Seeded entropy for the random choices of a test. The backup repository has its own, so it does not influence
    /// them.
    random: Env,
    repository: Repository,
    folder: TempDir,
}

impl Backups {
    async fn open(seed: u64) -> Self {
        Self::of(Door::open().await, seed).await
    }

    async fn of(door: Door, seed: u64) -> Self {
        let folder = TempDir::new().unwrap();
        let [env, random] =
            [!seed, seed].map(|seed| Env { entropy: Arc::new(SeededEntropy::new(seed)), ..Env::real() });
        let key = Key::create(&env, &folder.path().join("key")).unwrap();
        let storage = Storage::Directory(env.clone(), folder.path().join("repository"));
        Repository::create(&env, &storage, &key).await.unwrap();
        let repository = Repository::open(&env, storage, &key).await.unwrap();
        Self { network: Network::to(&door), door, random, repository, folder }
    }

    async fn run_from(&self, network: &Network, options: RunOptions) -> Result<Point> {
        let report = Box::pin(self.repository.run(&network.service(), &options)).await?;
        assert_eq!(report.failures.count, 0, "{:?}", report.failures);
        Ok(report.point)
    }

    async fn run(&self) -> Point {
        self.run_from(&self.network, incremental()).await.unwrap()
    }

    async fn restore_to(&self, network: &Network, point: &Point, bucket: &str, target: Target) -> Result<Restored> {
        let (saved, peer) = (&point.buckets["bucket"], network.peer(bucket));
        Ok(Box::pin(self.repository.restore(("bucket", saved), &peer, target, async || true)).await?.restored)
    }

    async fn restore(&self, point: &Point, bucket: &str) -> Result<Restored> {
        self.restore_to(&self.network, point, bucket, Target::Copy).await
    }

    /// Restores the restore point `point` into a new bucket, and returns the versions of that bucket.
    async fn restored_versions(&self, point: &Point) -> Vec<Version> {
        let bucket = format!("copy-{:x}", self.random.random_u128());
        let restored = self.restore(point, &bucket).await;
        assert!(matches!(restored, Ok(Restored::Verified)), "point {}: {restored:?}", point.number);
        self.door.versions(&bucket).await
    }

    async fn points(&self) -> Vec<Point> {
        self.repository.points().await.unwrap().intact
    }

    /// Reads the whole backup repository, and returns its problems.
    async fn problems(&self) -> Vec<String> {
        Box::pin(self.repository.verify(100)).await.unwrap().problems
    }

    /// Plans a pruning whose rule keeps the restore points for which `keeps` returns `true`.
    async fn plan(&self, keeps: impl Fn() -> bool) -> Result<Pruning> {
        Box::pin(self.repository.plan_pruning(|times| times.iter().map(|_| keeps()).collect())).await
    }

    async fn prune(&self, pruning: &Pruning) {
        Box::pin(self.repository.prune(pruning)).await.unwrap();
    }

    /// Returns the files in a folder of the repository.
    fn files(&self, folder: &str) -> BTreeSet<PathBuf> {
        files_below(&self.folder.path().join("repository").join(folder))
    }

    /// Writes, copies or deletes one of a few keys.
    async fn change_randomly(&self) {
        let [key, other] = [(); 2].map(|()| format!("key{}", self.random.random_u128() % 4));
        let body = format!("{:032x}", self.random.random_u128());
        match self.random.random_u128() % 6 {
            0 => self.door.remove(&key).await,
            1 | 2 => self.door.store(&key, &body).await,
            3 => self.door.store(&key, &body.repeat(LARGE_SIZE / body.len())).await,
            _ => {
                // A copy shares its body with its source. It fails if the source is missing or is the same key.
                let copy = self.door.put(&format!("/bucket/{key}"));
                let status = copy.header("x-amz-copy-source", &format!("/bucket/{other}")).send().await.status;
                assert!(!status.is_server_error(), "{status}");
            }
        }
    }
}

fn incremental() -> RunOptions {
    RunOptions {
        buckets: ["bucket".to_owned()].into(),
        secrets: Secrets::Without,
        is_full: false,
        allows_missing: false,
    }
}

fn files_below(path: &Path) -> BTreeSet<PathBuf> {
    if path.is_file() {
        return [path.to_owned()].into();
    }
    fs::read_dir(path).unwrap().flat_map(|entry| files_below(&entry.unwrap().path())).collect()
}

#[derive(Clone, Copy, Debug)]
enum Damage {
    FlippedBit,
    Truncated,
    Missing,
}

impl Damage {
    /// Damages a file, and returns its former content.
    fn apply(self, path: &Path) -> Vec<u8> {
        let intact = fs::read(path).unwrap();
        let (mut flipped, last) = (intact.clone(), intact.len() - 1);
        flipped[last] ^= 1;
        match self {
            Self::FlippedBit => fs::write(path, flipped).unwrap(),
            Self::Truncated => fs::write(path, &intact[..last]).unwrap(),
            Self::Missing => fs::remove_file(path).unwrap(),
        }
        intact
    }
}

#[tokio::test]
async fn a_new_cluster_is_not_saved_until_the_backup_is_restored_into_it() {
    let backups = Backups::open(1).await;
    backups.door.store("a", "null version").await;
    backups.door.enable_versioning().await;
    for (key, body) in [("a", "x".repeat(LARGE_SIZE)), ("empty", String::new()), ("hidden", "1".to_owned())] {
        backups.door.store(key, &body).await;
    }
    backups.door.remove("hidden").await;
    let (point, new) = (backups.run().await, Door::open().await);
    let network = Network::to(&new);
    assert!(matches!(backups.run_from(&network, incremental()).await, Err(Error::Replaced { .. })));

    let restored = backups.restore_to(&network, &point, "bucket", Target::Original(LifecycleRules::Kept)).await;
    assert!(matches!(restored, Ok(Restored::Verified)), "{restored:?}");
    let versions = new.versions("bucket").await;
    assert_eq!((versions.len(), versions), (5, backups.door.versions("bucket").await));
    new.store("b", "the restored bucket is writable").await;
    assert_eq!(backups.run_from(&network, incremental()).await.unwrap().number, 2);
}

#[tokio::test]
async fn a_restored_policy_reserves_its_missing_names_for_the_backup() {
    let (backups, account) = (Backups::open(1).await, iam::Account::root().account_id().to_owned());
    let create = async |door: &Door, name: &str| {
        door.identities.users().create(account.clone(), name.to_owned(), "/".to_owned(), BTreeMap::new(), None).await
    };
    let arns = ["gone", "saved"].map(|name| format!("arn:aws:iam::{account}:user/{name}"));
    let policy = serde_json::json!({ "Version": "2012-10-17", "Statement": [{
        "Effect": "Allow", "Principal": { "AWS": arns }, "Action": "s3:GetObject", "Resource": "arn:aws:s3:::bucket/*",
    }] });
    create(&backups.door, "saved").await.unwrap();
    backups.door.identities.accounts().delete("other".to_owned()).await.unwrap();
    assert!(backups.door.put("/bucket?policy").body(policy.to_string()).send().await.status.is_success());
    let (point, new) = (backups.run().await, Door::open().await);
    let stamp = new.identities.export().await.unwrap().stamp();
    backups.restore_to(&Network::to(&new), &point, "bucket", Target::Original(LifecycleRules::Kept)).await.unwrap();
    assert_eq!(new.identities.export().await.unwrap().stamp(), stamp);
    for name in ["gone", "saved"] {
        assert!(create(&new, name).await.unwrap_err().to_string().contains("the policy of the bucket bucket"));
    }
    new.identities.receive(None, backups.door.identities.export().await.unwrap()).await.unwrap();
    assert!(matches!(create(&new, "saved").await, Err(identity::Error::EntityAlreadyExists { .. })));
    assert!(new.delete("/bucket?policy").send().await.status.is_success());
    create(&new, "gone").await.unwrap();
}

#[tokio::test]
async fn a_restore_replaces_no_object() {
    let backups = Backups::open(1).await;
    backups.door.store("a", "saved").await;
    let point = backups.run().await;
    assert!(matches!(backups.restore(&point, "bucket").await, Ok(Restored::AlreadyThere)));
    backups.door.store("a", "newer").await;
    assert!(matches!(backups.restore(&point, "bucket").await, Err(Error::Occupied)));
    assert_eq!(backups.door.versions("bucket").await, [Version::null("a", "newer")]);
}

#[tokio::test]
async fn an_interrupted_run_or_restore_can_be_repeated() {
    let backups = Backups::open(1).await;
    backups.door.store("a", "1").await;
    for count in 0.. {
        backups.network.cut_after(count);
        let point = backups.run_from(&backups.network, incremental()).await;
        backups.network.reconnect();
        assert_eq!(backups.points().await.len(), usize::from(point.is_ok()), "cut after {count} requests");
        if point.is_ok() {
            break;
        }
    }
    let point = backups.points().await.remove(0);
    for count in 0.. {
        backups.network.cut_after(count);
        let restored = backups.restore(&point, "copy").await;
        if !backups.network.reconnect() {
            assert!(matches!(restored, Ok(Restored::Verified | Restored::AlreadyThere)), "{restored:?}");
            break;
        }
        assert!(restored.is_err(), "cut after {count} requests: {restored:?}");
    }
    assert_eq!(backups.door.versions("copy").await, [Version::null("a", "1")]);
    assert_eq!(backups.door.put("/copy/b").send().await.status, StatusCode::OK);
}

#[tokio::test]
async fn a_damaged_pack_fails_verification_and_is_never_restored_as_verified() {
    let backups = Backups::open(1).await;
    backups.door.store("a", "1").await;
    let (point, packs) = (backups.run().await, backups.files("packs"));
    assert_eq!(packs.len(), 2, "one pack of bodies and one of pages");
    for pack in packs {
        for damage in [Damage::FlippedBit, Damage::Truncated, Damage::Missing] {
            let intact = damage.apply(&pack);
            assert_eq!(backups.problems().await.len(), 1, "{damage:?} {pack:?}");
            match backups.restore(&point, "copy").await {
                Ok(Restored::Incomplete(failures, _)) => assert_eq!(failures.count, 1),
                restored => assert!(matches!(restored, Err(Error::Damaged { .. })), "{damage:?}: {restored:?}"),
            }
            fs::write(&pack, intact).unwrap();
        }
    }
    assert_eq!(backups.problems().await, [""; 0]);
    assert!(matches!(backups.restore(&point, "copy").await, Ok(Restored::Verified)));
    assert_eq!(backups.door.versions("copy").await, [Version::null("a", "1")]);
}

#[tokio::test]
async fn a_run_does_not_build_on_a_missing_or_truncated_pack() {
    let backups = Backups::open(1).await;
    backups.door.store("a", "1").await;
    backups.run().await;
    for damage in [Damage::Truncated, Damage::Missing] {
        for position in 0..2 {
            let older = backups.files("packs");
            backups.run_from(&backups.network, RunOptions { is_full: true, ..incremental() }).await.unwrap();
            damage.apply(backups.files("packs").difference(&older).nth(position).unwrap());
            assert_eq!(backups.restored_versions(&backups.run().await).await, [Version::null("a", "1")]);
        }
    }
}

#[tokio::test]
async fn pruning_is_refused_while_a_point_that_would_be_kept_is_damaged() {
    let backups = Backups::open(1).await;
    backups.door.store("a", "1").await;
    backups.run().await;
    let older = backups.files("packs");
    backups.door.store("a", "2").await;
    backups.run().await;

    for pack in backups.files("packs").difference(&older) {
        let intact = Damage::Missing.apply(pack);
        assert!(matches!(backups.plan(|| false).await, Err(Error::KeptPointDamaged { .. })), "{pack:?}");
        fs::write(pack, intact).unwrap();
    }
    Damage::FlippedBit.apply(backups.files("points").last().unwrap());
    assert_eq!(backups.problems().await.len(), 1);
    assert!(matches!(backups.plan(|| false).await, Err(Error::Damaged { .. })));
}

#[tokio::test]
async fn pruning_keeps_the_pages_that_the_newest_point_shares_with_deleted_points() {
    let backups = Backups::open(1).await;
    // A page of the backup's index has at most 128 entries, so the bucket has two pages.
    let mut expected = Vec::new();
    for key in (0..130).map(|number| format!("key{number:03}")) {
        backups.door.store(&key, &key).await;
        expected.push(Version::null(&key, &key));
    }
    backups.run().await;
    for _ in 0..2 {
        backups.door.remove(&expected.pop().unwrap().key).await;
        backups.run().await;
    }
    let (pruning, packs) = (backups.plan(|| false).await.unwrap(), backups.files("packs"));
    assert_eq!(pruning.removed, [1, 2]);
    backups.prune(&pruning).await;
    assert_eq!(backups.files("packs").len(), packs.len() - 1, "only the pages of point 2 are unreferenced");
    assert_eq!(backups.restored_versions(&backups.points().await[0]).await, expected);
}

#[tokio::test]
async fn pruning_keeps_every_remaining_point_restorable_over_random_histories() {
    let mut freed = 0;
    for seed in 1..=4 {
        let (backups, mut expected) = (Backups::open(seed).await, BTreeMap::new());
        let is_chosen = |one_in| backups.random.random_u128().is_multiple_of(one_in);
        for _ in 0..12 {
            // The backup run is concurrent with the pruning: it happens between the pruning's plan and its execution.
            let pruning = if is_chosen(2) { Some(backups.plan(|| is_chosen(2)).await.unwrap()) } else { None };
            for _ in 0..backups.random.random_u128() % 4 {
                backups.change_randomly().await;
            }
            let options = RunOptions { is_full: is_chosen(6), ..incremental() };
            let point = backups.run_from(&backups.network, options).await.unwrap();
            expected.insert(point.number, backups.door.versions("bucket").await);
            let Some(pruning) = pruning else { continue };
            backups.prune(&pruning).await;
            freed += pruning.freed;
            expected.retain(|number, _| !pruning.removed.contains(number));
            assert_eq!(backups.problems().await, [""; 0], "seed {seed}, point {}", point.number);
        }
        let mut restored = BTreeMap::new();
        for point in backups.points().await {
            restored.insert(point.number, backups.restored_versions(&point).await);
        }
        assert_eq!(restored, expected, "seed {seed}");
    }
    assert!(0 < freed, "no history deletes a pack");
}

#[tokio::test]
async fn a_restore_keeps_kms_encryption_and_reports_replaced_keys() {
    let (backups, new) = (Backups::open(1).await, Door::open().await);
    kms::write_originals(&backups.door).await;
    kms::unlock(&new, &["shared"]);
    let (point, peer) = (backups.run().await, Network::to(&new).peer("bucket"));
    let restore = backups.repository.restore(("bucket", &point.buckets["bucket"]), &peer, Target::Copy, async || true);
    assert_eq!(Box::pin(restore).await.unwrap().replaced_keys, ["local"]);
    kms::check_copies(&new).await;
}

#[tokio::test]
async fn a_restore_applies_the_settings_that_start_work_after_the_objects() {
    let backups = Backups::open(1).await;
    backups.door.store("a", "1").await;
    let mut expected = Box::pin(services::set_all(&backups.door)).await;
    let point = backups.run().await;
    for rules in [LifecycleRules::Kept, LifecycleRules::Disabled] {
        let new = Door::open().await;
        let (saved, peer) = (&point.buckets["bucket"], Network::to(&new).peer("bucket"));
        let restore = backups.repository.restore(("bucket", saved), &peer, Target::Original(rules), async || true);
        assert!(Box::pin(restore).await.unwrap().refused_settings.is_empty());
        assert_eq!(services::copies(&new).await, expected);
        new.store("b", "2").await;
        assert_eq!(services::queued_events(&new).await, 1);
        expected.entry(TABLE_MAINTENANCE).and_modify(|text| *text = text.replace("true", "false"));
    }
}

#[tokio::test]
async fn a_restore_reports_notification_rules_whose_target_is_missing() {
    let (backups, new) = (Backups::open(1).await, Door::open().await);
    let rules = "<NotificationConfiguration><QueueConfiguration><Queue>arn:stonecrop:sqs::gone:kafka</Queue>\
                 <Event>s3:ObjectCreated:*</Event></QueueConfiguration></NotificationConfiguration>";
    let bucket = services::bucket(&backups.door).await;
    backups.door.store.events().set_rules(&bucket, rules.into(), Vec::new()).await.unwrap();
    let (point, peer) = (backups.run().await, Network::to(&new).peer("bucket"));
    let target = Target::Original(LifecycleRules::Kept);
    let report =
        Box::pin(backups.repository.restore(("bucket", &point.buckets["bucket"]), &peer, target, async || true)).await;
    assert_eq!(report.unwrap().refused_settings, [("notification rules", rules.to_owned())]);
    new.store("a", "the bucket is writable").await;
}

#[tokio::test]
async fn a_restore_sends_no_inventory_to_the_bucket_of_another_account() {
    let (backups, new) = (Backups::open(1).await, Door::open().await);
    let inventory = services::INVENTORY.replace(":::bucket", ":::reports");
    assert_eq!(backups.door.put("/bucket?inventory&id=all").body(inventory).send().await.status, StatusCode::OK);
    assert_eq!(new.put("/reports").by_other().send().await.status, StatusCode::OK);
    let (point, peer) = (backups.run().await, Network::to(&new).peer("bucket"));
    let target = Target::Original(LifecycleRules::Kept);
    let report =
        Box::pin(backups.repository.restore(("bucket", &point.buckets["bucket"]), &peer, target, async || true)).await;
    assert_eq!(report.unwrap().refused_settings[0].0, "inventories");
    assert!(services::copies(&new).await.is_empty());
}

#[tokio::test]
async fn sse_c_objects_are_saved_after_the_upgrade_and_restored_or_repaired_as_ciphertext() {
    let backups = Backups::of(customer_keys::open(8).await, 1).await;
    customer_keys::write_originals(&backups.door).await;
    let before = backups.run().await;
    assert_eq!(before.buckets["bucket"].digest.skipped, 5);
    drop(backups.network);
    let door = Box::pin(backups.door.upgraded()).await;
    let backups = Backups { network: Network::to(&door), door, ..backups };
    assert!(matches!(backups.restore(&before, "bucket").await, Ok(Restored::AlreadyThere)));

    let point = backups.run().await;
    let digest = &point.buckets["bucket"].digest;
    assert_eq!((digest.versions, digest.skipped), (5, 0));
    assert_eq!(backups.problems().await, [""; 0]);
    let other = customer_keys::open(9).await;
    let restored = backups.restore_to(&Network::to(&other), &point, "copy", Target::Copy).await;
    assert!(matches!(restored, Ok(Restored::Verified)), "{restored:?}");
    customer_keys::lose_shards(&backups.door).await;
    let repaired = backups.restore(&point, "bucket").await;
    assert!(matches!(repaired, Ok(Restored::Repaired(3))), "{repaired:?}");
    customer_keys::check_copies(&backups.door, &other, "copy").await;

    let old = customer_keys::open(8).await;
    let refused = backups.restore_to(&Network::to(&old), &point, "copy", Target::Copy).await;
    let Ok(Restored::Incomplete(failures, _)) = refused else { panic!("{refused:?}") };
    assert!(failures.count == 5 && failures.named[0].1.contains("finish the upgrade"), "{failures:?}");
}
