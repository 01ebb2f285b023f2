//! Commands about events and their queues.

use serde::{Deserialize, Serialize};

use super::{
    AbortUpload, AppendObject, Command, CompleteUpload, CopyKey, CopyObject, CopyPart, DeleteAnnotation, DeleteObject,
    DeleteVersion, PutAnnotated, PutAnnotation, PutObject, PutPart, PutReplica, RenameObject, RestoreBucket,
    SetObjectDetail,
};
use crate::record::{Hlc, NotificationRule, Position, Queue, Requester};
use crate::view::BucketId;

/// Most events that one command removes, and most keys that it compares.
pub const EVENT_STEP_MAX: usize = 1000;

/// Changes who gets events, or what is in a queue.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum QueueCommand {
    /// Replaces the notification rules of a bucket. Events that wait stay.
    SetRules {
        /// The bucket.
        bucket: BucketId,
        /// What a GET answers.
        document: Vec<u8>,
        /// What that means.
        rules: Vec<NotificationRule>,
    },
    /// Begins the feed of a bucket, or notes that it is still read.
    OpenFeed(BucketId),
    /// Ends a feed.
    CloseFeed {
        /// Its bucket, which may be gone.
        bucket: BucketId,
        /// As the proposer has found it. A feed that was renewed since stays.
        renewed: Hlc,
    },
    /// Removes the oldest events of a queue, [`EVENT_STEP_MAX`] at most, and its error.
    Trim {
        /// The queue.
        queue: Queue,
        /// The last one to remove.
        through: Position,
    },
    /// Notes why a target takes no events, for all nodes to tell.
    SetError {
        /// `NAME:kind`.
        target: String,
        /// Without secrets.
        error: String,
    },
    /// Enters further events of a restore.
    ExpandRestore {
        /// When it was applied.
        time: Hlc,
        /// How many of the keys that differ.
        limit: u16,
    },
}

/// What events tell of the request behind a command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cause {
    /// Who has sent it.
    pub requester: Requester,
    /// Where the bytes come from, if it has any.
    pub transfer: Transfer,
}

/// Tells apart requests that end in the same command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Transfer {
    /// The body of the request.
    Body,
    /// An HTML form.
    Form,
    /// Another object.
    Copy,
}

/// A command that changes objects, with its cause. [`Command::caused_by`] makes one.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(from = "(Cause, ObjectCommand)", into = "(Cause, ObjectCommand)")]
pub struct Caused {
    pub(crate) cause: Cause,
    pub(crate) command: Command,
}

/// Declares the commands that can have a cause. New ones are appended.
macro_rules! object_commands {
    ($($variant:ident($content:ty),)*) => {
        /// How such a command is encoded: not as a [`Command`], which bytes could nest without end.
        #[derive(Serialize, Deserialize)]
        enum ObjectCommand { $($variant($content),)* }

        impl From<(Cause, ObjectCommand)> for Caused {
            fn from((cause, command): (Cause, ObjectCommand)) -> Self {
                let command = match command { $(ObjectCommand::$variant(it) => Command::$variant(it),)* };
                Self { cause, command }
            }
        }

        impl From<Caused> for (Cause, ObjectCommand) {
            fn from(Caused { cause, command }: Caused) -> Self {
                match command {
                    $(Command::$variant(it) => (cause, ObjectCommand::$variant(it)),)*
                    _ => unreachable!("`caused_by` takes no other"),
                }
            }
        }

        fn changes_objects(command: &Command) -> bool {
            matches!(command, $(Command::$variant(_))|*)
        }
    };
}

object_commands! {
    PutObject(Box<PutObject>),
    PutAnnotated(Box<PutAnnotated>),
    PutReplica(Box<PutReplica>),
    AppendObject(Box<AppendObject>),
    RenameObject(Box<RenameObject>),
    CopyObject(Box<CopyObject>),
    CopyKey(Box<CopyKey>),
    DeleteObject(DeleteObject),
    DeleteVersion(DeleteVersion),
    SetObjectDetail(SetObjectDetail),
    PutAnnotation(Box<PutAnnotation>),
    DeleteAnnotation(DeleteAnnotation),
    PutPart(Box<PutPart>),
    CopyPart(Box<CopyPart>),
    CompleteUpload(Box<CompleteUpload>),
    AbortUpload(AbortUpload),
    RestoreBucket(Box<RestoreBucket>),
}

impl Command {
    /// The same command, whose events tell `cause`. Without one it has the same events, with no requester.
    #[must_use]
    pub fn caused_by(self, cause: Option<&Cause>) -> Self {
        match cause {
            Some(cause) if changes_objects(&self) => {
                Self::Caused(Box::new(Caused { cause: cause.clone(), command: self }))
            }
            _ => self,
        }
    }

    /// The command without its cause, to change its fields.
    pub fn uncaused_mut(&mut self) -> &mut Self {
        match self {
            Self::Caused(caused) => &mut caused.command,
            plain => plain,
        }
    }
}
