//! Step 5: the handlers of the operations, one family per file.
//!
//! Each handler decodes its request, calls the store once, and encodes the response. It receives the [`Context`], or
//! [`Permitted`] once the request is authorized.

mod acl;
mod annotation;
mod bucket;
mod bucket_configuration;
mod bucket_tags;
mod complete_upload;
mod context;
mod copy_object;
mod delayed_response;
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
mod metadata_configuration;
pub(crate) mod minio;
mod object_attributes;
mod object_encryption;
mod object_lock;
mod paced_copy;
mod put_object;
mod queries;
mod rename_object;
mod replication;
mod restore_object;
mod select_object;
mod settings;
#[cfg(feature = "tables")]
mod tables;
mod tagging;
mod upload;
mod upload_listing;
mod upload_part;
mod versioning;

use futures_util::future::BoxFuture;

use crate::error::{ErrorCode, Result};
use crate::protocol::{Operation, Response};
use crate::request::Request;
pub(crate) use context::{Context, Permitted};
pub(crate) use delayed_response::DelayedResponse;
use extension::{changes, export, fork, get_part, import, key_usage, receive, snapshot};
use minio::{listen, snowball};

/// Defines [`run`]. A handler that is marked `unauthorized` must obtain its own permit.
macro_rules! handlers {
    ($($variant:ident => $module:ident :: $function:ident $(($mark:ident))?,)*) => {
        /// Runs the handler of `operation`.
        ///
        /// The future is boxed. Otherwise each request would have a future as large as that of the largest operation,
        /// and a debug build would poll it in a stack frame with space for all of them: 1 MiB, half of a thread's
        /// stack.
        pub(crate) fn run<'a>(
            operation: Operation,
            context: &'a Context,
            permitted: Option<&'a Permitted<'a>>,
            request: Request,
        ) -> Running<'a> {
            let start = match operation {
                $(Operation::$variant => start!($variant, $module::$function $(, $mark)?),)*
            };
            match (start, permitted) {
                (Start::Unauthorized(start), _) => start(context, request),
                (Start::Authorized(start), Some(permitted)) if import::watches(&request) => Box::pin(async move {
                    import::admit_change(permitted, &request).await?;
                    start(permitted, request).await
                }),
                (Start::Authorized(start), Some(permitted)) => start(permitted, request),
                (Start::Authorized(_), None) => Box::pin(async { Err(ErrorCode::AccessDenied.into()) }),
            }
        }
    };
}

/// Returns the [`Start`] of a handler. Its mark must agree with the operation's properties.
macro_rules! start {
    ($variant:ident, $handler:path, unauthorized) => {{
        const _: () = assert!(Operation::$variant.authorizes_itself());
        Start::Unauthorized(|context, request| Box::pin($handler(context, request)))
    }};
    ($variant:ident, $handler:path) => {{
        const _: () = assert!(!Operation::$variant.authorizes_itself());
        Start::Authorized(|permitted, request| Box::pin($handler(permitted, request)))
    }};
}

type Running<'a> = BoxFuture<'a, Result<Response>>;

