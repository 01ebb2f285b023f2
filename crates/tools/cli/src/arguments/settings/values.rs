//! Values of flags: retention modes and periods, legal holds, dates and tags.

use std::str::FromStr;

use clap::ValueEnum;
pub(crate) use s3_client::configuration::lifecycle::read_date;

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum RetentionMode {
    /// Allow users with s3:BypassGovernanceRetention to shorten or remove the retention.
    Governance,
    /// Allow no user to shorten or remove the retention, not even root.
    Compliance,
}

impl RetentionMode {
    /// Returns the name in the S3 API.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Governance => "GOVERNANCE",
            Self::Compliance => "COMPLIANCE",
        }
    }
}

/// The state of a legal hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Hold {
    /// Place the hold.
    On,
    /// Release the hold.
    Off,
}

impl Hold {
    /// Returns the name in the S3 API.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::On => "ON",
            Self::Off => "OFF",
        }
    }
}

/// The length of a retention.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Period {
    Days(u16),
    Years(u16),
}

impl Period {
    /// Returns the number, and the name of the unit in the S3 API.
    pub(crate) fn parts(self) -> (u16, &'static str) {
        match self {
            Self::Days(days) => (days, "Days"),
            Self::Years(years) => (years, "Years"),
        }
    }
}

impl FromStr for Period {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let number = |unit: [char; 2], max| text.strip_suffix(unit)?.parse().ok().filter(|it| (1..=max).contains(it));
        let period = number(['d', 'D'], 36_500).map(Self::Days).or(number(['y', 'Y'], 100).map(Self::Years));
        period.ok_or("expected days or years, such as 30d or 7y, between one day and 100 years")
    }
}

pub(super) fn read_tag(text: &str) -> Result<(String, String), &'static str> {
    let (key, value) = text.split_once('=').filter(|(key, _)| !key.is_empty()).ok_or("expected KEY=VALUE")?;
    Ok((key.to_owned(), value.to_owned()))
}
