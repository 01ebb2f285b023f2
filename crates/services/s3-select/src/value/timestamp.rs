//! [`Timestamp`]: a point in time with a UTC offset and a precision, as in Amazon Ion.

use std::cmp::Ordering;
use std::fmt;

use time::{Date, Duration, Month, OffsetDateTime, UtcOffset};

#[derive(Clone, Copy, Debug)]
pub(crate) struct Timestamp {
    pub(super) date_time: OffsetDateTime,
    /// The least significant part of the timestamp that is printed, such as the day or the second.
    precision: DatePart,
    fraction_digits: u8,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum DatePart {
    Year,
    Month,
    Day,
    Hour,
    Minute,
    Second,
    TimezoneHour,
    TimezoneMinute,
}

impl Timestamp {
    /// Returns the timestamp `count` units after the Unix epoch. A unit is one second divided by 10^`fraction_digits`.
    pub(crate) fn from_unix(count: i128, fraction_digits: u8) -> Option<Self> {
        let date_time = OffsetDateTime::from_unix_timestamp_nanos(count * 10_i128.pow((9 - fraction_digits).into()));
        Self { date_time: date_time.ok()?, precision: DatePart::Second, fraction_digits }.checked()
    }

    pub(crate) fn from_unix_days(days: i64) -> Option<Self> {
        Some(Self { precision: DatePart::Day, ..Self::from_unix(i128::from(days) * 86_400, 0)? })
    }

    /// Parses `2007T`, `2007-02T`, `2007-02-23` and so on, up to `2007-02-23T12:14:33.079-08:00`. The default offset is
    /// UTC.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (date, rest) = text.split_once(['T', ' ']).or((text.len() == 10).then_some((text, "")))?;
        let (clock, zone) = rest.split_at(rest.find(['Z', '+', '-']).unwrap_or(rest.len()));
        let (clock, fraction) = clock.split_once('.').map_or((clock, None), |(clock, digits)| (clock, Some(digits)));
        let (year, date) = date.split_at_checked(4)?;
        let date = if date.is_empty() { Vec::new() } else { pairs(date.strip_prefix('-')?, '-')? };
        let clock = if rest.is_empty() { Vec::new() } else { pairs(clock, ':')? };
        let (precision, [month, day, hour, minute, second]) = match (&date[..], &clock[..], fraction) {
            ([], [], None) => (DatePart::Year, [1, 1, 0, 0, 0]),
            (&[month], [], None) => (DatePart::Month, [month, 1, 0, 0, 0]),
            (&[month, day], [], None) => (DatePart::Day, [month, day, 0, 0, 0]),
            (&[month, day], &[hour, minute], None) => (DatePart::Minute, [month, day, hour, minute, 0]),
            (&[month, day], &[hour, minute, second], _) => (DatePart::Second, [month, day, hour, minute, second]),
            _ => return None,
        };
        let fraction = fraction.map_or(Some(""), digits)?;
        let nanosecond = format!("{fraction:0<9.9}").parse().ok()?;
        let date = Date::from_calendar_date(digits(year)?.parse().ok()?, month.try_into().ok()?, day).ok()?;
        let date_time = date.with_hms_nano(hour, minute, second, nanosecond).ok()?.assume_offset(offset(zone)?);
        Self { date_time, precision, fraction_digits: fraction.len().min(9).try_into().ok()? }.checked()
    }

    fn checked(self) -> Option<Self> {
        (1..=9999).contains(&self.date_time.year()).then_some(self)
    }

    pub(crate) fn compare(self, other: Self) -> Ordering {
        self.date_time.cmp(&other.date_time)
    }

    pub(crate) fn extract(self, part: DatePart) -> i32 {
        match part {
            DatePart::Year => self.date_time.year(),
            DatePart::Month => u8::from(self.date_time.month()).into(),
            DatePart::Day => self.date_time.day().into(),
            DatePart::Hour => self.date_time.hour().into(),
            DatePart::Minute => self.date_time.minute().into(),
            DatePart::Second => self.date_time.second().into(),
            DatePart::TimezoneHour => self.date_time.offset().whole_hours().into(),
            DatePart::TimezoneMinute => self.date_time.offset().minutes_past_hour().into(),
        }
    }

