//! Adapts the environment's wall clock to the time provider interface of rustls.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use env::Clock;
use rustls::pki_types::UnixTime;
use rustls::time_provider::TimeProvider;

pub(crate) struct Time(pub(crate) Arc<dyn Clock>);

impl fmt::Debug for Time {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("Time")
    }
}

impl TimeProvider for Time {
    fn current_time(&self) -> Option<UnixTime> {
        Some(UnixTime::since_unix_epoch(Duration::from_millis(self.0.now().0)))
    }
}
