//! [`Imported`]: a write of a version, together with the id that the version had in another store.

use serde::{Deserialize, Serialize};

use super::{Command, PutReplica, ReceiveVersion, SwapVersion};
use crate::record::ImportedId;

/// A command whose new version gets an imported id. Created by [`Command::imported_as`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(from = "(ImportedId, VersionCommand)", into = "(ImportedId, VersionCommand)")]
pub struct Imported {
    pub(crate) id: ImportedId,
    pub(crate) command: Command,
}

/// The encoded form of the wrapped command. Encoding it as a [`Command`] would let input nest without limit.
#[derive(Serialize, Deserialize)]
enum VersionCommand {
    Put(Box<PutReplica>),
    Receive(Box<ReceiveVersion>),
    Swap(Box<SwapVersion>),
}

impl Command {
    /// Attaches an imported id to a command that writes a replica or a received version. Returns any other command
    /// unchanged.
    #[must_use]
    pub fn imported_as(self, id: Option<ImportedId>) -> Self {
        match (id, &self) {
            (Some(id), Self::PutReplica(_) | Self::ReceiveVersion(_) | Self::SwapVersion(_)) => {
                Self::Imported(Box::new(Imported { id, command: self }))
            }
            _ => self,
        }
    }
}

impl From<(ImportedId, VersionCommand)> for Imported {
    fn from((id, command): (ImportedId, VersionCommand)) -> Self {
        let command = match command {
            VersionCommand::Put(it) => Command::PutReplica(it),
            VersionCommand::Receive(it) => Command::ReceiveVersion(it),
            VersionCommand::Swap(it) => Command::SwapVersion(it),
        };
        Self { id, command }
    }
}

impl From<Imported> for (ImportedId, VersionCommand) {
    fn from(Imported { id, command }: Imported) -> Self {
        match command {
            Command::PutReplica(it) => (id, VersionCommand::Put(it)),
            Command::ReceiveVersion(it) => (id, VersionCommand::Receive(it)),
            Command::SwapVersion(it) => (id, VersionCommand::Swap(it)),
            _ => unreachable!("`imported_as` wraps only these commands"),
        }
    }
}
