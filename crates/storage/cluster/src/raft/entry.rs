//! The payloads of Raft log entries and their encoding (`docs/formats/raft-entries.md`).

use std::convert::Infallible;
use std::sync::Arc;

use bytes::Bytes;
use env::UnixMillis;
use meta::command::RaiseLevel;
use meta::level::FeatureLevel;
use meta::{Command, LogStamp, Outcome};
use meta_engine::{FetchedSnapshot, LogEntry, SnapshotHeader};
use openraft::EntryPayload;
use openraft::type_config::alias::DefaultEntryOf;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::types::{LeaderId, LogId, Membership, StoredMembership, Types};

/// Why a stored value cannot be decoded.
pub(crate) type DecodeError = postcard::DeserializerError<postcard::UnexpectedEnd, Infallible>;
/// Why a value cannot be encoded.
pub(crate) type EncodeError = postcard::SerializerError<Infallible, Infallible>;

/// An openraft log entry.
pub(crate) type Entry = DefaultEntryOf<Types>;

/// The codes for the kinds of Raft log entries. A change to a kind's payload requires a new code.
const KIND_BLANK: u8 = 0;
const KIND_BATCH: u8 = 1;
const KIND_MEMBERSHIP: u8 = 2;

/// Commands that are committed together in one Raft log entry, in order.
#[derive(Clone)]
pub(crate) struct Batch {
    payload: Bytes,
    content: Arc<BatchContent>,
}

/// A batch, decoded.
#[derive(Serialize, Deserialize)]
pub(crate) struct BatchContent {
    /// The time of the proposal, in milliseconds since 1970.
    time: u64,
    pub(crate) commands: Vec<Command>,
    /// The confirmed time of the proposal, in milliseconds since 1970. From feature level 2 on, it is encoded after the
    /// commands.
    #[serde(skip)]
    confirmed: Option<u64>,
}

/// The results of a batch's commands, in order. Empty for log entries that are not batches.
#[derive(Serialize, Deserialize)]
pub(crate) struct BatchOutcomes(pub(crate) Vec<Outcome>);

/// A Raft snapshot, identified by the root hashes of its trees. Its pages are transferred separately, beforehand.
pub(crate) enum StateSnapshot {
    /// The header of a local snapshot, for sending.
    Header(SnapshotHeader),
    /// A snapshot whose pages have all been fetched, for installation.
    Fetched(FetchedSnapshot),
}

impl Batch {
    /// Creates a batch from commands that were encoded one by one. Joining their encodings gives the encoding of the
    /// whole batch.
    pub(crate) fn new(time: UnixMillis, commands: Vec<(Command, Vec<u8>)>) -> Self {
        Self::join(time, None, commands)
    }

    /// Creates a batch of commands like [`Batch::new`], which also carries the confirmed time. Requires feature level
    /// 2.
    pub(crate) fn confirmed(time: UnixMillis, confirmed: UnixMillis, commands: Vec<(Command, Vec<u8>)>) -> Self {
        Self::join(time, Some(confirmed.0), commands)
    }

    fn join(time: UnixMillis, confirmed: Option<u64>, commands: Vec<(Command, Vec<u8>)>) -> Self {
        let payload = Vec::with_capacity(30 + commands.iter().map(|(_, encoded)| encoded.len()).sum::<usize>());
        let mut payload = append(&(time.0, commands.len()), payload);
        let take = |(command, encoded): (Command, Vec<u8>)| {
            payload.extend_from_slice(&encoded);
            command
        };
        let commands = commands.into_iter().map(take).collect();
        if let Some(confirmed) = confirmed {
            payload = append(&confirmed, payload);
        }
        Self::of(payload.into(), BatchContent { time: time.0, commands, confirmed })
    }

    fn of(payload: Bytes, content: BatchContent) -> Self {
        Self { payload, content: Arc::new(content) }
    }

    /// Returns whether a release that supports feature level `highest` can read the batch.
    fn is_reached(&self, highest: FeatureLevel) -> bool {
        self.content.commands.iter().all(|command| command.level() <= highest)
    }

    fn decode(payload: Bytes) -> Result<Self, DecodeError> {
        let (mut content, rest): (BatchContent, _) = postcard::take_from_bytes(&payload)?;
        content.confirmed = if rest.is_empty() { None } else { Some(postcard::from_bytes(rest)?) };
        Ok(Self::of(payload, content))
    }

    pub(crate) fn content(&self) -> &Arc<BatchContent> {
        &self.content
    }
}

impl AsRef<[Command]> for BatchContent {
    fn as_ref(&self) -> &[Command] {
        &self.commands
    }
}

