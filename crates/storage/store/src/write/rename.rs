//! RenameObject, which changes only metadata, whatever the size of the object.

use meta::Command;
pub use meta::command::RenameCondition;
use meta::command::{EtagCondition, RenameObject};
use meta::record::WriteId;
use serde::Serialize;

use crate::bucket::{Bucket, BucketId};
use crate::error::{Error, Result};
use crate::object::Object;
use crate::store::Store;
use crate::write::put::PutResult;

/// The source and the conditions of a rename.
#[derive(Clone, Debug, Default)]
pub struct RenameRequest {
    /// The current key of the object to rename.
    pub source: String,
    /// The precondition on the object to rename.
    pub source_condition: RenameCondition,
    /// The precondition on the object that the rename replaces at the target key.
    pub target_condition: RenameCondition,
    /// An idempotency token: a repeated request with the same token takes effect only once.
    pub token: Option<String>,
    /// The object against which the rename was authorized. The rename fails if the source has been replaced by an
    /// object with another ETag, size or second of modification.
    pub expected: Option<Object>,
}

impl Store {
    /// Renames an object to `target` atomically. In a versioned bucket, its version moves to `target` and a delete
    /// marker takes its place.
    ///
    /// # Errors
    ///
    /// `NoSuchBucket`, `NoSuchKey`, `PreconditionFailed`, `Locked` (the object, or the one that it replaces),
    /// `TokenReused`, `InvalidRequest` when both keys are the same.
    pub async fn rename_object(&self, bucket: &Bucket, target: &str, request: RenameRequest) -> Result<PutResult> {
        let RenameRequest { source, mut source_condition, target_condition, token, expected } = request;
        if source == target {
            return Err(Error::InvalidRequest("An object cannot be renamed to its current name"));
        }
        self.shadows().settle(bucket, &source).await?;
        self.shadows().settle(bucket, target).await?;
        let (bucket, cause) = (bucket.id, bucket.cause());
        let fingerprint = fingerprint(bucket, (&source, &source_condition), (target, &target_condition));
        // The fingerprint excludes this condition, because it can differ in a repeated request.
        if let Some(Object { etag, size, modified, .. }) = expected {
            let tags = &mut source_condition.tags;
            (tags.if_size, tags.if_modified_at_seconds) = (Some(size), Some(modified.0 / 1000));
            // The condition on the ETag overrides these conditions of the client, so they are evaluated here.
            let holds = match &tags.if_match {
                Some(EtagCondition::Any) => true,
                Some(EtagCondition::OneOf(etags)) => etags.contains(&etag),
                None => source_condition.unmodified_since_seconds.is_none_or(|since| modified.0 / 1000 <= since),
            };
            tags.if_match = Some(EtagCondition::OneOf(Vec::from_iter(holds.then_some(etag))));
        }
        let write_id = token.map_or_else(|| self.metadata().new_write_id(), |token| token_id(bucket, &token));
        let command = RenameObject {
            bucket,
            source,
            source_condition,
            target: target.to_owned(),
            target_condition,
            write_id,
            fingerprint,
        };
        let command = Command::RenameObject(Box::new(command)).caused_by(cause);
        PutResult::of(self.metadata().propose(command).await?)
    }
}

/// Returns a digest of a rename's parameters, to detect the reuse of an idempotency token for a different rename.
fn fingerprint(bucket: BucketId, source: (&str, &RenameCondition), target: (&str, &RenameCondition)) -> u128 {
    digest_of(&(bucket.0, source, target))
}

/// Derives the write id of a rename from the client's idempotency token.
fn token_id(bucket: BucketId, token: &str) -> WriteId {
    WriteId(digest_of(&("rename", bucket.0, token)))
}

fn digest_of(value: &impl Serialize) -> u128 {
    let encoded = postcard::to_vec(value).expect("strings and numbers can be encoded");
    let digest = blake3::hash(&encoded);
    let (first, _) = digest.as_bytes().split_first_chunk::<16>().expect("a digest has 32 bytes");
    u128::from_be_bytes(*first)
}

#[cfg(test)]
mod tests {
    use meta::command::Precondition;

    use super::*;

    /// The fingerprint and the write id identify a repeated rename, so they must be the same in every release.
    #[test]
    fn golden_identities_of_requests() {
        let tags = Precondition { if_size: Some(300), ..Precondition::absent() };
        let condition = RenameCondition { tags, modified_since_seconds: Some(301), unmodified_since_seconds: None };
        let fingerprint = fingerprint(BucketId(300), ("source", &condition), ("target", &RenameCondition::default()));
        let mut samples = golden::Samples::new("rename-requests");
        samples.add(1, "token", token_id(BucketId(300), "token").0.to_be_bytes());
        samples.add(1, "fingerprint", fingerprint.to_be_bytes());
        samples.check();
    }
}
