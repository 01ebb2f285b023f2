//! [`Content`]: the entries that the server creates in a storage directory (`docs/formats/disk.md`).
//!
//! Whatever moves or deletes the files of a store consults this list, and leaves all other entries alone.

pub(crate) const ADDED_AGAIN: &str = "added-again";
pub(crate) const EXTENTS: &str = "extents";
pub(crate) const LOCK: &str = "lock";
/// The directory of a storage node's copy of the metadata, and the start of the names of former ones.
pub(crate) const METADATA_COPY: &str = "meta-copy";
/// The start of the names of the files with master keys.
pub(crate) const MASTER_KEY: &str = "encryption-key.toml";
/// The suffix of a file that is being written.
pub(crate) const INCOMPLETE: &str = ".new";

/// The kind of data in an entry of a storage directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Content {
    /// The identity of the disk.
    Superblock,
    /// The mirror of the metadata, or a storage node's copy.
    Mirror,
    /// A mirror that was set aside, which no other disk has.
    AsideMirror,
    /// A secret that other disks or the metadata also have, or that the server obtains again.
    SharedSecret,
    /// Master keys or new root keys of accounts, of which this may be the last copy.
    Keys,
    /// The extents.
    Shards,
    /// State without a secret or the data of an object.
    Bookkeeping,
}

impl Content {
    /// Returns the content of the entry `name`, or `None` if it is no part of the store.
    pub(crate) fn of(name: &str) -> Option<Self> {
        Some(match name.strip_suffix(INCOMPLETE).unwrap_or(name) {
            "superblock-0" | "superblock-1" => Self::Superblock,
            "meta" if name == "meta" => Self::Mirror,
            EXTENTS => Self::Shards,
            "node" | "credentials.toml" | "self-signed-key.pem" | "acme-account.json" | "acme-certificate.pem" => {
                Self::SharedSecret
            }
            ADDED_AGAIN | "added-disks" | "clock" | "directory-stamp" | "history" | "joined" | "self-signed.crt"
            | "speedtest" | "witness-a" | "witness-b" => Self::Bookkeeping,
            _ if name.starts_with("superblock-") => Self::Bookkeeping,
            _ if name.starts_with(METADATA_COPY) => Self::Mirror,
            _ if name.starts_with("meta.aside-") => Self::AsideMirror,
            _ if name.starts_with(MASTER_KEY) || name.starts_with("account-keys-") => Self::Keys,
            _ => return None,
        })
    }
}
