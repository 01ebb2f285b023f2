//! [`Trail`]: collects the authorized effects of one request for its audit event.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};

use serde_json::Value;

use crate::Permit;

/// The maximum encoded size of one record, in bytes. A receiver may reject a large event, and that event is lost.
const SIZE_MAX: usize = 256 << 10;

/// The encoded size of an entry without its texts, in bytes.
const ENTRY_SIZE: usize = 40;

/// The fields of admin requests whose values are recorded. A denylist would miss the secrets that new routes add.
const FIELDS: &str = "accessKey active boundary bytes claim compress count directory disabled disk_kind dry_run \
    erasure expiration expires groupStatus ids kind members name newExpiration newName newStatus objects paused quota \
    prune rate read_bytes read_requests replace size status survive_rack write_bytes write_requests";

/// The fields whose values are objects with further [`FIELDS`].
const WRAPPERS: [&str; 5] = ["identity", "user", "group", "key", "pace"];

/// An action that was authorized on a resource.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct AuditedEffect {
    /// The name of the action.
    pub action: &'static str,
    /// The ARN of the resource, or `*` for the cluster.
    pub resource: String,
    /// The ARN of the policy that is attached or detached.
    pub policy: Option<String>,
}

/// The contents of a [`Trail`].
#[derive(Clone, Debug, Default)]
pub struct AuditRecord {
    /// The authorized effects.
    pub effects: BTreeSet<AuditedEffect>,
    /// The values that the request sets, without secrets.
    pub values: BTreeMap<String, Value>,
    /// Whether entries were dropped because of the size limit.
    pub is_truncated: bool,
    size: usize,
}

/// A shared handle to the audit record of one request. The default value records nothing and allocates nothing.
#[derive(Clone, Default)]
pub struct Trail(Option<Arc<Mutex<AuditRecord>>>);

impl Trail {
    /// Returns a trail that records.
    pub fn recording() -> Self {
        Self(Some(Arc::default()))
    }

    /// Records the action and the resource of `permit`.
    pub fn permit(&self, permit: &Permit) {
        self.add(|| AuditedEffect {
            action: permit.action().name(),
            resource: permit.resource().to_owned(),
            policy: None,
        });
    }

    /// Records a value that is no secret.
    pub fn value(&self, name: &str, value: &str) {
        self.with(|record| record.set(name, value.into()));
    }

    /// Records those fields of a JSON request body that are known to hold no secret. Nested objects are flattened.
    pub fn body(&self, json: &[u8]) {
        self.with(|record| record.set_harmless(serde_json::from_slice(json).unwrap_or_default()));
    }

    /// Returns whether [`Trail::body`] finds the fields of `json`. Serde also accepts an array in place of an object,
    /// and its values have no names.
    pub fn can_record(json: &[u8]) -> bool {
        fn has_names(value: &Value) -> bool {
            !value.is_array() && WRAPPERS.iter().filter_map(|name| value.get(name)).all(has_names)
        }
        serde_json::from_slice(json).is_ok_and(|body| has_names(&body))
    }

    /// Removes and returns the record.
    pub fn take(&self) -> AuditRecord {
        self.with(std::mem::take).unwrap_or_default()
    }

    pub(crate) fn add(&self, effect: impl FnOnce() -> AuditedEffect) {
        self.with(|record| {
            let effect = effect();
            let texts = [effect.action, &effect.resource, effect.policy.as_deref().unwrap_or_default()];
            if !record.effects.contains(&effect) && record.reserve(&texts) {
                record.effects.insert(effect);
            }
        });
    }

    fn with<T>(&self, change: impl FnOnce(&mut AuditRecord) -> T) -> Option<T> {
        Some(change(&mut self.0.as_ref()?.lock().unwrap_or_else(PoisonError::into_inner)))
    }
}

