//! [`Defaults`]: gives a version that is new to a bucket the default retention of that bucket (decision 0033).
//!
//! The next pass sees the retention as a change of the target, and copies it to the source.

use env::UnixMillis;
use replication_wire::{Record, Retention};
use store::bucket::DefaultRetention;
use store::object::RetentionMode;

use super::Side;
use super::buckets::Buckets;
use crate::error::Result;

/// How much later than a version's arrival or `Last-Modified` time the period of a default retention may start.
const START_TOLERANCE_MILLIS: u64 = 60_000;
/// Maximum clock skew between the sites. Beyond it, one of them would compute wrong retention dates.
const SKEW_MILLIS_MAX: u64 = 3_600_000;
const SKEWED: &str =
    "the clocks of the sites differ by more than an hour, so the default retention date cannot be computed";
const CONTRADICTION: &str = "one bucket has the stricter default retention mode and the other has the longer period: \
     set the same default retention on both";

/// The default retentions of both buckets in two-way replication.
pub(super) struct Defaults {
    source: Option<DefaultRetention>,
    target: DefaultRetention,
    /// The current time, by whichever of the two sites' clocks is later.
    now: UnixMillis,
    skew_millis: u64,
}

impl Defaults {
    /// Reads the current default retentions of both buckets. Returns `None` if the target has none.
    pub(super) async fn read(buckets: &Buckets<'_>, source: Side) -> Result<Option<Self>> {
        let Some(target) = buckets.default_retention(source.other()).await? else { return Ok(None) };
        let source = buckets.default_retention(source).await?;
        let here = buckets.sites.env.clock.now();
        let there = buckets.there.service.endpoint().its_time(here);
        Ok(Some(Self { source, target, now: UnixMillis(here.0.max(there.0)), skew_millis: here.0.abs_diff(there.0) }))
    }

    /// Sets the retention of a version that is new to the target. Fails if no retention satisfies the default
    /// retentions of both buckets, or if the sites' clocks differ.
    pub(super) fn apply(&self, record: &mut Record) -> std::result::Result<(), &'static str> {
        let Some(object) = &mut record.object else { return Ok(()) };
        if SKEW_MILLIS_MAX < self.skew_millis {
            return Err(SKEWED);
        }
        let wanted = retention(self.target, self.now);
        if let Some(own) = object.retention {
            // A version does not record where its retention came from. One that exceeds the source's default counts as
            // explicit.
            let start = UnixMillis(record.modified.max(self.now.0).saturating_add(START_TOLERANCE_MILLIS));
            let has_ended = own.until <= self.now.0;
            let inherited = self.source.filter(|default| has_ended || covers(retention(*default, start), own));
            match inherited.map(|default| retention(default, self.now)) {
                // The source's default is strict enough, so the retention is kept even if it has ended: starting
                // two-way replication must not lock an old archive again.
                Some(source) if covers(source, wanted) => return Ok(()),
                _ if has_ended => {}
                None => return Ok(()),
                Some(source) if covers(wanted, source) => {}
                Some(_) => return Err(CONTRADICTION),
            }
        }
        // A source whose clock is ahead may have set a later retain-until date, which must not be shortened.
        let until = object.retention.map_or(wanted.until, |own| own.until.max(wanted.until));
        object.retention = Some(Retention { until, ..wanted });
        Ok(())
    }
}

fn retention(default: DefaultRetention, start: UnixMillis) -> Retention {
    Retention { is_compliance: default.mode == RetentionMode::Compliance, until: default.from(start).until.0 }
}

/// Returns whether the retention `one` is at least as strict and at least as long as `other`.
fn covers(one: Retention, other: Retention) -> bool {
    (one.is_compliance || !other.is_compliance) && other.until <= one.until
}

#[cfg(test)]
mod tests {
    use store::bucket::RetentionPeriod;
    use store::object::RetentionMode::{Compliance, Governance};

    use super::*;
    use crate::samples::{record, retained};

    const DAY_MILLIS: u64 = 24 * 3_600_000;
    const NOW: u64 = 1000 * DAY_MILLIS;

    fn defaults(source: Option<(RetentionMode, u32)>, target: (RetentionMode, u32)) -> Defaults {
        let default = |(mode, days)| DefaultRetention { mode, period: RetentionPeriod::Days(days) };
        Defaults { source: source.map(default), target: default(target), now: UnixMillis(NOW), skew_millis: 0 }
    }

    /// Returns a retention that ends `days` from now.
    fn lasting(mode: RetentionMode, days: u64) -> Retention {
        Retention { is_compliance: mode == Compliance, until: NOW + days * DAY_MILLIS }
    }

    /// Returns the retention at the target of a version that arrives with the retention `own`.
    fn applied(defaults: &Defaults, own: Option<Retention>) -> std::result::Result<Retention, &'static str> {
        let mut record = retained(record("key", NOW), own);
        defaults.apply(&mut record).map(|()| record.object.unwrap().retention.unwrap())
    }

    #[test]
    fn a_new_version_gets_the_stronger_of_both_defaults() {
        let (weak, strong) = (lasting(Governance, 1), lasting(Compliance, 30));
        assert_eq!(applied(&defaults(None, (Compliance, 30)), None), Ok(strong));
        assert_eq!(applied(&defaults(Some((Governance, 1)), (Compliance, 30)), Some(weak)), Ok(strong));
        assert_eq!(applied(&defaults(Some((Compliance, 30)), (Governance, 1)), Some(strong)), Ok(strong));
    }

    #[test]
    fn an_explicit_retention_is_not_changed() {
        let own = lasting(Governance, 5);
        for source in [None, Some((Governance, 1))] {
            assert_eq!(applied(&defaults(source, (Compliance, 30)), Some(own)), Ok(own), "{source:?}");
        }
    }

    #[test]
    fn an_ended_retention_is_renewed_only_by_a_stronger_default() {
        let ended = lasting(Compliance, 0);
        assert_eq!(applied(&defaults(Some((Compliance, 30)), (Compliance, 30)), Some(ended)), Ok(ended));
        assert_eq!(applied(&defaults(None, (Compliance, 30)), Some(ended)), Ok(lasting(Compliance, 30)));
    }

    #[test]
    fn contradictory_defaults_or_skewed_clocks_fail_the_version() {
        let contradictory = defaults(Some((Compliance, 1)), (Governance, 30));
        assert_eq!(applied(&contradictory, Some(lasting(Compliance, 1))), Err(CONTRADICTION));
        let skewed = Defaults { skew_millis: SKEW_MILLIS_MAX + 1, ..defaults(None, (Governance, 1)) };
        assert_eq!(applied(&skewed, None), Err(SKEWED));
    }
}
