//! The expected values of a condition, precompiled for fast comparison.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use super::operator::{Comparison, Order};
use super::{ConditionKey, Context, Value, parse_date};
use crate::network::Network;
use crate::policy::{Pattern, Version};

/// The expected values of a policy condition, of which at least one must match the request.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Test {
    Equals(Vec<Pattern>),
    EqualsIgnoreCase(Vec<Pattern>),
    Like(Vec<Pattern>),
    Numeric(Order, Vec<f64>),
    Date(Order, Vec<i64>),
    Bool(Vec<bool>),
    Binary(Vec<Vec<u8>>),
    IpAddress(Vec<Network>),
    Arn(Vec<ArnPattern>),
    /// The `Null` operator, with whether the condition key must be missing.
    Null(bool),
}

impl Test {
    /// Parses the expected values of a condition. Returns `None` if one of them does not have the operator's type.
    pub(super) fn compile(comparison: Comparison, expected: &[String], version: Version) -> Option<Self> {
        let each = expected.iter().map(String::as_str);
        let literal = |text: &str| version.literal(text);
        match comparison {
            Comparison::Equals => Some(Self::Equals(each.map(literal).collect())),
            Comparison::EqualsIgnoreCase => Some(Self::EqualsIgnoreCase(each.map(literal).collect())),
            Comparison::Like => Some(Self::Like(each.map(|text| version.glob(text)).collect())),
            Comparison::Numeric(order) => {
                each.map(parse_number).collect::<Option<_>>().map(|all| Self::Numeric(order, all))
            }
            Comparison::Date(order) => each.map(parse_date).collect::<Option<_>>().map(|all| Self::Date(order, all)),
            Comparison::Bool => each.map(parse_flag).collect::<Option<_>>().map(Self::Bool),
            Comparison::Binary => each.map(|text| STANDARD.decode(text).ok()).collect::<Option<_>>().map(Self::Binary),
            Comparison::IpAddress => each.map(Network::parse).collect::<Option<_>>().map(Self::IpAddress),
            Comparison::Arn => each.map(|text| ArnPattern::parse(text, version)).collect::<Option<_>>().map(Self::Arn),
            Comparison::Null => match expected {
                [one] => parse_flag(one).map(Self::Null),
                _ => None,
            },
        }
    }

    /// Returns whether `value` matches any of the expected values.
    pub(super) fn matches(&self, value: &Value<'_>, context: &dyn Context) -> bool {
        match self {
            Self::Equals(patterns) | Self::Like(patterns) => {
                let text = value.as_text();
                patterns.iter().any(|pattern| pattern.matches(&text, context))
            }
            Self::EqualsIgnoreCase(patterns) => {
                let text = value.as_text();
                patterns.iter().any(|pattern| pattern.equals_ignoring_case(&text, context))
            }
            Self::Numeric(order, numbers) => {
                value.as_number().is_some_and(|found| numbers.iter().any(|number| order.holds(&found, number)))
            }
            Self::Date(order, dates) => {
                value.as_time().is_some_and(|found| dates.iter().any(|date| order.holds(&found, date)))
            }
            Self::Bool(flags) => parse_flag(&value.as_text()).is_some_and(|found| flags.contains(&found)),
            Self::Binary(expected) => {
                STANDARD.decode(value.as_text().as_bytes()).is_ok_and(|found| expected.contains(&found))
            }
            Self::IpAddress(networks) => {
                value.as_address().is_some_and(|found| networks.iter().any(|network| network.contains(found)))
            }
            Self::Arn(patterns) => {
                let text = value.as_text();
                patterns.iter().any(|pattern| pattern.matches(&text, context))
            }
            Self::Null(_) => false,
        }
    }

    /// Returns the patterns among the condition's expected values. They may contain policy variables.
    pub(super) fn patterns(&self) -> impl Iterator<Item = &Pattern> {
        let (texts, arns): (&[Pattern], &[ArnPattern]) = match self {
            Self::Equals(patterns) | Self::EqualsIgnoreCase(patterns) | Self::Like(patterns) => (patterns, &[]),
            Self::Arn(patterns) => (&[], patterns),
            _ => (&[], &[]),
        };
        texts.iter().chain(arns.iter().flat_map(|arn| &arn.sections))
    }

    /// Returns whether the condition accepts only fixed values of `key`, or only sufficiently small networks.
    pub(super) fn is_narrow(&self, key: &ConditionKey) -> bool {
        let is_anonymous = |pattern: &Pattern| pattern.literal_head().eq_ignore_ascii_case("anonymous");
        match self {
            // Every anonymous request has the user ID `anonymous`, so a condition that accepts it is not narrow.
            Self::Equals(patterns) | Self::EqualsIgnoreCase(patterns) | Self::Like(patterns)
                if *key == ConditionKey::UserId && patterns.iter().any(is_anonymous) =>
            {
                false
            }
            Self::Equals(patterns) | Self::EqualsIgnoreCase(patterns) => patterns.iter().all(Pattern::is_fixed),
            // A user ID pattern is narrow if the role ID before the colon is fixed. The session name may vary.
            Self::Like(patterns) if *key == ConditionKey::UserId => {
                patterns.iter().all(|pattern| pattern.is_fixed() || pattern.literal_head().contains(':'))
            }
            Self::Like(patterns) => patterns.iter().all(Pattern::is_fixed),
            Self::Arn(patterns) => patterns.iter().all(|arn| arn.sections.iter().all(Pattern::is_fixed)),
            Self::IpAddress(networks) => networks.iter().all(|network| !network.is_broad()),
            _ => false,
        }
    }
}

fn parse_number(text: &str) -> Option<f64> {
    text.trim().parse().ok().filter(|number: &f64| number.is_finite())
}

fn parse_flag(text: &str) -> Option<bool> {
    match text {
        _ if text.eq_ignore_ascii_case("true") => Some(true),
        _ if text.eq_ignore_ascii_case("false") => Some(false),
        _ => None,
    }
}

/// An ARN pattern with six sections. A wildcard does not match across the colons between them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ArnPattern {
    sections: Vec<Pattern>,
}

impl ArnPattern {
    fn parse(text: &str, version: Version) -> Option<Self> {
        if text == "*" {
            return Some(Self { sections: vec![version.glob("*"); 6] });
        }
        let sections: Vec<_> = sections(text).map(|section| version.glob(section)).collect();
        (sections.len() == 6).then_some(Self { sections })
    }

    fn matches(&self, text: &str, context: &dyn Context) -> bool {
        let mut found = text.splitn(6, ':');
        let all =
            self.sections.iter().all(|pattern| found.next().is_some_and(|section| pattern.matches(section, context)));
        all && found.next().is_none()
    }
}

/// Splits an ARN pattern into sections. A colon inside a variable such as `${aws:username}` is not a separator.
fn sections(text: &str) -> impl Iterator<Item = &str> {
    let mut inside = false;
    text.splitn(6, move |character| {
        inside = (inside || character == '{') && character != '}';
        character == ':' && !inside
    })
}
