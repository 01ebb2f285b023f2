//! The S3 operations, one family per file, and the routing of requests to them.
//!
//! Each operation decodes its request, calls the store once, and encodes the response.

mod acl;
mod annotation;
mod bucket;
mod bucket_configuration;
mod bucket_tags;
mod choice;
mod complete_upload;
mod copy_object;
mod delete_object;
mod events;
pub(crate) mod extension;
#[cfg(any(test, feature = "fuzzing"))]
pub(crate) mod fuzzing;
mod get_object;
mod inventory;
mod lifecycle;
mod list_buckets;
mod list_objects;
mod list_versions;
mod logging;
mod object_attributes;
mod object_encryption;
mod object_lock;
mod preflight;
mod properties;
#[cfg(test)]
mod property_tests;
mod put_object;
mod rename_object;
mod replication;
mod restore_object;
mod select_object;
mod tagging;
mod upload;
mod upload_listing;
mod upload_part;
mod versioning;

use futures_util::future::BoxFuture;
use iam::Action;
use s3_wire::uri::Query;

pub(crate) use self::extension::receive::check_record;
use self::extension::{changes, export, fork, get_part, key_usage, receive, snapshot};
use crate::error::Result;
use crate::frontend::Frontend;
use crate::request::Request;
use crate::response::Response;

pub(crate) use choice::Call;
pub(crate) use preflight::{preflight, write as write_allowed};
pub(crate) use properties::LogName;
pub(crate) use upload::upload_id;

/// Declares [`Operation`] with the handler and the required IAM action of each variant. `or` introduces a different
/// action for requests with a version ID. An operation cannot be declared without an action.
macro_rules! operations {
    ($($variant:ident => $module:ident :: $function:ident, $action:ident $(or $of_version:ident)?;)*) => {
        /// An operation of the S3 API.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub(crate) enum Operation { $($variant,)* }

        impl Operation {
            /// Every operation.
            #[cfg(test)]
            const ALL: &'static [Self] = &[$(Self::$variant,)*];

            /// Returns the name in the S3 API reference.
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

            /// Runs the operation's handler.
            ///
            /// The future is boxed. Otherwise each request would have a future as large as that of the largest
            /// operation, and a debug build would poll it in a stack frame with space for all of them: 1 MiB, half of a
            /// thread's stack.
            pub(crate) fn run(self, frontend: &Frontend, request: Request) -> BoxFuture<'_, Result<Response>> {
                let start: fn(&Frontend, Request) -> BoxFuture<'_, Result<Response>> = match self {
                    $(Self::$variant => |frontend, request| Box::pin($module::$function(frontend, request)),)*
                };
                start(frontend, request)
            }
        }
    };
}

