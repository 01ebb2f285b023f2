//! Tests elections, and reads from a restarted leader.

use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicBool;

use env::SimFiles;
use futures_util::FutureExt;
use meta::command::{DocumentState, SetDocument};
use meta::query;
use meta_engine::{MetaConfig, MetaLog};

use super::*;
use crate::raft::log_store::stored_vote;
use crate::raft::types::{AppendRequest, Vote};
use crate::raft::wire::{AppendAnswer, Ballot, Election, Failure};
use crate::rpc::{Call, Handler, HandlerFuture, Method, Response};
use crate::testing::{CLUSTER, Door, Listening};

#[test]
fn election_timeouts_of_neighbours_differ() {
    let mut timeouts: Vec<u64> = (1..=7).map(|node| election_millis(NodeId(node))).collect();
    timeouts.sort_unstable();
    assert!(timeouts.windows(2).all(|pair| 15 <= pair[1] - pair[0]), "{timeouts:?}");
    assert!(timeouts.iter().all(|millis| (ELECTION_MILLIS.0..ELECTION_MILLIS.1).contains(millis)));
}

/// Handles Raft calls. While `loses_entries` is set, it drops all appends except leadership confirmations.
struct Lossy {
    consensus: ConsensusHandler,
    loses_entries: Arc<AtomicBool>,
}

impl Handler for Lossy {
    fn handle(&self, from: NodeId, call: Call) -> HandlerFuture<'_> {
        if self.loses_entries.load(Ordering::SeqCst) {
            let request: AppendRequest = call.parse().unwrap();
            if request.prev_log_id.is_some() || !request.entries.is_empty() {
                return Box::pin(std::future::pending::<Option<Response>>());
            }
        }
        self.consensus.handle(from, call)
    }
}

const FIRST: NodeId = NodeId(1);
const SECOND: NodeId = NodeId(2);

struct Node {
    consensus: Arc<RaftConsensus>,
    log: Arc<MetaLog>,
    listening: Listening,
}

impl Node {
    async fn start(door: &Door, files: SimFiles, node: NodeId, peers: Arc<Peers>, listening: Listening) -> Self {
        Self::start_above(None, door, files, node, (peers, listening)).await
    }

    async fn start_above(
        floor: Option<meta_engine::LogId>,
        door: &Door,
        files: SimFiles,
        node: NodeId,
        (peers, listening): (Arc<Peers>, Listening),
    ) -> Self {
        let env = Env { files: Arc::new(files), ..door.env.clone() };
        let config = MetaConfig { lineage_id: Some(CLUSTER), ..MetaConfig::default() };
        let opened = MetaEngine::open(&env, &[PathBuf::from("/disk/meta")], config).await.unwrap();
        let log = opened.log.clone();
        peers.levels().follow(opened.engine.clone());
        let consensus =
            RaftConsensus::start((&env, &Jobs::new(&env)), opened, node, peers, Duration::from_millis(400), floor)
                .await
                .unwrap();
        consensus.serve(&listening.server);
        Self { consensus, log, listening }
    }

    async fn set(&self, expected: u64, value: u8) {
        let expected = if expected == 0 { DocumentState::Absent } else { DocumentState::Version(expected) };
        let set = SetDocument { name: "document".to_owned(), expected, value: Some(vec![value]) };
        // The test's commit timeout is short, so the proposal may be retried. A retry sees the document version that
        // the first attempt set.
        let _quorum_wait = self.consensus.suspend_timeouts();
        let outcome = self.consensus.propose(Command::SetDocument(set)).await.unwrap();
        assert!(matches!(outcome, Ok(_) | Err(meta::Refusal::VersionChanged { .. })), "{outcome:?}");
    }

    async fn get(&self) -> meta::Result<Vec<u8>> {
        let view = self.consensus.read().await?.view;
        Ok(query::document(view.as_ref(), "document")?.unwrap().value.to_vec())
    }

    /// Stops the node as if its process were killed, without a flush.
    async fn kill(self) {
        self.consensus.queue_jobs.abort();
        self.consensus.raft_jobs.abort();
        self.consensus.raft.shutdown().await.unwrap();
        self.listening.stop().await;
    }
}

/// Two voters with their disks, the leader first. Log entries for the follower are dropped while the test's flag is
/// set.
struct Two {
    door: Door,
    disks: [SimFiles; 2],
    leader: Node,
    follower: Node,
    loses_entries: Arc<AtomicBool>,
}

