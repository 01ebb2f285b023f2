//! MinIO's actions, and the action that MinIO checks in place of each of Amazon's.

use super::key::Key;
use super::template::{encode, matches};
use crate::Action;
use crate::policy::AccessQuery;

const S3: &str = "AbortMultipartUpload BypassGovernanceRetention CreateBucket DeleteBucket DeleteBucketCors \
    DeleteBucketPolicy DeleteObject DeleteObjectTagging DeleteObjectVersion DeleteObjectVersionTagging \
    ForceDeleteBucket GetBucketCors GetBucketLocation GetBucketNotification GetBucketObjectLockConfiguration \
    GetBucketPolicy GetBucketPolicyStatus GetBucketTagging GetBucketVersioning GetEncryptionConfiguration \
    GetLifecycleConfiguration GetObject GetObjectAttributes GetObjectLegalHold GetObjectRetention GetObjectTagging \
    GetObjectVersion GetObjectVersionAttributes GetObjectVersionForReplication GetObjectVersionTagging \
    GetReplicationConfiguration HeadBucket ListAllMyBuckets ListBucket ListBucketMultipartUploads ListBucketVersions \
    ListMultipartUploadParts ListenBucketNotification ListenNotification PutBucketCors PutBucketNotification \
    PutBucketObjectLockConfiguration PutBucketPolicy PutBucketTagging PutBucketVersioning PutEncryptionConfiguration \
    PutLifecycleConfiguration PutObject PutObjectFanOut PutObjectLegalHold PutObjectRetention PutObjectTagging \
    PutObjectVersionTagging PutReplicationConfiguration ReplicateDelete ReplicateObject ReplicateTags \
    ResetBucketReplicationState RestoreObject";

const KMS: &str = "* API AssignPolicy AuditLog CreateKey DeleteIdentity DeleteKey DeletePolicy DescribeIdentity \
    DescribePolicy DescribeSelfIdentity ErrorLog GetPolicy ImportKey KeyStatus ListIdentities ListKeys ListPolicies \
    Metrics SetPolicy Status Version";

/// The service that the actions of a statement belong to. A statement cannot mix services.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Service {
    Admin,
    /// MinIO classifies `*` as an STS action, although it matches the actions of all services.
    Sts,
    Kms,
    S3,
}

impl Service {
    /// Returns the service of a statement with the `Action` element `patterns`.
    pub(super) fn of(patterns: &[&str]) -> Self {
        let is_named = |service: &Self| patterns.iter().any(|pattern| service.has(pattern));
        [Self::Admin, Self::Sts, Self::Kms].into_iter().find(is_named).unwrap_or(Self::S3)
    }

    /// Returns whether `pattern` is a valid action of the service. Only S3 actions may have arbitrary wildcards.
    pub(super) fn has(self, pattern: &str) -> bool {
        match self {
            Self::Admin => {
                pattern == "admin:*" || Action::ALL.iter().any(|action| action.name() == pattern && action.is_admin())
            }
            Self::Sts => matches!(pattern, "*" | "sts:AssumeRoleWithWebIdentity"),
            Self::Kms => pattern.strip_prefix("kms:").is_some_and(|name| KMS.split(' ').any(|known| known == name)),
            Self::S3 => matches_s3(pattern, S3),
        }
    }

    /// Returns whether a statement with the action `pattern` may use the condition key `key`.
    pub(super) fn supports(self, pattern: &str, key: &Key) -> bool {
        match self {
            Self::Admin => key.suits_admin(),
            Self::Sts => key.name() == "sts:DurationSeconds",
            Self::Kms => true,
            Self::S3 => key.suits_s3(pattern),
        }
    }
}

/// Returns whether `pattern` matches `s3:*` or one of the S3 actions `names`, which have no prefix.
pub(super) fn matches_s3(pattern: &str, names: &str) -> bool {
    let pattern = encode(pattern);
    std::iter::once("*").chain(names.split_whitespace()).any(|name| matches(&pattern, &format!("s3:{name}")))
}