operations! {
    ListBuckets => list_buckets::list_buckets, ListAllMyBuckets;
    CreateBucket => bucket::create_bucket, CreateBucket;
    HeadBucket => bucket::head_bucket, ListBucket;
    DeleteBucket => bucket::delete_bucket, DeleteBucket;
    GetBucketLocation => bucket::get_bucket_location, GetBucketLocation;
    GetBucketVersioning => versioning::get_bucket_versioning, GetBucketVersioning;
    PutBucketVersioning => versioning::put_bucket_versioning, PutBucketVersioning;
    GetBucketPolicy => bucket_configuration::get_bucket_policy, GetBucketPolicy;
    PutBucketPolicy => bucket_configuration::put_bucket_policy, PutBucketPolicy;
    DeleteBucketPolicy => bucket_configuration::delete_bucket_policy, DeleteBucketPolicy;
    GetBucketPolicyStatus => bucket_configuration::get_bucket_policy_status, GetBucketPolicyStatus;
    GetPublicAccessBlock => bucket_configuration::get_public_access_block, GetBucketPublicAccessBlock;
    PutPublicAccessBlock => bucket_configuration::put_public_access_block, PutBucketPublicAccessBlock;
    DeletePublicAccessBlock => bucket_configuration::delete_public_access_block, PutBucketPublicAccessBlock;
    GetBucketOwnershipControls => bucket_configuration::get_bucket_ownership_controls, GetBucketOwnershipControls;
    PutBucketOwnershipControls => bucket_configuration::put_bucket_ownership_controls, PutBucketOwnershipControls;
    DeleteBucketOwnershipControls => bucket_configuration::delete_bucket_ownership_controls, PutBucketOwnershipControls;
    GetBucketTagging => bucket_tags::get_bucket_tagging, GetBucketTagging;
    PutBucketTagging => bucket_tags::put_bucket_tagging, PutBucketTagging;
    DeleteBucketTagging => bucket_tags::delete_bucket_tagging, PutBucketTagging;
    GetBucketCors => bucket_configuration::get_bucket_cors, GetBucketCors;
    PutBucketCors => bucket_configuration::put_bucket_cors, PutBucketCors;
    DeleteBucketCors => bucket_configuration::delete_bucket_cors, PutBucketCors;
    GetBucketRequestPayment => bucket_configuration::get_bucket_request_payment, GetBucketRequestPayment;
    PutBucketRequestPayment => bucket_configuration::put_bucket_request_payment, PutBucketRequestPayment;
    GetBucketWebsite => bucket_configuration::get_bucket_website, GetBucketWebsite;
    PutBucketWebsite => bucket_configuration::put_bucket_website, PutBucketWebsite;
    DeleteBucketWebsite => bucket_configuration::delete_bucket_website, DeleteBucketWebsite;
    GetBucketAccelerateConfiguration => bucket_configuration::get_bucket_accelerate, GetAccelerateConfiguration;
    PutBucketAccelerateConfiguration => bucket_configuration::put_bucket_accelerate, PutAccelerateConfiguration;
    GetBucketAbac => bucket_configuration::get_bucket_abac, GetBucketAbac;
    PutBucketAbac => bucket_configuration::put_bucket_abac, PutBucketAbac;
    GetBucketDefaultStorageClass => bucket_configuration::get_default_storage_class, GetBucketDefaultStorageClass;
    PutBucketDefaultStorageClass => bucket_configuration::put_default_storage_class, PutBucketDefaultStorageClass;
    ListTagsForResource => bucket_tags::list_tags_for_resource, ListTagsForResource;
    TagResource => bucket_tags::tag_resource, TagResource;
    UntagResource => bucket_tags::untag_resource, UntagResource;
    ListBucketAnalyticsConfigurations => bucket_configuration::get_unset, GetAnalyticsConfiguration;
    GetBucketEncryption => bucket_configuration::get_bucket_encryption, GetEncryptionConfiguration;
    PutBucketEncryption => bucket_configuration::put_bucket_encryption, PutEncryptionConfiguration;
    DeleteBucketEncryption => bucket_configuration::delete_bucket_encryption, PutEncryptionConfiguration;
    ListBucketIntelligentTieringConfigurations => bucket_configuration::get_unset, GetIntelligentTieringConfiguration;
    ListBucketInventoryConfigurations => inventory::list_inventories, GetInventoryConfiguration;
    GetBucketInventoryConfiguration => inventory::get_inventory, GetInventoryConfiguration;
    PutBucketInventoryConfiguration => inventory::put_inventory, PutInventoryConfiguration;
    DeleteBucketInventoryConfiguration => inventory::delete_inventory, PutInventoryConfiguration;
    GetBucketLifecycleConfiguration => lifecycle::get_bucket_lifecycle_configuration, GetLifecycleConfiguration;
    PutBucketLifecycleConfiguration => lifecycle::put_bucket_lifecycle_configuration, PutLifecycleConfiguration;
    DeleteBucketLifecycle => lifecycle::delete_bucket_lifecycle, PutLifecycleConfiguration;
    GetBucketLogging => logging::get_bucket_logging, GetBucketLogging;
    PutBucketLogging => logging::put_bucket_logging, PutBucketLogging;
    ListBucketMetricsConfigurations => bucket_configuration::get_unset, GetMetricsConfiguration;
    GetBucketNotificationConfiguration => events::get_notifications, GetBucketNotification;
    PutBucketNotificationConfiguration => events::put_notifications, PutBucketNotification;
    GetObjectLockConfiguration => object_lock::get_object_lock_configuration, GetBucketObjectLockConfiguration;
    PutObjectLockConfiguration => object_lock::put_object_lock_configuration, PutBucketObjectLockConfiguration;
    GetBucketReplication => replication::get_bucket_replication, GetReplicationConfiguration;
    PutBucketReplication => replication::put_bucket_replication, PutReplicationConfiguration;
    DeleteBucketReplication => replication::delete_bucket_replication, PutReplicationConfiguration;
    GetReplicationStatus => replication::get_replication_status, GetReplicationConfiguration;
    ChangeReplication => replication::change_replication, PutReplicationConfiguration;
    ListSites => replication::list_sites, GetReplicationConfiguration;
    ChangeSite => replication::change_site, PutReplicationConfiguration;
    GreetPeer => export::greet_peer, ExportBucket;
    AskCluster => export::ask_cluster, ExportBucket;
    ExportBucket => export::export_bucket, ExportBucket;
    ReceiveReplica => receive::receive_replica, ReceiveReplica;
    ReceiveVersion => receive::receive_version, ReceiveReplica;
    GetBucketAcl => acl::get_bucket_acl, GetBucketAcl;
    PutBucketAcl => acl::put_bucket_acl, PutBucketAcl;
    GetObjectAcl => acl::get_object_acl, GetObjectAcl or GetObjectVersionAcl;
    PutObjectAcl => acl::put_object_acl, PutObjectAcl or PutObjectVersionAcl;
    ListObjects => list_objects::list_objects, ListBucket;
    ListObjectsV2 => list_objects::list_objects_v2, ListBucket;
    ListObjectVersions => list_versions::list_object_versions, ListBucketVersions;
    GetObject => get_object::get_object, GetObject or GetObjectVersion;
    HeadObject => get_object::head_object, GetObject or GetObjectVersion;
    SelectObjectContent => select_object::select_object_content, GetObject or GetObjectVersion;
    GetObjectAttributes => object_attributes::get_object_attributes, GetObjectAttributes or GetObjectVersionAttributes;
    GetObjectTagging => tagging::get_object_tagging, GetObjectTagging or GetObjectVersionTagging;
    PutObjectTagging => tagging::put_object_tagging, PutObjectTagging or PutObjectVersionTagging;
    DeleteObjectTagging => tagging::delete_object_tagging, DeleteObjectTagging or DeleteObjectVersionTagging;
    GetObjectRetention => object_lock::get_object_retention, GetObjectRetention;
    PutObjectRetention => object_lock::put_object_retention, PutObjectRetention;
    GetObjectLegalHold => object_lock::get_object_legal_hold, GetObjectLegalHold;
    PutObjectLegalHold => object_lock::put_object_legal_hold, PutObjectLegalHold;
    PutObjectAnnotation => annotation::put_object_annotation, PutObjectAnnotation or PutObjectVersionAnnotation;
    GetObjectAnnotation => annotation::get_object_annotation, GetObjectAnnotation or GetObjectVersionAnnotation;
    ListObjectAnnotations => annotation::list_object_annotations, ListObjectAnnotations or ListObjectVersionAnnotations;
    DeleteObjectAnnotation => annotation::delete_object_annotation, DeleteObjectAnnotation or DeleteObjectVersionAnnotation;
    PutObject => put_object::put_object, PutObject;
    CopyObject => copy_object::copy_object, PutObject;
    UpdateObjectEncryption => object_encryption::update_object_encryption, UpdateObjectEncryption;
    RenameObject => rename_object::rename_object, PutObject;
    RestoreObject => restore_object::restore_object, RestoreObject;
    DeleteObject => delete_object::delete_object, DeleteObject or DeleteObjectVersion;
    DeleteObjects => delete_object::delete_objects, DeleteObject;
    CreateMultipartUpload => upload::create_multipart_upload, PutObject;
    AbortMultipartUpload => upload::abort_multipart_upload, AbortMultipartUpload;
    UploadPart => upload_part::upload_part, PutObject;
    UploadPartCopy => upload_part::upload_part_copy, PutObject;
    CompleteMultipartUpload => complete_upload::complete_multipart_upload, PutObject;
    GetPart => get_part::get_part, GetObject;
    ListParts => upload_listing::list_parts, ListMultipartUploadParts;
    ListMultipartUploads => upload_listing::list_multipart_uploads, ListBucketMultipartUploads;
    ListSnapshots => snapshot::list_snapshots, ListBucketVersions;
    CreateSnapshot => snapshot::take_snapshot, CreateSnapshot;
    LockSnapshot => snapshot::lock_snapshot, LockSnapshot;
    PutSnapshotExpiry => snapshot::put_snapshot_expiry, DeleteSnapshot;
    PutSnapshotSchedule => snapshot::put_snapshot_schedule, PutSnapshotSchedule;
    ForkBucket => fork::fork_bucket, ForkBucket;
    RemoveBucket => fork::remove_bucket, RemoveBucket;
    DiffBucket => changes::diff_bucket, ListBucketVersions;
    ReadChanges => events::read_changes, ReadChanges;
    RestoreBucket => changes::restore_bucket, RestoreBucket;
    MergeBucket => changes::merge_bucket, MergeBucket;
    ListKeyUsage => key_usage::list_key_usage, GetEncryptionConfiguration;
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
                    "ListBuckets" => ActionResource::Other,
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
