//! Tests that the properties of every S3 operation match an expected table.

use http::Method;
use store::events::Transfer;

use super::Operation;

/// The expected properties: one line per operation, in the format of [`describe`].
const EXPECTED: &str = r#"
ListBuckets Target unaccelerated
CreateBucket Target asks_itself unaccelerated
HeadBucket Target
DeleteBucket Target unaccelerated
GetBucketLocation Resource("LOCATION")
GetBucketVersioning Resource("VERSIONING")
PutBucketVersioning Resource("VERSIONING")
GetBucketPolicy Resource("BUCKETPOLICY")
PutBucketPolicy Resource("BUCKETPOLICY")
DeleteBucketPolicy Resource("BUCKETPOLICY")
GetBucketPolicyStatus Resource("POLICY_STATUS")
GetPublicAccessBlock Resource("PUBLIC_ACCESS_BLOCK")
PutPublicAccessBlock Resource("PUBLIC_ACCESS_BLOCK")
DeletePublicAccessBlock Resource("PUBLIC_ACCESS_BLOCK")
GetBucketOwnershipControls Resource("OWNERSHIP_CONTROLS")
PutBucketOwnershipControls Resource("OWNERSHIP_CONTROLS")
DeleteBucketOwnershipControls Resource("OWNERSHIP_CONTROLS")
GetBucketTagging Resource("TAGGING")
PutBucketTagging Resource("TAGGING")
DeleteBucketTagging Resource("TAGGING")
GetBucketCors Resource("CORS")
PutBucketCors Resource("CORS")
DeleteBucketCors Resource("CORS")
GetBucketRequestPayment Resource("REQUEST_PAYMENT")
PutBucketRequestPayment Resource("REQUEST_PAYMENT")
GetBucketWebsite Resource("WEBSITE")
PutBucketWebsite Resource("WEBSITE")
DeleteBucketWebsite Resource("WEBSITE")
GetBucketAccelerateConfiguration Resource("ACCELERATE")
PutBucketAccelerateConfiguration Resource("ACCELERATE")
GetBucketAbac Resource("ABAC")
PutBucketAbac Resource("ABAC")
GetBucketDefaultStorageClass Resource("DEFAULT_STORAGE_CLASS")
PutBucketDefaultStorageClass Resource("DEFAULT_STORAGE_CLASS")
ListTagsForResource Resource("TAGGING")
TagResource Resource("TAGGING") asks_itself
UntagResource Resource("TAGGING")
ListBucketAnalyticsConfigurations Resource("ANALYTICS")
GetBucketEncryption Resource("ENCRYPTION")
PutBucketEncryption Resource("ENCRYPTION")
DeleteBucketEncryption Resource("ENCRYPTION")
ListBucketIntelligentTieringConfigurations Resource("INTELLIGENT_TIERING")
ListBucketInventoryConfigurations Resource("INVENTORY")
GetBucketInventoryConfiguration Resource("INVENTORY")
PutBucketInventoryConfiguration Resource("INVENTORY") asks_itself
DeleteBucketInventoryConfiguration Resource("INVENTORY")
CreateBucketMetadataConfiguration Resource("METADATA_CONFIGURATION")
GetBucketMetadataConfiguration Resource("METADATA_CONFIGURATION")
DeleteBucketMetadataConfiguration Resource("METADATA_CONFIGURATION")
UpdateBucketMetadataJournalTableConfiguration Resource("METADATA_JOURNAL_TABLE")
UpdateBucketMetadataInventoryTableConfiguration Resource("METADATA_INVENTORY_TABLE")
GetBucketLifecycleConfiguration Resource("LIFECYCLE")
PutBucketLifecycleConfiguration Resource("LIFECYCLE")
DeleteBucketLifecycle Resource("LIFECYCLE")
GetBucketLogging Resource("LOGGING_STATUS")
PutBucketLogging Resource("LOGGING_STATUS")
ListBucketMetricsConfigurations Resource("METRICS")
GetBucketNotificationConfiguration Resource("NOTIFICATION")
PutBucketNotificationConfiguration Resource("NOTIFICATION")
GetObjectLockConfiguration Resource("OBJECT_LOCK_CONFIGURATION")
PutObjectLockConfiguration Resource("OBJECT_LOCK_CONFIGURATION")
GetBucketReplication Resource("REPLICATION")
PutBucketReplication Resource("REPLICATION")
DeleteBucketReplication Resource("REPLICATION")
GetReplicationStatus Resource("REPLICATION") admits_operator
ChangeReplication Resource("REPLICATION") admits_operator
ListSites Resource("SITES") needs_operator
ChangeSite Resource("SITES") needs_operator
GreetPeer Resource("SITES")
AskCluster Resource("SITES") needs_operator
ExportBucket Resource("BUCKET_EXPORT") admits_operator
ReceiveReplica Resource("REPLICA") admits_operator
ReceiveVersion Resource("REPLICA") admits_operator
GetBucketAcl Resource("ACL")
PutBucketAcl Resource("ACL")
GetObjectAcl Resource("ACL") reads_object needs_object
PutObjectAcl Resource("ACL") needs_object
ListObjects Target
ListObjectsV2 Target
ListObjectVersions Resource("BUCKETVERSIONS")
GetObject Target reads_object needs_object
HeadObject Target reads_object needs_object
SelectObjectContent Resource("SELECT") reads_object needs_object
GetObjectAttributes Resource("OBJECT_ATTRIBUTES") reads_object needs_object
GetObjectTagging Resource("OBJECT_TAGGING") reads_object needs_object
PutObjectTagging Resource("OBJECT_TAGGING") needs_object asks_itself
DeleteObjectTagging Resource("OBJECT_TAGGING") needs_object
GetObjectRetention Resource("OBJECT_LOCK_RETENTION") reads_object needs_object
PutObjectRetention Resource("OBJECT_LOCK_RETENTION") needs_object asks_itself
GetObjectLegalHold Resource("OBJECT_LOCK_LEGALHOLD") reads_object needs_object
PutObjectLegalHold Resource("OBJECT_LOCK_LEGALHOLD") needs_object asks_itself
PutObjectAnnotation Resource("OBJECT_ANNOTATION") needs_object
GetObjectAnnotation Resource("OBJECT_ANNOTATION") reads_object needs_object
ListObjectAnnotations Resource("OBJECT_ANNOTATIONS") reads_object needs_object
DeleteObjectAnnotation Resource("OBJECT_ANNOTATION") needs_object
PutObject Target header_actions creates=true form
CopyObject Fixed("REST.COPY.OBJECT") header_actions creates=true copy
UpdateObjectEncryption Resource("OBJECT_ENCRYPTION") needs_object
RenameObject Target asks_itself creates=true
RestoreObject Resource("RESTORE") needs_object
DeleteObject Target
DeleteObjects Resource("MULTI_OBJECT_DELETE") asks_itself
CreateMultipartUpload Resource("UPLOADS") header_actions creates=false
AbortMultipartUpload Resource("UPLOAD") needs_upload
UploadPart Resource("PART") creates=false
UploadPartCopy Fixed("REST.COPY.PART") creates=false copy
CompleteMultipartUpload Resource("UPLOAD") creates=true
GetPart Resource("PART") asks_itself
ListParts Resource("UPLOAD") needs_upload
ListMultipartUploads Resource("UPLOADS")
ListSnapshots Resource("SNAPSHOTS")
CreateSnapshot Resource("SNAPSHOTS")
LockSnapshot Resource("SNAPSHOT_LOCK")
PutSnapshotExpiry Resource("SNAPSHOT_EXPIRY")
PutSnapshotSchedule Resource("SNAPSHOT_SCHEDULE")
ForkBucket Resource("BUCKET_FORK")
RemoveBucket Resource("BUCKET_REMOVE")
MarkImport Resource("BUCKET_IMPORT")
FindImport Resource("IMPORTS")
DiffBucket Resource("BUCKET_DIFF")
ReadChanges Resource("BUCKET_CHANGES")
RestoreBucket Resource("BUCKET_RESTORE")
MergeBucket Resource("BUCKET_MERGE")
ListKeyUsage Resource("KEY_USAGE") needs_operator
ListenBucketNotification Resource("EVENTS")
PutObjectExtract Resource("ARCHIVE") asks_itself
"#;

