//! [`Counted`]: a command whose result is remembered, together with the limit for its replays.
//!
//! Results are remembered in two ring buffers. A replay that arrives after its result has left the ring would be
//! evaluated again, and could undo a later write. The proposer therefore notes how many results the rings had received
//! when it first proposed the command. Apply can then tell whether a result that it does not find may have existed.

use serde::{Deserialize, Serialize, Serializer};

use super::{
    AppendObject, Caused, ChangeObjects, Command, CompleteUpload, CopyKey, CopyObject, DeleteAnnotation, DeleteBucket,
    DeleteObject, DeleteVersion, Imported, PutAnnotated, PutAnnotation, PutObject, PutReplica, QueueCommand,
    ReceiveVersion, RenameObject, SetBucketConfiguration, SetLifecycle, SwapVersion,
};

/// The numbers of results that have ever been remembered for replays.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ResultCounts {
    /// The results of puts and deletions.
    pub writes: u64,
    /// The results of completed uploads.
    pub uploads: u64,
}

/// A command with the result counts of a state from before its first proposal. Created by [`Command::counted_from`].
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(from = "(ResultCounts, Decoded)")]
pub struct Counted {
    pub(crate) counts: ResultCounts,
    pub(crate) command: Command,
}

/// Declares the encoding of the commands whose results are remembered, and of the changes of buckets that a guard can
/// wrap. New ones are appended.
macro_rules! remembered_commands {
    ($($variant:ident($content:ty),)*) => {
        /// The encoded form of the command inside a `Counted`. Encoding it as a [`Command`] would let input nest
        /// without limit.
        #[derive(Deserialize)]
        enum Decoded { $($variant($content),)* }

        /// The counterpart of [`Decoded`] that borrows the command, which may hold the body of an object.
        #[derive(Serialize)]
        enum Encoded<'a> { $($variant(&'a $content),)* }

        impl From<(ResultCounts, Decoded)> for Counted {
            fn from((counts, command): (ResultCounts, Decoded)) -> Self {
                let command = match command { $(Decoded::$variant(it) => Command::$variant(it),)* };
                Self { counts, command }
            }
        }

        fn encoded(command: &Command) -> Option<Encoded<'_>> {
            match command {
                $(Command::$variant(it) => Some(Encoded::$variant(it)),)*
                _ => None,
            }
        }
    };
}

remembered_commands! {
    PutObject(Box<PutObject>),
    PutAnnotated(Box<PutAnnotated>),
    AppendObject(Box<AppendObject>),
    RenameObject(Box<RenameObject>),
    DeleteObject(DeleteObject),
    DeleteVersion(DeleteVersion),
    PutAnnotation(Box<PutAnnotation>),
    DeleteAnnotation(DeleteAnnotation),
    CopyObject(Box<CopyObject>),
    CopyKey(Box<CopyKey>),
    ChangeObjects(Box<ChangeObjects>),
    CompleteUpload(Box<CompleteUpload>),
    PutReplica(Box<PutReplica>),
    ReceiveVersion(Box<ReceiveVersion>),
    SwapVersion(Box<SwapVersion>),
    Imported(Box<Imported>),
    Caused(Box<Caused>),
    SetBucketConfiguration(SetBucketConfiguration),
    SetLifecycle(Box<SetLifecycle>),
    Queue(QueueCommand),
    DeleteBucket(DeleteBucket),
    RemoveBucket(DeleteBucket),
}

impl Serialize for Counted {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let command = encoded(&self.command).expect("only commands with an encoding are counted");
        (self.counts, command).serialize(serializer)
    }
}

impl Command {
    /// Returns whether the command can be replayed because its result is remembered.
    pub fn has_remembered_result(&self) -> bool {
        match self {
            Self::Counted(_) => true,
            Self::Guarded(guarded) => guarded.counted.command.has_remembered_result(),
            command => encoded(command).is_some() && command.is_replayable() && !command.changes_bucket(),
        }
    }

    /// Returns whether the command can have a guard although its result is not remembered.
    pub(super) fn changes_bucket(&self) -> bool {
        matches!(self, Self::SetBucketConfiguration(_) | Self::SetLifecycle(_) | Self::Queue(_))
            || self.deletes_bucket()
    }

    pub(super) fn deletes_bucket(&self) -> bool {
        matches!(self, Self::DeleteBucket(_) | Self::RemoveBucket(_))
    }

    /// Attaches `counts` to a command whose result is remembered, and replaces any that it has. Returns any other
    /// command unchanged.
    ///
    /// The counts must come from a state that precedes every attempt of the command that may have taken effect.
    #[must_use]
    pub fn counted_from(self, counts: ResultCounts) -> Self {
        match self {
            Self::Counted(counted) => counted.command.counted_from(counts),
            Self::Guarded(mut guarded) => {
                guarded.counted.counts = counts;
                Self::Guarded(guarded)
            }
            command if command.has_remembered_result() => Self::Counted(Box::new(Counted { counts, command })),
            command => command,
        }
    }
}
