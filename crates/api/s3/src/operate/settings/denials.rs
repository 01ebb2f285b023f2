//! Compares the Deny statements of a replica with those of its source, and gives them to a new partner.

use bucket_config::{Abac, BucketPolicy, Document, PolicyStatements, Tags};
use replication_wire::settings::{ORIGINS, Offer, Value};
use store::bucket::ConfigurationKind;
use store::snapshot::Origins;

use super::inherited::reserve_names;
use super::{backup, deciding_tags, kind, rights, translation};
use crate::error::{Error, ErrorCode, Result};
use crate::operate::Permitted;
use crate::request::Request;

/// Returns the statements of a policy setting.
pub(super) fn statements(policy: Option<&Value>) -> PolicyStatements {
    PolicyStatements::of(if let Some(Value::Document(text)) = policy { Some(text) } else { None })
}

/// Returns whether `policy` contains each Deny statement of `source`.
pub(super) fn has_denials(policy: Option<&Value>, source: Option<&Value>) -> bool {
    statements(policy).has_denials(&statements(source))
}

/// Gives the requested bucket the origins and the ABAC tags of `offer`, and its Deny statements unless the bucket has a
/// policy. Returns the previous value of each configuration that it has changed.
pub(crate) async fn restrict(
    frontend: &Permitted<'_>,
    request: &mut Request,
    offer: &Offer,
) -> Result<Vec<(ConfigurationKind, Option<Vec<u8>>)>> {
    if rights::fencing_kinds(frontend, request, offer).contains(&ORIGINS) {
        let message = "The bucket that the objects come from denies this access key. Use the root user's key";
        return Err(Error::with_message(ErrorCode::AccessDenied, message));
    }
    let (buckets, bucket, mut replaced) = (frontend.store.buckets(), request.found(), Vec::new());
    let tags = tags_of_partner(frontend, request, offer)?;
    if let Some(policy) = of_partner(frontend, request, offer)? {
        reserve_names(frontend, bucket, &policy).await?;
        buckets.change_configuration(bucket, kind::<BucketPolicy>(), Some(policy.into_bytes())).await?;
        replaced.push((kind::<BucketPolicy>(), None));
    }
    if offer.settings.configurations.contains_key(&ORIGINS) {
        replaced.push((Origins::KIND, buckets.configuration(bucket, Origins::KIND).await?.map(Vec::from)));
        backup::add_origins(frontend.store, bucket, &offer.settings).await?;
    }
    if let Some(tags) = tags {
        for (kind, text) in [(kind::<Tags>(), tags), (kind::<Abac>(), Abac::Enabled.write())] {
            replaced.push((kind, buckets.configuration(bucket, kind).await?.map(Vec::from)));
            buckets.set_configuration(bucket, kind, Some(text.into_bytes())).await?;
        }
    }
    Ok(replaced)
}

/// Returns the tags of the requested bucket with the ABAC tags of `offer`, unless its policies already use those.
fn tags_of_partner(frontend: &Permitted<'_>, request: &Request, offer: &Offer) -> Result<Option<String>> {
    let settings = request.settings();
    if !deciding_tags::differ(&settings.deciding_tags().cloned().unwrap_or_default(), offer) {
        return Ok(None);
    }
    let settable = rights::settable_kinds(frontend, request);
    let may_set = deciding_tags::KINDS.iter().all(|kind| settable.contains(kind));
    if !may_set && !deciding_tags::are_denied_by(offer) {
        return Ok(None);
    }
    let Tags(own) = settings.tags.clone().unwrap_or_default();
    let tags = deciding_tags::joined(own.clone(), offer);
    let agree = own.iter().all(|(name, value)| tags.get(name) == Some(value));
    let text = Tags(tags).write();
    if !may_set || !agree || Tags::parse(text.as_bytes(), &request.found().name).is_err() {
        let message = "Policies use the tags of the partner, which cannot be added to this bucket. Give both buckets \
                       the same tags, and enable ABAC";
        return Err(Error::with_message(ErrorCode::InvalidBucketState, message));
    }
    Ok(Some(text))
}

/// Returns the Deny statements of `offer` as the policy of the requested bucket, unless that has a policy.
fn of_partner(frontend: &Permitted<'_>, request: &Request, offer: &Offer) -> Result<Option<String>> {
    let bucket = request.found();
    let offered = offer.settings.values().remove(&BucketPolicy::KIND).filter(|_| request.settings().policy.is_none());
    let renamed = offered.map(|value| translation::renamed(BucketPolicy::KIND, &value, offer, bucket));
    // A policy in MinIO's dialect concerns only anonymous callers, to whom this bucket grants nothing.
    let Some(Value::Document(text)) = renamed.filter(|value| !statements(Some(value)).is_minio()) else {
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
