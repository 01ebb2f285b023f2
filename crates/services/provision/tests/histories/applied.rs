//! Applies plans to the running store, between manual changes and restarts (decision 0086).

use std::collections::BTreeMap;

use identity::{Claim, PlanEffect, PlanRun};
use provision::{Applied, Error};
use store::bucket::{NewBucket, Quota};

use super::*;

/// Independent entries. The startup plan lists the last one too.
const ENTRIES: [&str; 5] = ["user bob", "key EXTRA", "policy extra", "bucket web quota", "member ann staff"];

/// The model of one entry. The value 0 means absent.
#[derive(Default)]
struct Model {
    value: u8,
    plans: BTreeSet<&'static str>,
    is_created: bool,
    /// The values that plans have listed since the entry was last in no plan.
    listed: BTreeSet<u8>,
}

fn applied_file([user, key, document, quota, member]: Choices) -> Value {
    let list = |choice: u8, item: Value| if choice == 0 { vec![] } else { vec![item] };
    let keys = list(key, json!({ "access_key": "EXTRA", "secret_key": format!("choice-{key}") }));
    let mut users = list(user, json!({ "name": "bob" }));
    users.push(json!({ "name": "Ann", "keys": keys, "groups": list(member, json!("staff")) }));
    json!({
        "policies": list(document, json!({ "name": "extra", "policy": policy(document) })),
        "groups": [{ "name": "staff" }],
        "users": users,
        "buckets": list(quota, json!({ "name": "web", "quota": { "objects": quota } })),
    })
}

fn pruning(name: &str) -> PlanRun {
    PlanRun { name: name.to_owned(), prunes: true, ..PlanRun::default() }
}

impl World {
    async fn try_run(&self, file: &Value, run: &PlanRun) -> provision::Result<Applied> {
        read(file).apply(&self.env, &self.store, self.cluster.consensus().as_ref(), &self.directory, run).await
    }

    /// Applies a file, and checks that a dry run predicts the effects and writes nothing.
    async fn run(&self, file: &Value, run: &PlanRun) -> Applied {
        let before = self.everything().await;
        let dry = self.try_run(file, &PlanRun { is_dry: true, ..run.clone() }).await.unwrap();
        assert_eq!(self.everything().await, before);
        let real = self.try_run(file, run).await.unwrap();
        assert_eq!(dry.effects, real.effects);
        assert!(real.is_written || self.everything().await == before);
        real
    }

    async fn everything(&self) -> String {
        let view = self.cluster.consensus().read().await.unwrap().view;
        let documents = ["applied/", "iam/stamp", "provision/", "rate-limits"]
            .map(|prefix| query::documents(view.as_ref(), prefix, None, usize::MAX).unwrap());
        format!("{documents:?} {:?}", query::list_buckets(view.as_ref(), "", "", usize::MAX).unwrap().buckets)
    }

    async fn values(&self) -> Choices {
        let (directory, quota) = (&self.directory, self.store.buckets().find("web").await.unwrap().quota);
        [
            directory.users().find(account(), "bob".to_owned()).await.is_ok().into(),
            directory.find("EXTRA", None).await.map_or(0, |key| choice_in(key.known.credential.secret_key.expose())),
            directory.minio().policy("extra".to_owned()).await.map_or(0, |it| choice_in(&it.text.document)),
            quota.map_or(0, |quota| u8::try_from(quota.objects.unwrap()).unwrap()),
            self.ann().await.groups.iter().any(|name| name == "staff").into(),
        ]
    }

    /// Deletes an existing entry manually, or creates a missing one. Returns its new value.
    async fn toggle(&self, entry: usize) -> u8 {
        let (users, text) = (self.directory.users(), str::to_owned);
        let holder = KeyHolder { account: account(), user: Some(text("Ann")) };
        match (entry, self.values().await[entry]) {
            (0, 0) => drop(users.create(account(), text("bob"), text("/"), BTreeMap::new(), None).await.unwrap()),
            (0, _) => users.delete(account(), text("bob")).await.unwrap(),
            (1, 0) => {
                let change = KeyChange { secret_key: SecretKey::parse("choice-1").ok(), ..KeyChange::default() };
                users.create_access_key_with(holder, AccessKey::parse("EXTRA").ok(), change).await.unwrap();
            }
            (1, _) => users.delete_access_key(holder, text("EXTRA")).await.unwrap(),
            (2, 0) => self.directory.minio().put_policy(text("extra"), policy(1).to_string()).await.unwrap(),
            (2, _) => self.directory.minio().delete_policy(text("extra")).await.unwrap(),
            (3, value) => {
                let quota = (value == 0).then_some(Quota { bytes: None, objects: Some(MANUAL.into()) });
                self.store.buckets().set_quota(&self.store.buckets().find("web").await.unwrap(), quota).await.unwrap();
            }
            (_, 0) => users.add_to_group(account(), text("staff"), text("Ann")).await.unwrap(),
            _ => users.remove_from_group(account(), text("staff"), text("Ann")).await.unwrap(),
        }
        self.values().await[entry]
    }
}

