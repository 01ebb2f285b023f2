//! Routing: selects the operation of a request.

use http::Method;
use s3_wire::extension::{self, Request, Route, replication, snapshots};
use s3_wire::uri::Query;

use super::Operation;
use crate::error::{Error, ErrorCode, Result};
use crate::protocol::Target;

/// The parts of a request that [`Operation::choose`] uses.
pub(crate) struct Call<'a> {
    pub(crate) method: &'a Method,
    pub(crate) target: &'a Target,
    pub(crate) query: &'a Query,
    /// Whether `x-amz-copy-source` is present.
    pub(crate) copies: bool,
}

/// Query parameters of bucket subresources and operations that this server does not implement.
const BUCKET_UNSUPPORTED: [&str; 3] = ["metadataAnnotationTable", "metadataTable", "session"];

/// The query parameter and the method of each operation on a bucket's metadata configuration.
const METADATA_CONFIGURATION: [(&str, &str, Operation); 5] = [
    ("metadataConfiguration", "POST", Operation::CreateBucketMetadataConfiguration),
    ("metadataConfiguration", "GET", Operation::GetBucketMetadataConfiguration),
    ("metadataConfiguration", "DELETE", Operation::DeleteBucketMetadataConfiguration),
    ("metadataJournalTable", "PUT", Operation::UpdateBucketMetadataJournalTableConfiguration),
    ("metadataInventoryTable", "PUT", Operation::UpdateBucketMetadataInventoryTableConfiguration),
];

/// Query parameters of object operations that this server does not implement.
const OBJECT_UNSUPPORTED: [&str; 1] = ["append"];

/// Query parameters of bucket configurations, with their Get, Put and Delete operations. `None` marks an operation that
/// is not implemented.
const CONFIGURATIONS: [(&str, [Option<Operation>; 3]); 24] = {
    use Operation as O;
    [
        ("abac", [Some(O::GetBucketAbac), Some(O::PutBucketAbac), None]),
        ("accelerate", [Some(O::GetBucketAccelerateConfiguration), Some(O::PutBucketAccelerateConfiguration), None]),
        ("acl", [Some(O::GetBucketAcl), Some(O::PutBucketAcl), None]),
        ("analytics", [Some(O::ListBucketAnalyticsConfigurations), None, None]),
        ("cors", [Some(O::GetBucketCors), Some(O::PutBucketCors), Some(O::DeleteBucketCors)]),
        ("default-storage-class", [Some(O::GetBucketDefaultStorageClass), Some(O::PutBucketDefaultStorageClass), None]),
        ("encryption", [Some(O::GetBucketEncryption), Some(O::PutBucketEncryption), Some(O::DeleteBucketEncryption)]),
        ("intelligent-tiering", [Some(O::ListBucketIntelligentTieringConfigurations), None, None]),
        (
            "inventory",
            [
                Some(O::ListBucketInventoryConfigurations),
                Some(O::PutBucketInventoryConfiguration),
                Some(O::DeleteBucketInventoryConfiguration),
            ],
        ),
        (
            "lifecycle",
            [
                Some(O::GetBucketLifecycleConfiguration),
                Some(O::PutBucketLifecycleConfiguration),
                Some(O::DeleteBucketLifecycle),
            ],
        ),
        ("location", [Some(O::GetBucketLocation), None, None]),
        ("logging", [Some(O::GetBucketLogging), Some(O::PutBucketLogging), None]),
        ("metrics", [Some(O::ListBucketMetricsConfigurations), None, None]),
        (
            "notification",
            [Some(O::GetBucketNotificationConfiguration), Some(O::PutBucketNotificationConfiguration), None],
        ),
        ("object-lock", [Some(O::GetObjectLockConfiguration), Some(O::PutObjectLockConfiguration), None]),
        (
            "ownershipControls",
            [
                Some(O::GetBucketOwnershipControls),
                Some(O::PutBucketOwnershipControls),
                Some(O::DeleteBucketOwnershipControls),
            ],
        ),
        ("policy", [Some(O::GetBucketPolicy), Some(O::PutBucketPolicy), Some(O::DeleteBucketPolicy)]),
        ("policyStatus", [Some(O::GetBucketPolicyStatus), None, None]),
        (
            "publicAccessBlock",
            [Some(O::GetPublicAccessBlock), Some(O::PutPublicAccessBlock), Some(O::DeletePublicAccessBlock)],
        ),
        (
            "replication",
            [Some(O::GetBucketReplication), Some(O::PutBucketReplication), Some(O::DeleteBucketReplication)],
        ),
        ("requestPayment", [Some(O::GetBucketRequestPayment), Some(O::PutBucketRequestPayment), None]),
        ("tagging", [Some(O::GetBucketTagging), Some(O::PutBucketTagging), Some(O::DeleteBucketTagging)]),
        ("versioning", [Some(O::GetBucketVersioning), Some(O::PutBucketVersioning), None]),
        ("website", [Some(O::GetBucketWebsite), Some(O::PutBucketWebsite), Some(O::DeleteBucketWebsite)]),
    ]
};

