//! The permissions that a replication source needs to take over a bucket and to replace each of its settings.

use std::sync::Arc;

use bucket_config::{Abac, BucketPolicy, Document, Tags};
use iam::{Action, PublicAccessBlock};
use replication_wire::settings::{ORIGINS, Offer, Value};

use super::inherited::all_kinds;
use super::kinds::{HANDLING, parse_origins};
use super::{deciding_tags, translation};
use crate::error::Result;
use crate::operate::Context;
use crate::request::{BucketAccess, Request, Settings};

/// Returns the kinds of settings that the caller may set and remove with ordinary requests.
pub(crate) fn settable_kinds(frontend: &Context, request: &Request) -> Vec<u8> {
    if request.caller.is_operator() {
        return all_kinds();
    }
    let may = |action: &Action| frontend.check_bucket(request, request.access(), *action).is_ok();
    HANDLING.into_iter().filter(|it| !it.actions.is_empty() && it.actions.iter().all(may)).map(|it| it.kind).collect()
}

/// Returns the kinds of settings that are replaced when the caller takes over a bucket as its replication source. A
/// public access block is excluded, unless it is that of a new bucket.
pub(crate) fn replaceable_kinds(frontend: &Context, request: &Request) -> Vec<u8> {
    if check_replaces_all(frontend, request).is_err() {
        return Vec::new();
    }
    let mut kinds = settable_kinds(frontend, request);
    let initial = PublicAccessBlock { ignore_public_acls: true, ..PublicAccessBlock::default() };
    let has_own_block = request.settings().public_access.is_some_and(|block| block != initial);
    kinds.retain(|kind| *kind != PublicAccessBlock::KIND || !has_own_block);
    kinds
}

/// Returns the kinds among the source's settings `offer` whose denials would reject the caller's replication requests
/// to the bucket.
pub(crate) fn fencing_kinds(frontend: &Context, request: &Request, offer: &Offer) -> Vec<u8> {
    let BucketAccess { bucket, settings, .. } = request.access();
    let values = offer.settings.values();
    let mut tags = settings.deciding_tags().cloned().unwrap_or_default();
    tags.extend(deciding_tags::of(&values));
    let is_fencing = |kind: &u8| {
        let mut offered = Settings { tags: Some(Tags(tags.clone())), abac: Some(Abac::Enabled), ..Settings::default() };
        match (*kind, values.get(kind)) {
            (ORIGINS, Some(Value::Document(text))) => offered.lineage = parse_origins(text).unwrap_or_default().1,
            (_, Some(value)) => {
                let renamed = translation::renamed(*kind, value, offer, bucket);
                let Some(Value::Document(text)) = translation::valid_denials(&renamed, &bucket.name) else {
                    return false;
                };
                offered.policy = BucketPolicy::parse(text.as_bytes(), &bucket.name).ok();
            }
            (_, None) => return false,
        }
        let access = BucketAccess::new(bucket.clone(), Arc::new(offered));
        let is_refused = |action| frontend.check_bucket(request, &access, action).is_err();
        [Action::ExportBucket, Action::ReceiveReplica].into_iter().any(is_refused)
    };
    [BucketPolicy::KIND, ORIGINS].into_iter().filter(|_| !request.caller.is_operator()).filter(is_fencing).collect()
}

/// Authorizes the takeover of a bucket by a replication source, or the start of a two-way replication. Either can
/// replace all contents of the bucket and remove any lock that is removable.
pub(crate) fn check_replaces_all(frontend: &Context, request: &Request) -> Result<()> {
    if request.caller.is_operator() {
        return Ok(());
    }
    if request.found().lock.is_some() {
        request.caller.require_operator()?;
    }
    frontend.check_bucket(request, request.access(), Action::RestoreBucket)
}