#[tokio::test]
async fn pruning_deletes_exactly_what_plans_created_and_no_plan_lists() {
    let (mut deleted, mut revoked_count) = (BTreeSet::new(), 0);
    for seed in 0..3 {
        let (world, entropy) = (World::open().await, SeededEntropy::new(seed));
        let below = |bound: u8| {
            let mut byte = [0];
            entropy.fill(&mut byte);
            byte[0] % bound
        };
        let mut models = world.values().await.map(|value| Model { value, ..Model::default() });
        for round in 0..60 {
            match below(8) {
                0 => assert_eq!(world.start(1, &file([1; 5])).await, ""),
                1 | 2 => {
                    let entry = usize::from(below(5));
                    for _ in 0..=below(2) {
                        models[entry].value = world.toggle(entry).await;
                    }
                    models[entry].is_created = false;
                }
                _ => {
                    let name = ["a", "b"][usize::from(below(2))];
                    let run = PlanRun { prunes: below(4) != 0, ..pruning(name) };
                    let choices = [1, 2, 2, 2, 1].map(|count| below(2) * (1 + below(count)));
                    let applied = world.run(&applied_file(choices), &run).await;
                    let (key, secret) = (&models[1], choices[1]);
                    let is_revoked = key.listed.contains(&secret) && !key.listed.contains(&key.value);
                    assert_eq!(applied.matches(), !is_revoked, "seed {seed}, round {round}: {applied:?}");
                    revoked_count += usize::from(is_revoked);
                    for ((model, choice), entry) in models.iter_mut().zip(choices).zip(ENTRIES) {
                        if choice != 0 {
                            if !(is_revoked && entry == ENTRIES[1]) {
                                model.is_created |=
                                    model.value == 0 || (entry.ends_with("quota") && model.value != choice);
                                model.value = choice;
                            }
                            model.listed.insert(choice);
                            model.plans.insert(name);
                        } else if run.prunes && model.plans.remove(name) && model.plans.is_empty() {
                            if model.is_created && entry != ENTRIES[4] {
                                model.value = 0;
                                deleted.insert(entry);
                            }
                            model.is_created = false;
                            model.listed.clear();
                        }
                    }
                }
            }
            assert_eq!(world.values().await, models.each_ref().map(|model| model.value), "seed {seed}, round {round}");
            assert_eq!(world.state().await[..MEMBER], [1; 4], "seed {seed}, round {round}");
        }
        world.cluster.close().await.unwrap();
    }
    assert_eq!(deleted.len(), 4, "{deleted:?}");
    assert!(0 < revoked_count);
}

#[tokio::test]
async fn a_revoked_secret_returns_with_no_plan() {
    let (world, run) = (World::open().await, pruning("a"));
    let (users, holder) = (world.directory.users(), KeyHolder { account: account(), user: Some("Ann".to_owned()) });
    world.run(&applied_file([1; 5]), &run).await;
    world.toggle(1).await;
    assert!(!world.run(&applied_file([1; 5]), &run).await.matches());
    assert_eq!(world.values().await[1], 0);
    assert!(world.run(&applied_file([1, 2, 1, 1, 1]), &run).await.matches());

    world.toggle(1).await;
    let change = KeyChange { secret_key: SecretKey::parse("replaced-by-hand").ok(), ..KeyChange::default() };
    users.create_access_key_with(holder, AccessKey::parse("EXTRA").ok(), change).await.unwrap();
    assert!(!world.run(&applied_file([1, 2, 1, 1, 1]), &run).await.matches());
    let found = world.directory.find("EXTRA", None).await.unwrap();
    assert_eq!(found.known.credential.secret_key.expose(), "replaced-by-hand");
}

