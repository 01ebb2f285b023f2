//! Tests access key lookups and their invalidation on the metadata of a real node.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use cluster::{Cluster, ClusterConfig};
use env::{Clock, Entropy, Env, ManualClock, SeededEntropy, UnixMillis};
use iam::condition::NoContext;
use iam::{AccessKey, AccessRequest, Account, Action, Credential, Resource, SecretKey, evaluate};
use identity::delegation::{Delegator, TableScope, Tokens};
use identity::minio::Attachment;
use identity::{
    Directory, Error, HolderKind, Identities, KeyChange, KeyHolder, Known, Listing, LookUpError, NewRole, PolicyText,
    Renewal, SessionRequest, SessionSubject, Status,
};
use meta::{Command, Consensus, ConsensusFuture, Outcome, Reading};
use tempfile::TempDir;

const NOW: UnixMillis = UnixMillis(1_800_000_000_000);
const TRUST: &str =
    r#"{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"sts:AssumeRole","Principal":{"AWS":"*"}}]}"#;

fn allow(action: &str) -> String {
    format!(r#"{{"Version":"2012-10-17","Statement":[{{"Effect":"Allow","Action":"{action}","Resource":"*"}}]}}"#)
}

fn root(secret_key: &str) -> Credential {
    let access_key = AccessKey::parse("root").unwrap();
    Credential { access_key, secret_key: SecretKey::parse(secret_key).unwrap(), account: Account::root() }
}

fn account() -> String {
    Account::root().account_id().to_owned()
}

/// A clock whose wall time is set manually, while sleeps take real time.
struct StillClock {
    date: ManualClock,
    real: Arc<dyn Clock>,
}

impl Clock for StillClock {
    fn now(&self) -> UnixMillis {
        self.date.now()
    }

    fn monotonic(&self) -> Duration {
        self.real.monotonic()
    }

    fn sleep(&self, span: Duration) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        self.real.sleep(span)
    }
}

/// A test fixture: a single node on which identity directories are opened, with a manually set wall clock.
struct World {
    env: Env,
    clock: Arc<StillClock>,
    cluster: Cluster,
    _folder: TempDir,
}

impl World {
    async fn new() -> Self {
        Self::at_level(meta::level::HIGHEST).await
    }

    async fn at_level(level: meta::level::FeatureLevel) -> Self {
        let folder = TempDir::new().unwrap();
        let mut env = Env::real();
        let mut config = ClusterConfig::new(vec![folder.path().join("disk")]);
        config.meta.highest_level = level;
        let cluster = Cluster::open(&env, config).await.unwrap();
        let clock = Arc::new(StillClock { date: ManualClock::new(NOW), real: env.clock.clone() });
        env.clock = clock.clone();
        Self { env, clock, cluster, _folder: folder }
    }

    async fn open(&self, secret: &str, previous: Option<&str>) -> identity::Result<Directory> {
        let previous = previous.map(|secret| SecretKey::parse(secret).unwrap());
        Directory::open(self.env.clone(), self.cluster.consensus(), root(secret), previous.as_ref()).await
    }
}

fn holder(user: &str) -> KeyHolder {
    KeyHolder { account: account(), user: Some(user.to_owned()) }
}

async fn user(directory: &Directory, name: &str) -> String {
    let (name, path) = (name.to_owned(), "/".to_owned());
    directory.users().create(account(), name.clone(), path, BTreeMap::new(), None).await.unwrap();
    directory.users().create_access_key(holder(&name), None).await.unwrap().entry.id
}

fn may(known: &Known, action: Action) -> bool {
    let request = AccessRequest {
        principal: &known.principal,
        action,
        resource: Resource::S3("bucket/key"),
        context: &NoContext,
    };
    evaluate(&request, &known.policies.as_identity(), None).is_allowed()
}

