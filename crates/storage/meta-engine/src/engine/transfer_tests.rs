//! Tests fetching and installing another node's snapshot, with a power failure at every file operation.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use env::{Clock, Env, Failure, ManualClock, RealClock, SimFiles};
use meta::command::{CreateBucket, Precondition, PutObject, RaiseLevel, TakeSnapshot};
use meta::level::HIGHEST;
use meta::record::{Body, Etag, IntentEpoch, ObjectRecord, WriteId};
use meta::{BucketId, Command, Edit, TreeId};

use super::tests::{check_recovered, check_same, config, effects_of, id, model_of, replay, run};
use super::*;
use crate::log::LogEntry;
use crate::sim::{block_on, case_factor, directories, env_of, new_files};

const LINEAGE_ID: u128 = 77;

fn open(files: &SimFiles, seed: u64) -> Result<Opened> {
    open_in(&env_of(files, seed), config())
}

fn open_in(env: &Env, config: MetaConfig) -> Result<Opened> {
    block_on(MetaEngine::open(env, &directories(2), MetaConfig { lineage_id: Some(LINEAGE_ID), ..config }))
}

/// Opens a node that serves snapshots. Garbage collection is off, because it would replace a snapshot between the
/// request for its header and the first request for pages.
fn open_source(env: &Env, config: MetaConfig) -> Opened {
    open_in(env, MetaConfig { collect_bytes_min: u64::MAX, collect_packs_min: u64::MAX, ..config }).unwrap()
}

/// Returns a source that has applied and flushed `count` entries, a multiple of three.
fn leader(count: u64) -> Opened {
    let opened = open_source(&env_of(&new_files(2, 1), 1), config());
    assert_eq!(run(&opened, 1..count + 1), (count, count));
    block_on(opened.engine.flush()).unwrap();
    opened
}

/// A connection to another node that fails after a given number of requests.
struct Road {
    to: Arc<MetaEngine>,
    requests_left: AtomicU64,
    bytes: AtomicU64,
}

impl Road {
    fn new(to: &Opened, requests: u64) -> Self {
        Self { to: to.engine.clone(), requests_left: AtomicU64::new(requests), bytes: AtomicU64::new(0) }
    }
}

impl PageSource for Road {
    fn pages(&self, request: PageRequest) -> PagesFuture<'_> {
        Box::pin(async move {
            let left = self.requests_left.try_update(Ordering::SeqCst, Ordering::SeqCst, |left| left.checked_sub(1));
            left.map_err(|_| meta::Error::Stopping)?;
            let response = self.to.serve(request.clone()).await?;
            self.bytes.fetch_add((request.wants.len() + response.len()) as u64, Ordering::SeqCst);
            Ok(response)
        })
    }
}

fn header(opened: &Opened) -> SnapshotHeader {
    block_on(opened.engine.snapshot()).unwrap().unwrap()
}

/// Fetches and installs the snapshot of `from`.
fn catch_up(opened: &Opened, from: &Opened) -> Result<()> {
    let road = Road::new(from, u64::MAX);
    let header = header(from);
    let fetched = block_on(opened.engine.fetch_snapshot(&header, &road))?;
    block_on(opened.engine.install_snapshot(fetched))
}

fn check_taken_over(opened: &Opened, from: &Opened, index: u64, context: &str) {
    check_same(opened.engine.view().as_ref(), &model_of(index), context);
    assert_eq!(opened.engine.effects_hash(), from.engine.effects_hash(), "{context}");
    assert_eq!(opened.engine.membership(), from.engine.membership());
    assert_eq!(opened.engine.compare_effects(&from.engine.effects_marks()), Agreement::Equal { index });
    assert_eq!(header(opened).state_hash(), header(from).state_hash(), "{context}");
    let durable = *opened.engine.durable().borrow();
    assert_eq!((durable.newest, durable.purgeable), (Some(id(index)), Some(id(index))));
    let log = opened.log.state();
    assert_eq!((log.purged, log.last), (Some(id(index)), Some(id(index))), "{context}");
}