/// The extensions that address the service.
static SERVICE_EXTENSIONS: [(Route, Operation); 6] = [
    (replication::HELLO, Operation::GreetPeer),
    (replication::ListSites::ROUTE, Operation::ListSites),
    (snapshots::ListKeyUsage::ROUTE, Operation::ListKeyUsage),
    (snapshots::FindImport::ROUTE, Operation::FindImport),
    (replication::ChangeSite::ROUTE, Operation::ChangeSite),
    (replication::CLUSTER, Operation::AskCluster),
];

/// The extensions that address a bucket.
static BUCKET_EXTENSIONS: [(Route, Operation); 17] = [
    (snapshots::ListSnapshots::ROUTE, Operation::ListSnapshots),
    (snapshots::ReadChanges::ROUTE, Operation::ReadChanges),
    (snapshots::Diff::ROUTE, Operation::DiffBucket),
    (snapshots::TakeSnapshot::ROUTE, Operation::CreateSnapshot),
    (snapshots::LockSnapshot::ROUTE, Operation::LockSnapshot),
    (snapshots::ExpireSnapshot::ROUTE, Operation::PutSnapshotExpiry),
    (snapshots::ScheduleSnapshots::ROUTE, Operation::PutSnapshotSchedule),
    (snapshots::Restore::ROUTE, Operation::RestoreBucket),
    (snapshots::Fork::ROUTE, Operation::ForkBucket),
    (snapshots::Merge::ROUTE, Operation::MergeBucket),
    (snapshots::MarkImport::ROUTE, Operation::MarkImport),
    (snapshots::RemoveBucket::ROUTE, Operation::RemoveBucket),
    (replication::GetReplication::ROUTE, Operation::GetReplicationStatus),
    (replication::StartReplication::ROUTE, Operation::ChangeReplication),
    (replication::EXPORT, Operation::ExportBucket),
    (replication::RECEIVE, Operation::ReceiveReplica),
    (replication::VERSION, Operation::ReceiveVersion),
];

impl Operation {
    /// Selects the operation by method, target and query.
    ///
    /// # Errors
    ///
    /// `NotImplemented` for an unsupported S3 operation, `MethodNotAllowed` for one that does not exist in S3 either.
    pub(crate) fn choose(call: &Call<'_>) -> Result<Self> {
        match call.target {
            Target::Service => choose_for_service(call),
            Target::Bucket(_) => choose_for_bucket(call),
            Target::Tags(_) => choose_for_tags(call.method),
            Target::Object { .. } => choose_for_object(call),
        }
    }
}

fn choose_for_service(Call { method, query, .. }: &Call<'_>) -> Result<Operation> {
    match SERVICE_EXTENSIONS.iter().find(|(route, _)| route.matches(method, query)) {
        Some((_, operation)) => Ok(*operation),
        None if *method == Method::GET => Ok(Operation::ListBuckets),
        _ => Err(method_not_allowed(method, "SERVICE")),
    }
}