    /// Adds `count` units of `part`. The day is clamped to the length of the new month. Returns `None` outside the
    /// years 1 to 9999.
    pub(crate) fn plus(self, part: DatePart, count: i64) -> Option<Self> {
        let units = count.checked_mul(part.length())?;
        let date_time = if part <= DatePart::Month {
            let months = months(self.date_time).checked_add(units)?;
            let year = i32::try_from(months / 12).ok()?;
            let month = Month::January.nth_next((months % 12).try_into().ok()?);
            let day = self.date_time.day().min(month.length(year));
            self.date_time.replace_date(Date::from_calendar_date(year, month, day).ok()?)
        } else {
            self.date_time.checked_add(Duration::seconds(units))?
        };
        Self { date_time, precision: self.precision.max(part), ..self }.checked()
    }

    /// Returns the number of whole units of `part` between `self` and `end`.
    pub(crate) fn until(self, part: DatePart, end: Self) -> Option<i64> {
        if DatePart::Month < part {
            return Some((end.date_time - self.date_time).whole_seconds() / part.length());
        }
        let (start, end) = (self.date_time, end.date_time.checked_to_offset(self.date_time.offset())?);
        let count = months(end) - months(start);
        let is_last_partial = (start.day(), start.time()).cmp(&(end.day(), end.time())) == count.cmp(&0);
        Some((count - if is_last_partial { count.signum() } else { 0 }) / part.length())
    }
}

impl DatePart {
    /// Returns the length of the unit: in months for years and months, otherwise in seconds.
    fn length(self) -> i64 {
        match self {
            Self::Year => 12,
            Self::Month | Self::Second => 1,
            Self::Day => 86_400,
            Self::Hour | Self::TimezoneHour => 3600,
            Self::Minute | Self::TimezoneMinute => 60,
        }
    }
}

impl fmt::Display for Timestamp {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let pattern = match (self.precision, self.fraction_digits) {
            (DatePart::Year, _) => "yyyy'T'",
            (DatePart::Month, _) => "yyyy-MM'T'",
            (DatePart::Day, _) => "yyyy-MM-dd'T'",
            (DatePart::Hour | DatePart::Minute, _) => "yyyy-MM-dd'T'HH:mmXXX",
            (_, 0) => "yyyy-MM-dd'T'HH:mm:ssXXX",
            (_, digits) => &format!("yyyy-MM-dd'T'HH:mm:ss.{}XXX", "S".repeat(digits.into())),
        };
        formatter.write_str(&self.format(pattern).expect("these patterns are valid"))
    }
}

fn months(date_time: OffsetDateTime) -> i64 {
    i64::from(date_time.year()) * 12 + i64::from(u8::from(date_time.month())) - 1
}

fn digits(text: &str) -> Option<&str> {
    (!text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())).then_some(text)
}

/// Parses two-digit numbers that are separated by `separator`.
fn pairs(text: &str, separator: char) -> Option<Vec<u8>> {
    text.split(separator).map(|pair| digits(pair).filter(|pair| pair.len() == 2)?.parse().ok()).collect()
}

fn offset(zone: &str) -> Option<UtcOffset> {
    let (sign, rest) = match zone.split_at_checked(1) {
        None | Some(("Z", "")) => return Some(UtcOffset::UTC),
        Some(("+", rest)) => (1, rest),
        Some(("-", rest)) => (-1, rest),
        Some(_) => return None,
    };
    let [hours @ ..24, minutes] = pairs(rest, ':')?[..] else { return None };
    UtcOffset::from_hms(sign * hours.cast_signed(), sign * minutes.cast_signed(), 0).ok()
}