impl Two {
    async fn start() -> Self {
        let door = Door::open(Env::real());
        let disks = [1, 2].map(|seed| {
            let files = SimFiles::new(seed);
            files.mount(Path::new("/disk"));
            files
        });
        let (one, two) = (Listening::start(&door, FIRST).await, Listening::start(&door, SECOND).await);
        let addresses = [(FIRST, one.address.clone()), (SECOND, two.address.clone())];
        let known: Vec<(NodeId, &str)> = addresses.iter().map(|(node, address)| (*node, address.as_str())).collect();
        let leader = Node::start(&door, disks[0].clone(), FIRST, door.peers(FIRST, &known), one).await;
        let follower = Node::start(&door, disks[1].clone(), SECOND, door.peers(SECOND, &known), two).await;
        let loses_entries = Arc::new(AtomicBool::new(false));
        let lossy = Lossy { consensus: follower.consensus.handler(), loses_entries: loses_entries.clone() };
        follower.listening.server.register(&[Method::RaftAppend, Method::RaftAppendNext], Arc::new(lossy));
        leader.consensus.begin(&addresses[0].1).await.unwrap();
        leader.consensus.add_learner(SECOND, &addresses[1].1).await.unwrap();
        leader.consensus.set_voters([FIRST, SECOND].into()).await.unwrap();
        Self { door, disks, leader, follower, loses_entries }
    }
}

#[tokio::test]
async fn a_leader_that_starts_again_does_not_answer_what_was_before() {
    let Two { door, disks, leader, follower, loses_entries } = Two::start().await;
    leader.set(0, 1).await;
    leader.consensus.engine().flush().await.unwrap();
    leader.set(1, 2).await;
    assert!(!stored_vote(&leader.log).unwrap().unwrap().is_committed(), "release 0.7 would resume the term");
    let peers = leader.consensus.peers.clone();
    leader.kill().await;
    loses_entries.store(true, Ordering::SeqCst);
    // Elections are disabled, so that no other node becomes leader however long the restart takes.
    follower.consensus.queue_jobs.abort();
    follower.consensus.raft_jobs.abort();
    follower.consensus.raft.runtime_config().elect(false);
    let again = Listening::start(&door, FIRST).await;
    let leader = Node::start(&door, disks[0].kill(), FIRST, peers, again).await;
    let early = leader.get().await;
    assert!(matches!(early, Err(meta::Error::NoQuorum)), "what was answered is not committed again yet: {early:?}");
    loses_entries.store(false, Ordering::SeqCst);
    let late = loop {
        match leader.get().await {
            Ok(value) => break value,
            Err(error) => assert!(matches!(error, meta::Error::NoQuorum), "{error}"),
        }
    };
    assert_eq!(late, [2]);
    for node in [leader, follower] {
        node.kill().await;
    }
}

/// A test handler that records the Raft votes with which the other node claims to lead.
struct Claims {
    consensus: ConsensusHandler,
    votes: Arc<Mutex<Vec<Vote>>>,
}

impl Handler for Claims {
    fn handle(&self, from: NodeId, call: Call) -> HandlerFuture<'_> {
        // Both kinds of request start with the vote.
        self.votes.lock().push(call.parse().unwrap());
        self.consensus.handle(from, call)
    }
}