fn choose_for_tags(method: &Method) -> Result<Operation> {
    match method.as_str() {
        "GET" => Ok(Operation::ListTagsForResource),
        "POST" => Ok(Operation::TagResource),
        "DELETE" => Ok(Operation::UntagResource),
        _ => Err(method_not_allowed(method, "BUCKET")),
    }
}

fn choose_for_bucket(call: &Call<'_>) -> Result<Operation> {
    let Call { method, query, .. } = call;
    let has = |name| query.has(name);
    let unsupported = BUCKET_UNSUPPORTED.iter().any(|name| query.has(name));
    if unsupported {
        return Err(ErrorCode::NotImplemented.into());
    }
    if METADATA_CONFIGURATION.iter().any(|(name, ..)| has(name)) {
        let found = METADATA_CONFIGURATION.iter().find(|(name, verb, _)| has(name) && method.as_str() == *verb);
        return found.map(|(.., operation)| *operation).ok_or_else(|| method_not_allowed(method, "BUCKET"));
    }
    if let Some(name) = query.pairs().iter().find_map(|(name, _)| name.strip_prefix(extension::PREFIX)) {
        let found = BUCKET_EXTENSIONS.iter().find(|(route, _)| route.method == *method && route.name == name);
        return found.map(|(_, operation)| *operation).ok_or_else(|| method_not_allowed(method, "BUCKET"));
    }
    if let Some((_, [read, set, remove])) = CONFIGURATIONS.iter().find(|(name, _)| query.has(name)) {
        let operation = match method.as_str() {
            "GET" if has("inventory") && has("id") => &Some(Operation::GetBucketInventoryConfiguration),
            "GET" => read,
            "PUT" => set,
            "DELETE" => remove,
            _ => return Err(method_not_allowed(method, "BUCKET")),
        };
        return operation.ok_or_else(|| ErrorCode::NotImplemented.into());
    }
    match method.as_str() {
        "GET" if has("events") => Ok(Operation::ListenBucketNotification),
        "GET" if has("uploads") => Ok(Operation::ListMultipartUploads),
        "GET" if has("versions") => Ok(Operation::ListObjectVersions),
        "GET" => match query.get_non_empty("list-type") {
            None | Some("1") => Ok(Operation::ListObjects),
            Some("2") => Ok(Operation::ListObjectsV2),
            Some(other) => Err(Error::invalid_argument("Invalid List Type specified in Request", "list-type", other)),
        },
        "HEAD" => Ok(Operation::HeadBucket),
        "PUT" => Ok(Operation::CreateBucket),
        "DELETE" => Ok(Operation::DeleteBucket),
        "POST" if has("delete") => Ok(Operation::DeleteObjects),
        _ => Err(method_not_allowed(method, "BUCKET")),
    }
}