/// Writes a record that no other node has into every tree of a node.
fn diverge(opened: &Opened, index: u64) {
    let trees = [TreeId::Catalog, TreeId::Objects(BucketId(1)), TreeId::Objects(BucketId(9))];
    let put = |(number, tree): (u64, TreeId)| Edit::Put {
        tree,
        key: format!("\u{10}key {:05}", number * 7).into(),
        value: b"diverged"[..].into(),
    };
    let edits: Edits = (0..200).zip(trees.into_iter().cycle()).map(put).collect();
    opened.engine.change(id(index), &[edits], |_, edits| Ok(((), edits.clone()))).unwrap();
}

#[test]
fn a_snapshot_without_secrets_lacks_only_those() {
    let (from, copy) = (leader(30), open(&new_files(2, 2), 2).unwrap());
    let secrets = meta::query::secret_keys();
    for index in 31..34 {
        // The neighbours of the secrets fill several pages, and some have blobs.
        let neighbours = (0..400_usize).map(|it| [secrets[it % 2].as_slice(), &it.to_be_bytes()].concat());
        let keys = Vec::from_iter(neighbours.chain(secrets.clone()));
        let put = |(number, key): (usize, &Vec<u8>)| Edit::Put {
            tree: TreeId::Internal,
            key: key.clone().into(),
            value: vec![index; if number % 50 == 7 { 2000 } else { 100 }].into(),
        };
        let edits: Edits = keys.iter().enumerate().map(put).collect();
        from.engine.change(id(index.into()), &[edits], |_, edits| Ok(((), edits.clone()))).unwrap();
        let header = block_on(from.engine.snapshot_since(index.into(), Secrets::Omitted)).unwrap().unwrap();
        let fetched = block_on(copy.engine.fetch_snapshot(&header, &Road::new(&from, u64::MAX))).unwrap();
        block_on(copy.engine.install_snapshot(fetched)).unwrap();
        for key in &keys {
            let [whole, copied] = [&from, &copy].map(|it| it.engine.view().get(TreeId::Internal, key).unwrap());
            assert!(whole.is_some());
            assert_eq!(copied, whole.filter(|_| !secrets.contains(key)));
        }
    }
}

#[test]
fn a_node_takes_over_a_state_wherever_its_own_is() {
    let from = leader(201);
    for (index, has_diverged) in [(0, false), (30, false), (30, true), (189, false)] {
        let context = format!("from entry {index}, diverged: {has_diverged}");
        let files = new_files(2, 2);
        let opened = open(&files, 2).unwrap();
        run(&opened, 1..index + 1);
        if has_diverged {
            diverge(&opened, index + 1);
            block_on(opened.engine.flush()).unwrap();
        }
        if has_diverged {
            let sound = EffectsMark { id: id(index + 1), effects: effects_of(index + 1) };
            assert_eq!(opened.engine.compare_effects(&[sound]), Agreement::Diverged { index: index + 1 });
        }
        catch_up(&opened, &from).unwrap();
        check_taken_over(&opened, &from, 201, &context);
        // A second catch-up does nothing. The node then applies further entries correctly, also across a restart.
        catch_up(&opened, &from).unwrap();
        assert_eq!(run(&opened, 202..232), (231, 231), "{context}");
        block_on(opened.engine.close());
        let opened = open(&files, 3).unwrap();
        let found = replay(&opened).unwrap();
        check_recovered(&opened, found, (231, 231), &context);
        block_on(opened.engine.close());
    }
    block_on(from.engine.close());
}

