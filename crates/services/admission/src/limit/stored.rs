//! The metadata document that holds the rate limits.

use std::ops::RangeInclusive;

use meta::command::{DocumentState, SetDocument};
use meta::level::{self, FeatureLevel};
use meta::{Command, Consensus, Refusal, View, query};

use super::{Measure, RateLimits, Rates, Subject};

const DOCUMENT: &str = "rate-limits";

/// The feature level from which all nodes enforce limits.
const LEVEL: FeatureLevel = 7;

/// The maximum number of subjects with limits.
pub const SUBJECTS_MAX: usize = 2000;

/// The maximum number of compare-and-swap attempts under contention.
const ATTEMPTS_MAX: usize = 32;

/// A failure to read or change the limits.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A rate is outside its range.
    #[error("a limit of {0} per second must be between {min} and {max}", min = .1.start(), max = .1.end())]
    OutOfRange(Measure, RangeInclusive<u64>),
    /// [`SUBJECTS_MAX`] subjects have limits already.
    #[error("at most {SUBJECTS_MAX} keys, accounts and buckets can have rate limits")]
    TooMany,
    /// Other changes won every attempt.
    #[error("the rate limits were changed concurrently: try again")]
    Contended,
    /// The document cannot be decoded.
    #[error("the stored rate limits are unreadable")]
    Damaged(#[from] serde_json::Error),
    /// The state machine refused the change.
    #[error("the change of the rate limits was refused: {0:?}")]
    Refused(Refusal),
    /// The metadata is unavailable, or its feature level is too low.
    #[error(transparent)]
    Meta(#[from] meta::Error),
}

/// Checks that each rate is within its range.
///
/// # Errors
///
/// [`Error::OutOfRange`].
pub fn check(rates: &Rates) -> Result<(), Error> {
    rates.iter().try_for_each(|(&measure, rate)| {
        let range = match measure {
            Measure::ReadRequests | Measure::WriteRequests => 1..=1_000_000_000,
            Measure::ReadBytes | Measure::WriteBytes => 1 << 14..=1 << 50,
        };
        if range.contains(rate) { Ok(()) } else { Err(Error::OutOfRange(measure, range)) }
    })
}

/// Returns the version of the limits, which rises with each change. It is 0 before the first change.
///
/// # Errors
///
/// [`Error::Meta`].
pub fn version(view: &dyn View) -> Result<u64, Error> {
    Ok(query::document(view, DOCUMENT)?.map_or(0, |document| document.version))
}

/// Reads the limits.
///
/// # Errors
///
/// [`Error::Meta`], [`Error::Damaged`].
pub fn read(view: &dyn View) -> Result<RateLimits, Error> {
    query::document(view, DOCUMENT)?.map_or_else(|| Ok(RateLimits::new()), |document| decode(&document.value))
}

/// Applies `edit` to the rates of `subject`, and returns the result. A subject without rates is removed. `edit` is
/// called again after a concurrent change. Durable on return.
///
/// # Errors
///
/// Any [`Error`].
pub async fn change(
    consensus: &dyn Consensus,
    subject: &Subject,
    edit: &(dyn Fn(&mut Rates) + Sync),
) -> Result<Rates, Error> {
    for _ in 0..ATTEMPTS_MAX {
        let view = consensus.read().await?.view;
        let (version, mut limits) = (version(view.as_ref())?, read(view.as_ref())?);
        let before = limits.remove(subject).unwrap_or_default();
        let mut rates = before.clone();
        edit(&mut rates);
        if rates == before {
            return Ok(rates);
        }
        check(&rates)?;
        level::require(view.as_ref(), LEVEL)?;
        if !rates.is_empty() {
            limits.insert(subject.clone(), rates.clone());
        }
        if SUBJECTS_MAX < limits.len() {
            return Err(Error::TooMany);
        }
        let expected = if version == 0 { DocumentState::Absent } else { DocumentState::Version(version) };
        let command = SetDocument { name: DOCUMENT.to_owned(), expected, value: Some(encode(&limits)) };
        match consensus.propose(Command::SetDocument(command)).await? {
            Ok(_) => return Ok(rates),
            Err(Refusal::VersionChanged { .. }) => {}
            Err(refusal) => return Err(Error::Refused(refusal)),
        }
    }
    Err(Error::Contended)
}

fn encode(limits: &RateLimits) -> Vec<u8> {
    serde_json::to_vec(&Vec::from_iter(limits)).expect("measures are string keys")
}

fn decode(bytes: &[u8]) -> Result<RateLimits, Error> {
    Ok(serde_json::from_slice::<Vec<_>>(bytes)?.into_iter().collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_format_of_level_7_is_stable() {
        let stored = concat!(
            r#"[[{"scope":"key","name":"K"},{"read_requests":1,"write_requests":2}],"#,
            r#"[{"scope":"account","name":"a"},{"read_bytes":30000}],"#,
            r#"[{"scope":"bucket","name":"b"},{"write_bytes":40000}]]"#
        );
        assert_eq!(encode(&decode(stored.as_bytes()).unwrap()), stored.as_bytes());
    }
}
