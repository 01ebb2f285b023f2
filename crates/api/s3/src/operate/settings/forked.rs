//! The settings that a fork inherits: all that restrict access to its objects, and none that grant it (decision 0030).

use bucket_config::{Abac, BucketPolicy, Document, Origins, Tags};
use iam::{ObjectOwnership, PublicAccessBlock};
use serde_json::Value as Json;
use store::bucket::NewBucket;

use super::{kind, translation};
use crate::error::{Error, ErrorCode, Result};
use crate::operate::bucket::stored;
use crate::request::BucketAccess;

/// The start of the bucket tags that describe one bucket, such as the mark of a sandbox.
const OWN_TAGS: &str = "stonecrop:";

/// Adds the restrictions that `source` has now to the configurations of `fork`.
///
/// # Errors
///
/// `InvalidRequest` if the fork cannot have one of them, for example because it would exceed a size limit.
pub(crate) fn inherit(source: &BucketAccess, fork: &mut NewBucket) -> Result<()> {
    let (settings, origin) = (&source.settings, source.bucket.plain_name());
    // Forked objects keep their ACLs, which the owner may have withdrawn or disabled since.
    let (ownership, enforced) = stored(&ObjectOwnership::BucketOwnerEnforced);
    fork.configurations.entry(ownership).or_insert(enforced);
    let block = PublicAccessBlock { ignore_public_acls: true, ..settings.public_access.unwrap_or_default() };
    add::<PublicAccessBlock>(fork, "public access block", block.write())?;
    // A merge back must add no plaintext to an encrypted bucket.
    fork.configurations.extend(settings.encryption.as_ref().map(stored));

    let mut origins = settings.origins.0.clone();
    origins.retain(|name| name != origin);
    origins.push(origin.to_owned());
    origins.retain(|name| *name != fork.name);
    add::<Origins>(fork, "list of origins", Origins(origins).write())?;

    if settings.abac == Some(Abac::Enabled) {
        let requested = fork.configurations.get(&kind::<Tags>()).map(|text| Tags::parse(text, &fork.name));
        let Tags(mut tags) = requested.transpose()?.unwrap_or_default();
        let deciding = settings.deciding_tags().cloned().unwrap_or_default();
        tags.extend(deciding.into_iter().filter(|(key, _)| !key.starts_with(OWN_TAGS)));
        if !tags.is_empty() {
            add::<Tags>(fork, "tags", Tags(tags).write())?;
        }
        fork.configurations.extend([stored(&Abac::Enabled)]);
    }

    // A policy in MinIO's dialect concerns only anonymous callers, to whom the fork grants nothing.
    let Some(policy) = settings.policy.as_ref().filter(|document| !document.policy().is_minio()) else { return Ok(()) };
    // Serializing the policy again removes escapes from the bucket's name.
    let policy: Json = serde_json::from_str(&policy.write()).map_err(|_| ErrorCode::MalformedPolicy)?;
    let Some(denials) = translation::denials(&policy.to_string())? else { return Ok(()) };
    let denials = translation::renamed_policy(&denials, origin, &fork.name);
    add::<BucketPolicy>(fork, "Deny statements", denials)
}

/// Gives `fork` the configuration `text`, unless it is invalid there.
fn add<D: Document>(fork: &mut NewBucket, what: &str, text: String) -> Result<()> {
    let reason = match D::parse(text.as_bytes(), &fork.name) {
        Err(error) => error.message().to_owned(),
        Ok(_) if D::SIZE_MAX < text.len() => "The document is too large".to_owned(),
        Ok(_) => {
            fork.configurations.insert(kind::<D>(), text.into_bytes());
            return Ok(());
        }
    };
    let message = format!("The fork cannot inherit the {what} of its origin: {reason}");
    Err(Error::with_message(ErrorCode::InvalidRequest, message))
}