/// Cuts the power at call `crash_at` of a snapshot transfer. Returns `false` if the transfer finished first.
fn check_power_cut(from: &Opened, crash_at: u64) -> bool {
    let context = format!("crash at call {crash_at}");
    let files = new_files(2, 4);
    let opened = open(&files, 4).unwrap();
    assert_eq!(run(&opened, 1..31), (30, 30));
    files.fail_call(files.calls() + crash_at, Failure::Crash);
    let caught_up = catch_up(&opened, from);
    let crashed = caught_up.is_err() || header(&opened).applied() != id(60);
    let files = files.power_cut(crash_at);
    let opened = open(&files, 5).unwrap_or_else(|error| panic!("{error}: {context}"));
    let found = replay(&opened).unwrap();
    assert!(found == 30 || found == 60, "entry {found} is neither the old nor the new state: {context}");
    assert!(crashed || found == 60, "what was installed is durable: {context}");
    check_recovered(&opened, found, (found, found), &context);
    if found == 60 {
        block_on(opened.log.purge(id(60))).unwrap();
    } else {
        catch_up(&opened, from).unwrap();
        check_taken_over(&opened, from, 60, &context);
    }
    assert_eq!(run(&opened, 61..73), (72, 72), "{context}");
    block_on(opened.engine.close());
    crashed
}

#[test]
fn any_power_cut_leaves_the_old_state_or_the_new_one() {
    let from = leader(60);
    let mut crash_at = 0;
    while check_power_cut(&from, crash_at) {
        crash_at += 1;
    }
    assert!(20 < crash_at, "taking over a state makes more calls than {crash_at}");
    block_on(from.engine.close());
}

/// Applies commands, from entry `first` on, that fill a bucket with `count` objects and take snapshots of it. A few
/// objects change between snapshots.
fn take_snapshots(opened: &Opened, first: u64, count: u64) -> u64 {
    let mut index = first;
    let mut apply = |command: Command| {
        block_on(opened.engine.wait_for_space());
        let outcomes = opened.engine.apply(id(index), UnixMillis(index), &[command]).unwrap();
        index += 1;
        outcomes.into_iter().next().unwrap().unwrap()
    };
    let put = |key: u64, body: u64| {
        let write_id = WriteId(u128::from(body) << 80);
        let bytes = format!("{body}").repeat(10).into_bytes();
        let object = ObjectRecord::plain(bytes.len() as u64, Etag::Md5([1; 16]), Body::Inline(bytes.into()));
        let (precondition, intent_epoch) = (Precondition::default(), IntentEpoch(0));
        let key = format!("key {key:06}");
        let put = PutObject { bucket: BucketId(0), key, object, precondition, write_id, intent_epoch };
        Command::PutObject(Box::new(put))
    };
    if first == 1 {
        apply(Command::RaiseLevel(RaiseLevel { to: HIGHEST }));
        apply(Command::CreateBucket(CreateBucket {
            name: "bucket".to_owned(),
            owner: "owner".to_owned(),
            region: None,
            has_lock: false,
            configurations: BTreeMap::new(),
        }));
        (0..count).for_each(|key| drop(apply(put(key, key + 1))));
        return index;
    }
    for snapshot in 0..10 {
        (0..5).for_each(|key| drop(apply(put(key * 97, count + snapshot * 10 + key + 1))));
        apply(Command::TakeSnapshot(TakeSnapshot::manual(BucketId(0), format!("s{snapshot}"))));
    }
    index
}

#[test]
fn who_has_a_bucket_fetches_of_its_snapshots_only_what_is_different() {
    let open = |seed| open_in(&env_of(&new_files(2, seed), seed), config()).unwrap();
    let (from, behind, new) = (open_source(&env_of(&new_files(2, 1), 1), config()), open(2), open(3));
    let next = take_snapshots(&from, 1, 2000);
    assert_eq!(take_snapshots(&behind, 1, 2000), next);
    block_on(from.engine.flush()).unwrap();
    let (alone, road) = (open(4), Road::new(&from, u64::MAX));
    drop(block_on(alone.engine.fetch_snapshot(&header(&from), &road)).unwrap());
    let without_snapshots = road.bytes.load(Ordering::SeqCst);
    drop(road);
    take_snapshots(&from, next, 2000);
    [&from, &behind].into_iter().for_each(|opened| block_on(opened.engine.flush()).unwrap());
    let fetched = [&new, &behind].map(|opened| {
        let road = Road::new(&from, u64::MAX);
        let fetched = block_on(opened.engine.fetch_snapshot(&header(&from), &road)).unwrap();
        block_on(opened.engine.install_snapshot(fetched)).unwrap();
        assert_eq!(header(opened).state_hash(), header(&from).state_hash());
        road.bytes.load(Ordering::SeqCst)
    });
    let [whole, rest] = fetched;
    assert!(rest * 4 < whole, "{rest} bytes for ten snapshots, {whole} for everything");
    assert!(whole < 2 * without_snapshots, "a new node fetches {whole} bytes, {without_snapshots} without snapshots");
    [from, behind, new, alone].iter().for_each(|opened| block_on(opened.engine.close()));
}

