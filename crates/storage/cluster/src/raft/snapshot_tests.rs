//! Tests the transfer of a metadata snapshot between two state machines, in the order that openraft uses.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use env::{Env, SeededEntropy, SimFiles};
use futures_util::stream;
use meta_engine::{MetaConfig, MetaEngine, Opened, PageRequest, PageSource, PagesFuture, SnapshotHeader};
use openraft::storage::{RaftLogStorage, RaftStateMachine};
use openraft::{EntryPayload, RaftSnapshotBuilder};
use placement::NodeId;

use super::entry::{Entry, StateSnapshot, raft_log_id};
use super::heartbeats::Heartbeats;
use super::log_store::{LogStore, Recent};
use super::offline;
use super::state_machine::StateMachine;
use super::types::{Membership, StoredMembership, Vote};

/// A node's storage, as openraft sees it.
struct Node {
    opened: Opened,
    machine: StateMachine,
    log: LogStore,
}

impl Node {
    async fn apply<const N: usize>(&mut self, entries: [Entry; N]) {
        self.machine.apply(stream::iter(entries.map(|entry| Ok((entry, None))))).await.unwrap();
    }
}

async fn node(number: u64) -> Node {
    let files = SimFiles::new(number);
    files.mount(Path::new("/disk"));
    let env = Env { files: Arc::new(files), entropy: Arc::new(SeededEntropy::new(number)), ..Env::real() };
    let config = MetaConfig { lineage_id: Some(7), ..MetaConfig::default() };
    let opened = MetaEngine::open(&env, &[PathBuf::from("/disk/meta")], config).await.unwrap();
    let recent = Recent::default();
    let heartbeats = Heartbeats::new(env.clock.clone());
    let log =
        LogStore::new(env.clone(), NodeId(number), opened.log.clone(), recent.clone(), &opened.engine, heartbeats);
    let machine = StateMachine::new(env, opened.engine.clone(), recent);
    Node { opened, machine, log }
}

fn entry(index: u64, payload: EntryPayload<super::entry::Batch, Membership>) -> Entry {
    Entry { log_id: raft_log_id(meta_engine::LogId { term: 1, node: 1, index }), payload }
}

/// A page source that reads directly from another node's engine.
struct Road(Arc<MetaEngine>);

impl PageSource for Road {
    fn pages(&self, request: PageRequest) -> PagesFuture<'_> {
        Box::pin(self.0.serve(request))
    }
}

/// Returns the snapshot's header after a round trip through its wire encoding.
fn sent(snapshot: &StateSnapshot) -> SnapshotHeader {
    let StateSnapshot::Header(header) = snapshot else { panic!("what is built can be sent") };
    postcard::from_bytes(&postcard::to_vec(header).unwrap()).unwrap()
}

#[tokio::test]
async fn a_snapshot_is_received_installed_and_the_log_goes_on_behind_it() {
    let (mut leader, mut follower) = (node(1).await, node(2).await);
    let members = Membership::new_with_defaults(vec![[1, 2].into()], []);
    let entries = [entry(1, EntryPayload::Membership(members)), entry(2, EntryPayload::Blank)];
    leader.apply(entries).await;
    let built = leader.machine.build_snapshot().await.unwrap();
    let header = sent(&built.snapshot);

    let snapshot = follower.machine.receive(&header, &Road(leader.opened.engine.clone())).await.unwrap();
    assert_eq!(snapshot.meta, built.meta);
    let last = raft_log_id(header.applied());
    let (mut documents, applied) = (follower.machine.documents(), follower.machine.applied());
    documents.borrow_and_update();
    // openraft requests the purge immediately. The purge waits until the snapshot that replaces the entries is durable.
    let install = follower.machine.install_snapshot(&snapshot.meta, snapshot.snapshot);
    let (purged, installed) = tokio::join!(follower.log.purge(last), install);
    purged.unwrap();
    installed.unwrap();
    follower.log.wait_for_place(last.index + 1).await.unwrap();
    assert_eq!(*applied.borrow(), last.index, "who waits for an entry need not wait any more");
    assert!(documents.has_changed().unwrap(), "who follows the documents looks at them again");
    let state = follower.log.get_log_state().await.unwrap();
    assert_eq!((state.last_purged_log_id, state.last_log_id), (Some(last), Some(last)));
    assert_eq!(follower.machine.applied_state().await.unwrap(), leader.machine.applied_state().await.unwrap());
    let own = follower.machine.get_current_snapshot().await.unwrap().unwrap();
    assert_eq!((own.meta, sent(&own.snapshot).state_hash()), (built.meta, header.state_hash()));
    for opened in [leader.opened, follower.opened] {
        opened.engine.close().await;
    }
}

#[tokio::test]
async fn a_log_that_is_older_than_the_trees_continues_after_them() {
    let members = |voter| Membership::new_with_defaults(vec![[voter].into()], []);
    let applied = meta_engine::LogId { term: 2, node: 2, index: 5 };
    for logged_count in [3, 6, 9] {
        let mut node = node(1).await;
        let logged = |index| super::entry::encode(&entry(index, EntryPayload::Membership(members(1)))).unwrap();
        node.opened.log.append((0..logged_count).map(logged).collect(), Box::new(drop)).await.unwrap();
        node.apply([Entry { log_id: raft_log_id(applied), payload: EntryPayload::Membership(members(2)) }]).await;
        assert_eq!(offline::effective_membership(&node.opened).unwrap(), members(2));
        offline::append_membership(&node.opened, Vote::new(3, 1), members(3)).await.unwrap();
        let state = node.opened.log.state();
        assert_eq!((state.purged, state.last.map(|id| id.index)), (Some(applied), Some(6)));
        node.opened.engine.close().await;
    }
}

#[tokio::test]
async fn a_snapshot_that_was_not_fetched_is_refused() {
    let (mut leader, mut follower) = (node(1).await, node(2).await);
    leader.apply([entry(1, EntryPayload::Blank)]).await;
    let built = leader.machine.build_snapshot().await.unwrap();
    assert!(follower.machine.install_snapshot(&built.meta, built.snapshot).await.is_err());
    let before = StoredMembership::default();
    assert_eq!(follower.machine.applied_state().await.unwrap(), (None, before));
    for opened in [leader.opened, follower.opened] {
        opened.engine.close().await;
    }
}