#[tokio::test]
async fn a_voter_below_its_floor_neither_stands_nor_votes_for_a_shorter_log() {
    let Two { door, disks, leader, follower, .. } = Two::start().await;
    leader.set(0, 1).await;
    let (peers, last) = (follower.consensus.peers.clone(), follower.log.state().last.unwrap());
    leader.kill().await;
    follower.kill().await;
    let floor = meta_engine::LogId { index: last.index + 5, ..last };
    let again = Listening::start(&door, SECOND).await;
    let follower = Node::start_above(Some(floor), &door, disks[1].kill(), SECOND, (peers, again)).await;
    let before = follower.log.vote();
    // The pause is longer than the lease of a leader and two election timeouts.
    door.env.clock.sleep(Duration::from_secs(3)).await;
    assert_eq!(follower.log.vote(), before, "the voter has stood for election");
    let (leader, last_log_id) = (follower.consensus.metrics().borrow().vote, Some(entry::raft_log_id(last)));
    let ballot = || Ballot { vote: Vote::new(99, FIRST.0), last_log_id };
    for request in [
        Election::Candidacy,
        Election::PreVote(ballot()),
        Election::Transfer { leader, successor: SECOND.0, last_log_id },
        Election::SuccessorVote { ballot: ballot(), leader },
    ] {
        let call = Call::new(Method::RaftElection, &request, Duration::from_secs(5));
        assert!(follower.consensus.handler().handle(FIRST, call).await.unwrap().is_refusal);
    }
    for (candidate, is_refused) in [(last, true), (floor, false)] {
        let request = Ballot { vote: Vote::new(99, FIRST.0), last_log_id: Some(entry::raft_log_id(candidate)) };
        let (handler, call) =
            (follower.consensus.handler(), Call::new(Method::RaftVote, &request, Duration::from_secs(5)));
        assert_eq!(handler.handle(FIRST, call).await.unwrap().is_refusal, is_refused);
    }
    assert_ne!(follower.log.vote(), before);
    follower.kill().await;
}

#[tokio::test]
async fn a_leader_that_is_deposed_during_a_read_does_not_send_the_vote_of_its_successor() {
    let Two { leader, follower, .. } = Two::start().await;
    leader.set(0, 1).await;
    let votes = Arc::new(Mutex::new(Vec::new()));
    let claims = Claims { consensus: follower.consensus.handler(), votes: votes.clone() };
    follower.listening.server.register(&[Method::RaftAppend, Method::RaftConfirm], Arc::new(claims));
    let RaftConsensus { raft, reader, .. } = leader.consensus.as_ref();
    let ((reads, queue), (sender, read)) = (mpsc::channel(1), oneshot::channel());
    reads.try_send(sender).unwrap();
    drop(reads);
    // The ReadIndex round requests the Raft state, and is not polled again until this node follows another leader.
    let mut round = Box::pin(reader.clone().run(queue));
    assert!(round.as_mut().now_or_never().is_none());
    let vote = Vote::new_committed(MetricsWatch::of(raft).borrow().current_term + 1, SECOND.0);
    let heartbeat = AppendRequest { vote, prev_log_id: None, entries: Vec::new(), leader_commit: None };
    raft.append_entries(heartbeat).await.unwrap().unwrap();
    MetricsWatch::of(raft).wait_for(|metrics| vote <= metrics.vote).await;
    round.await;

    let read = read.await;
    let foreign = votes.lock().iter().copied().find(|vote| vote.leader_id.node_id != FIRST.0 || !vote.is_committed());
    assert_eq!(foreign, None, "{read:?}");
    for node in [leader, follower] {
        node.kill().await;
    }
}

#[tokio::test]
async fn a_node_confirms_no_vote_but_that_of_a_sender_that_was_elected() {
    let Two { leader, follower, .. } = Two::start().await;
    leader.set(0, 1).await;
    let elected = leader.consensus.metrics().borrow().vote;
    let candidate = Vote::new(elected.leader_id.term + 1, SECOND.0);
    for vote in [elected, candidate] {
        let request = AppendRequest { vote, prev_log_id: None, entries: vec![], leader_commit: None };
        let call = Call::new(Method::RaftAppend, &request, Duration::from_secs(60));
        assert!(leader.consensus.handler().handle(SECOND, call).await.unwrap().is_refusal, "{vote}");
    }
    leader.set(0, 2).await;
    assert_eq!(leader.consensus.metrics().borrow().vote, elected);
    for node in [leader, follower] {
        node.kill().await;
    }
}

#[tokio::test]
async fn the_address_of_a_node_that_follows_already_is_set() {
    let Two { leader, follower, .. } = Two::start().await;
    leader.consensus.set_address(SECOND, "elsewhere:1").await.unwrap();
    let addresses = leader.consensus.addresses().await.unwrap();
    assert!(addresses.contains(&(SECOND, "elsewhere:1".to_owned())), "{addresses:?}");
    for node in [leader, follower] {
        node.kill().await;
    }
}

#[tokio::test]
async fn a_leader_whose_mirrors_are_taken_out_of_service_says_that_it_has_failed() {
    let Two { leader, follower, .. } = Two::start().await;
    let engine = leader.consensus.engine();
    engine.mirrors().iter().for_each(|mirror| engine.retire_mirror(&mirror.directory));
    let reason = leader.consensus.failed().await;
    assert!(reason.contains("no metadata mirror is in service"), "{reason}");
    for node in [leader, follower] {
        node.kill().await;
    }
}