impl BatchContent {
    /// Returns the log index and the time with which the batch's commands in entry `index` are applied.
    pub(crate) fn stamp(&self, index: u64) -> LogStamp {
        LogStamp { index, time: UnixMillis(self.time), confirmed: self.confirmed.map(UnixMillis) }
    }
}

/// Appends the encoding of `integers` to `payload`.
fn append(integers: &impl Serialize, mut payload: Vec<u8>) -> Vec<u8> {
    postcard::to_extend(integers, &mut payload).expect("integers always encode");
    payload
}

impl Serialize for Batch {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(&self.payload)
    }
}

impl<'de> Deserialize<'de> for Batch {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let payload = <&[u8]>::deserialize(deserializer)?;
        Self::decode(Bytes::copy_from_slice(payload)).map_err(serde::de::Error::custom)
    }
}

impl std::fmt::Debug for Batch {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        std::fmt::Display::fmt(self, formatter)
    }
}

impl std::fmt::Display for Batch {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "Batch of {} commands", self.content.commands.len())
    }
}

/// Converts an openraft entry to its stored form.
pub(crate) fn encode(entry: &Entry) -> Result<LogEntry, EncodeError> {
    let (kind, payload) = match &entry.payload {
        EntryPayload::Blank => (KIND_BLANK, Bytes::new()),
        EntryPayload::Normal(batch) => (KIND_BATCH, batch.payload.clone()),
        EntryPayload::Membership(membership) => (KIND_MEMBERSHIP, postcard::to_vec(membership)?.into()),
    };
    Ok(LogEntry { id: log_id(&entry.log_id), kind, payload })
}

/// Returns whether a release that supports feature level `highest` can apply every command in `entry` and continue.
pub(crate) fn is_reached(entry: &Entry, highest: FeatureLevel) -> bool {
    match &entry.payload {
        EntryPayload::Normal(batch) => batch.is_reached(highest),
        EntryPayload::Blank | EntryPayload::Membership(_) => true,
    }
}

/// Returns the feature level that `entry` raises the data to, if it is above `highest`. Also works on entries that
/// cannot be fully decoded, because later commands in the batch may be unknown.
pub(crate) fn unreached_level(entry: &LogEntry, highest: FeatureLevel) -> Option<FeatureLevel> {
    if entry.kind != KIND_BATCH {
        return None;
    }
    let ((_, count), mut rest): ((u64, u64), _) = postcard::take_from_bytes(&entry.payload).ok()?;
    for _ in 0..count {
        let command;
        (command, rest) = postcard::take_from_bytes::<Command>(rest).ok()?;
        if let Command::RaiseLevel(RaiseLevel { to }) = command
            && highest < to
        {
            return Some(to);
        }
    }
    None
}

/// Decodes a stored log entry, the output of [`encode`], for a release that supports feature level `highest`. Returns
/// `None` for an entry that needs a later release.
pub(crate) fn decode(entry: LogEntry, highest: FeatureLevel) -> Result<Option<Entry>, DecodeError> {
    let payload = match entry.kind {
        KIND_BLANK => EntryPayload::Blank,
        KIND_BATCH => match Batch::decode(entry.payload)? {
            batch if batch.is_reached(highest) => EntryPayload::Normal(batch),
            _ => return Ok(None),
        },
        KIND_MEMBERSHIP => EntryPayload::Membership(postcard::from_bytes::<Membership>(&entry.payload)?),
        _ => return Ok(None),
    };
    Ok(Some(Entry { log_id: raft_log_id(entry.id), payload }))
}

/// Encodes the membership as the state machine stores it.
pub(crate) fn encode_membership(membership: &StoredMembership) -> Result<Bytes, EncodeError> {
    Ok(postcard::to_vec(membership)?.into())
}

/// Decodes the Raft membership from the output of [`encode_membership`].
pub(crate) fn decode_membership(bytes: &[u8]) -> Result<StoredMembership, DecodeError> {
    postcard::from_bytes(bytes)
}

/// Converts an openraft log ID to the metadata log's.
pub(crate) fn log_id(id: &LogId) -> meta_engine::LogId {
    meta_engine::LogId { term: id.leader_id.term, node: id.leader_id.node_id, index: id.index }
}

/// Converts a metadata log ID to openraft's.
pub(crate) fn raft_log_id(id: meta_engine::LogId) -> LogId {
    LogId::new(LeaderId { term: id.term, node_id: id.node }, id.index)
}

#[cfg(test)]
mod tests {
    use meta::BucketId;
    use meta::command::{AdvanceIntentEpoch, DeleteBucket};
    use meta::record::IntentEpoch;
    use meta_engine::LogId;

    use super::*;

