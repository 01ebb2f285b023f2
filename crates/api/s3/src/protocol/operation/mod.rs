//! [`Operation`]: the operations of the API, and their properties. `choice` selects the operation of a request.

mod choice;
mod properties;
#[cfg(test)]
mod property_tests;

use iam::Action;
use s3_wire::uri::Query;

pub(crate) use choice::Call;
pub(crate) use properties::LogName;
use properties::{Decider, Endpoints, Subject};

/// Declares [`Operation`]. Each operation must state all its properties, because none has a default.
///
/// A row has the required IAM action, the [`Decider`], the [`Subject`], the [`Endpoints`] and the [`LogName`]. `or`
/// introduces a different action for requests with a version ID.
macro_rules! operations {
    ($(
        $variant:ident: $action:ident $(or $of_version:ident)?,
            $decider:ident, $subject:ident, $endpoints:ident, $log_name:ident $(($log_text:literal))?;
    )*) => {
        /// An operation of the S3 API.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub(crate) enum Operation { $($variant,)* }

        impl Operation {
            /// Every operation.
            #[cfg(test)]
            const ALL: &'static [Self] = &[$(Self::$variant,)*];

            /// Returns the operation's name in the S3 API reference.
            pub(crate) fn name(self) -> &'static str {
                match self { $(Self::$variant => stringify!($variant),)* }
            }

            /// Returns the IAM action that a request with this query needs.
            pub(crate) fn action(self, query: &Query) -> Action {
                match self {
                    $($(Self::$variant if query.has("versionId") => Action::$of_version,)?)*
                    $(Self::$variant => Action::$action,)*
                }
            }

            const fn decider(self) -> Decider {
                match self { $(Self::$variant => Decider::$decider,)* }
            }

            fn subject(self) -> Subject {
                match self { $(Self::$variant => Subject::$subject,)* }
            }

            fn endpoints(self) -> Endpoints {
                match self { $(Self::$variant => Endpoints::$endpoints,)* }
            }

            /// Returns the operation's name in server access logs.
            pub(crate) fn log_name(self) -> LogName {
                match self { $(Self::$variant => LogName::$log_name $(($log_text))?,)* }
            }
        }
    };
}

