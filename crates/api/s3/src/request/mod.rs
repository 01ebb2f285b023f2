//! [`Request`]: an authenticated request with its body, which the later steps read and complete.

pub(crate) mod body;
pub(crate) mod context;
mod defaults;

use std::collections::BTreeMap;
use std::sync::Arc;

pub(crate) use bucket_access::{BucketAccess, Settings};
use http::HeaderMap;
use s3_wire::uri::Query;
use store::bucket::Bucket;
use store::multipart::upload::UploadId;
use store::{Body, VersionName};

use crate::authenticate::Caller;
use crate::error::{Error, Result};
use crate::listen::Remote;
use crate::protocol::{Operation, Target};
use body::RequestBody;
pub use context::LoggedObject;
pub(crate) use context::RequestContext;
pub(crate) use defaults::{protection, storage_class};

/// The transport-level context of a request.
#[derive(Clone)]
pub(crate) struct Origin {
    /// The client's network identity.
    pub(crate) remote: Remote,
    /// Whether the host is a Transfer Acceleration endpoint.
    pub(crate) is_accelerated: bool,
    /// The details for the request's log lines.
    pub(crate) context: Arc<RequestContext>,
    /// The log index of a metadata state that was read after the request arrived, if any. Later reads need no newer
    /// state. A speculative attempt accepts any state.
    pub(crate) seen_at: Option<u64>,
}

/// An authenticated or anonymous request, as operations receive it.
pub(crate) struct Request {
    /// The addressed resource.
    pub(crate) target: Target,
    /// The query parameters.
    pub(crate) query: Query,
    /// The request headers.
    pub(crate) headers: HeaderMap,
    /// The request body. It is verified against the signature only once it has been read completely.
    pub(crate) body: RequestBody,
    /// The caller's identity.
    pub(crate) caller: Caller,
    /// The client's network identity.
    pub(crate) remote: Remote,
    /// The requested operation.
    pub(crate) operation: Operation,
    /// The bucket tags that the request sets. Available after the body is read.
    pub(crate) bucket_tags: Option<BTreeMap<String, String>>,
    /// The optional inventory fields that the request configures. Available after the body is read.
    pub(crate) inventory_fields: Vec<bucket_config::inventory::Field>,
    /// Whether the host is a Transfer Acceleration endpoint.
    pub(crate) is_accelerated: bool,
    /// The details for the request's log lines.
    pub(crate) context: Arc<RequestContext>,
    /// The log index of a metadata state that was read after the request arrived, if any. Later reads need no newer
    /// state. A speculative attempt accepts any state.
    pub(crate) seen_at: Option<u64>,
    /// Whether the caller may list the bucket, and so may learn that a key does not exist.
    pub(crate) may_list: bool,
    /// The addressed bucket, which authorization sets.
    pub(crate) access: Option<BucketAccess>,
    /// The table of the request's table credentials. Without it, such credentials are denied everything.
    pub(crate) table: Option<Box<TableAccess>>,
    /// The version that a well-formed `versionId` specifies. Set before the request is authorized.
    pub(crate) named_version: Option<NamedVersion>,
}

/// A version that a client has specified.
#[derive(Clone)]
pub(crate) struct NamedVersion {
    /// The store's own ID; [`VersionName::UNUSED`] for an imported ID that no version has.
    pub(crate) name: VersionName,
    /// The ID that clients and policies see.
    pub(crate) public_id: String,
}

/// The table that the credentials of a request belong to, as of the start of the request.
pub(crate) struct TableAccess {
    /// The bucket that has the files. For a replica, this is the snapshot of its last complete round.
    pub(crate) access: BucketAccess,
    /// The bucket names that stand for it: the one in the table's paths, and that of the warehouse.
    pub(crate) names: [String; 2],
    /// The key prefix of the table's files.
    pub(crate) folder: String,
    /// The decision on `s3tables:GetTableData`, with the reason for a denial.
    pub(crate) reading: Result<(), String>,
    /// The decision on `s3tables:PutTableData`, with the reason for a denial.
    pub(crate) writing: Result<(), String>,
}

impl Request {
    /// Creates a request without query parameters or headers.
    pub(crate) fn new(
        operation: Operation,
        target: Target,
        mut body: RequestBody,
        caller: Caller,
        origin: Origin,
    ) -> Self {
        body.charge_to(&caller.principal);
        let Origin { remote, is_accelerated, context, seen_at } = origin;
        let (query, headers) = (Query::default(), HeaderMap::new());
        let (bucket_tags, may_list, access) = (None, false, None);
        Self {
            target,
            query,
            headers,
            body,
            caller,
            remote,
            operation,
            bucket_tags,
            inventory_fields: Vec::new(),
            is_accelerated,
            context,
            seen_at,
            may_list,
            access,
            table: None,
            named_version: None,
        }
    }

