//! Changes to disks and nodes.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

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
}

/// The response to a change of a node, which names that node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ChangedNode {
    /// The node number.
    pub node: u64,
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