#[tokio::test(flavor = "multi_thread")]
async fn what_changes_through_one_node_counts_at_once_on_another() {
    let world = World::new().await;
    let (here, there) =
        (world.open("root-secret", None).await.unwrap(), world.open("root-secret", None).await.unwrap());
    let key = user(&here, "Ann").await;
    assert!(!may(&there.find(&key, None).await.unwrap().known, Action::GetObject));
    let holder_of_policy = (HolderKind::User, "ann".to_owned());
    here.policies().put_inline(account(), holder_of_policy, "p".to_owned(), allow("s3:GetObject")).await.unwrap();
    let known = there.find(&key, None).await.unwrap().known;
    assert!(may(&known, Action::GetObject) && !may(&known, Action::PutObject));
    assert_eq!(known.principal.user_name(), Some("Ann"));
    here.users().set_access_key_active(holder("ann"), key.clone(), false).await.unwrap();
    assert!(matches!(there.find(&key, None).await, Err(LookUpError::UnknownKey)));
    here.users().set_access_key_active(holder("ann"), key.clone(), true).await.unwrap();
    assert!(there.find(&key, None).await.is_ok());
    here.users().update(account(), "ann".to_owned(), Some("bob".to_owned()), None).await.unwrap();
    assert_eq!(there.find(&key, None).await.unwrap().known.principal.user_name(), Some("bob"));
    here.users().delete_access_key(holder("bob"), key.clone()).await.unwrap();
    assert!(matches!(there.find(&key, None).await, Err(LookUpError::UnknownKey)));
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_and_sessions_end_when_their_time_is_over() {
    let world = World::new().await;
    let directory = world.open("root-secret", None).await.unwrap();
    let lasting = user(&directory, "ann").await;
    let expires = UnixMillis(NOW.0 + 5000);
    let short = directory.users().create_access_key(holder("ann"), Some(expires)).await.unwrap().entry.id;
    let past = directory.users().create_access_key(holder("ann"), Some(NOW)).await;
    assert!(matches!(past, Err(Error::Validation(_))));
    let known = directory.find(&lasting, None).await.unwrap().known;
    let session = directory.begin_session(SessionRequest::own(&known, Duration::from_secs(10))).await.unwrap();
    let find = |key: String, token: Option<String>| {
        let directory = &directory;
        async move { directory.find(&key, token.as_deref()).await }
    };
    let (temporary, token) = (session.access_key.clone(), Some(session.token.clone()));
    assert!(find(short.clone(), None).await.is_ok() && find(temporary.clone(), token.clone()).await.is_ok());
    world.clock.date.advance(Duration::from_secs(5));
    assert!(matches!(find(short, None).await, Err(LookUpError::UnknownKey)));
    assert!(find(temporary.clone(), token.clone()).await.is_ok());
    world.clock.date.advance(Duration::from_secs(5));
    assert!(matches!(find(temporary.clone(), token.clone()).await, Err(LookUpError::Expired)));
    assert!(find(lasting.clone(), None).await.is_ok());
    // A token is valid only with its own key, and a temporary key requires its token.
    assert!(matches!(find(temporary, None).await, Err(LookUpError::UnknownKey)));
    assert!(matches!(find(lasting, token).await, Err(LookUpError::BadToken)));
}

#[tokio::test(flavor = "multi_thread")]
async fn sessions_end_with_the_role_and_with_the_user() {
    let world = World::new().await;
    let directory = world.open("root-secret", None).await.unwrap();
    let role = NewRole { name: "Role".to_owned(), path: "/".to_owned(), trust: TRUST.to_owned(), ..NewRole::default() };
    directory.roles().create(account(), role.clone()).await.unwrap();
    let holder_of_policy = (HolderKind::Role, "role".to_owned());
    let put = directory.policies().put_inline(account(), holder_of_policy.clone(), "p".to_owned(), allow("s3:*"));
    put.await.unwrap();
    let request = SessionRequest {
        subject: SessionSubject::Role { account: account(), name: "role".to_owned(), session_name: "s".to_owned() },
        duration: Duration::from_secs(900),
        ends_by: None,
        parent: identity::Parent::default(),
        policy: Some(allow("s3:GetObject")),
        policy_arns: Vec::new(),
        tags: BTreeMap::new(),
        transitive: Vec::new(),
        source_identity: None,
        provider: None,
        token_size_min: 0,
    };
    let session = directory.begin_session(request).await.unwrap();
    let known = directory.find(&session.access_key, Some(&session.token)).await.unwrap().known;
    assert!(may(&known, Action::GetObject) && !may(&known, Action::PutObject));
    directory.policies().delete_inline(account(), holder_of_policy, "p".to_owned()).await.unwrap();
    let known = directory.find(&session.access_key, Some(&session.token)).await.unwrap().known;
    assert!(!may(&known, Action::GetObject));
    directory.roles().delete(account(), "ROLE".to_owned()).await.unwrap();
    directory.roles().create(account(), role).await.unwrap();
    let found = directory.find(&session.access_key, Some(&session.token)).await;
    assert!(matches!(found, Err(LookUpError::BadToken)), "a role of the same name is another role");
}

#[tokio::test(flavor = "multi_thread")]
async fn secrets_are_encrypted_again_when_the_root_secret_changes() {
    let world = World::new().await;
    let directory = world.open("first-secret", None).await.unwrap();
    let key = user(&directory, "ann").await;
    let before = directory.find(&key, None).await.unwrap().known.credential.secret_key.clone();
    assert!(matches!(world.open("other-secret", None).await, Err(Error::OtherRootSecret)));
    assert!(matches!(world.open("other-secret", Some("wrong-secret")).await, Err(Error::OtherRootSecret)));
    assert!(world.open("first-secret", None).await.is_ok(), "nothing has changed");
    let moved = world.open("other-secret", Some("first-secret")).await.unwrap();
    assert_eq!(moved.find(&key, None).await.unwrap().known.credential.secret_key, before);
    assert!(matches!(world.open("first-secret", None).await, Err(Error::OtherRootSecret)));
    assert!(world.open("other-secret", None).await.is_ok());
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_changes_lose_nothing() {
    let world = World::new().await;
    let directory = Arc::new(world.open("root-secret", None).await.unwrap());
    directory.users().create_group(account(), "group".to_owned(), "/".to_owned()).await.unwrap();
    let mut tasks = Vec::new();
    for number in 0..8 {
        let directory = directory.clone();
        let task = async move {
            let name = format!("user{number}");
            directory.users().create(account(), name.clone(), "/".to_owned(), BTreeMap::new(), None).await.unwrap();
            directory.users().add_to_group(account(), "group".to_owned(), name).await.unwrap();
        };
        tasks.push(world.env.spawn.task("a change of identities", Box::pin(task)));
    }
    for task in tasks {
        task.join().await.unwrap();
    }
    let listing = Listing { limit: 100, ..Listing::default() };
    let (_, members) = directory.users().find_group(account(), "group".to_owned(), listing).await.unwrap();
    assert_eq!(members.entries.len(), 8);
}

#[tokio::test(flavor = "multi_thread")]
async fn what_is_used_cannot_be_removed() {
    let world = World::new().await;
    let directory = world.open("root-secret", None).await.unwrap();
    let key = user(&directory, "ann").await;
    let name = ("policy".to_owned(), "/".to_owned());
    let policy = directory
        .policies()
        .create(account(), name, identity::PolicyText::amazon(allow("s3:*")), None, BTreeMap::new())
        .await
        .unwrap();
    let ann = (HolderKind::User, "ann".to_owned());
    directory.policies().attach(account(), ann.clone(), policy.arn.clone()).await.unwrap();
    assert!(may(&directory.find(&key, None).await.unwrap().known, Action::PutObject));
    let refused = directory.policies().delete(account(), policy.arn.clone()).await;
    assert!(matches!(refused, Err(Error::DeleteConflict(_))));
    directory.policies().detach(account(), ann.clone(), policy.arn.clone()).await.unwrap();
    directory.policies().delete(account(), policy.arn.clone()).await.unwrap();
    let attached = directory.policies().attach(account(), ann, policy.arn).await;
    assert!(matches!(attached, Err(Error::NoSuchEntity { .. })));
    let refused = directory.users().delete(account(), "ann".to_owned()).await;
    assert!(matches!(refused, Err(Error::DeleteConflict(_))));
    directory.users().delete_access_key(holder("ann"), key).await.unwrap();
    directory.users().delete(account(), "ann".to_owned()).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_last_use_of_a_key_is_written_down_and_goes_with_it() {
    let world = World::new().await;
    let (here, there) =
        (world.open("root-secret", None).await.unwrap(), world.open("root-secret", None).await.unwrap());
    let key = user(&here, "ann").await;
    assert_eq!(here.last_use(&key).await.unwrap(), None);
    here.note_use(&key, "s3", "us-east-1");
    assert_eq!(here.last_use(&key).await.unwrap().unwrap().service, "s3");
    assert_eq!(there.last_use(&key).await.unwrap(), None, "only this node knows yet");
    here.flush_uses().await;
    assert_eq!(there.last_use(&key).await.unwrap().unwrap().at, NOW);
    here.users().delete_access_key(holder("ann"), key.clone()).await.unwrap();
    here.note_use(&key, "s3", "us-east-1");
    here.flush_uses().await;
    assert_eq!(there.last_use(&key).await.unwrap(), None);
}

/// A consensus wrapper that can simulate the loss of quorum, and counts the requests made during it.
struct Fickle {
    inner: Arc<dyn Consensus>,
    is_alone: AtomicBool,
    asked: AtomicUsize,
}

impl Fickle {
    fn refuses(&self) -> bool {
        let is_alone = self.is_alone.load(Ordering::SeqCst);
        self.asked.fetch_add(usize::from(is_alone), Ordering::SeqCst);
        is_alone
    }
}

impl Consensus for Fickle {
    fn propose(&self, command: Command) -> ConsensusFuture<'_, Outcome> {
        if self.refuses() { Box::pin(async { Err(meta::Error::NoQuorum) }) } else { self.inner.propose(command) }
    }

    fn read(&self) -> ConsensusFuture<'_, Reading> {
        if self.refuses() { Box::pin(async { Err(meta::Error::NoQuorum) }) } else { self.inner.read() }
    }

    fn newest(&self) -> Reading {
        self.inner.newest()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn without_a_majority_one_use_is_tried_and_none_is_forgotten() {
    let world = World::new().await;
    let inner = world.cluster.consensus();
    let fickle = Arc::new(Fickle { inner, is_alone: AtomicBool::new(false), asked: AtomicUsize::new(0) });
    let here = Directory::open(world.env.clone(), fickle.clone(), root("root-secret"), None).await.unwrap();
    let mut keys = Vec::new();
    for name in ["ann", "bob", "carl"] {
        keys.push(user(&here, name).await);
    }
    keys.iter().for_each(|key| here.note_use(key, "s3", "us-east-1"));
    fickle.is_alone.store(true, Ordering::SeqCst);
    here.flush_uses().await;
    assert_eq!(fickle.asked.load(Ordering::SeqCst), 1, "each takes as long as a node waits for a majority");
    fickle.is_alone.store(false, Ordering::SeqCst);
    here.flush_uses().await;
    let there = world.open("root-secret", None).await.unwrap();
    for key in keys {
        assert_eq!(there.last_use(&key).await.unwrap().unwrap().at, NOW);
    }
}

/// Applies random changes in MinIO's terms, and checks that no key, membership or usage count outlives its owner.
#[tokio::test]
async fn minio_changes_keep_the_records_consistent() {
    let world = World::new().await;
    let directory = world.open("root-secret", None).await.unwrap();
    let (minio, entropy) = (directory.minio(), SeededEntropy::new(1));
    let mut keys: Vec<(String, String)> = Vec::new();
    for step in 0..300 {
        let mut random = [0; 4];
        entropy.fill(&mut random);
        let choose = |names: [&str; 3], byte: u8| names[usize::from(byte) % 3].to_owned();
        let (name, group) = (choose(["ann", "Ann", "bob"], random[0]), choose(["ann", "bob", "Bob"], random[1]));
        let policy = choose(["own", "readonly", "ReadOnly"], random[2]);
        let (id, secret) = (AccessKey::parse(&name).unwrap(), SecretKey::parse("user-secret").unwrap());
        let attach =
            async |kind, how| minio.change_attachments((kind, name.clone()), how, [policy.clone()].into()).await;
        let done = match random[3] % 11 {
            0 | 1 => minio.put_user(id, secret, Status::Enabled).await,
            2 => minio.delete_user(name.clone()).await,
            3 => minio.add_members(group, vec![name], None).await,
            4 => minio.remove_members(group, vec![name]).await,
            5 => minio.delete_group(group).await,
            6 => minio.put_policy(policy, allow("s3:*").replace("\"*", "\"arn:aws:s3:::*")).await,
            7 => minio.delete_policy(policy).await,
            8 => attach(HolderKind::User, Attachment::Replace).await.map(drop),
            9 => attach(HolderKind::Group, Attachment::Attach).await.map(drop),
            _ => minio
                .create_service_account(Some(name.clone()), None, KeyChange::default())
                .await
                .map(|key| keys.push((name, key.entry.id))),
        };
        assert!(!matches!(done, Err(Error::Damaged { .. } | Error::Meta(_) | Error::MalformedPolicy(_))), "{done:?}");
        for (owner, key) in std::mem::take(&mut keys) {
            let has_owner = minio.user(owner.clone()).await.is_ok();
            assert_eq!(directory.find(&key, None).await.is_ok(), has_owner, "step {step}");
            assert_eq!(minio.service_account(key.clone()).await.unwrap().is_some(), has_owner, "step {step}");
            keys.extend(has_owner.then_some((owner, key)));
        }
        check_references(&directory, step).await;
    }
}

async fn check_references(directory: &Directory, step: u32) {
    let minio = directory.minio();
    let (users, groups) = (minio.users().await.unwrap(), minio.groups().await.unwrap());
    for group in groups.keys() {
        let members = users.iter().filter(|user| user.groups.contains(group)).map(|user| user.name.clone());
        assert_eq!(minio.group(group.clone()).await.unwrap().members, Vec::from_iter(members), "step {step}");
    }
    for (name, _) in minio.policies().await.unwrap().iter().filter(|(_, policy)| policy.times.is_some()) {
        let arn = format!("arn:aws:iam::{}:policy/{name}", account());
        let counted = directory.policies().find(account(), arn).await.unwrap().attachments;
        let holders = users.iter().map(|user| &user.policies).chain(groups.values());
        assert_eq!(counted as usize, holders.filter(|own| own.contains(name)).count(), "step {step}");
    }
}

#[tokio::test]
async fn an_export_with_restrictions_is_unreadable_for_older_releases_and_arrives_whole() {
    let worlds = [World::new().await, World::new().await];
    let (source, target) =
        (worlds[0].open("root-secret", None).await.unwrap(), worlds[1].open("root-secret", None).await.unwrap());
    assert!(source.export().await.unwrap().text().contains(r#""documents""#));
    let restricted =
        KeyChange { policy: Some(Some(PolicyText::amazon(allow("s3:GetObject")))), ..KeyChange::default() };
    let key = source.minio().create_service_account(None, None, restricted).await.unwrap().entry.id;
    let export = source.export().await.unwrap().text();
    assert!(!export.contains(r#""documents""#));
    target.receive(Some(1), Identities::parse(&export).unwrap()).await.unwrap();
    assert!(target.find(&key, None).await.unwrap().known.is_restricted());
}

async fn assume(directory: &Directory, caller: &Known, role: &str) -> identity::TemporaryCredential {
    let subject = SessionSubject::Role { account: account(), name: role.to_owned(), session_name: "s".to_owned() };
    directory.begin_session(SessionRequest::derived(caller, subject, Duration::from_secs(900))).await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_renewed_role_chain_stays_short_and_ends_with_an_earlier_role() {
    let world = World::new().await;
    let directory = world.open("root-secret", None).await.unwrap();
    // The condition was checked by AssumeRole. A lookup has no value for it.
    let trust = TRUST.replace(r#""Action""#, r#""Condition":{"IpAddress":{"aws:SourceIp":"10.0.0.0/8"}},"Action""#);
    for name in ["first", "second"] {
        let role = NewRole { name: name.to_owned(), path: "/".to_owned(), trust: trust.clone(), ..NewRole::default() };
        directory.roles().create(account(), role).await.unwrap();
    }
    let ann = directory.find(&user(&directory, "ann").await, None).await.unwrap().known;
    let mut session = assume(&directory, &ann, "first").await;
    for _ in 0..40 {
        let known = directory.find(&session.access_key, Some(&session.token)).await.unwrap().known;
        session = assume(&directory, &known, "second").await;
    }
    assert!(session.token.len() < 1024 && directory.find(&session.access_key, Some(&session.token)).await.is_ok());
    directory.roles().delete(account(), "first".to_owned()).await.unwrap();
    assert!(matches!(directory.find(&session.access_key, Some(&session.token)).await, Err(LookUpError::BadToken)));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_role_chain_ends_with_its_identity_provider() {
    let world = World::new().await;
    let directory = world.open("root-secret", None).await.unwrap();
    let role = NewRole { name: "role".to_owned(), path: "/".to_owned(), trust: TRUST.to_owned(), ..NewRole::default() };
    directory.roles().create(account(), role).await.unwrap();
    let url = "https://issuer.example:8443/realm".to_owned();
    let arn = directory.providers().create(account(), url, Vec::new(), Vec::new(), BTreeMap::new()).await.unwrap().arn;
    let subject = SessionSubject::Role { account: account(), name: "role".to_owned(), session_name: "s".to_owned() };
    let request =
        SessionRequest { provider: Some(arn.clone()), ..SessionRequest::new(subject, Duration::from_secs(900)) };
    let first = directory.begin_session(request).await.unwrap();
    let known = directory.find(&first.access_key, Some(&first.token)).await.unwrap().known;
    let second = assume(&directory, &known, "role").await;
    assert!(directory.find(&second.access_key, Some(&second.token)).await.is_ok());
    directory.providers().delete(account(), arn).await.unwrap();
    for session in [first, second] {
        assert!(matches!(directory.find(&session.access_key, Some(&session.token)).await, Err(LookUpError::BadToken)));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lookup_survives_unrelated_changes_and_shares_its_policies() {
    let world = World::new().await;
    let directory = world.open("root-secret", None).await.unwrap();
    let mut found = Vec::new();
    for name in ["ann", "bob"] {
        let key = user(&directory, name).await;
        let owner = (HolderKind::User, name.to_owned());
        directory.policies().put_inline(account(), owner, "p".to_owned(), allow("s3:*")).await.unwrap();
        found.push(directory.find(&key, None).await.unwrap().known);
    }
    let again = directory.find(found[0].credential.access_key.as_str(), None).await.unwrap().known;
    assert!(Arc::ptr_eq(&found[0], &again));
    assert!(Arc::ptr_eq(&again.policies.as_identity().granted[0], &found[1].policies.as_identity().granted[0]));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_quota_counts_the_changes_of_all_nodes() {
    let world = World::new().await;
    let here = world.open("root-secret", None).await.unwrap();
    let there = world.open("root-secret", None).await.unwrap();
    let create = async |directory: &Directory, number: usize| {
        directory.users().create_group(account(), format!("group-{number}"), "/".to_owned()).await
    };
    for number in 0..300 {
        create(if number == 150 { &there } else { &here }, number).await.unwrap();
    }
    here.users().update_group(account(), "group-1".to_owned(), Some("renamed".to_owned()), None).await.unwrap();
    here.users().delete_group(account(), "group-0".to_owned()).await.unwrap();
    create(&here, 300).await.unwrap();
    assert!(matches!(create(&here, 301).await, Err(Error::LimitExceeded { .. })));
}

#[tokio::test]
async fn an_overtaken_export_of_a_contested_identity_is_no_rollback() {
    let worlds = [World::new().await, World::new().await];
    let source = worlds[0].open("source-secret", None).await.unwrap();
    let site = worlds[1].open("target-secret", None).await.unwrap();
    let export = async || source.export_to_site(1, site.received_hash(2).await.unwrap()).await.unwrap();
    let refusal = async |export| site.receive(Some(2), export).await.unwrap_err().to_string();
    let tag = async |side: &Directory, value: &str| {
        let tags = BTreeMap::from([("tag".to_owned(), value.to_owned())]);
        side.users().tag(account(), "ann".to_owned(), tags, Vec::new()).await.unwrap();
    };
    user(&source, "ann").await;
    site.receive(Some(2), export().await).await.unwrap();
    tag(&site, "site").await;
    tag(&source, "first").await;
    assert!(refusal(export().await).await.contains("ann differs"));

    let overtaken = export().await;
    tag(&source, "second").await;
    assert!(refusal(export().await).await.contains("ann differs"));
    assert!(refusal(overtaken).await.contains("older"));
    tag(&source, "site").await;
    site.receive(Some(2), export().await).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn ending_sessions_replaces_every_token_key_on_all_nodes_and_keeps_access_keys() {
    let world = World::new().await;
    let here = world.open("root-secret", None).await.unwrap();
    let key = user(&here, "ann").await;
    let there = world.open("root-secret", None).await.unwrap();
    let caller = Delegator { found: here.find(&key, None).await.unwrap(), session_token: None };
    let ann = &caller.found.known;
    let scope = r#"{"bucket":"b","fingerprint":"1-2","home":"b","folder":"t/","namespace":[],"name":"t","uuid":"u",
        "is_staged":true}"#;
    let scope: TableScope = serde_json::from_str(scope).unwrap();
    for _ in 0..2 {
        // A holder of the sealing key can issue this root session, which is bound to no secret.
        let subject = SessionSubject::Own { account: account(), user: None, has_key_policy: false };
        let session = here.begin_session(SessionRequest::new(subject, Duration::from_secs(900))).await.unwrap();
        let tokens = Tokens::create(&here).await.unwrap();
        let (bearer, _) = tokens.issue_bearer(&caller);
        let table = tokens.issue_table_credential(&caller, scope.clone());
        let handle = tokens.issue_handle(ann, scope.clone());
        let accepted = async |directory: &Directory| {
            let tokens = Tokens::open(directory).await.unwrap();
            [
                directory.find(&session.access_key, Some(&session.token)).await.is_ok(),
                tokens.find_bearer(&bearer).await.is_ok(),
                tokens.find_table_credential(&table.access_key, &table.token).await.is_ok(),
                tokens.find_handle(ann, &handle).is_some(),
            ]
        };
        let rotated = world.open("other-secret", Some("root-secret")).await.unwrap();
        assert_eq!([accepted(&there).await, accepted(&rotated).await], [[true; 4]; 2]);
        here.end_sessions().await.unwrap();
        for directory in [&here, &there, &rotated, &world.open("other-secret", None).await.unwrap()] {
            assert_eq!(accepted(directory).await, [false; 4]);
            let found = directory.find(&key, None).await.unwrap();
            assert_eq!(found.known.credential.secret_key, ann.credential.secret_key);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn ending_sessions_also_ends_a_concurrent_renewal() {
    let world = World::new().await;
    let directory = world.open("root-secret", None).await.unwrap();
    let role = NewRole { name: "role".to_owned(), path: "/".to_owned(), trust: TRUST.to_owned(), ..NewRole::default() };
    directory.roles().create(account(), role).await.unwrap();
    let ann = directory.find(&user(&directory, "ann").await, None).await.unwrap().known;
    let first = assume(&directory, &ann, "role").await;
    let authenticated = directory.find(&first.access_key, Some(&first.token)).await.unwrap().known;
    directory.end_sessions().await.unwrap();
    for (caller, is_valid) in [(authenticated, false), (ann, true)] {
        let session = assume(&directory, &caller, "role").await;
        assert_eq!(directory.find(&session.access_key, Some(&session.token)).await.is_ok(), is_valid);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_renewal_keeps_every_secret_ends_sessions_and_locks_out_the_former_keys() {
    let world = World::new().await;
    let secret = |round: usize| SecretKey::parse(&format!("secret-{round}")).unwrap();
    let (here, there) = (world.open("secret-0", None).await.unwrap(), world.open("secret-0", None).await.unwrap());
    let (mut keys, mut foreign) = (vec![user(&here, "ann").await], Vec::new());
    for round in 1..4 {
        // This node never learns the new secret, so it has what a discarded disk reveals.
        let stolen = world.open(secret(round - 1).expose(), None).await.unwrap();
        let subject = SessionSubject::Own { account: account(), user: None, has_key_policy: false };
        let request = || SessionRequest::new(subject.clone(), Duration::from_secs(900));
        let earlier = here.begin_session(request()).await.unwrap();
        there.find(&earlier.access_key, Some(&earlier.token)).await.unwrap();
        foreign.push(there.seal_foreign("of-a-site", "site").await.unwrap());

        here.commit_rotation(&secret(round - 1), &secret(round)).await.unwrap();
        assert!(matches!(stolen.renew_sealing_key().await, Err(Error::OtherRootSecret)));
        for node in [&here, &there] {
            node.adopt_root_secret(&secret(round)).await.unwrap();
            assert_eq!(node.renewal().await.unwrap(), Renewal::Due);
        }
        let name = format!("during-{round}");
        let (one, other, during) =
            tokio::join!(here.renew_sealing_key(), there.renew_sealing_key(), user(&there, &name));
        one.and(other).unwrap();
        assert_eq!(here.renewal().await.unwrap(), Renewal::Done);

        let later = user(&there, &format!("after-{round}")).await;
        let sealed = there.seal_foreign("of-a-site", "site").await.unwrap();
        assert!(stolen.find(&later, None).await.is_err() && stolen.open_foreign(&sealed, "site").await.is_err());
        keys.extend([during, later]);
        foreign.push(sealed);
        let (forged, fresh) =
            (stolen.begin_session(request()).await.unwrap(), there.begin_session(request()).await.unwrap());
        for node in [&here, &there, &world.open(secret(round).expose(), None).await.unwrap()] {
            for key in &keys {
                node.find(key, None).await.unwrap();
            }
            for sealed in &foreign {
                assert_eq!(*node.open_foreign(sealed, "site").await.unwrap(), "of-a-site");
            }
            for (session, is_valid) in [(&earlier, false), (&forged, false), (&fresh, true)] {
                assert_eq!(node.find(&session.access_key, Some(&session.token)).await.is_ok(), is_valid);
            }
            assert!(node.is_former_root_secret(&secret(0)).await.unwrap());
            assert!(!node.is_former_root_secret(&secret(round)).await.unwrap());
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_renewal_never_undoes_a_concurrent_rotation() {
    let world = World::new().await;
    let secret = |round: usize| SecretKey::parse(&format!("secret-{round}")).unwrap();
    let key = user(&world.open("secret-0", None).await.unwrap(), "ann").await;
    for round in (1..40).step_by(2) {
        let (current, next) = (secret(round), secret(round + 1));
        let node = world.open(current.expose(), Some(secret(round - 1).expose())).await.unwrap();
        let (rotated, _renewed) = tokio::join!(node.commit_rotation(&current, &next), node.renew_sealing_key());
        rotated.unwrap();
        let node = world.open(next.expose(), None).await.unwrap();
        assert_eq!(node.renewal().await.unwrap(), Renewal::Due);
        node.find(&key, None).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_renewal_waits_for_the_end_of_an_upgrade() {
    let world = World::at_level(8).await;
    let older = world.open("first-secret", None).await.unwrap();
    user(&older, "ann").await;
    let rotated = world.open("other-secret", Some("first-secret")).await.unwrap();
    rotated.renew_sealing_key().await.unwrap();
    assert_eq!(rotated.renewal().await.unwrap(), Renewal::Deferred);
    older.find(&user(&rotated, "bob").await, None).await.unwrap();
}