/// Returns the operation's name, its name in access logs, and the properties that it has.
fn describe(operation: Operation) -> String {
    let (by_put, by_post) = (operation.transfer(&Method::PUT), operation.transfer(&Method::POST));
    let properties = [
        (operation.reads_object(), " reads_object"),
        (operation.needs_object(), " needs_object"),
        (operation.needs_upload(), " needs_upload"),
        (operation.needs_operator(), " needs_operator"),
        (operation.admits_operator(), " admits_operator"),
        (operation.authorizes_itself(), " asks_itself"),
        (!operation.supports_acceleration(), " unaccelerated"),
        (operation.has_header_actions(), " header_actions"),
        (operation.creates_object() == Some(true), " creates=true"),
        (operation.creates_object() == Some(false), " creates=false"),
        (by_put == Transfer::Copy, " copy"),
        ((by_put, by_post) == (Transfer::Body, Transfer::Form), " form"),
    ];
    let present: String = properties.into_iter().filter_map(|(has, word)| has.then_some(word)).collect();
    format!("{} {:?}{present}", operation.name(), operation.log_name())
}

#[test]
fn every_operation_has_the_expected_properties() {
    let mut expected = EXPECTED.trim().lines();
    for &operation in Operation::ALL {
        assert_eq!(Some(describe(operation).as_str()), expected.next());
    }
    assert_eq!(expected.next(), None);
}