#[test]
fn a_fetch_that_broke_off_goes_on_though_both_sides_moved_on() {
    let from = leader(402);
    let opened = open(&new_files(2, 6), 6).unwrap();
    let whole = Road::new(&from, u64::MAX);
    drop(block_on(opened.engine.fetch_snapshot(&header(&from), &whole)).unwrap());
    let whole = whole.bytes.load(Ordering::SeqCst);

    let mut bytes = 0;
    for round in 0..50u64 {
        let road = Road::new(&from, 2);
        let header = header(&from);
        let fetched = block_on(opened.engine.fetch_snapshot(&header, &road));
        bytes += road.bytes.load(Ordering::SeqCst);
        match fetched {
            Ok(fetched) => {
                block_on(opened.engine.install_snapshot(fetched)).unwrap();
                break;
            }
            Err(error) => assert!(matches!(error, Error::Meta(meta::Error::Stopping)), "{error}"),
        }
        // Between attempts to fetch the snapshot, the follower flushes, and the leader occasionally applies more
        // entries.
        block_on(opened.engine.flush()).unwrap();
        if round % 2 == 0 && round < 6 {
            run(&from, 403 + round * 3..409 + round * 3);
            block_on(from.engine.flush()).unwrap();
        }
        assert!(round < 40, "no progress");
    }
    assert_eq!(opened.engine.effects_hash(), from.engine.effects_hash());
    assert!(bytes < 2 * whole, "{bytes} bytes in pieces, {whole} at once");
    block_on(opened.engine.close());
    block_on(from.engine.close());
}

#[test]
fn a_snapshot_that_is_not_what_its_header_says_is_not_installed() {
    let from = leader(60);
    let opened = open(&new_files(2, 7), 7).unwrap();
    run(&opened, 1..31);
    let wrong = header(&from).with_state_hash([1; 32]);
    let fetched = block_on(opened.engine.fetch_snapshot(&wrong, &Road::new(&from, u64::MAX))).unwrap();
    let refused = block_on(opened.engine.install_snapshot(fetched));
    assert!(matches!(refused, Err(Error::WrongState { index: 60 })));
    assert_eq!(run(&opened, 31..61), (60, 60));
    check_recovered(&opened, 60, (60, 60), "after the refusal");
    block_on(opened.engine.close());
    block_on(from.engine.close());
}

/// Returns whether the scrub finds data that is damaged in every copy.
fn finds_loss(opened: &Opened) -> bool {
    let lost_in =
        |found: Result<Option<MetaScrub>>| found.map_or(true, |found| found.is_some_and(|found| 0 < found.lost));
    (0..50).any(|_| lost_in(opened.engine.scrub_next()))
}

