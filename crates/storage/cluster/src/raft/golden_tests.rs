//! Golden samples of the Raft calls and the stored log entries.

use env::UnixMillis;
use golden::{Samples, variants};
use meta::command::{DeleteBucket, RaiseLevel};
use meta::{BucketId, Command, Refusal, Reply};
use meta_engine::{EffectsMark, PageRequest, SnapshotHeader};
use openraft::raft::{SnapshotResponse, VoteResponse};
use openraft::{BasicNode, EntryPayload};

use super::entry::{self, Batch, Entry};
use super::forward::{Forwarded, ForwardedReply, Refused};
use super::transfer::Transfer;
use super::types::{AppendRequest, LogId, Membership, StoredMembership, Types, Vote};
use super::wire::{AppendAnswer, Ballot, Cause, Election, Failure, ReadPosition};

type RaftResult<T> = Result<T, Failure>;

fn log_id(index: u64) -> LogId {
    entry::raft_log_id(meta_engine::LogId { term: 3, node: 1, index })
}

fn vote() -> Vote {
    Vote::new_committed(3, 1)
}

fn membership() -> Membership {
    let nodes = [(1, BasicNode::new("a:1")), (2, BasicNode::new("b:2"))];
    Membership::new(vec![[1].into()], std::collections::BTreeMap::from(nodes)).unwrap()
}

fn encoded(command: Command) -> Vec<(Command, Vec<u8>)> {
    let encoded = postcard::to_vec(&command).unwrap();
    vec![(command, encoded)]
}

fn deletion() -> Vec<(Command, Vec<u8>)> {
    encoded(Command::DeleteBucket(DeleteBucket { bucket: BucketId(300) }))
}

const TIME: UnixMillis = UnixMillis(1_700_000_000_000);

/// Returns every kind of Raft log entry, with the feature level that introduced it.
fn entries() -> Vec<(u16, &'static str, Entry)> {
    let raise = encoded(Command::RaiseLevel(RaiseLevel { to: 2 }));
    let entries = [
        (1, "blank", EntryPayload::Blank),
        (1, "batch", EntryPayload::Normal(Batch::new(TIME, deletion()))),
        (1, "membership", EntryPayload::Membership(membership())),
        (2, "raise", EntryPayload::Normal(Batch::new(TIME, raise))),
        (2, "proven", EntryPayload::Normal(Batch::confirmed(TIME, UnixMillis(TIME.0 - 300), deletion()))),
    ];
    entries.into_iter().map(|(level, name, payload)| (level, name, Entry { log_id: log_id(300), payload })).collect()
}

#[test]
fn golden_entries() {
    let mut samples = Samples::new("entries");
    for (level, name, entry) in entries() {
        let stored = entry::encode(&entry).unwrap();
        let read = entry::decode(stored.clone(), level).unwrap().expect("it is known");
        assert_eq!(entry::encode(&read).unwrap(), stored);
        samples.add(level, name, [&[stored.kind], &stored.payload[..]].concat());
    }
    let stored = StoredMembership::new(Some(log_id(300)), membership());
    samples.add(1, "stored-membership", entry::encode_membership(&stored).unwrap());
    samples.add_postcard(1, "vote", &vote());
    samples.check();
}

#[test]
fn golden_raft_calls() {
    let mut samples = Samples::new("calls-raft");
    let append = |entries| AppendRequest {
        vote: vote(),
        prev_log_id: Some(log_id(299)),
        entries,
        leader_commit: Some(log_id(298)),
    };
    samples.add_postcard(1, "append", &append(Vec::new()));
    for (level, name, entry) in entries() {
        samples.add_postcard(level, &format!("append-{name}"), &append(vec![entry]));
    }
    let responses = variants!(AppendAnswer {
        Success: [AppendAnswer::Success],
        PartialSuccess: [AppendAnswer::PartialSuccess(Some(log_id(300)))],
        Conflict: [AppendAnswer::Conflict],
        HigherVote: [AppendAnswer::HigherVote(vote())],
    });
    responses.into_iter().for_each(|(name, response)| samples.add_postcard(1, &name, &RaftResult::Ok(response)));
    samples.add_postcard(1, "stopped", &RaftResult::<AppendAnswer>::Err(Failure::Fatal(Cause::Stopped)));
    let ballot = || Ballot { vote: Vote::new(4, 2), last_log_id: Some(log_id(300)) };
    samples.add_postcard(1, "vote", &ballot());
    let elections = variants!(Election {
        PreVote: [Election::PreVote(ballot())],
        Candidacy: [Election::Candidacy],
        Transfer: [Election::Transfer { leader: vote(), successor: 2, last_log_id: Some(log_id(300)) }],
        SuccessorVote: [Election::SuccessorVote { ballot: ballot(), leader: vote() }],
    });
    elections.iter().for_each(|(name, request)| samples.add_postcard(8, name, request));
    samples.add_postcard(8, "candidacy-answer", &Some(std::time::Duration::from_millis(3)));
    let granted = VoteResponse::<Types> { vote: vote(), vote_granted: true, last_log_id: Some(log_id(300)) };
    samples.add_postcard(1, "voted", &RaftResult::Ok(granted));
    samples.add_postcard(1, "snapshot", &Transfer { vote: vote(), header: header() });
    samples.add_postcard(1, "taken-over", &Some(SnapshotResponse::<Types>::new(vote())));
    samples.check();
}

/// Returns a snapshot header. Only an engine can create one, so it is decoded from known bytes.
fn header() -> SnapshotHeader {
    let trees = vec![([1_u8; 9], vec![2_u8; 5])];
    let header =
        (300_u64, meta_engine::LogId { term: 3, node: 1, index: 300 }, Some(vec![1_u8]), [4_u8; 32], [5_u8; 32], trees);
    postcard::from_bytes(&postcard::to_vec(&header).unwrap()).expect("a header has these fields")
}

#[test]
fn golden_metadata_calls() {
    let mut samples = Samples::new("calls-metadata");
    let commands = deletion().into_iter().map(|(_, encoded)| encoded).collect();
    samples.add_postcard(1, "propose", &Forwarded { commands });
    let refused = variants!(Refused { Full: [Refused::Full], Overloaded: [Refused::Overloaded] });
    let refused = refused.into_iter().map(|(_, refused)| Err(refused));
    let decided = [Ok(Ok(Reply::Done)), Ok(Err(Refusal::NoSuchBucket))].into_iter().chain(refused).collect();
    let replies = variants!(ForwardedReply {
        Decided: [ForwardedReply::Decided(decided)],
        NotLeader: [ForwardedReply::NotLeader],
        Unknown: [ForwardedReply::Unknown],
    });
    replies.iter().for_each(|(name, reply)| samples.add_postcard(1, name, reply));
    samples.add_postcard(1, "read-index-answer", &Some(300_u64));
    samples.add_postcard(8, "read-position", &Some(vote()));
    samples.add_postcard(
        8,
        "read-position-answer",
        &Some(ReadPosition { index: 300, commit: Some((vote(), log_id(300))) }),
    );
    samples.add_postcard(1, "offer", &300_u64);
    samples.add_postcard(1, "offered", &Some(header()));
    let request: PageRequest = postcard::from_bytes(&[7, 2, 8, 9]).expect("a number and what is wanted");
    samples.add_postcard(1, "pages", &request);
    samples.add_postcard(1, "pages-failed", &Some("reason".to_owned()));
    let mark = EffectsMark { id: meta_engine::LogId { term: 3, node: 1, index: 300 }, effects: [6; 32] };
    samples.add_postcard(1, "effects-marks", &vec![mark]);
    samples.check();
}
