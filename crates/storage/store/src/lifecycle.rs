//! The lifecycle rules of buckets. `maintenance/expiration.rs` enforces them in the background.

use std::time::Duration;

pub use meta::command::Lifecycle;
use meta::lifecycle::DAY_MILLIS;
pub use meta::lifecycle::{Facts, LifecycleRule, LifecycleRules};
use meta::record::UnknownFields;

/// Returns the stored form of `rules`, in which a day lasts `day`.
pub fn rules(day: Duration, rules: Vec<LifecycleRule>) -> LifecycleRules {
    let day_millis = u64::try_from(day.as_millis()).unwrap_or(DAY_MILLIS);
    LifecycleRules { day_millis, rules, unknown: UnknownFields::default() }
}
