//! [`Age`]: selects files and objects by their modification time.

use std::time::Duration;

use env::UnixMillis;

/// A point in time, as the command line gives it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Moment {
    Ago(Duration),
    At(UnixMillis),
}

impl Moment {
    pub(crate) fn time(self, now: UnixMillis) -> UnixMillis {
        match self {
            Self::Ago(span) => UnixMillis(now.0.saturating_sub(u64::try_from(span.as_millis()).unwrap_or(u64::MAX))),
            Self::At(time) => time,
        }
    }
}

/// A range of modification times. The default includes all times.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Age {
    pub(crate) older_than: Option<Moment>,
    pub(crate) newer_than: Option<Moment>,
}

impl Age {
    pub(crate) fn has(self, modified: UnixMillis, now: UnixMillis) -> bool {
        self.older_than.is_none_or(|limit| modified <= limit.time(now))
            && self.newer_than.is_none_or(|limit| limit.time(now) < modified)
    }
}