impl AuditRecord {
    fn set_harmless(&mut self, body: Value) {
        let Value::Object(fields) = body else { return };
        // The outer fields come last, so that a nested field of the same name cannot replace them.
        let (nested, own): (Vec<_>, Vec<_>) = fields.into_iter().partition(|(_, value)| value.is_object());
        let is_wrapper = |name: &str| WRAPPERS.contains(&name);
        nested.into_iter().filter(|(name, _)| is_wrapper(name)).for_each(|(_, value)| self.set_harmless(value));
        for (name, value) in own.into_iter().filter(|(name, _)| FIELDS.split(' ').any(|known| known == name)) {
            self.set(&name, value);
        }
    }

    fn set(&mut self, name: &str, mut value: Value) {
        if let Value::Array(items) = &mut value {
            self.shorten(items);
        }
        let text = value.to_string();
        // One long value must not displace the effects.
        if !value.is_array() && SIZE_MAX / 64 < text.len() {
            self.is_truncated = true;
        } else if self.reserve(&[name, &text]) {
            self.values.insert(name.to_owned(), value);
        }
    }

    /// Removes the repetitions of a list, and the items that exceed the first quarter of the record.
    fn shorten(&mut self, items: &mut Vec<Value>) {
        let (mut kept, mut size) = (BTreeSet::new(), self.size);
        items.retain(|item| {
            let text = item.to_string();
            if kept.contains(&text) {
                return false;
            }
            let fits = size + text.len() < SIZE_MAX / 4;
            if fits {
                size += text.len() + 1;
                kept.insert(text);
            }
            self.is_truncated |= !fits;
            fits
        });
    }

    /// Returns whether an entry with `texts` fits, and counts its size if it does.
    fn reserve(&mut self, texts: &[&str]) -> bool {
        let escaped_size = |byte| match byte {
            ..b' ' => 6,
            b'"' | b'\\' => 2,
            _ => 1,
        };
        let size = ENTRY_SIZE + texts.iter().flat_map(|text| text.bytes()).map(escaped_size).sum::<usize>();
        let fits = self.size + size <= SIZE_MAX;
        if fits {
            self.size += size;
        }
        self.is_truncated |= !fits;
        fits
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_harmless_fields_are_recorded() {
        let trail = Trail::recording();
        let key = json!({ "secret_key": "hush", "active": true, "name": "inner" });
        let body = json!({ "name": "ann", "identity": { "key": key }, "tier": { "kind": "hush" }, "proof": "hush" });
        trail.body(body.to_string().as_bytes());
        assert_eq!(json!(trail.take().values), json!({ "name": "ann", "active": true }));
    }

    #[test]
    fn a_long_list_keeps_its_distinct_items() {
        for (distinct, expected) in [(2, (2, false)), (500, (500, false)), (2000, (1024, true))] {
            let trail = Trail::recording();
            let members = Vec::from_iter((0..2000).map(|number| format!("{:061}", number % distinct)));
            trail.body(json!({ "members": members }).to_string().as_bytes());
            let record = trail.take();
            assert_eq!((record.values["members"].as_array().unwrap().len(), record.is_truncated), expected);
        }
    }

    #[test]
    fn values_without_names_cannot_be_recorded() {
        for body in ["[1,null]", r#"{"pace":[true,1]}"#, r#"{"identity":{"group":[[],true]}}"#, r#"{"a":1e999}"#] {
            assert!(!Trail::can_record(body.as_bytes()), "{body}");
        }
        assert!(Trail::can_record(br#"{"ids":[1],"identity":{"key":{"user":"ann"}}}"#));
    }

    #[test]
    fn a_record_is_bounded_and_repetitions_take_no_space() {
        for (distinct, expected) in [(10, (10, false)), (1000, (249, true))] {
            let trail = Trail::recording();
            for number in 0..1000 {
                let resource = format!("{:01000}", number % distinct);
                trail.add(|| AuditedEffect { action: "s3:PutObject", resource, policy: None });
            }
            let record = trail.take();
            assert_eq!((record.effects.len(), record.is_truncated), expected);
        }
        Trail::default().add(|| unreachable!("nothing is built without an observer"));
    }
}