/// The encoded patterns of `Action` or `NotAction`. They are case-sensitive.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Actions {
    Only(Vec<Vec<u8>>),
    AllBut(Vec<Vec<u8>>),
}

impl Actions {
    /// Encodes `patterns`. The name `s3:GetObjectVersion` includes `s3:GetObject`.
    pub(super) fn encode(patterns: &[&str]) -> Vec<Vec<u8>> {
        let implied = patterns.contains(&"s3:GetObjectVersion").then_some("s3:GetObject");
        patterns.iter().copied().chain(implied).map(encode).collect()
    }

    pub(super) fn contain(&self, name: &str) -> bool {
        match self {
            Self::Only(patterns) => patterns.iter().any(|pattern| matches(pattern, name)),
            Self::AllBut(patterns) => !patterns.iter().any(|pattern| matches(pattern, name)),
        }
    }
}

/// Returns the name of the action that MinIO checks for the request.
pub(super) fn checked(query: &AccessQuery<'_>) -> &'static str {
    query.context.minio_action(query.action).unwrap_or_else(|| equivalent(query.action))
}

/// Returns the name of the action that MinIO usually checks where Amazon checks `action`. A feature that MinIO lacks
/// gets the action that protects the same data, or else keeps its own.
pub(super) fn equivalent(action: Action) -> &'static str {
    use Action as A;
    match action {
        A::GetObjectVersion | A::GetObjectAnnotation | A::GetObjectVersionAnnotation => "s3:GetObject",
        A::ListObjectAnnotations | A::ListObjectVersionAnnotations => "s3:GetObject",
        A::PutObjectAnnotation | A::PutObjectVersionAnnotation | A::UpdateObjectEncryption => "s3:PutObject",
        A::DeleteObjectVersion | A::DeleteObjectAnnotation | A::DeleteObjectVersionAnnotation => "s3:DeleteObject",
        A::GetObjectVersionTagging => "s3:GetObjectTagging",
        A::PutObjectVersionTagging => "s3:PutObjectTagging",
        A::DeleteObjectVersionTagging => "s3:DeleteObjectTagging",
        A::ListTagsForResource => "s3:GetBucketTagging",
        A::TagResource | A::UntagResource => "s3:PutBucketTagging",
        A::GetBucketCors => "s3:GetBucketCors",
        A::PutBucketCors => "s3:PutBucketCors",
        A::GetBucketAcl | A::GetObjectAcl | A::GetObjectVersionAcl | A::GetBucketWebsite => "s3:GetBucketPolicy",
        A::GetAccelerateConfiguration | A::GetBucketRequestPayment | A::GetBucketLogging => "s3:GetBucketPolicy",
        A::PutBucketAcl | A::PutObjectAcl | A::PutObjectVersionAcl | A::PutBucketAbac => "s3:PutBucketPolicy",
        A::PutBucketOwnershipControls | A::PutBucketPublicAccessBlock => "s3:PutBucketPolicy",
        A::PutBucketLogging | A::PutInventoryConfiguration => "s3:PutBucketPolicy",
        other => other.name(),
    }
}

/// Returns whether a MinIO policy can allow the action `name`. No wildcard grants a service that MinIO lacks.
pub(super) fn is_grantable(name: &str) -> bool {
    name.starts_with("s3:") || name.starts_with("admin:")
}

/// Returns whether MinIO checks the action `name` on the bucket even if the request addresses an object.
pub(super) fn is_checked_on_bucket(name: &str) -> bool {
    matches!(name, "s3:GetBucketPolicy" | "s3:PutBucketPolicy")
}

/// Returns whether the conditions of the action `name` see the stored tags of the object.
pub(super) fn sees_stored_tags(name: &str) -> bool {
    let reads = name.starts_with("s3:GetObject") && !matches!(name, "s3:GetObjectRetention" | "s3:GetObjectLegalHold");
    reads || name == "s3:DeleteObjectTagging"
}
