//! The bucket tags that policy conditions use (ABAC). A Deny that depends on them is inactive in a copy without them.

use std::collections::BTreeMap;

use bucket_config::{Abac, Document, Tags};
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

/// Returns whether a bucket with the settings `current` lacks a tag that policies use at the source of `offer`.
pub(super) fn are_missing(current: &Values, offer: &Offer) -> bool {
    let present = of(current);
    of(&offer.settings.values()).iter().any(|(name, value)| present.get(name) != Some(value))
}

/// Returns whether a Deny statement in `offer` depends on bucket tags. False positives are possible.
pub(super) fn are_denied_by(offer: &Offer) -> bool {
    let documents = &offer.settings.configurations;
    let own = documents.get(&POLICY).and_then(|text| denials(text.as_bytes()));
    let mut texts = own.iter().chain(documents.get(&ORIGINS)).map(|text| text.to_ascii_lowercase());
    texts.any(|text| text.contains("aws:resourcetag") || text.contains("s3:buckettag"))
}

fn parsed<D: Document>(values: &Values) -> Option<D> {
    let Value::Document(text) = values.get(&D::KIND)? else { return None };
    D::parse(text.as_bytes(), "").ok()
}