#[tokio::test]
async fn a_node_whose_disks_take_no_metadata_says_that_it_has_failed() {
    let Two { disks, leader, follower, .. } = Two::start().await;
    disks[1].fail_path(Path::new("/disk"), env::Failure::Io);
    let failed = follower.consensus.failed();
    let (reason, ()) = tokio::join!(failed, async {
        let set = SetDocument { name: "document".to_owned(), expected: DocumentState::Absent, value: Some(vec![1]) };
        let alone = leader.consensus.propose(Command::SetDocument(set)).await;
        assert!(matches!(alone, Err(meta::Error::OutcomeUnknown)), "one of two is no majority: {alone:?}");
    });
    assert!(reason.contains("too many of the node's disks have failed"), "{reason}");
    leader.kill().await;
    // Only the follower's listener needs to stop, because its Raft task has already ended.
    follower.listening.stop().await;
}

#[tokio::test]
async fn a_node_whose_raft_task_has_panicked_does_not_decide_and_says_that_it_has_failed() {
    let Two { leader, follower, .. } = Two::start().await;
    leader.set(0, 1).await;
    follower.consensus.raft.external_request(|_| panic!("injected by the test")).await.unwrap();
    while !follower.consensus.metrics().has_ended() {
        tokio::task::yield_now().await;
    }
    assert!(!follower.consensus.can_commit());
    let reason = follower.consensus.failed().now_or_never();
    assert!(reason.as_ref().is_some_and(|reason| reason.contains("panicked")), "{reason:?}");
    leader.kill().await;
    follower.listening.stop().await;
}

#[cfg(debug_assertions)]
#[tokio::test]
async fn a_node_whose_state_machine_has_panicked_reports_the_failure_without_a_further_entry() {
    let Two { leader, follower, .. } = Two::start().await;
    leader.set(0, 1).await;
    follower.get().await.unwrap();
    // The next entry now violates the assertion that indexes rise.
    let engine = &follower.consensus.engine;
    engine.apply_blank(meta_engine::LogId { index: 1000, ..engine.applied().unwrap() });
    leader.set(1, 2).await;
    let reason = follower.consensus.failed().await;
    assert!(reason.contains("panicked"), "{reason}");
    assert!(follower.consensus.has_panicked() && !follower.consensus.can_commit());
    leader.kill().await;
    follower.listening.stop().await;
}

#[tokio::test]
async fn a_start_waits_for_a_majority_that_is_lost_meanwhile() {
    let Two { leader, follower, loses_entries, .. } = Two::start().await;
    leader.set(0, 1).await;
    loses_entries.store(true, Ordering::SeqCst);
    let set = SetDocument { name: "document".to_owned(), expected: DocumentState::Version(1), value: Some(vec![2]) };
    let guard = leader.consensus.suspend_timeouts();
    let (outcome, ()) = tokio::join!(leader.consensus.propose(Command::SetDocument(set)), async {
        leader.consensus.env.clock.sleep(3 * leader.consensus.deadline).await;
        loses_entries.store(false, Ordering::SeqCst);
    });
    // The document was set by the first proposal, which appeared to fail, or by a retry.
    assert!(matches!(outcome, Ok(Ok(_) | Err(meta::Refusal::VersionChanged { .. }))), "{outcome:?}");
    assert_eq!(leader.get().await.unwrap(), [2]);
    drop(guard);
    for node in [leader, follower] {
        node.kill().await;
    }
}

#[tokio::test]
async fn a_leader_that_nobody_follows_any_more_does_not_say_that_it_decides() {
    let Two { leader, follower, .. } = Two::start().await;
    assert!(leader.consensus.can_commit());
    follower.kill().await;
    let clock = leader.consensus.env.clock.clone();
    let until = clock.monotonic() + Duration::from_secs(60);
    while leader.consensus.can_commit() {
        assert!(clock.monotonic() < until, "{:?}", leader.consensus.metrics().borrow());
        clock.sleep(Duration::from_millis(100)).await;
    }
    leader.kill().await;
}

