//! The settings that a fork inherits: all that restrict access to its objects, and none that grant it (decision 0030).

use bucket_config::{Abac, BucketPolicy, Document, Tags};
use iam::{ObjectOwnership, PublicAccessBlock};
use store::bucket::NewBucket;
use store::snapshot::{Origins, denials};

use super::deciding_tags::OWN_TAGS;
use super::kind;
use crate::error::{Error, ErrorCode, Result};
use crate::operate::bucket::stored;
use crate::request::BucketAccess;

const TOO_LARGE: &str = "The document is too large";

/// Adds the restrictions that `source` has now, and `origins`, to the configurations of `fork`.
///
/// # Errors
///
/// `InvalidRequest` if the fork cannot have one of them, for example because it would exceed a size limit.
pub(crate) fn inherit(source: &BucketAccess, origins: &Origins, fork: &mut NewBucket) -> Result<()> {
    let (settings, origin) = (&source.settings, source.bucket.plain_name());
    // Forked objects keep their ACLs, which the owner may have withdrawn or disabled since.
    let (ownership, enforced) = stored(&ObjectOwnership::BucketOwnerEnforced);
    fork.configurations.entry(ownership).or_insert(enforced);
    let block = PublicAccessBlock { ignore_public_acls: true, ..settings.public_access.unwrap_or_default() };
    add::<PublicAccessBlock>(fork, "public access block", block.write())?;
    // A merge back must add no plaintext to an encrypted bucket.
    fork.configurations.extend(settings.encryption.as_ref().map(stored));

    let text = origins.text();
    if Origins::SIZE_MAX < text.len() {
        return Err(refusal("list of origins", TOO_LARGE));
    }
    fork.configurations.insert(Origins::KIND, text.into_bytes());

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

    // The result has no escapes in the bucket's name, because the policy is serialized again.
    let Some(denials) = settings.policy.as_ref().and_then(|it| denials(it.write().as_bytes())) else { return Ok(()) };
    let denials = bucket_access::renamed_policy(&denials, origin, &fork.name);
    add::<BucketPolicy>(fork, "Deny statements", denials)
}

/// Gives `fork` the configuration `text`, unless it is invalid there.
fn add<D: Document>(fork: &mut NewBucket, what: &str, text: String) -> Result<()> {
    D::parse(text.as_bytes(), &fork.name).map_err(|error| refusal(what, error.message()))?;
    if D::SIZE_MAX < text.len() {
        return Err(refusal(what, TOO_LARGE));
    }
    fork.configurations.insert(kind::<D>(), text.into_bytes());
    Ok(())
}

fn refusal(what: &str, reason: &str) -> Error {
    let message = format!("The fork cannot inherit the {what} of its origin: {reason}");
    Error::with_message(ErrorCode::InvalidRequest, message)
}
