//! Typed access to this crate's metadata documents. Updates use compare-and-swap.

use std::sync::Arc;

use meta::command::{DocumentState, SetDocument};
use meta::{Command, Consensus, Refusal, Reply, View, query};

use crate::error::{Error, Result};

/// Maximum number of compare-and-swap attempts under contention.
const ATTEMPTS_MAX: usize = 16;

/// The value of a metadata document. A missing document reads as the default value.
pub(crate) trait Document: Clone + PartialEq + Default + Send + Sync {
    /// The document's description in error messages.
    const WHAT: &'static str;

    /// Encodes the value of the metadata document. Equal values give equal bytes.
    fn encode(&self) -> Vec<u8>;

    /// Decodes the value of a metadata document from the output of [`Document::encode`].
    ///
    /// # Errors
    ///
    /// [`Error::Damaged`], [`Error::UnknownFormat`].
    fn decode(bytes: &[u8]) -> Result<Self>;
}

/// Reads the metadata document `name` from `view`.
///
/// # Errors
///
/// [`Error::Meta`], and as [`Document::decode`].
pub(crate) fn read<T: Document>(view: &dyn View, name: &str) -> Result<T> {
    Ok(read_versioned(view, name)?.1)
}

/// Reads the metadata document `name` and its version. The version rises with every change, and is 0 for a missing
/// document.
///
/// # Errors
///
/// As [`read`].
pub(crate) fn read_versioned<T: Document>(view: &dyn View, name: &str) -> Result<(u64, T)> {
    match query::document(view, name)? {
        Some(document) => Ok((document.version, T::decode(&document.value)?)),
        None => Ok((0, T::default())),
    }
}

/// Applies `change` to the latest version of the metadata document `name` and commits the result, unless nothing
/// changed. `change` is called again after a concurrent update. Durable on return.
///
/// # Errors
///
/// The errors of `change`; [`Error::Meta`]; [`Error::Refused`]; `Error::Contended` after too many concurrent updates.
pub(crate) async fn change<T: Document, R: Send>(
    consensus: &Arc<dyn Consensus>,
    name: &str,
    change: impl Fn(&mut T) -> Result<R> + Send,
) -> Result<R> {
    Ok(change_versioned(consensus, name, change).await?.1)
}

/// Updates a metadata document like [`change`], and also returns its resulting version.
///
/// # Errors
///
/// As [`change`].
pub(crate) async fn change_versioned<T: Document, R: Send>(
    consensus: &Arc<dyn Consensus>,
    name: &str,
    change: impl Fn(&mut T) -> Result<R> + Send,
) -> Result<(u64, R)> {
    for _ in 0..ATTEMPTS_MAX {
        let reading = consensus.read().await?;
        let (version, before) = read_versioned::<T>(reading.view.as_ref(), name)?;
        let mut next = before.clone();
        let result = change(&mut next)?;
        if next == before {
            return Ok((version, result));
        }
        if let Some(version) = replace(consensus, name, version, &next).await? {
            return Ok((version, result));
        }
    }
    Err(Error::Contended { what: T::WHAT })
}

/// Sets the metadata document `name` if it still has `version`, and returns its new version. Durable on return.
///
/// Returns `None` if the document has changed. The change may be this call's own, because a proposal that appeared to
/// fail can still be committed.
///
/// # Errors
///
/// [`Error::Meta`], [`Error::Refused`].
pub(crate) async fn replace<T: Document>(
    consensus: &Arc<dyn Consensus>,
    name: &str,
    version: u64,
    value: &T,
) -> Result<Option<u64>> {
    match consensus.propose(replacement(name, version, value)).await? {
        Ok(Reply::Version(stored)) => {
            debug_assert_eq!(stored, version + 1, "a compare-and-swap raises the version of a document by one");
            Ok(Some(stored))
        }
        Ok(_) => Err(Error::Meta(meta::Error::Inconsistent("a document update returned no version"))),
        Err(Refusal::VersionChanged { .. }) => Ok(None),
        Err(refusal) => Err(Error::Refused { what: T::WHAT, refusal }),
    }
}

/// Returns the command that sets the metadata document `name` if it still has `version`.
pub(crate) fn replacement<T: Document>(name: &str, version: u64, value: &T) -> Command {
    let expected = if version == 0 { DocumentState::Absent } else { DocumentState::Version(version) };
    let encoded = value.encode();
    debug_assert!(T::decode(&encoded).is_ok(), "a stored document can be read again");
    Command::SetDocument(SetDocument { name: name.to_owned(), expected, value: Some(encoded) })
}
