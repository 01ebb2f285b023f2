//! Typed access to this crate's metadata documents. Updates use compare-and-swap.

use std::sync::Arc;

use meta::command::{DocumentState, SetDocument};
use meta::{Command, Consensus, Refusal, Reply, View, query};

use crate::error::{Error, Result};

/// Somebody else changing a document again and again is no way of life.
const ATTEMPTS_MAX: usize = 16;

/// What a document holds. A document that does not exist holds the default.
pub(crate) trait Document: Clone + PartialEq + Default + Send + Sync {
    /// What it is, for people.
    const WHAT: &'static str;

    /// Its bytes; equal for equal values.
    fn encode(&self) -> Vec<u8>;

    /// The inverse of [`Document::encode`].
    ///
    /// # Errors
    ///
    /// [`Error::Damaged`], [`Error::UnknownFormat`].
    fn decode(bytes: &[u8]) -> Result<Self>;
}

/// The document `name` in `view`.
///
/// # Errors
///
/// [`Error::Meta`], and as [`Document::decode`].
pub(crate) fn read<T: Document>(view: &dyn View, name: &str) -> Result<T> {
    Ok(read_versioned(view, name)?.1)
}

/// The same with its version, which rises with every change; 0 for one that does not exist.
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

/// Makes `change` in the newest document `name`, and keeps it; nothing is proposed when it changes nothing. Durable on
/// return. `change` is asked again when somebody else changed the document meanwhile.
///
/// # Errors
///
/// What `change` refuses; [`Error::Meta`]; [`Error::Refused`] when others change it again and again.
pub(crate) async fn change<T: Document, R: Send>(
    consensus: &Arc<dyn Consensus>,
    name: &str,
    change: impl Fn(&mut T) -> Result<R> + Send,
) -> Result<R> {
    Ok(change_versioned(consensus, name, change).await?.1)
}

/// As [`change`], with the version that the document has now.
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

/// Sets the document `name` if it still has `version`, and returns its new version. Durable on return.
///
/// Returns `None` if the document has changed. The change may be this call's own: a proposal that was taken for lost
/// can take effect.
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
    let expected = if version == 0 { DocumentState::Absent } else { DocumentState::Version(version) };
    let command = SetDocument { name: name.to_owned(), expected, value: Some(value.encode()) };
    match consensus.propose(Command::SetDocument(command)).await? {
        Ok(Reply::Version(version)) => Ok(Some(version)),
        Ok(_) => Err(Error::Meta(meta::Error::Inconsistent("a document was set and has no version"))),
        Err(Refusal::VersionChanged { .. }) => Ok(None),
        Err(refusal) => Err(Error::Refused { what: T::WHAT, refusal }),
    }
}
