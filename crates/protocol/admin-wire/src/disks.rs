//! The space, errors and events of disks, and changes to disks and nodes.

use std::fmt;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The space of a disk, in bytes of shards, which include parity.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct DiskSpace {
    /// The size of the shards on the disk.
    pub used: u64,
    /// The space for new shards. Directories on one file system have equal shares of its free space.
    pub free: u64,
}

/// The division of a disk's files into live and reclaimable bytes. Both include its mirror of the metadata.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct DiskUsage {
    /// The size of the shards and the metadata that are in use.
    pub live: u64,
    /// The space of deleted data and of padding, which compaction can free.
    pub reclaimable: u64,
    /// The part of `live` that no object refers to, and that is deleted when its quarantine ends.
    #[serde(default)]
    pub spared: u64,
}

/// The numbers of errors on a disk. They persist across restarts, and repair does not reduce them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct DiskErrors {
    /// The number of calls to the file system that failed.
    pub io: u64,
    /// The number of shards and other records that did not match their checksums.
    pub corrupt: u64,
}

impl DiskErrors {
    /// Returns the number of errors of both kinds.
    pub fn total(self) -> u64 {
        self.io.saturating_add(self.corrupt)
    }
}

/// Formats the errors as `2 I/O, 1 checksum`, or as `none`.
impl fmt::Display for DiskErrors {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.total() {
            0 => formatter.pad("none"),
            _ => formatter.pad(&format!("{} I/O, {} checksum", self.io, self.corrupt)),
        }
    }
}

/// A change in the condition of a disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct DiskEvent {
    /// The time at which the disk's node noticed the change, in milliseconds since the Unix epoch.
    pub time: u64,
    /// `added`, `replaced`, `rebuilt`, `errors`, `full`, or the state that the disk has entered.
    pub kind: String,
    /// A human-readable description.
    pub message: String,
    /// The id of the disk that was in this directory before. Only an event of the kind `replaced` has it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replaces: Option<String>,
}

/// A request to add a directory as a disk of a running node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewDisk {
    /// The absolute path of the new disk's directory on its node. The directory must be empty, not exist, or be a disk
    /// that was removed.
    pub directory: Directory,
    /// The kind of the disk, such as `ssd` or `hdd`. The default is the kind that the kernel reports.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kind: Option<String>,
}

/// A request to set the kind of a disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct DiskLabel {
    /// The kind of the disk, such as `ssd` or `hdd`.
    pub kind: String,
}

/// A directory path: a string, or an object with the path's bytes in hexadecimal if they are not valid UTF-8.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(try_from = "DirectoryText", into = "DirectoryText")]
#[schema(value_type = DirectoryText)]
pub struct Directory(Vec<u8>);

impl Directory {
    /// Creates a directory path from its bytes.
    pub fn from_bytes(bytes: Vec<u8>) -> Self {
        Self(bytes)
    }

    /// Returns the bytes of the path.
    pub fn into_bytes(self) -> Vec<u8> {
        self.0
    }
}

/// A directory path in JSON: a string, or an object with the path's bytes in hexadecimal if they are not valid UTF-8.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(untagged, expecting = "a directory must be a string or {\"hex\": DIGITS}")]
enum DirectoryText {
    /// A UTF-8 path, such as `/mnt/disk5`.
    Text(String),
    /// A path of arbitrary bytes.
    Bytes {
        /// The path, as two hexadecimal digits per byte.
        hex: String,
    },
}

impl TryFrom<DirectoryText> for Directory {
    type Error = hex::FromHexError;

    fn try_from(text: DirectoryText) -> Result<Self, Self::Error> {
        match text {
            DirectoryText::Text(text) => Ok(Self(text.into_bytes())),
            DirectoryText::Bytes { hex } => hex::decode(hex).map(Self),
        }
    }
}

impl From<Directory> for DirectoryText {
    fn from(directory: Directory) -> Self {
        match String::from_utf8(directory.0) {
            Ok(text) => Self::Text(text),
            Err(error) => Self::Bytes { hex: hex::encode(error.as_bytes()) },
        }
    }
}

/// The response to a change of a disk, which names that disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ChangedDisk {
    /// The disk id, in hexadecimal.
    pub disk: String,
    /// After the addition of a disk, the directories that the start command of its node should name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub start_command: Option<StartCommand>,
    /// After the removal of a disk, whether its node has erased it. Not reported by releases up to 0.8.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub erased: Option<bool>,
    /// Why the removed disk has not been erased, as a human-readable phrase.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub erasure_obstacle: Option<String>,
    /// After a drain, the narrower erasure code that `STANDARD` has got with it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub new_code: Option<String>,
}

impl ChangedDisk {
    /// Creates the response that only names `disk`.
    pub fn new(disk: String) -> Self {
        Self { disk, start_command: None, erased: None, erasure_obstacle: None, new_code: None }
    }

    /// Describes the result of a removal, as the rest of a sentence about the disk.
    pub fn removal(&self) -> String {
        if self.erased == Some(true) {
            return "was removed and erased, and can be detached".to_owned();
        }
        let reason = self.erasure_obstacle.as_deref().unwrap_or("the server runs an earlier release");
        format!(
            "was removed, but can still contain secrets or data: {reason}. Wipe the disk before you dispose of it, but \
             only once the status is HEALTHY"
        )
    }
}

/// The directories that the start command of a node should name. A node finds an added disk only through another disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct StartCommand {
    /// The node number.
    pub node: u64,
    /// The number of working disks that the present command names. Null if the node is not the responding node.
    pub named: Option<u64>,
    /// The directories of all disks of the node. Bytes that are not valid UTF-8 are replaced.
    pub directories: Vec<String>,
}

/// The response to a change of a node, which names that node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ChangedNode {
    /// The node number.
    pub node: u64,
    /// After a drain, the narrower erasure code that `STANDARD` has got with it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub new_code: Option<String>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn directories_may_have_any_bytes() {
        for (bytes, json) in [(&b"/mnt/\xc3\xa4"[..], r#""/mnt/ä""#), (&b"/mnt/\xff"[..], r#"{"hex":"2f6d6e742fff"}"#)]
        {
            let directory = Directory::from_bytes(bytes.to_vec());
            assert_eq!(serde_json::to_string(&directory).unwrap(), json);
            assert_eq!(serde_json::from_str::<Directory>(json).unwrap(), directory);
        }
        for wrong in [r#"{"hex":"2f6"}"#, r#"{"hex":"zz"}"#, "7", "null"] {
            assert!(serde_json::from_str::<Directory>(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn wishes_that_are_not_known_are_refused() {
        assert!(serde_json::from_str::<NewDisk>(r#"{"directory": "/mnt/a", "weight": 3}"#).is_err());
    }
}
