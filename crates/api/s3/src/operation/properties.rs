//! The properties of operations that authorization, logs and events depend on.

use http::Method;
use store::events::Transfer;

use super::Operation;

/// The operation field of a server access log line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LogName {
    /// The method and the kind of target, such as `REST.GET.OBJECT`.
    Target,
    /// The method and this resource type, such as `REST.GET.CORS`.
    Resource(&'static str),
    /// This text.
    Fixed(&'static str),
}

impl Operation {
    /// Returns whether the operation reads the data or attributes of an object.
    pub(crate) fn reads_object(self) -> bool {
        matches!(
            self,
            Self::GetObject
                | Self::HeadObject
                | Self::SelectObjectContent
                | Self::GetObjectAttributes
                | Self::GetObjectAcl
                | Self::GetObjectTagging
                | Self::GetObjectRetention
                | Self::GetObjectLegalHold
                | Self::GetObjectAnnotation
                | Self::ListObjectAnnotations
        )
    }

    /// Returns whether the operation is cluster-wide and reserved for the operator.
    pub(crate) fn needs_operator(self) -> bool {
        matches!(self, Self::ListSites | Self::ChangeSite | Self::AskCluster | Self::ListKeyUsage)
    }

    /// Returns whether the operator may run the operation on any account's buckets, regardless of their policies.
    pub(crate) fn admits_operator(self) -> bool {
        let replicates = matches!(self, Self::GetReplicationStatus | Self::ChangeReplication);
        replicates || matches!(self, Self::ExportBucket | Self::ReceiveReplica | Self::ReceiveVersion)
    }

    /// Returns whether the operation addresses an existing object.
    pub(crate) fn needs_object(self) -> bool {
        let changes = matches!(
            self,
            Self::PutObjectAcl
                | Self::PutObjectTagging
                | Self::DeleteObjectTagging
                | Self::UpdateObjectEncryption
                | Self::RestoreObject
                | Self::PutObjectRetention
                | Self::PutObjectLegalHold
                | Self::PutObjectAnnotation
                | Self::DeleteObjectAnnotation
        );
        changes || self.reads_object()
    }

    /// Returns whether the operation performs its own authorization, because policy conditions may depend on its body
    /// or its upload.
    pub(crate) fn asks_itself(self) -> bool {
        matches!(
            self,
            Self::PutObjectTagging
                | Self::PutObjectRetention
                | Self::PutObjectLegalHold
                | Self::TagResource
                | Self::PutBucketInventoryConfiguration
                | Self::GetPart
        )
    }

    /// Returns whether authorization depends on the owner of the addressed upload.
    pub(crate) fn needs_upload(self) -> bool {
        matches!(self, Self::AbortMultipartUpload | Self::ListParts)
    }

    /// Returns whether the operation is available on an S3 Transfer Acceleration endpoint.
    pub(crate) fn supports_acceleration(self) -> bool {
        !matches!(self, Self::ListBuckets | Self::CreateBucket | Self::DeleteBucket)
    }

    /// Returns whether headers can set the tags, ACL or lock of a new object. Each needs an additional IAM action.
    pub(crate) fn has_header_actions(self) -> bool {
        matches!(self, Self::PutObject | Self::CopyObject | Self::CreateMultipartUpload)
    }

    /// Returns the value of the condition key `s3:ObjectCreationOperation`, or `None` if the key is absent.
    pub(crate) fn creates_object(self) -> Option<bool> {
        match self {
            Self::PutObject | Self::CopyObject | Self::CompleteMultipartUpload => Some(true),
            Self::CreateMultipartUpload | Self::UploadPart | Self::UploadPartCopy => Some(false),
            _ => None,
        }
    }

    /// Returns the source of the request's data, which determines the name of its event.
    pub(crate) fn transfer(self, method: &Method) -> Transfer {
        match self {
            Self::CopyObject | Self::UploadPartCopy => Transfer::Copy,
            Self::PutObject if *method == Method::POST => Transfer::Form,
            _ => Transfer::Body,
        }
    }

    /// Returns the name in server access logs.
    pub(crate) fn log_name(self) -> LogName {
        use Operation as O;
        LogName::Resource(match self {
            O::GetBucketLocation => "LOCATION",
            O::GetBucketVersioning | O::PutBucketVersioning => "VERSIONING",
            O::GetBucketPolicy | O::PutBucketPolicy | O::DeleteBucketPolicy => "BUCKETPOLICY",
            O::GetBucketPolicyStatus => "POLICY_STATUS",
            O::GetPublicAccessBlock | O::PutPublicAccessBlock | O::DeletePublicAccessBlock => "PUBLIC_ACCESS_BLOCK",
            O::GetBucketOwnershipControls | O::PutBucketOwnershipControls | O::DeleteBucketOwnershipControls => {
                "OWNERSHIP_CONTROLS"
            }
            O::GetBucketTagging | O::PutBucketTagging | O::DeleteBucketTagging => "TAGGING",
            O::ListTagsForResource | O::TagResource | O::UntagResource => "TAGGING",
            O::GetBucketCors | O::PutBucketCors | O::DeleteBucketCors => "CORS",
            O::GetBucketRequestPayment | O::PutBucketRequestPayment => "REQUEST_PAYMENT",
            O::GetBucketWebsite | O::PutBucketWebsite | O::DeleteBucketWebsite => "WEBSITE",
            O::GetBucketAccelerateConfiguration | O::PutBucketAccelerateConfiguration => "ACCELERATE",
            O::GetBucketAbac | O::PutBucketAbac => "ABAC",
            O::GetBucketDefaultStorageClass | O::PutBucketDefaultStorageClass => "DEFAULT_STORAGE_CLASS",
            O::RestoreObject => "RESTORE",
            O::ListBucketAnalyticsConfigurations => "ANALYTICS",
            O::GetBucketEncryption | O::PutBucketEncryption | O::DeleteBucketEncryption => "ENCRYPTION",
            O::ListBucketIntelligentTieringConfigurations => "INTELLIGENT_TIERING",
            O::ListBucketInventoryConfigurations
            | O::GetBucketInventoryConfiguration
            | O::PutBucketInventoryConfiguration
            | O::DeleteBucketInventoryConfiguration => "INVENTORY",
            O::GetBucketLifecycleConfiguration | O::PutBucketLifecycleConfiguration | O::DeleteBucketLifecycle => {
                "LIFECYCLE"
            }
            O::GetBucketLogging | O::PutBucketLogging => "LOGGING_STATUS",
            O::ListBucketMetricsConfigurations => "METRICS",
            O::GetBucketNotificationConfiguration | O::PutBucketNotificationConfiguration => "NOTIFICATION",
            O::GetObjectLockConfiguration | O::PutObjectLockConfiguration => "OBJECT_LOCK_CONFIGURATION",
            O::GetBucketReplication | O::PutBucketReplication | O::DeleteBucketReplication => "REPLICATION",
            O::GetReplicationStatus | O::ChangeReplication => "REPLICATION",
            O::ListSites | O::ChangeSite | O::GreetPeer | O::AskCluster => "SITES",
            O::ExportBucket => "BUCKET_EXPORT",
            O::ReceiveReplica | O::ReceiveVersion => "REPLICA",
            O::GetBucketAcl | O::PutBucketAcl | O::GetObjectAcl | O::PutObjectAcl => "ACL",
            O::ListObjectVersions => "BUCKETVERSIONS",
            O::SelectObjectContent => "SELECT",
            O::GetObjectAttributes => "OBJECT_ATTRIBUTES",
            O::GetObjectTagging | O::PutObjectTagging | O::DeleteObjectTagging => "OBJECT_TAGGING",
            O::GetObjectAnnotation | O::PutObjectAnnotation | O::DeleteObjectAnnotation => "OBJECT_ANNOTATION",
            O::ListObjectAnnotations => "OBJECT_ANNOTATIONS",
            O::GetObjectRetention | O::PutObjectRetention => "OBJECT_LOCK_RETENTION",
            O::GetObjectLegalHold | O::PutObjectLegalHold => "OBJECT_LOCK_LEGALHOLD",
            O::UpdateObjectEncryption => "OBJECT_ENCRYPTION",
            O::DeleteObjects => "MULTI_OBJECT_DELETE",
            O::CreateMultipartUpload | O::ListMultipartUploads => "UPLOADS",
            O::AbortMultipartUpload | O::CompleteMultipartUpload | O::ListParts => "UPLOAD",
            O::UploadPart | O::GetPart => "PART",
            O::ListSnapshots | O::CreateSnapshot => "SNAPSHOTS",
            O::LockSnapshot => "SNAPSHOT_LOCK",
            O::PutSnapshotExpiry => "SNAPSHOT_EXPIRY",
            O::PutSnapshotSchedule => "SNAPSHOT_SCHEDULE",
            O::RestoreBucket => "BUCKET_RESTORE",
            O::ForkBucket => "BUCKET_FORK",
            O::RemoveBucket => "BUCKET_REMOVE",
            O::ReadChanges => "BUCKET_CHANGES",
            O::DiffBucket => "BUCKET_DIFF",
            O::MergeBucket => "BUCKET_MERGE",
            O::ListKeyUsage => "KEY_USAGE",
            O::ListBuckets | O::CreateBucket | O::HeadBucket | O::DeleteBucket | O::ListObjects | O::ListObjectsV2 => {
                return LogName::Target;
            }
            O::GetObject | O::HeadObject | O::PutObject | O::RenameObject | O::DeleteObject => return LogName::Target,
            O::CopyObject => return LogName::Fixed("REST.COPY.OBJECT"),
            O::UploadPartCopy => return LogName::Fixed("REST.COPY.PART"),
        })
    }
}