#[test]
fn what_is_damaged_in_every_copy_is_taken_from_another_node() {
    let from = leader(60);
    // Depending on the number of bit flips, some pages survive or not even a root does.
    for (index, has_diverged, flips) in
        [(60, false, 30), (45, false, 30), (30, true, 30), (45, false, 8000), (30, true, 8000)]
    {
        let context = format!("from entry {index}, diverged: {has_diverged}, {flips} flips");
        let files = new_files(2, 9);
        let opened = open(&files, 9).unwrap();
        run(&opened, 1..index + 1);
        block_on(opened.engine.flush()).unwrap();
        assert!(!opened.engine.is_damaged());
        for directory in directories(2) {
            files.flip_bits(&directory.join("packs"), flips, 1);
        }
        if has_diverged {
            // The diverged node's log gets uncommitted entries from a deposed leader.
            let stray = |index| LogEntry { id: LogId { term: 99, ..id(index) }, kind: 1, payload: Bytes::new() };
            block_on(opened.log.append((31..70).map(stray).collect(), Box::new(|_| {}))).unwrap();
        }
        assert!(finds_loss(&opened) && opened.engine.is_damaged(), "{context}");
        block_on(opened.engine.close());

        let damaged_config = MetaConfig { may_restore_from_peer: true, ..config() };
        let opened = open_in(&env_of(&files, 10), damaged_config).unwrap();
        assert!(opened.engine.is_damaged(), "the next start knows it: {context}");
        let newest = block_on(from.engine.snapshot_since(30, Secrets::Included)).unwrap().unwrap();
        block_on(opened.engine.restore_from_peer(&newest, &Road::new(&from, u64::MAX))).unwrap();
        assert!(!finds_loss(&opened), "{context}");
        check_taken_over(&opened, &from, 60, &context);
        assert_eq!(run(&opened, 61..73), (72, 72), "{context}");
        block_on(opened.engine.close());
        let opened = open(&files, 11).unwrap();
        assert!(!opened.engine.is_damaged(), "{context}");
        check_recovered(&opened, replay(&opened).unwrap(), (72, 72), &context);
        block_on(opened.engine.close());
    }
    assert!(
        block_on(from.engine.snapshot_since(61, Secrets::Included)).unwrap().is_none(),
        "nobody gives what he does not have"
    );
    block_on(from.engine.close());
}

/// A test clock that reads the time from a manual clock and sleeps on the real one, so that pending timeouts do not
/// advance the time.
struct StandingClock(ManualClock, RealClock);

impl Clock for StandingClock {
    fn now(&self) -> UnixMillis {
        self.0.now()
    }

    fn monotonic(&self) -> Duration {
        self.0.monotonic()
    }

    fn sleep(&self, span: Duration) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        self.1.sleep(span)
    }
}

#[test]
fn a_state_is_kept_while_it_is_fetched_and_no_longer() {
    let clock = Arc::new(StandingClock(ManualClock::new(UnixMillis(0)), RealClock::new()));
    let env = Env { clock: clock.clone(), ..env_of(&new_files(2, 1), 1) };
    let from = open_source(&env, config());
    run(&from, 1..61);
    block_on(from.engine.flush()).unwrap();
    let opened = open(&new_files(2, 8), 8).unwrap();
    let old = header(&from);
    let move_on = |first: u64| {
        run(&from, first..first + 120);
        block_on(from.engine.flush()).unwrap();
        // The second flush returns only after the garbage collection that follows the first.
        block_on(from.engine.flush()).unwrap();
    };
    let fetch =
        |header: &SnapshotHeader, requests| block_on(opened.engine.fetch_snapshot(header, &Road::new(&from, requests)));
    assert!(matches!(fetch(&old, 1), Err(Error::Meta(meta::Error::Stopping))));
    move_on(61);
    assert_eq!(fetch(&old, u64::MAX).unwrap().header().applied(), old.applied());
    // The lease of the idle snapshot expires. A snapshot whose pages were never requested was never pinned, so both are
    // gone.
    let unasked = header(&from);
    clock.0.advance(Duration::from_secs(121));
    move_on(181);
    assert!(matches!(fetch(&old, u64::MAX), Err(Error::SnapshotGone)));
    assert!(matches!(fetch(&unasked, u64::MAX), Err(Error::SnapshotGone)));
    let newest = header(&from);
    block_on(opened.engine.install_snapshot(fetch(&newest, u64::MAX).unwrap())).unwrap();
    assert_eq!(opened.engine.effects_hash(), from.engine.effects_hash());
    // The leases of finished fetches give way to new ones.
    for first in (301..).step_by(120).take(5) {
        clock.0.advance(Duration::from_secs(6));
        move_on(first);
        block_on(opened.engine.install_snapshot(fetch(&header(&from), u64::MAX).unwrap())).unwrap();
    }
    block_on(opened.engine.close());
    block_on(from.engine.close());
}