operations! {
    ListBuckets: ListAllMyBuckets, Policy, NameOnly, Unaccelerated, Target;
    CreateBucket: CreateBucket, Handler, NameOnly, Unaccelerated, Target;
    HeadBucket: ListBucket, Policy, NameOnly, Accelerated, Target;
    DeleteBucket: DeleteBucket, Policy, NameOnly, Unaccelerated, Target;
    GetBucketLocation: GetBucketLocation, Policy, NameOnly, Accelerated, Resource("LOCATION");
    GetBucketVersioning: GetBucketVersioning, Policy, NameOnly, Accelerated, Resource("VERSIONING");
    PutBucketVersioning: PutBucketVersioning, Policy, NameOnly, Accelerated, Resource("VERSIONING");
    GetBucketPolicy: GetBucketPolicy, Policy, NameOnly, Accelerated, Resource("BUCKETPOLICY");
    PutBucketPolicy: PutBucketPolicy, Policy, NameOnly, Accelerated, Resource("BUCKETPOLICY");
    DeleteBucketPolicy: DeleteBucketPolicy, Policy, NameOnly, Accelerated, Resource("BUCKETPOLICY");
    GetBucketPolicyStatus: GetBucketPolicyStatus, Policy, NameOnly, Accelerated, Resource("POLICY_STATUS");
    GetPublicAccessBlock: GetBucketPublicAccessBlock, Policy, NameOnly, Accelerated, Resource("PUBLIC_ACCESS_BLOCK");
    PutPublicAccessBlock: PutBucketPublicAccessBlock, Policy, NameOnly, Accelerated, Resource("PUBLIC_ACCESS_BLOCK");
    DeletePublicAccessBlock: PutBucketPublicAccessBlock, Policy, NameOnly, Accelerated, Resource("PUBLIC_ACCESS_BLOCK");
    GetBucketOwnershipControls: GetBucketOwnershipControls,
        Policy, NameOnly, Accelerated, Resource("OWNERSHIP_CONTROLS");
    PutBucketOwnershipControls: PutBucketOwnershipControls,
        Policy, NameOnly, Accelerated, Resource("OWNERSHIP_CONTROLS");
    DeleteBucketOwnershipControls: PutBucketOwnershipControls,
        Policy, NameOnly, Accelerated, Resource("OWNERSHIP_CONTROLS");
    GetBucketTagging: GetBucketTagging, Policy, NameOnly, Accelerated, Resource("TAGGING");
    PutBucketTagging: PutBucketTagging, Policy, NameOnly, Accelerated, Resource("TAGGING");
    DeleteBucketTagging: PutBucketTagging, Policy, NameOnly, Accelerated, Resource("TAGGING");
    GetBucketCors: GetBucketCors, Policy, NameOnly, Accelerated, Resource("CORS");
    PutBucketCors: PutBucketCors, Policy, NameOnly, Accelerated, Resource("CORS");
    DeleteBucketCors: PutBucketCors, Policy, NameOnly, Accelerated, Resource("CORS");
    GetBucketRequestPayment: GetBucketRequestPayment, Policy, NameOnly, Accelerated, Resource("REQUEST_PAYMENT");
    PutBucketRequestPayment: PutBucketRequestPayment, Policy, NameOnly, Accelerated, Resource("REQUEST_PAYMENT");
    GetBucketWebsite: GetBucketWebsite, Policy, NameOnly, Accelerated, Resource("WEBSITE");
    PutBucketWebsite: PutBucketWebsite, Policy, NameOnly, Accelerated, Resource("WEBSITE");
    DeleteBucketWebsite: DeleteBucketWebsite, Policy, NameOnly, Accelerated, Resource("WEBSITE");
    GetBucketAccelerateConfiguration: GetAccelerateConfiguration, Policy, NameOnly, Accelerated, Resource("ACCELERATE");
    PutBucketAccelerateConfiguration: PutAccelerateConfiguration, Policy, NameOnly, Accelerated, Resource("ACCELERATE");
    GetBucketAbac: GetBucketAbac, Policy, NameOnly, Accelerated, Resource("ABAC");
    PutBucketAbac: PutBucketAbac, Policy, NameOnly, Accelerated, Resource("ABAC");
    GetBucketDefaultStorageClass: GetBucketDefaultStorageClass,
        Policy, NameOnly, Accelerated, Resource("DEFAULT_STORAGE_CLASS");
    PutBucketDefaultStorageClass: PutBucketDefaultStorageClass,
        Policy, NameOnly, Accelerated, Resource("DEFAULT_STORAGE_CLASS");
    ListTagsForResource: ListTagsForResource, Policy, NameOnly, Accelerated, Resource("TAGGING");
    TagResource: TagResource, Handler, NameOnly, Accelerated, Resource("TAGGING");
    UntagResource: UntagResource, Policy, NameOnly, Accelerated, Resource("TAGGING");
    ListBucketAnalyticsConfigurations: GetAnalyticsConfiguration, Policy, NameOnly, Accelerated, Resource("ANALYTICS");
    GetBucketEncryption: GetEncryptionConfiguration, Policy, NameOnly, Accelerated, Resource("ENCRYPTION");
    PutBucketEncryption: PutEncryptionConfiguration, Policy, NameOnly, Accelerated, Resource("ENCRYPTION");
    DeleteBucketEncryption: PutEncryptionConfiguration, Policy, NameOnly, Accelerated, Resource("ENCRYPTION");
    ListBucketIntelligentTieringConfigurations: GetIntelligentTieringConfiguration,
        Policy, NameOnly, Accelerated, Resource("INTELLIGENT_TIERING");
    ListBucketInventoryConfigurations: GetInventoryConfiguration, Policy, NameOnly, Accelerated, Resource("INVENTORY");
    GetBucketInventoryConfiguration: GetInventoryConfiguration, Policy, NameOnly, Accelerated, Resource("INVENTORY");
    PutBucketInventoryConfiguration: PutInventoryConfiguration, Handler, NameOnly, Accelerated, Resource("INVENTORY");
    DeleteBucketInventoryConfiguration: PutInventoryConfiguration, Policy, NameOnly, Accelerated, Resource("INVENTORY");
    CreateBucketMetadataConfiguration: CreateBucketMetadataTableConfiguration,
        Policy, NameOnly, Accelerated, Resource("METADATA_CONFIGURATION");
    GetBucketMetadataConfiguration: GetBucketMetadataTableConfiguration,
        Policy, NameOnly, Accelerated, Resource("METADATA_CONFIGURATION");
    DeleteBucketMetadataConfiguration: DeleteBucketMetadataTableConfiguration,
        Policy, NameOnly, Accelerated, Resource("METADATA_CONFIGURATION");
    UpdateBucketMetadataJournalTableConfiguration: UpdateBucketMetadataJournalTableConfiguration,
        Policy, NameOnly, Accelerated, Resource("METADATA_JOURNAL_TABLE");
    UpdateBucketMetadataInventoryTableConfiguration: UpdateBucketMetadataInventoryTableConfiguration,
        Policy, NameOnly, Accelerated, Resource("METADATA_INVENTORY_TABLE");
    GetBucketLifecycleConfiguration: GetLifecycleConfiguration, Policy, NameOnly, Accelerated, Resource("LIFECYCLE");
    PutBucketLifecycleConfiguration: PutLifecycleConfiguration, Policy, NameOnly, Accelerated, Resource("LIFECYCLE");
    DeleteBucketLifecycle: PutLifecycleConfiguration, Policy, NameOnly, Accelerated, Resource("LIFECYCLE");
    GetBucketLogging: GetBucketLogging, Policy, NameOnly, Accelerated, Resource("LOGGING_STATUS");
    PutBucketLogging: PutBucketLogging, Policy, NameOnly, Accelerated, Resource("LOGGING_STATUS");
    ListBucketMetricsConfigurations: GetMetricsConfiguration, Policy, NameOnly, Accelerated, Resource("METRICS");
    GetBucketNotificationConfiguration: GetBucketNotification, Policy, NameOnly, Accelerated, Resource("NOTIFICATION");
    PutBucketNotificationConfiguration: PutBucketNotification, Policy, NameOnly, Accelerated, Resource("NOTIFICATION");
    GetObjectLockConfiguration: GetBucketObjectLockConfiguration,
        Policy, NameOnly, Accelerated, Resource("OBJECT_LOCK_CONFIGURATION");
    PutObjectLockConfiguration: PutBucketObjectLockConfiguration,
        Policy, NameOnly, Accelerated, Resource("OBJECT_LOCK_CONFIGURATION");
    GetBucketReplication: GetReplicationConfiguration, Policy, NameOnly, Accelerated, Resource("REPLICATION");
    PutBucketReplication: PutReplicationConfiguration, Policy, NameOnly, Accelerated, Resource("REPLICATION");
    DeleteBucketReplication: PutReplicationConfiguration, Policy, NameOnly, Accelerated, Resource("REPLICATION");
    GetReplicationStatus: GetReplicationConfiguration, OperatorOrPolicy, NameOnly, Accelerated, Resource("REPLICATION");
    ChangeReplication: PutReplicationConfiguration, OperatorOrPolicy, NameOnly, Accelerated, Resource("REPLICATION");
    ListSites: GetReplicationConfiguration, OperatorOnly, NameOnly, Accelerated, Resource("SITES");
    ChangeSite: PutReplicationConfiguration, OperatorOnly, NameOnly, Accelerated, Resource("SITES");
    GreetPeer: ExportBucket, Policy, NameOnly, Accelerated, Resource("SITES");
    AskCluster: ExportBucket, OperatorOnly, NameOnly, Accelerated, Resource("SITES");
    ExportBucket: ExportBucket, OperatorOrPolicy, NameOnly, Accelerated, Resource("BUCKET_EXPORT");
    ReceiveReplica: ReceiveReplica, OperatorOrPolicy, NameOnly, Accelerated, Resource("REPLICA");
    ReceiveVersion: ReceiveReplica, OperatorOrPolicy, NameOnly, Accelerated, Resource("REPLICA");
    GetBucketAcl: GetBucketAcl, Policy, NameOnly, Accelerated, Resource("ACL");
    PutBucketAcl: PutBucketAcl, Policy, NameOnly, Accelerated, Resource("ACL");
    GetObjectAcl: GetObjectAcl or GetObjectVersionAcl, Policy, ReadsObject, Accelerated, Resource("ACL");
    PutObjectAcl: PutObjectAcl or PutObjectVersionAcl, Policy, ChangesObject, Accelerated, Resource("ACL");
    ListObjects: ListBucket, Policy, NameOnly, Accelerated, Target;
    ListObjectsV2: ListBucket, Policy, NameOnly, Accelerated, Target;
    ListObjectVersions: ListBucketVersions, Policy, NameOnly, Accelerated, Resource("BUCKETVERSIONS");
    GetObject: GetObject or GetObjectVersion, Policy, ReadsObject, Accelerated, Target;
    HeadObject: GetObject or GetObjectVersion, Policy, ReadsObject, Accelerated, Target;
    SelectObjectContent: GetObject or GetObjectVersion, Policy, ReadsObject, Accelerated, Resource("SELECT");
    GetObjectAttributes: GetObjectAttributes or GetObjectVersionAttributes,
        Policy, ReadsObject, Accelerated, Resource("OBJECT_ATTRIBUTES");
    GetObjectTagging: GetObjectTagging or GetObjectVersionTagging,
        Policy, ReadsObject, Accelerated, Resource("OBJECT_TAGGING");
    PutObjectTagging: PutObjectTagging or PutObjectVersionTagging,
        Handler, ChangesObject, Accelerated, Resource("OBJECT_TAGGING");
    DeleteObjectTagging: DeleteObjectTagging or DeleteObjectVersionTagging,
        Policy, ChangesObject, Accelerated, Resource("OBJECT_TAGGING");
    GetObjectRetention: GetObjectRetention, Policy, ReadsObject, Accelerated, Resource("OBJECT_LOCK_RETENTION");
    PutObjectRetention: PutObjectRetention, Handler, ChangesObject, Accelerated, Resource("OBJECT_LOCK_RETENTION");
    GetObjectLegalHold: GetObjectLegalHold, Policy, ReadsObject, Accelerated, Resource("OBJECT_LOCK_LEGALHOLD");
    PutObjectLegalHold: PutObjectLegalHold, Handler, ChangesObject, Accelerated, Resource("OBJECT_LOCK_LEGALHOLD");
    PutObjectAnnotation: PutObjectAnnotation or PutObjectVersionAnnotation,
        Policy, ChangesObject, Accelerated, Resource("OBJECT_ANNOTATION");
    GetObjectAnnotation: GetObjectAnnotation or GetObjectVersionAnnotation,
        Policy, ReadsObject, Accelerated, Resource("OBJECT_ANNOTATION");
    ListObjectAnnotations: ListObjectAnnotations or ListObjectVersionAnnotations,
        Policy, ReadsObject, Accelerated, Resource("OBJECT_ANNOTATIONS");
    DeleteObjectAnnotation: DeleteObjectAnnotation or DeleteObjectVersionAnnotation,
        Policy, ChangesObject, Accelerated, Resource("OBJECT_ANNOTATION");
    PutObject: PutObject, Policy, PutsObject, Accelerated, Target;
    CopyObject: PutObject, Policy, CopiesObject, Accelerated, Fixed("REST.COPY.OBJECT");
    UpdateObjectEncryption: UpdateObjectEncryption, Policy, ChangesObject, Accelerated, Resource("OBJECT_ENCRYPTION");
    RenameObject: PutObject, Handler, RenamesObject, Accelerated, Target;
    RestoreObject: RestoreObject, Policy, ChangesObject, Accelerated, Resource("RESTORE");
    DeleteObject: DeleteObject or DeleteObjectVersion, Policy, NameOnly, Accelerated, Target;
    DeleteObjects: DeleteObject, Handler, NameOnly, Accelerated, Resource("MULTI_OBJECT_DELETE");
    CreateMultipartUpload: PutObject, Policy, StartsUpload, Accelerated, Resource("UPLOADS");
    AbortMultipartUpload: AbortMultipartUpload, Policy, ManagesUpload, Accelerated, Resource("UPLOAD");
    UploadPart: PutObject, Policy, PutsPart, Accelerated, Resource("PART");
    UploadPartCopy: PutObject, Policy, CopiesPart, Accelerated, Fixed("REST.COPY.PART");
    CompleteMultipartUpload: PutObject, Policy, CompletesUpload, Accelerated, Resource("UPLOAD");
    GetPart: GetObject, Handler, NameOnly, Accelerated, Resource("PART");
    ListParts: ListMultipartUploadParts, Policy, ManagesUpload, Accelerated, Resource("UPLOAD");
    ListMultipartUploads: ListBucketMultipartUploads, Policy, NameOnly, Accelerated, Resource("UPLOADS");
    ListSnapshots: ListBucketVersions, Policy, NameOnly, Accelerated, Resource("SNAPSHOTS");
    CreateSnapshot: CreateSnapshot, Policy, NameOnly, Accelerated, Resource("SNAPSHOTS");
    LockSnapshot: LockSnapshot, Policy, NameOnly, Accelerated, Resource("SNAPSHOT_LOCK");
    PutSnapshotExpiry: DeleteSnapshot, Policy, NameOnly, Accelerated, Resource("SNAPSHOT_EXPIRY");
    PutSnapshotSchedule: PutSnapshotSchedule, Policy, NameOnly, Accelerated, Resource("SNAPSHOT_SCHEDULE");
    ForkBucket: ForkBucket, Policy, NameOnly, Accelerated, Resource("BUCKET_FORK");
    RemoveBucket: RemoveBucket, Policy, NameOnly, Accelerated, Resource("BUCKET_REMOVE");
    MarkImport: PutBucketTagging, Policy, NameOnly, Accelerated, Resource("BUCKET_IMPORT");
    FindImport: ListAllMyBuckets, Policy, NameOnly, Accelerated, Resource("IMPORTS");
    DiffBucket: ListBucketVersions, Policy, NameOnly, Accelerated, Resource("BUCKET_DIFF");
    ReadChanges: ReadChanges, Policy, NameOnly, Accelerated, Resource("BUCKET_CHANGES");
    RestoreBucket: RestoreBucket, Policy, NameOnly, Accelerated, Resource("BUCKET_RESTORE");
    MergeBucket: MergeBucket, Policy, NameOnly, Accelerated, Resource("BUCKET_MERGE");
    ListKeyUsage: GetEncryptionConfiguration, OperatorOnly, NameOnly, Accelerated, Resource("KEY_USAGE");
    ListenBucketNotification: ListenBucketNotification, Policy, NameOnly, Accelerated, Resource("EVENTS");
    PutObjectExtract: PutObject, Handler, NameOnly, Accelerated, Resource("ARCHIVE");
}

#[cfg(test)]
mod tests {
    use super::*;
    use iam::ActionResource;

    #[test]
    fn every_operation_names_an_action_on_what_it_is_about() {
        let (plain, of_version) = (Query::default(), Query::parse("versionId=1").unwrap());
        for operation in Operation::ALL {
            for query in [&plain, &of_version] {
                let (name, action) = (operation.name(), operation.action(query));
                let lists = ["ListObjects", "ListObjectsV2", "ListObjectVersions"];
                let of_object = name.contains("Object") && !lists.contains(&name);
                let expected = match name {
                    "ListBuckets" | "FindImport" => ActionResource::Other,
                    "GetObjectLockConfiguration" | "PutObjectLockConfiguration" => ActionResource::Bucket,
                    "UploadPart" | "UploadPartCopy" | "GetPart" | "ListParts" => ActionResource::Object,
                    _ if of_object || name.ends_with("MultipartUpload") => ActionResource::Object,
                    _ => ActionResource::Bucket,
                };
                assert_eq!(action.resource(), expected, "{name}");
            }
        }
        assert_eq!(Operation::GetObject.action(&of_version), Action::GetObjectVersion);
        assert_eq!(Operation::PutObject.action(&of_version), Action::PutObject);
    }
}