#[tokio::test]
async fn a_follower_without_a_leader_keeps_its_term_and_reports_no_quorum() {
    let Two { leader, follower, .. } = Two::start().await;
    assert!(follower.consensus.catch_up().await.is_ok() && follower.consensus.can_commit());
    let before = follower.log.vote();
    leader.kill().await;
    while follower.consensus.can_commit() {
        follower.consensus.env.clock.sleep(Duration::from_millis(100)).await;
    }
    assert_eq!(follower.log.vote(), before);
    follower.kill().await;
}

#[tokio::test]
async fn leadership_is_transferred_without_an_election_timeout_but_not_to_a_stopping_node() {
    let Two { leader, follower, .. } = Two::start().await;
    leader.set(0, 1).await;
    leader.consensus.decline_leadership();
    leader.consensus.hand_over().await;
    assert!(!leader.consensus.is_leader());
    follower.set(1, 2).await;
    follower.consensus.hand_over().await;
    assert!(follower.consensus.is_leader());
    assert_eq!(leader.get().await.unwrap(), [2]);
    for node in [leader, follower] {
        node.kill().await;
    }
}

#[tokio::test]
async fn pipelined_appends_succeed_although_they_arrive_in_reverse_order() {
    let Two { leader, follower, .. } = Two::start().await;
    leader.set(0, 1).await;
    leader.kill().await;
    let (vote, last) = (follower.consensus.metrics().borrow().vote, follower.log.state().last.unwrap());
    let id = |offset: u64| entry::raft_log_id(meta_engine::LogId { index: last.index + offset, ..last });
    let handler = follower.consensus.handler();
    let calls = (0..4).rev().map(|offset| {
        let entries = vec![entry::Entry { log_id: id(offset + 1), payload: openraft::EntryPayload::Blank }];
        let request = AppendRequest { vote, prev_log_id: Some(id(offset)), entries, leader_commit: None };
        handler.handle(FIRST, Call::new(Method::RaftAppendNext, &request, Duration::from_secs(5)))
    });
    for response in futures_util::future::join_all(calls).await {
        let answer: std::result::Result<AppendAnswer, Failure> = response.unwrap().parse(SECOND).unwrap();
        assert!(matches!(answer, Ok(AppendAnswer::Success)), "{answer:?}");
    }
    follower.kill().await;
}

#[tokio::test]
async fn only_a_voter_without_a_higher_vote_confirms_a_read() {
    let Two { leader, follower, .. } = Two::start().await;
    leader.set(0, 1).await;
    let elected = leader.consensus.metrics().borrow().vote;
    // Votes of one term are ordered by node.
    let higher = Vote::new(elected.leader_id.term, SECOND.0);
    for (node, granted, confirms) in [(SECOND, elected, true), (SECOND, higher, false), (NodeId(3), elected, false)] {
        assert_eq!(leader.consensus.reader.confirm_with(node, Some(granted)).await.is_some(), confirms);
    }
    assert!(leader.get().await.is_ok());
    follower.log.save_vote(postcard::to_vec(&higher).unwrap().into()).await.unwrap();
    for node in [&leader, &follower] {
        assert!(matches!(node.get().await, Err(meta::Error::NoQuorum)));
    }
    for node in [leader, follower] {
        node.kill().await;
    }
}

#[tokio::test]
async fn merged_batches_share_an_entry_and_get_their_own_results() {
    let Two { leader, follower, .. } = Two::start().await;
    leader.set(0, 1).await;
    let before = leader.log.state().last.unwrap().index;
    let create = |name: char| {
        let set = SetDocument { name: name.to_string(), expected: DocumentState::Absent, value: Some(vec![1]) };
        let command = Command::SetDocument(set);
        (command.clone(), postcard::to_vec(&command).unwrap())
    };
    let commits = ["ab", "a", "cbd"].map(|names| leader.consensus.merger.commit(names.chars().map(create).collect()));
    let expected: [&[bool]; 3] = [&[true, true], &[false], &[true, false, true]];
    for (outcome, expected) in futures_util::future::join_all(commits).await.into_iter().zip(expected) {
        let crate::raft::outcome::ProposalOutcome::Committed(results) = outcome else { panic!("not committed") };
        assert_eq!(results.iter().map(Outcome::is_ok).collect::<Vec<_>>(), expected);
    }
    assert_eq!(leader.log.state().last.unwrap().index, before + 1);
    for node in [leader, follower] {
        node.kill().await;
    }
}