#[tokio::test]
async fn a_claim_without_secrets_reverts_no_secret() {
    let (world, run) = (World::open().await, pruning("a"));
    world.run(&applied_file([1; 5]), &run).await;
    let name = Claim::document_name("key EXTRA");
    let mut stored = world.store.documents().list(name.clone()).await.unwrap();
    let claim = Claim { secrets: BTreeSet::new(), ..Claim::decode(&name, &stored[0].value).unwrap() };
    stored[0].value = claim.encode().into();
    world.store.documents().replace(stored).await.unwrap();
    let holder = KeyHolder { account: account(), user: Some("Ann".to_owned()) };
    let change = KeyChange { secret_key: SecretKey::parse("replaced-by-hand").ok(), ..KeyChange::default() };
    world.directory.users().update_access_key(holder, "EXTRA".to_owned(), change).await.unwrap();
    for _repetition in 0..2 {
        assert!(!world.run(&applied_file([1; 5]), &run).await.matches());
    }
    let found = world.directory.find("EXTRA", None).await.unwrap();
    assert_eq!(found.known.credential.secret_key.expose(), "replaced-by-hand");
    assert!(world.run(&applied_file([1, 2, 1, 1, 1]), &run).await.matches());
}

#[tokio::test]
async fn a_refused_entry_or_an_unrelated_file_changes_nothing() {
    let (world, run) = (World::open().await, pruning("a"));
    world.store.buckets().create(NewBucket::new("theirs", "another-account")).await.unwrap();
    world.run(&applied_file([1; 5]), &run).await;
    let taking = |key| json!([{ "name": "eve", "keys": { "access_key": key, "secret_key": "choice-2" } }]);
    for (section, wrong) in [
        ("users", taking("ANN")),
        ("users", taking("root")),
        ("users", json!([{ "name": "eve", "policies": ["arn:aws:iam::aws:policy/Missing"] }])),
        ("buckets", json!(["new", "theirs:public"])),
        ("limits", json!([{ "key": "EXTRA", "read_requests": 5 }])),
    ] {
        let mut file = applied_file([0; 5]);
        file[section] = wrong;
        let applied = world.run(&file, &run).await;
        assert!(!applied.is_written && !applied.matches(), "{applied:?}");
    }
    for file in [json!({}), json!({ "users": null }), json!({ "buckets": ["other"] })] {
        assert!(matches!(world.try_run(&file, &run).await, Err(Error::Unrelated { .. })));
    }
    let twice = json!({ "Users": [{ "name": "Ann" }], "users": [{ "name": "bob" }] });
    assert!(matches!(world.try_run(&twice, &run).await, Err(Error::Ambiguous(_))));
    assert_eq!(world.values().await, [1; 5]);
}

#[tokio::test]
async fn a_denial_stays_while_its_holder_stays() {
    let (world, run, mut denial) = (World::open().await, PlanRun { replaces: true, ..pruning("a") }, policy(1));
    denial["Statement"][0]["Effect"] = json!("Deny");
    let plan = json!({
        "policies": [{ "name": "deny", "policy": denial }],
        "groups": [{ "name": "guests", "policies": ["deny"] }],
        "users": [{ "name": "bob", "groups": ["guests"] }],
    });
    world.run(&plan, &run).await;
    let (users, holder) = (world.directory.users(), KeyHolder { account: account(), user: Some("bob".to_owned()) });
    users.create_access_key_with(holder.clone(), AccessKey::parse("OWN").ok(), KeyChange::default()).await.unwrap();
    let effects = world.run(&json!({}), &run).await.effects;
    assert_eq!(effects.iter().filter(|(_, it)| matches!(it, PlanEffect::Differ(_))).count(), 5, "{effects:?}");
    users.delete_access_key(holder, "OWN".to_owned()).await.unwrap();
    let effects = world.run(&json!({}), &run).await.effects;
    assert_eq!(effects.iter().filter(|(_, it)| *it == PlanEffect::Delete).count(), 5, "{effects:?}");
}

#[tokio::test]
async fn concurrent_runs_of_one_file_both_succeed() {
    let (world, run) = (World::open().await, pruning("a"));
    let plan = json!({ "buckets": ["one:public", "two:public", "three:public"] });
    let (first, second) = tokio::join!(world.try_run(&plan, &run), world.try_run(&plan, &run));
    assert!(first.unwrap().matches() && second.unwrap().matches());
}
