//! Builds a `StorageFull` error that names the full nodes and the snapshots that occupy space.

use store::snapshot::Held;

use crate::authorize::Authorizer;
use crate::error::{Error, ErrorCode};
use crate::request::Request;

/// The maximum number of nodes or snapshots that a `StorageFull` message names.
const NAMED_MAX: usize = 5;

/// The snapshots that a `StorageFull` error may disclose to the caller.
pub(crate) enum SnapshotVisibility {
    /// The caller may see the snapshots of the account with this canonical ID.
    Account(String),
    /// The caller may see the snapshots of one bucket.
    Bucket(store::bucket::BucketId),
    Nothing,
}

impl SnapshotVisibility {
    /// Determines which snapshots a `StorageFull` error may disclose to the caller of an authorized request.
    pub(crate) fn of(request: &Request) -> Self {
        let account = request.caller.account.canonical_id();
        match &request.access {
            _ if request.caller.principal.is_root() && request.caller.policies().session.is_none() => {
                Self::Account(account.to_owned())
            }
            Some(access)
                if request.may_list && request.caller.principal.canonical_id() == Some(&access.bucket.owner) =>
            {
                Self::Bucket(access.bucket.id)
            }
            _ => Self::Nothing,
        }
    }

    fn covers(&self, Held { snapshot, .. }: &Held) -> bool {
        match self {
            Self::Account(owner) => snapshot.bucket.owner == *owner,
            Self::Bucket(bucket) => snapshot.bucket.snapshot_of == Some(*bucket),
            Self::Nothing => false,
        }
    }

    /// Returns the error for a write that failed for lack of space.
    pub(crate) async fn storage_full(self, authorizer: &Authorizer) -> Error {
        let (plain, held) =
            (Error::new(ErrorCode::StorageFull), authorizer.backend.store.snapshots().held_cached().await);
        let name = |held: &Held| format!("{} (up to {} MiB)", held.snapshot.bucket.name, held.bytes.div_ceil(1 << 20));
        let named: Vec<String> = held.iter().filter(|held| self.covers(held)).take(NAMED_MAX).map(name).collect();
        let mut message = plain.message().to_owned();
        for node in authorizer.backend.store.full_voters().into_iter().take(NAMED_MAX) {
            message += &format!(" A metadata disk of node {node} is full.");
        }
        if !named.is_empty() {
            message += &format!(
                " Snapshots retain deleted and overwritten data: {}. Run `stonecrop admin held` for the full list.",
                named.join(", ")
            );
        }
        if !matches!(self, Self::Nothing) {
            message += " `stonecrop admin info` shows the space of incomplete multipart uploads, if there are any.";
        }
        Error::with_message(ErrorCode::StorageFull, message)
    }
}