    /// Returns the transport-level context, for a further request that this one causes.
    pub(crate) fn origin(&self) -> Origin {
        let Self { remote, is_accelerated, seen_at, .. } = *self;
        Origin { remote, is_accelerated, context: self.context.clone(), seen_at }
    }

    /// Returns the name of the addressed bucket.
    ///
    /// # Panics
    ///
    /// Panics for a service-level request. Such requests are never routed to operations that call this.
    pub(crate) fn bucket(&self) -> &str {
        self.target.bucket().expect("operations on buckets and objects have a bucket")
    }

    /// Returns the addressed bucket with its settings.
    ///
    /// # Panics
    ///
    /// Panics for a service-level request or a CreateBucket. Those operations do not call this.
    pub(crate) fn access(&self) -> &BucketAccess {
        self.access.as_ref().expect("requests are authorized before they run")
    }

    /// Returns the record of the authorized bucket, on which the operation must act. Panics like [`Request::access`].
    pub(crate) fn found(&self) -> &Bucket {
        &self.access().bucket
    }

    /// Returns the settings of the addressed bucket. Panics like [`Request::access`].
    pub(crate) fn settings(&self) -> &Settings {
        &self.access().settings
    }

    /// Returns the addressed key.
    ///
    /// # Panics
    ///
    /// Panics for a bucket-level request. Such requests are never routed to operations that call this.
    pub(crate) fn key(&self) -> &str {
        self.target.key().expect("operations on objects have a key")
    }

    /// Converts the request into a body for the store.
    pub(crate) fn into_body(self) -> Box<dyn Body> {
        Box::new(self.body)
    }

    /// Returns the version that `versionId` specifies. `None` means the current version.
    ///
    /// # Errors
    ///
    /// `InvalidArgument` for a malformed version ID.
    pub(crate) fn version(&self) -> Result<Option<VersionName>> {
        match &self.named_version {
            Some(named) => Ok(Some(named.name)),
            None => self.query.get("versionId").map(parse_version).transpose(),
        }
    }

    /// Parses a numeric query parameter. Returns `max` if it is missing or larger than `max`.
    ///
    /// # Errors
    ///
    /// `InvalidArgument` for a value that is not a number, is negative, or is 2^31 or more, as on AWS.
    pub(crate) fn limit(&self, name: &'static str, max: u16) -> Result<u16> {
        Ok(s3_wire::uri::read_limit(name, self.query.get(name).unwrap_or_default(), max)?)
    }

    /// Parses a part number marker, after which a listing starts. Returns 0 if it is missing.
    ///
    /// # Errors
    ///
    /// `InvalidArgument` for a value that is not a number or is negative.
    pub(crate) fn marker(&self, name: &'static str) -> Result<u16> {
        if self.query.get_non_empty(name).is_none() {
            return Ok(0);
        }
        self.limit(name, u16::MAX)
    }

    /// Returns a required query parameter.
    ///
    /// # Errors
    ///
    /// `InvalidArgument`.
    pub(crate) fn required(&self, name: &'static str) -> Result<&str> {
        self.query
            .get_non_empty(name)
            .ok_or_else(|| Error::invalid_argument(format!("The parameter {name} is missing"), name, ""))
    }

    /// Returns whether listed keys must be percent-encoded.
    ///
    /// # Errors
    ///
    /// `InvalidArgument` for an encoding type other than `url`.
    pub(crate) fn encodes_keys(&self) -> Result<bool> {
        match self.query.get_non_empty("encoding-type") {
            None => Ok(false),
            Some("url") => Ok(true),
            Some(other) => {
                Err(Error::invalid_argument("Invalid Encoding Method specified in Request", "encoding-type", other))
            }
        }
    }
}

/// Parses a version ID that this store has issued.
///
/// # Errors
///
/// `InvalidArgument` if it is malformed.
pub(crate) fn parse_version(text: &str) -> Result<VersionName> {
    let message =
        if text.is_empty() { "Version id cannot be the empty string" } else { "Invalid version id specified" };
    VersionName::parse(text).ok_or_else(|| Error::invalid_argument(message, "versionId", text))
}

/// Returns the ID of the upload that the request addresses.
pub(crate) fn upload_id(request: &Request) -> UploadId {
    UploadId { key: request.key().to_owned(), token: request.query.get("uploadId").unwrap_or_default().to_owned() }
}
