//! The bucket tags that policy conditions use (ABAC). A Deny that depends on them is inactive in a copy without them.

use std::collections::BTreeMap;

use bucket_config::{Abac, Document, Tags};
use iam::condition::tag_in_any_case;
use replication_wire::settings::{ORIGINS, Offer, POLICY, Value, Values};
use store::snapshot::denials;

/// The kinds of settings that determine the tags.
pub(super) const KINDS: [u8; 2] = [Tags::KIND, Abac::KIND];
/// The start of the bucket tags that describe one bucket, such as the mark of a sandbox.
pub(super) const OWN_TAGS: &str = "stonecrop:";

/// Returns whether the settings `values` enable ABAC.
pub(super) fn are_enabled(values: &Values) -> bool {
    parsed::<Abac>(values) == Some(Abac::Enabled)
}

/// Returns the tags among `values` that a copy of their bucket needs.
pub(super) fn of(values: &Values) -> BTreeMap<String, String> {
    let Tags(mut tags) = parsed(values).filter(|_| are_enabled(values)).unwrap_or_default();
    tags.retain(|name, _| !name.starts_with(OWN_TAGS));
    tags
}

/// Returns the tags `own` with those that policies use at the source of `offer`. A tag is dropped if it would hide one
/// of those, or if a Deny statement depends on it and the source lacks it.
pub(super) fn joined(mut own: BTreeMap<String, String>, offer: &Offer) -> BTreeMap<String, String> {
    let values = offer.settings.values();
    if are_enabled(&values) {
        let offered = of(&values);
        let is_harmless = |name: &str| tag_in_any_case(&offered, name).is_none() && !is_denied_by(offer, name);
        own.retain(|name, _| name.starts_with(OWN_TAGS) || is_harmless(name));
        own.extend(offered);
    }
    own
}

/// Returns whether policies that use the tags `present` may decide otherwise than at the source of `offer`.
pub(super) fn differ(present: &BTreeMap<String, String>, offer: &Offer) -> bool {
    joined(present.clone(), offer) != *present
}

/// Returns whether a Deny statement in `offer` depends on bucket tags. False positives are possible.
pub(super) fn are_denied_by(offer: &Offer) -> bool {
    is_denied_by(offer, "")
}

/// Like [`are_denied_by`], for the tag `name`, or for any tag if `name` is empty.
fn is_denied_by(offer: &Offer, name: &str) -> bool {
    let documents = &offer.settings.configurations;
    let own = documents.get(&POLICY).and_then(|text| denials(text.as_bytes()));
    let keys = ["aws:resourcetag/", "s3:buckettag/"].map(|start| format!("{start}{}", name.to_ascii_lowercase()));
    let mut texts = own.iter().chain(documents.get(&ORIGINS)).map(|text| text.to_ascii_lowercase());
    // A name ends with its JSON string, which the origins escape, or within a policy variable.
    let ends = |rest: &str| name.is_empty() || rest.starts_with(['"', '\\', '}', ',', ' ']);
    texts.any(|text| keys.iter().any(|key| text.split(key).skip(1).any(ends)))
}

pub(super) fn parsed<D: Document>(values: &Values) -> Option<D> {
    let Value::Document(text) = values.get(&D::KIND)? else { return None };
    D::parse(text.as_bytes(), "").ok()
}