/// Puts objects with 63-byte keys and 200-byte values into one bucket, 1000 per entry.
fn put_objects(opened: &Opened, first_entry: u64, keys: impl Iterator<Item = u64>, value: u8) -> u64 {
    let tree = TreeId::Objects(BucketId(1));
    let key = |number: u64| format!("\u{10}directory-{:06}/an-object-with-a-long-name-{number:016}", number / 50);
    let mut entry = first_entry;
    let mut keys = keys.peekable();
    while keys.peek().is_some() {
        let edits: Edits = keys
            .by_ref()
            .take(1000)
            .map(|number| {
                let value = [&number.to_le_bytes()[..], &[value; 192]].concat().into();
                Edit::Put { tree, key: key(number).into(), value }
            })
            .collect();
        block_on(opened.engine.wait_for_space());
        opened.engine.change(id(entry), &[edits], |_, edits| Ok(((), edits.clone()))).unwrap();
        entry += 1;
    }
    block_on(opened.engine.flush()).unwrap();
    entry
}

/// Tests the cost of catching up after one key in a hundred changed, all over the bucket. `STONECROP_TEST_CASES=50`
/// makes it a million keys.
#[test]
fn catching_up_costs_less_than_a_twentieth_of_the_tree() {
    let keys = 20_000 * case_factor();
    let config = MetaConfig { overlay_bytes_min: 8 << 20, overlay_bytes_max: 64 << 20, ..MetaConfig::default() };
    let open = |seed| open_in(&env_of(&new_files(2, seed), seed), config).unwrap();
    let (from, opened) = (open_source(&env_of(&new_files(2, 1), 1), config), open(2));
    let next = put_objects(&from, 1, 0..keys, 1);
    assert_eq!(put_objects(&opened, 1, 0..keys, 1), next);
    let scattered = |number: u64| number.wrapping_mul(0x9E37_79B9_7F4A_7C15) % keys;
    put_objects(&from, next, (0..keys / 100).map(scattered), 2);

    let road = Road::new(&from, u64::MAX);
    let fetched = block_on(opened.engine.fetch_snapshot(&header(&from), &road)).unwrap();
    block_on(opened.engine.install_snapshot(fetched)).unwrap();
    assert_eq!(opened.engine.effects_hash(), from.engine.effects_hash());
    let empty = open(3);
    let whole = Road::new(&from, u64::MAX);
    drop(block_on(empty.engine.fetch_snapshot(&header(&from), &whole)).unwrap());
    let [changed, whole] = [&road, &whole].map(|road| road.bytes.load(Ordering::SeqCst));
    println!(
        "{keys} keys, {} changed: {changed} bytes of {whole}, {:.2} %",
        keys / 100,
        100.0 * changed as f64 / whole as f64
    );
    assert!(changed * 20 < whole, "{changed} of {whole} bytes");
    for opened in [from, opened, empty] {
        block_on(opened.engine.close());
    }
}

#[test]
fn a_state_is_taken_over_with_its_level_unless_the_program_does_not_reach_it() {
    let raise = [Command::RaiseLevel(RaiseLevel { to: 2 })];
    let from = open_source(&env_of(&new_files(2, 1), 1), config());
    from.engine.apply(id(1), UnixMillis(1), &raise).unwrap();
    block_on(from.engine.flush()).unwrap();
    for highest_level in [1, 2] {
        let opened = open_in(&env_of(&new_files(2, 2), 2), MetaConfig { highest_level, ..config() }).unwrap();
        let taken = catch_up(&opened, &from);
        if highest_level == 1 {
            assert!(matches!(taken, Err(Error::Meta(meta::Error::Unreached { level: 2, highest: 1 }))), "{taken:?}");
        } else {
            taken.unwrap();
        }
        assert_eq!(opened.engine.view().level(), highest_level);
        block_on(opened.engine.close());
    }
    block_on(from.engine.close());
}