    fn batch(time: u64, commands: Vec<Command>) -> Batch {
        let encode = |command| (postcard::to_vec(&command).unwrap(), command);
        Batch::new(
            UnixMillis(time),
            commands.into_iter().map(encode).map(|(bytes, command)| (command, bytes)).collect(),
        )
    }

    fn commands() -> Vec<Command> {
        vec![
            Command::DeleteBucket(DeleteBucket { bucket: BucketId(300) }),
            Command::AdvanceIntentEpoch(AdvanceIntentEpoch { from: IntentEpoch(u64::MAX) }),
        ]
    }

    #[test]
    fn joined_commands_equal_the_encoding_of_the_whole() {
        for (time, repeat) in [(0, 0), (127, 1), (128, 100), (1_700_000_000_000, 200), (u64::MAX, 1)] {
            let commands: Vec<Command> = (0..repeat).flat_map(|_| commands()).collect();
            let whole = postcard::to_vec(&BatchContent { time, commands: commands.clone(), confirmed: None }).unwrap();
            assert_eq!(batch(time, commands).payload, whole);
        }
    }

    #[test]
    fn entries_round_trip() {
        let id = LogId { term: 3, node: 1, index: 9 };
        let members = Membership::new_with_defaults(vec![[1].into()], []);
        let payloads = [
            EntryPayload::Blank,
            EntryPayload::Normal(batch(5, commands())),
            EntryPayload::Normal(Batch::confirmed(UnixMillis(5), UnixMillis(300), Vec::new())),
            EntryPayload::Membership(members.clone()),
        ];
        for payload in payloads {
            let stored = encode(&Entry { log_id: raft_log_id(id), payload }).unwrap();
            let entry = decode(stored.clone(), 1).unwrap().unwrap();
            assert_eq!(log_id(&entry.log_id), id);
            assert_eq!(encode(&entry).unwrap(), stored);
        }
        let stored = StoredMembership::new(Some(raft_log_id(id)), members);
        assert_eq!(decode_membership(&encode_membership(&stored).unwrap()).unwrap(), stored);
    }

    #[test]
    fn what_has_certainly_passed_stands_behind_the_commands() {
        let (command, time) = (commands().remove(0), UnixMillis(1_700_000_000_000));
        let encoded = postcard::to_vec(&command).unwrap();
        let batch = Batch::confirmed(time, UnixMillis(300), vec![(command.clone(), encoded)]);
        assert_eq!(batch.payload[..], [0x80, 0xd0, 0x95, 0xff, 0xbc, 0x31, 1, 1, 0xac, 2, 0xac, 2]);
        let read = Batch::decode(batch.payload.clone()).unwrap();
        assert_eq!(read.content().commands, std::slice::from_ref(&command));
        assert_eq!(read.content().stamp(9), LogStamp { index: 9, time, confirmed: Some(UnixMillis(300)) });
        let old = Batch::decode(batch.payload.slice(..10)).unwrap();
        assert_eq!(old.content().stamp(9), LogStamp { index: 9, time, confirmed: None });
    }

    #[test]
    fn batches_of_later_releases_are_refused_and_say_which_level_they_raise_the_data_to() {
        let raise = |to| Command::RaiseLevel(RaiseLevel { to });
        let stored =
            |payload: &[u8]| LogEntry { id: LogId::default(), kind: KIND_BATCH, payload: payload.to_vec().into() };
        let plain = stored(&batch(1_700_000_000_000, vec![raise(2)]).payload);
        assert_eq!(plain.payload[..], [0x80, 0xd0, 0x95, 0xff, 0xbc, 0x31, 1, 0x22, 2]);
        assert!(decode(plain.clone(), 2).unwrap().is_some());
        assert!(decode(plain.clone(), 1).unwrap().is_none());
        assert_eq!((unreached_level(&plain, 1), unreached_level(&plain, 2)), (Some(2), None));
        // Build a batch in which an unknown command follows the one that raises the feature level.
        let mut payload = batch(5, vec![commands().remove(0), raise(300)]).payload.to_vec();
        payload[1] += 1;
        payload.extend([0x7f, 1]);
        let unknown = stored(&payload);
        assert!(decode(unknown.clone(), 299).is_err());
        assert_eq!(unreached_level(&unknown, 299), Some(300));
    }

    #[test]
    fn unknown_kinds_are_recognised_and_damage_is_an_error() {
        let entry = |kind, payload: &'static [u8]| LogEntry { id: LogId::default(), kind, payload: payload.into() };
        assert!(decode(entry(77, b""), 1).unwrap().is_none());
        assert!(decode(entry(KIND_BATCH, b"\xff"), 1).is_err());
        assert!(decode(entry(KIND_MEMBERSHIP, b""), 1).is_err());
    }
}