/// The entry point of a handler.
enum Start {
    /// The handler must obtain a permit before it can reach the store.
    Unauthorized(fn(&Context, Request) -> Running<'_>),
    Authorized(for<'a> fn(&'a Permitted<'a>, Request) -> Running<'a>),
}

handlers! {
    ListBuckets => list_buckets::list_buckets,
    CreateBucket => bucket::create_bucket (unauthorized),
    HeadBucket => bucket::head_bucket,
    DeleteBucket => bucket::delete_bucket,
    GetBucketLocation => bucket::get_bucket_location,
    GetBucketVersioning => versioning::get_bucket_versioning,
    PutBucketVersioning => versioning::put_bucket_versioning,
    GetBucketPolicy => bucket_configuration::get_bucket_policy,
    PutBucketPolicy => bucket_configuration::put_bucket_policy,
    DeleteBucketPolicy => bucket_configuration::delete_bucket_policy,
    GetBucketPolicyStatus => bucket_configuration::get_bucket_policy_status,
    GetPublicAccessBlock => bucket_configuration::get_public_access_block,
    PutPublicAccessBlock => bucket_configuration::put_public_access_block,
    DeletePublicAccessBlock => bucket_configuration::delete_public_access_block,
    GetBucketOwnershipControls => bucket_configuration::get_bucket_ownership_controls,
    PutBucketOwnershipControls => bucket_configuration::put_bucket_ownership_controls,
    DeleteBucketOwnershipControls => bucket_configuration::delete_bucket_ownership_controls,
    GetBucketTagging => bucket_tags::get_bucket_tagging,
    PutBucketTagging => bucket_tags::put_bucket_tagging,
    DeleteBucketTagging => bucket_tags::delete_bucket_tagging,
    GetBucketCors => bucket_configuration::get_bucket_cors,
    PutBucketCors => bucket_configuration::put_bucket_cors,
    DeleteBucketCors => bucket_configuration::delete_bucket_cors,
    GetBucketRequestPayment => bucket_configuration::get_bucket_request_payment,
    PutBucketRequestPayment => bucket_configuration::put_bucket_request_payment,
    GetBucketWebsite => bucket_configuration::get_bucket_website,
    PutBucketWebsite => bucket_configuration::put_bucket_website,
    DeleteBucketWebsite => bucket_configuration::delete_bucket_website,
    GetBucketAccelerateConfiguration => bucket_configuration::get_bucket_accelerate,
    PutBucketAccelerateConfiguration => bucket_configuration::put_bucket_accelerate,
    GetBucketAbac => bucket_configuration::get_bucket_abac,
    PutBucketAbac => bucket_configuration::put_bucket_abac,
    GetBucketDefaultStorageClass => bucket_configuration::get_default_storage_class,
    PutBucketDefaultStorageClass => bucket_configuration::put_default_storage_class,
    ListTagsForResource => bucket_tags::list_tags_for_resource,
    TagResource => bucket_tags::tag_resource (unauthorized),
    UntagResource => bucket_tags::untag_resource,
    ListBucketAnalyticsConfigurations => bucket_configuration::get_unset,
    GetBucketEncryption => bucket_configuration::get_bucket_encryption,
    PutBucketEncryption => bucket_configuration::put_bucket_encryption,
    DeleteBucketEncryption => bucket_configuration::delete_bucket_encryption,
    ListBucketIntelligentTieringConfigurations => bucket_configuration::get_unset,
    ListBucketInventoryConfigurations => inventory::list_inventories,
    GetBucketInventoryConfiguration => inventory::get_inventory,
    PutBucketInventoryConfiguration => inventory::put_inventory (unauthorized),
    DeleteBucketInventoryConfiguration => inventory::delete_inventory,
    CreateBucketMetadataConfiguration => metadata_configuration::create,
    GetBucketMetadataConfiguration => metadata_configuration::get,
    DeleteBucketMetadataConfiguration => metadata_configuration::delete,
    UpdateBucketMetadataJournalTableConfiguration => metadata_configuration::update_journal,
    UpdateBucketMetadataInventoryTableConfiguration => metadata_configuration::update_inventory,
    GetBucketLifecycleConfiguration => lifecycle::get_bucket_lifecycle_configuration,
    PutBucketLifecycleConfiguration => lifecycle::put_bucket_lifecycle_configuration,
    DeleteBucketLifecycle => lifecycle::delete_bucket_lifecycle,
    GetBucketLogging => logging::get_bucket_logging,
    PutBucketLogging => logging::put_bucket_logging,
    ListBucketMetricsConfigurations => bucket_configuration::get_unset,
    GetBucketNotificationConfiguration => events::get_notifications,
    PutBucketNotificationConfiguration => events::put_notifications,
    GetObjectLockConfiguration => object_lock::get_object_lock_configuration,
    PutObjectLockConfiguration => object_lock::put_object_lock_configuration,
    GetBucketReplication => replication::get_bucket_replication,
    PutBucketReplication => replication::put_bucket_replication,
    DeleteBucketReplication => replication::delete_bucket_replication,
    GetReplicationStatus => replication::get_replication_status,
    ChangeReplication => replication::change_replication,
    ListSites => replication::list_sites,
    ChangeSite => replication::change_site,
    GreetPeer => export::greet_peer,
    AskCluster => export::request_cluster,
    ExportBucket => export::export_bucket,
    ReceiveReplica => receive::receive_replica,
    ReceiveVersion => receive::receive_version,
    GetBucketAcl => acl::get_bucket_acl,
    PutBucketAcl => acl::put_bucket_acl,
    GetObjectAcl => acl::get_object_acl,
    PutObjectAcl => acl::put_object_acl,
    ListObjects => list_objects::list_objects,
    ListObjectsV2 => list_objects::list_objects_v2,
    ListObjectVersions => list_versions::list_object_versions,
    GetObject => get_object::get_object,
    HeadObject => get_object::head_object,
    SelectObjectContent => select_object::select_object_content,
    GetObjectAttributes => object_attributes::get_object_attributes,
    GetObjectTagging => tagging::get_object_tagging,
    PutObjectTagging => tagging::put_object_tagging (unauthorized),
    DeleteObjectTagging => tagging::delete_object_tagging,
    GetObjectRetention => object_lock::get_object_retention,
    PutObjectRetention => object_lock::put_object_retention (unauthorized),
    GetObjectLegalHold => object_lock::get_object_legal_hold,
    PutObjectLegalHold => object_lock::put_object_legal_hold (unauthorized),
    PutObjectAnnotation => annotation::put_object_annotation,
    GetObjectAnnotation => annotation::get_object_annotation,
    ListObjectAnnotations => annotation::list_object_annotations,
    DeleteObjectAnnotation => annotation::delete_object_annotation,
    PutObject => put_object::put_object,
    CopyObject => copy_object::copy_object,
    UpdateObjectEncryption => object_encryption::update_object_encryption,
    RenameObject => rename_object::rename_object (unauthorized),
    RestoreObject => restore_object::restore_object,
    DeleteObject => delete_object::delete_object,
    DeleteObjects => delete_object::delete_objects (unauthorized),
    CreateMultipartUpload => upload::create_multipart_upload,
    AbortMultipartUpload => upload::abort_multipart_upload,
    UploadPart => upload_part::upload_part,
    UploadPartCopy => upload_part::upload_part_copy,
    CompleteMultipartUpload => complete_upload::complete_multipart_upload,
    GetPart => get_part::get_part (unauthorized),
    ListParts => upload_listing::list_parts,
    ListMultipartUploads => upload_listing::list_multipart_uploads,
    ListSnapshots => snapshot::list_snapshots,
    CreateSnapshot => snapshot::take_snapshot,
    LockSnapshot => snapshot::lock_snapshot,
    PutSnapshotExpiry => snapshot::put_snapshot_expiry,
    PutSnapshotSchedule => snapshot::put_snapshot_schedule,
    ForkBucket => fork::fork_bucket,
    RemoveBucket => fork::remove_bucket,
    MarkImport => import::mark_import,
    FindImport => import::find_import,
    DiffBucket => changes::diff_bucket,
    ReadChanges => events::read_changes,
    RestoreBucket => changes::restore_bucket,
    MergeBucket => changes::merge_bucket,
    ListKeyUsage => key_usage::list_key_usage,
    ListenBucketNotification => listen::listen_bucket_notification,
    PutObjectExtract => snowball::put_object_extract (unauthorized),
}
