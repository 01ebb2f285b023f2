//! [`Inventories`]: the stored inventory configurations of a bucket, each with the time of its next report.

use std::collections::BTreeMap;
use std::time::Duration;

use env::UnixMillis;
use s3_wire::xml::{Element, Writer};
use s3_wire::{ErrorCode, Result};

use super::{Inventory, ROOT, child};
use crate::Document;

/// The maximum number of inventory configurations for a bucket, as on AWS.
const COUNT_MAX: usize = 1000;

/// The weekday of 1970-01-01, a Thursday, with Sunday as 0.
const FIRST_WEEKDAY: u64 = 4;

/// The inventory configurations of a bucket by their ids.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Inventories(pub BTreeMap<String, Scheduled>);

/// An inventory configuration and the time of its next report. The `day` argument of the methods is 24 hours, except in
/// tests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Scheduled {
    /// The configuration.
    pub inventory: Inventory,
    due: UnixMillis,
}

impl Inventories {
    /// Adds or replaces an inventory configuration. The report of a new or changed one is due immediately.
    ///
    /// # Errors
    ///
    /// Returns `TooManyConfigurations` if the bucket is at its limit.
    pub fn put(&mut self, inventory: &Inventory) -> Result<()> {
        match self.0.get(&inventory.id) {
            None if COUNT_MAX <= self.0.len() => return Err(ErrorCode::TooManyConfigurations.into()),
            Some(old) if old.inventory == *inventory => {}
            _ => drop(
                self.0.insert(inventory.id.clone(), Scheduled { inventory: inventory.clone(), due: UnixMillis(0) }),
            ),
        }
        Ok(())
    }
}

impl Scheduled {
    /// Returns whether a report is due. A due time more than eight days ahead was set by a wrong clock, and counts as
    /// due.
    pub fn is_due(&self, now: UnixMillis, day: Duration) -> bool {
        self.inventory.is_enabled && (self.due <= now || 8 * millis(day) < self.due.0 - now.0)
    }

    /// Records the delivery of the report that started at `began`. The next report is due at the start of the next day
    /// in UTC, or of the next Sunday for weekly reports.
    pub fn note_delivery(&mut self, began: UnixMillis, day: Duration) {
        let today = began.0 / millis(day);
        let days = if self.inventory.is_weekly { 7 - (today + FIRST_WEEKDAY) % 7 } else { 1 };
        self.due = UnixMillis((today + days) * millis(day));
    }

    /// Records a failed report, which is retried after an hour.
    pub fn note_failure(&mut self, now: UnixMillis, day: Duration) {
        self.due = UnixMillis(now.0 + millis(day) / 24);
    }
}

impl Document for Inventories {
    const KIND: u8 = 46;
    const SIZE_MAX: usize = 2 << 20;

    fn parse(body: &[u8], _: &str) -> Result<Self> {
        let read = |element: &Element| {
            let due = UnixMillis(child(element, "Due")?.text().parse().map_err(|_| ErrorCode::MalformedXml)?);
            Inventory::read(element).map(|inventory| (inventory.id.clone(), Scheduled { inventory, due }))
        };
        Element::parse(body, "Inventories")?.children(ROOT).map(read).collect::<Result<_>>().map(Self)
    }

    fn write(&self) -> String {
        let mut document = Writer::new("Inventories");
        for Scheduled { inventory, due } in self.0.values() {
            document.open(ROOT);
            inventory.write_content(&mut document);
            // The due time has a fixed width, so that an accepted document cannot later exceed the size limit.
            document.value("Due", format_args!("{:020}", due.0));
            document.close();
        }
        document.finish()
    }
}

fn millis(day: Duration) -> u64 {
    u32::try_from(day.as_millis()).unwrap_or(u32::MAX).max(1).into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::golden_tests::INVENTORIES;

    #[test]
    fn reports_are_due_when_a_day_or_a_sunday_begins() {
        let (day, at) = (Duration::from_hours(24), |time| s3_wire::timestamp::parse_rfc_3339(time).unwrap());
        let (_, mut scheduled) = Inventories::parse(INVENTORIES.as_bytes(), "bucket").unwrap().0.pop_first().unwrap();
        for (is_weekly, began, next) in [
            (false, "2026-12-25T23:59:59Z", "2026-12-26T00:00:00Z"),
            (true, "2026-12-25T09:00:00Z", "2026-12-27T00:00:00Z"),
            (true, "2026-12-27T00:00:00Z", "2027-01-03T00:00:00Z"),
        ] {
            scheduled.inventory.is_weekly = is_weekly;
            scheduled.note_delivery(at(began), day);
            let times = [at(began), UnixMillis(at(next).0 - 1), at(next), at("2020-01-01T00:00:00Z")];
            assert_eq!(times.map(|now| scheduled.is_due(now, day)), [false, false, true, true], "{began}");
        }
    }

    #[test]
    fn only_a_change_makes_a_report_due_and_the_number_is_bounded() {
        let mut all = Inventories::parse(INVENTORIES.as_bytes(), "bucket").unwrap();
        let Scheduled { inventory, due } = all.0["all"].clone();
        let named = |number: usize| Inventory { id: number.to_string(), ..inventory.clone() };
        (1..COUNT_MAX).for_each(|number| all.put(&named(number)).unwrap());
        assert_eq!(all.put(&named(0)).unwrap_err().code(), ErrorCode::TooManyConfigurations);
        all.put(&inventory).unwrap();
        assert_eq!(all.0["all"].due, due);
        all.put(&Inventory { prefix: None, ..inventory }).unwrap();
        assert_eq!(all.0["all"].due, UnixMillis(0));
        crate::document::check_round_trip(&all);
    }
}