fn choose_for_object(call: &Call<'_>) -> Result<Operation> {
    let Call { method, query, copies, .. } = call;
    let has = |name| query.has(name);
    let unsupported = OBJECT_UNSUPPORTED.iter().any(|name| query.has(name));
    let part = has("partNumber") && has("uploadId");
    match method.as_str() {
        _ if unsupported => Err(ErrorCode::NotImplemented.into()),
        "PUT" if has("annotation") => Ok(Operation::PutObjectAnnotation),
        "GET" if has("annotation") && has("annotationName") => Ok(Operation::GetObjectAnnotation),
        "GET" if has("annotation") => Ok(Operation::ListObjectAnnotations),
        "DELETE" if has("annotation") => Ok(Operation::DeleteObjectAnnotation),
        _ if has("annotation") => Err(method_not_allowed(method, "OBJECT")),
        "PUT" if has("renameObject") => Ok(Operation::RenameObject),
        _ if has("renameObject") => Err(method_not_allowed(method, "OBJECT")),
        "POST" if has("select") => Ok(Operation::SelectObjectContent),
        _ if has("select") => Err(method_not_allowed(method, "OBJECT")),
        "POST" if has("restore") => Ok(Operation::RestoreObject),
        _ if has("restore") => Err(method_not_allowed(method, "OBJECT")),
        "GET" if has("torrent") => Err(Error::with_message(ErrorCode::NoSuchKey, "Torrents are not supported")),
        "GET" if has("part") && part => Ok(Operation::GetPart),
        "GET" if has("part") => {
            let message = "This operation requires both partNumber and uploadId.";
            Err(Error::with_message(ErrorCode::InvalidArgument, message))
        }
        "GET" if has("uploadId") => Ok(Operation::ListParts),
        "GET" if has("acl") => Ok(Operation::GetObjectAcl),
        "GET" if has("attributes") => Ok(Operation::GetObjectAttributes),
        "GET" if has("tagging") => Ok(Operation::GetObjectTagging),
        "GET" if has("retention") => Ok(Operation::GetObjectRetention),
        "GET" if has("legal-hold") => Ok(Operation::GetObjectLegalHold),
        "GET" => Ok(Operation::GetObject),
        "HEAD" => Ok(Operation::HeadObject),
        "PUT" if part && *copies => Ok(Operation::UploadPartCopy),
        "PUT" if part => Ok(Operation::UploadPart),
        "PUT" if has("uploadId") || has("partNumber") => {
            let message = "This operation requires both partNumber and uploadId.";
            Err(Error::with_message(ErrorCode::InvalidArgument, message))
        }
        "PUT" if has("encryption") => Ok(Operation::UpdateObjectEncryption),
        _ if has("encryption") => Err(method_not_allowed(method, "OBJECT")),
        "PUT" if has("acl") => Ok(Operation::PutObjectAcl),
        "PUT" if has("tagging") => Ok(Operation::PutObjectTagging),
        "PUT" if has("retention") => Ok(Operation::PutObjectRetention),
        "PUT" if has("legal-hold") => Ok(Operation::PutObjectLegalHold),
        "DELETE" if has("tagging") => Ok(Operation::DeleteObjectTagging),
        _ if ["acl", "legal-hold", "retention", "tagging"].iter().any(|name| query.has(name)) => {
            Err(method_not_allowed(method, "OBJECT"))
        }
        "PUT" if *copies => Ok(Operation::CopyObject),
        "PUT" => Ok(Operation::PutObject),
        "DELETE" if has("uploadId") => Ok(Operation::AbortMultipartUpload),
        "DELETE" => Ok(Operation::DeleteObject),
        "POST" if has("uploads") => Ok(Operation::CreateMultipartUpload),
        "POST" if has("uploadId") => Ok(Operation::CompleteMultipartUpload),
        _ => Err(method_not_allowed(method, "OBJECT")),
    }
}

