//! Keeps the Deny statements of a replication source in the policy of its replica, and gives them to a new partner.
//!
//! A statement that is added to another policy gets a `Sid` that marks it as the source's. Only such statements are
//! ever removed again.

use bucket_config::{BucketPolicy, Document};
use replication_wire::settings::{Offer, Value};
use serde_json::Value as Json;

use super::{rights, translation, wildcards};
use crate::error::{Error, ErrorCode, Result};
use crate::operate::Permitted;
use crate::request::Request;

/// The start of the `Sid` of an added statement. A hash of the statement follows, because each `Sid` must be unique.
const MARK: &str = "ReplicationSource";

/// A bucket policy as JSON. The default stands for no policy.
#[derive(Clone, Default, PartialEq)]
pub(super) struct Policy {
    /// The members beside the statements.
    head: Json,
    statements: Vec<Json>,
}

impl Policy {
    pub(super) fn of(value: Option<&Value>) -> Self {
        let Some(Value::Document(text)) = value else { return Self::default() };
        let mut head: Json = serde_json::from_str(text).unwrap_or_default();
        let statements = head.get_mut("Statement").map(wildcards::take_list).unwrap_or_default();
        Self { head, statements }
    }

    /// Returns whether this policy contains each Deny statement of `source`.
    pub(super) fn has_denials(&self, source: &Self) -> bool {
        self.missing(source).is_empty()
    }

    /// Returns whether all statements were added from a source.
    pub(super) fn is_added(&self) -> bool {
        self.statements.iter().all(is_marked)
    }

    /// Keeps only the Deny statements that `other` has too.
    pub(super) fn shared_with(mut self, other: &Self) -> Self {
        let missing = other.missing(&self);
        self.statements.retain(|statement| is_denial(statement) && !missing.contains(&normalized(statement)));
        self
    }

    /// Removes the added statements that `source` no longer has.
    pub(super) fn without_withdrawn(mut self, source: &Self) -> Self {
        let current = Vec::from_iter(source.statements.iter().map(normalized));
        self.statements.retain(|statement| !is_marked(statement) || current.contains(&normalized(statement)));
        self
    }

    /// Adds the missing Deny statements of `source`. Returns `None` if they would mean something else in this policy.
    pub(super) fn with_denials(mut self, source: &Self) -> Option<Self> {
        if self.statements.is_empty() {
            self.head = source.head.clone();
        }
        for mut statement in self.missing(source) {
            let text = statement.to_string();
            // The version decides whether `${…}` is a variable.
            let is_misread = self.head["Version"] != source.head["Version"] && text.contains("${");
            if is_misread || self.is_minio() != source.is_minio() {
                return None;
            }
            let hash = u128::from_be_bytes(Value::Document(text).stamp(BucketPolicy::KIND)) >> 64;
            statement["Sid"] = format!("{MARK}{hash:016x}").into();
            if !self.statements.contains(&statement) {
                self.statements.push(statement);
            }
        }
        Some(self)
    }

    /// Returns the text of the policy, if it is valid for `bucket`.
    pub(super) fn write(mut self, bucket: &str) -> Option<String> {
        *self.head.get_mut("Statement")? = self.statements.into();
        let text = self.head.to_string();
        (text.len() <= BucketPolicy::SIZE_MAX && BucketPolicy::parse(text.as_bytes(), bucket).is_ok()).then_some(text)
    }

    /// Returns the Deny statements of `source` that this policy lacks, in their normalized form.
    fn missing(&self, source: &Self) -> Vec<Json> {
        // In MinIO's dialect, the same statement denies only anonymous requests.
        let is_weaker = self.is_minio() && !source.is_minio();
        let present = Vec::from_iter(self.statements.iter().filter(|_| !is_weaker).map(normalized));
        let wanted = source.statements.iter().filter(|statement| is_denial(statement)).map(normalized);
        wanted.filter(|statement| !present.contains(statement)).collect()
    }

    fn is_minio(&self) -> bool {
        self.head["Dialect"] == "MinIO"
    }
}

