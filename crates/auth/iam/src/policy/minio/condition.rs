//! MinIO's condition operators.

use std::borrow::Cow;
use std::cmp::Ordering;
use std::net::IpAddr;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value as Json;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use super::key::Key;
use super::template::Template;
use crate::Network;
use crate::condition::ConditionKey;
use crate::policy::{AccessQuery, PolicyError};

/// One condition of a statement.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Condition {
    pub(super) key: Key,
    test: Test,
    /// Whether the result is inverted. MinIO inverts the result for the whole set of values, not that for each value.
    is_negated: bool,
    /// Whether all values of the key must match (`ForAllValues`). Only the string operators have quantifiers.
    is_for_all: bool,
    /// Whether the condition holds for a missing key. MinIO has `IfExists` only for `NumericGreaterThan`.
    if_exists: bool,
}

#[derive(Clone, Debug, PartialEq)]
enum Test {
    Text(Vec<Template>),
    TextIgnoringCase(Vec<Template>),
    Address(Vec<Network>),
    Null(bool),
    /// MinIO compares the spelling, so `"True"` is valid and never matches.
    Bool(String),
    /// A comparison with its accepted results. It fails for a missing key, even as `NumericNotEquals`.
    Number(&'static [Ordering], i64),
    Date(&'static [Ordering], OffsetDateTime),
}

impl Condition {
    /// Compiles the condition that compares `key` with the `expected` values under `operator`.
    pub(super) fn compile(operator: &str, key: &str, expected: &[Json]) -> Result<Self, PolicyError> {
        let all = operator.strip_prefix("ForAllValues:");
        let name = all.or(operator.strip_prefix("ForAnyValue:")).unwrap_or(operator);
        let parsed = Key::parse(key).ok_or_else(|| PolicyError::UnknownKey(key.to_owned()))?;
        let is_set = !expected.is_empty() && expected.iter().enumerate().all(|(at, it)| !expected[..at].contains(it));
        let test = Test::compile(name, parsed.name(), expected)?.filter(|_| is_set);
        Ok(Self {
            test: test.ok_or_else(|| PolicyError::BadConditionValue(key.to_owned()))?,
            key: parsed,
            is_negated: name.starts_with("StringNot") || name == "NotIpAddress",
            is_for_all: all.is_some(),
            if_exists: name.ends_with("IfExists"),
        })
    }

    /// Evaluates the condition for a request.
    pub(super) fn holds(&self, query: &AccessQuery<'_>) -> bool {
        let values = self.key.values(query);
        let first = values.first().map(|value| &**value);
        let compare = |templates: &[Template], test: fn(&Template, &str, &AccessQuery<'_>) -> bool| {
            let matches = |value: &Cow<'_, str>| templates.iter().any(|template| test(template, value, query));
            if self.is_for_all { values.iter().all(matches) } else { values.iter().any(matches) }
        };
        let matches = match &self.test {
            Test::Text(templates) => compare(templates, Template::matches),
            Test::TextIgnoringCase(templates) => compare(templates, Template::equals_ignoring_case),
            Test::Address(networks) => first
                .and_then(|text| text.parse::<IpAddr>().ok())
                .is_some_and(|address| networks.iter().any(|network| network.contains(address.to_canonical()))),
            Test::Null(expected) => first.is_none() == *expected,
            Test::Bool(expected) => first == Some(expected),
            Test::Number(accepted, expected) => {
                first.and_then(|text| text.parse::<i64>().ok()).is_some_and(|it| accepted.contains(&it.cmp(expected)))
            }
            Test::Date(accepted, expected) => {
                first.and_then(date).is_some_and(|it| accepted.contains(&it.cmp(expected)))
            }
        };
        matches != self.is_negated || self.if_exists && first.is_none()
    }

    /// Returns the expected values that are strings.
    pub(super) fn templates(&self) -> &[Template] {
        match &self.test {
            Test::Text(templates) | Test::TextIgnoringCase(templates) => templates,
            _ => &[],
        }
    }

    /// Returns the keys of the request context that the condition may test.
    pub(super) fn keys(&self) -> &[ConditionKey] {
        self.key.sources()
    }

    /// Returns whether the condition restricts anonymous callers enough to make its statement non-public.
    pub(super) fn confines(&self) -> bool {
        !self.is_negated && matches!(&self.test, Test::Address(networks) if !networks.iter().any(Network::is_broad))
    }
}

impl Test {
    /// Compiles the test of `operator`. Returns `None` if the values are invalid for the operator or the key.
    fn compile(operator: &str, key: &str, expected: &[Json]) -> Result<Option<Self>, PolicyError> {
        let single = match expected {
            [Json::String(text)] => Some(text.clone()),
            [other] => Some(other.to_string()),
            _ => None,
        };
        let exact = |text: &str| is_possible(key, text).then(|| Template::literal(text));
        let glob = |text: &str| (key != COPY_SOURCE || is_possible(key, text)).then(|| Template::glob(text));
        let binary = |text: &str| exact(&String::from_utf8_lossy(&STANDARD.decode(text).ok()?));
        Ok(match operator {
            "StringEquals" | "StringNotEquals" => each(expected, exact).map(Self::Text),
            "StringEqualsIgnoreCase" | "StringNotEqualsIgnoreCase" => each(expected, exact).map(Self::TextIgnoringCase),
            "StringLike" | "StringNotLike" => each(expected, glob).map(Self::Text),
            "BinaryEquals" => each(expected, binary).map(Self::Text),
            "IpAddress" | "NotIpAddress" if key == "aws:SourceIp" => each(expected, network).map(Self::Address),
            "Bool" if key == "aws:SecureTransport" => single.filter(|text| flag(text).is_some()).map(Self::Bool),
            "IpAddress" | "NotIpAddress" | "Bool" => {
                return Err(PolicyError::UnsupportedKey { key: key.to_owned(), with: operator.to_owned() });
            }
            "Null" => single.and_then(|text| flag(&text)).map(Self::Null),
            "NumericGreaterThanIfExists" => return Self::compile("NumericGreaterThan", key, expected),
            _ => match ["Numeric", "Date"].map(|family| operator.strip_prefix(family).and_then(orderings)) {
                [Some(accepted), _] => single.and_then(|text| text.parse().ok()).map(|it| Self::Number(accepted, it)),
                [_, Some(accepted)] => single.and_then(|text| date(&text)).map(|it| Self::Date(accepted, it)),
                [None, None] => return Err(PolicyError::BadOperator(operator.to_owned())),
            },
        })
    }
}

const COPY_SOURCE: &str = "s3:x-amz-copy-source";

/// Returns whether the condition key `key` can have the value `text`.
fn is_possible(key: &str, text: &str) -> bool {
    match key {
        "s3:x-amz-server-side-encryption" => matches!(text, "AES256" | "aws:kms"),
        "s3:x-amz-server-side-encryption-customer-algorithm" => text == "AES256",
        "s3:x-amz-metadata-directive" => matches!(text, "COPY" | "REPLACE"),
        "s3:x-amz-content-sha256" => !text.is_empty(),
        COPY_SOURCE => text.strip_prefix('/').unwrap_or(text).split_once('/').is_some_and(|(bucket, key)| {
            let is_name = bucket.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_:".contains(&byte));
            is_name && (3..=63).contains(&bucket.len()) && !key.is_empty()
        }),
        _ => true,
    }
}

fn each<T>(values: &[Json], parse: impl Fn(&str) -> Option<T>) -> Option<Vec<T>> {
    values.iter().map(|value| parse(value.as_str()?)).collect()
}

fn orderings(comparison: &str) -> Option<&'static [Ordering]> {
    use Ordering::{Equal, Greater, Less};
    Some(match comparison {
        "Equals" => &[Equal],
        "NotEquals" => &[Less, Greater],
        "LessThan" => &[Less],
        "LessThanEquals" => &[Less, Equal],
        "GreaterThan" => &[Greater],
        "GreaterThanEquals" => &[Greater, Equal],
        _ => return None,
    })
}

/// Parses a network. MinIO's default prefix length is 32 for IPv6 too.
fn network(text: &str) -> Option<Network> {
    if text.contains('/') { Network::parse(text) } else { Network::parse(&format!("{text}/32")) }
}

fn date(text: &str) -> Option<OffsetDateTime> {
    OffsetDateTime::parse(text, &Rfc3339).ok()
}

fn flag(text: &str) -> Option<bool> {
    match text {
        "1" | "t" | "T" | "true" | "True" | "TRUE" => Some(true),
        "0" | "f" | "F" | "false" | "False" | "FALSE" => Some(false),
        _ => None,
    }
}