fn method_not_allowed(method: &Method, resource: &'static str) -> Error {
    Error::new(ErrorCode::MethodNotAllowed).detail("Method", method.as_str()).detail("ResourceType", resource)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn choose(method: &str, key: Option<&str>, query: &str, copies: bool) -> Result<Operation, ErrorCode> {
        let bucket = "bucket".to_owned();
        let target = match key {
            Some(key) => Target::Object { bucket, key: key.to_owned() },
            None => Target::Bucket(bucket),
        };
        let method = Method::from_bytes(method.as_bytes()).unwrap();
        let query = Query::parse(query).unwrap();
        Operation::choose(&Call { method: &method, target: &target, query: &query, copies })
            .map_err(|error| error.code())
    }

    #[test]
    fn bucket_operations_are_chosen_by_method_and_query() {
        for (method, query, expected) in [
            ("GET", "", Ok(Operation::ListObjects)),
            ("GET", "list-type=2&prefix=acl", Ok(Operation::ListObjectsV2)),
            ("GET", "list-type=3", Err(ErrorCode::InvalidArgument)),
            ("GET", "location", Ok(Operation::GetBucketLocation)),
            ("GET", "versions&prefix=a", Ok(Operation::ListObjectVersions)),
            ("GET", "policy", Ok(Operation::GetBucketPolicy)),
            ("PUT", "policy", Ok(Operation::PutBucketPolicy)),
            ("DELETE", "policy", Ok(Operation::DeleteBucketPolicy)),
            ("POST", "policy", Err(ErrorCode::MethodNotAllowed)),
            ("DELETE", "acl", Err(ErrorCode::NotImplemented)),
            ("DELETE", "lifecycle", Ok(Operation::DeleteBucketLifecycle)),
            ("DELETE", "replication", Ok(Operation::DeleteBucketReplication)),
            ("PUT", "versioning", Ok(Operation::PutBucketVersioning)),
            ("PUT", "", Ok(Operation::CreateBucket)),
            ("DELETE", "", Ok(Operation::DeleteBucket)),
            ("POST", "delete", Ok(Operation::DeleteObjects)),
            ("POST", "", Err(ErrorCode::MethodNotAllowed)),
            ("PATCH", "", Err(ErrorCode::MethodNotAllowed)),
        ] {
            assert_eq!(choose(method, None, query, false), expected, "{method} ?{query}");
        }
    }

    #[test]
    fn object_operations_are_chosen_by_method_query_and_copy_source() {
        for (method, query, copies, expected) in [
            ("GET", "x-id=GetObject", false, Ok(Operation::GetObject)),
            ("GET", "uploadId=1", false, Ok(Operation::ListParts)),
            ("GET", "uploadId=1&partNumber=1", false, Ok(Operation::ListParts)),
            ("GET", "part&uploadId=1&partNumber=1&x-id=GetPart", false, Ok(Operation::GetPart)),
            ("GET", "part&uploadId=1", false, Err(ErrorCode::InvalidArgument)),
            ("GET", "retention", false, Ok(Operation::GetObjectRetention)),
            ("PUT", "legal-hold", false, Ok(Operation::PutObjectLegalHold)),
            ("DELETE", "legal-hold", false, Err(ErrorCode::MethodNotAllowed)),
            ("GET", "restore", false, Err(ErrorCode::MethodNotAllowed)),
            ("POST", "restore", false, Ok(Operation::RestoreObject)),
            ("PUT", "", false, Ok(Operation::PutObject)),
            ("PUT", "", true, Ok(Operation::CopyObject)),
            ("PUT", "partNumber=1&uploadId=1", false, Ok(Operation::UploadPart)),
            ("PUT", "partNumber=1&uploadId=1", true, Ok(Operation::UploadPartCopy)),
            ("PUT", "partNumber=1", false, Err(ErrorCode::InvalidArgument)),
            ("PUT", "tagging", false, Ok(Operation::PutObjectTagging)),
            ("PUT", "annotation&annotationName=a", false, Ok(Operation::PutObjectAnnotation)),
            ("GET", "annotation&annotationName=a", false, Ok(Operation::GetObjectAnnotation)),
            ("GET", "annotation&annotation-prefix=a", false, Ok(Operation::ListObjectAnnotations)),
            ("DELETE", "annotation", false, Ok(Operation::DeleteObjectAnnotation)),
            ("POST", "annotation", false, Err(ErrorCode::MethodNotAllowed)),
            ("PUT", "renameObject", false, Ok(Operation::RenameObject)),
            ("GET", "renameObject", false, Err(ErrorCode::MethodNotAllowed)),
            ("PUT", "encryption", false, Ok(Operation::UpdateObjectEncryption)),
            ("DELETE", "encryption", false, Err(ErrorCode::MethodNotAllowed)),
            ("DELETE", "tagging", false, Ok(Operation::DeleteObjectTagging)),
            ("POST", "tagging", false, Err(ErrorCode::MethodNotAllowed)),
            ("DELETE", "acl", false, Err(ErrorCode::MethodNotAllowed)),
            ("DELETE", "uploadId=1", false, Ok(Operation::AbortMultipartUpload)),
            ("POST", "uploads", false, Ok(Operation::CreateMultipartUpload)),
            ("POST", "uploadId=1", false, Ok(Operation::CompleteMultipartUpload)),
            ("POST", "select&select-type=2", false, Ok(Operation::SelectObjectContent)),
            ("PUT", "select", false, Err(ErrorCode::MethodNotAllowed)),
            ("POST", "", false, Err(ErrorCode::MethodNotAllowed)),
        ] {
            assert_eq!(choose(method, Some("key"), query, copies), expected, "{method} ?{query}");
        }
    }
}