/// Returns whether `policy` contains each Deny statement of `source`.
pub(super) fn has_denials(policy: Option<&Value>, source: Option<&Value>) -> bool {
    Policy::of(policy).has_denials(&Policy::of(source))
}

/// Returns the Deny statements of `offer` as the policy of the requested bucket, unless that has a policy.
pub(crate) fn of_partner(frontend: &Permitted<'_>, request: &Request, offer: &Offer) -> Result<Option<String>> {
    let bucket = request.found();
    let offered = offer.settings.values().remove(&BucketPolicy::KIND).filter(|_| request.settings().policy.is_none());
    let renamed = offered.map(|value| translation::renamed(BucketPolicy::KIND, &value, offer, bucket));
    // A policy in MinIO's dialect concerns only anonymous callers, to whom this bucket grants nothing.
    let Some(Value::Document(text)) = renamed.filter(|value| !Policy::of(Some(value)).is_minio()) else {
        return Ok(None);
    };
    let Some(text) = translation::denials(&text)? else { return Ok(None) };
    let parsed = BucketPolicy::parse(text.as_bytes(), &bucket.name).ok();
    let is_fencing = rights::fencing_kinds(frontend, request, offer).contains(&BucketPolicy::KIND);
    let Some(policy) = parsed.filter(|_| !is_fencing) else {
        let message = "The partner's Deny statements are invalid for this bucket, or would deny the site's key. Give \
                       this bucket a policy of its own";
        return Err(Error::with_message(ErrorCode::InvalidBucketState, message));
    };
    frontend.store.require_level(policy.level())?;
    Ok(Some(text))
}

fn is_denial(statement: &Json) -> bool {
    statement["Effect"] == "Deny"
}

fn is_marked(statement: &Json) -> bool {
    is_denial(statement) && statement["Sid"].as_str().is_some_and(|sid| sid.starts_with(MARK))
}

/// Returns the form in which statements are compared: without a `Sid`, with sorted lists, and no single-element list.
fn normalized(json: &Json) -> Json {
    match json {
        Json::Object(fields) => {
            let kept = fields.iter().filter(|(name, _)| *name != "Sid");
            Json::Object(kept.map(|(name, value)| (name.clone(), normalized(value))).collect())
        }
        Json::Array(values) if values.len() == 1 => values[0].clone(),
        Json::Array(values) => {
            let mut values = values.clone();
            values.sort_by_cached_key(Json::to_string);
            values.into()
        }
        _ => json.clone(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn policy(mut head: Json, denied: &[&str]) -> Policy {
        let statement = |key| {
            let resource = format!("arn:aws:s3:::bucket/{key}");
            json!({"Effect": "Deny", "Principal": "*", "Action": ["s3:GetObject"], "Resource": resource})
        };
        head["Statement"] = denied.iter().map(statement).collect();
        Policy::of(Some(&Value::Document(head.to_string())))
    }

    fn current(denied: &[&str]) -> Policy {
        policy(json!({"Version": "2012-10-17"}), denied)
    }

    #[test]
    fn a_source_withdraws_only_the_statements_that_it_has_added() {
        let source = current(&["both", "theirs", "theirs"]);
        let joined = current(&["both", "ours"]).with_denials(&source).unwrap();
        assert!(joined.has_denials(&source) && !joined.is_added() && joined.clone().write("bucket").is_some());
        assert!(joined.clone().without_withdrawn(&source) == joined);
        assert!(joined.without_withdrawn(&Policy::default()) == current(&["both", "ours"]));
    }

    #[test]
    fn no_statement_is_added_to_a_policy_that_would_change_its_meaning() {
        let (old, minio) = (policy(json!({}), &["ours"]), policy(json!({"Dialect": "MinIO"}), &["ours"]));
        assert!(old.clone().with_denials(&current(&["plain"])).is_some());
        assert!(old.with_denials(&current(&["${aws:username}"])).is_none());
        assert!(minio.clone().with_denials(&current(&["ours"])).is_none());
        assert!(current(&["other"]).with_denials(&minio).is_none());
    }
}
