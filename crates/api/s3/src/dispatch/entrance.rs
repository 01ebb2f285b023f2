//! The steps that requests to the Iceberg catalog share with S3 requests. `iceberg-api` implements the [`Entrance`].

use std::sync::Arc;

use admission::{Arrival, Direction, Ticket};
use axum::body::Body;
use axum::response::Response;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use http::StatusCode;
use http::request::Parts;
use identity::delegation::Delegator;
use identity::{Known, TemporaryCredential};
use s3_wire::uri::Query;
use sha2::{Digest, Sha256};
use store::bucket::Bucket;
use store::events::{Cause, Transfer};
use tables::{Error, Result, Route};

use super::Frontend;
use crate::authenticate::catalog::declared_payload;
pub use crate::authenticate::catalog::sign;
pub use crate::authenticate::{Caller, Keys};
use crate::authenticate::{Payload, Proof, Service, Signature};
pub use crate::authorize::Rights;
use crate::authorize::admit;
use crate::config::Config;
use crate::error::{self as s3, ErrorCode};
use crate::listen::Remote;
pub use crate::protocol::header::single;
use crate::protocol::{Operation, Target, bucket_of_host, is_addressable};
use crate::request::BucketAccess;
use crate::request::body::{BufferedBodies, RequestBody};
use crate::respond::{AccessLog, cors};

/// The maximum size of a request body, in bytes.
const BODY_SIZE_MAX: usize = 16 * 1024 * 1024;

const SERVICES: [Service; 3] = [Service::S3Tables, Service::S3, Service::ExecuteApi];

/// The server of the paths below `/_iceberg/`.
pub trait Entrance: Send + Sync {
    /// Handles a request, and converts every failure into a response. `body` is an error if the head was refused.
    fn respond<'a>(&'a self, exchange: Exchange<'a>, body: Result<Body, s3::Error>) -> BoxFuture<'a, Response>;
}

/// One request to the catalog, with its log record.
pub struct Exchange<'a> {
    /// The request head.
    pub head: &'a Parts,
    /// The client's network identity.
    pub remote: Remote,
    /// The settings of the frontend.
    pub config: &'a Config,
    /// The access keys and tokens.
    pub keys: &'a Keys,
    frontend: &'a Frontend,
    log: &'a mut AccessLog,
}

/// The body of an authenticated request.
pub struct Content(Progress);

enum Progress {
    Pending(Box<RequestBody>),
    Read(Bytes),
}

impl Frontend {
    /// Makes the frontend serve the Iceberg catalog.
    #[must_use]
    pub fn with_entrance(self, entrance: impl Entrance + 'static) -> Self {
        Self { entrance: Some(Box::new(entrance)), ..self }
    }

    /// Returns the entrance if a request addresses the catalog. On the host of a bucket, the same path is a key.
    pub(super) fn entrance_of(&self, head: &Parts) -> Option<&dyn Entrance> {
        let is_call =
            head.uri.path().starts_with("/_iceberg/") && bucket_of_host(head, &self.context.config.domains).is_none();
        self.entrance.as_deref().filter(|_| is_call)
    }
}

impl<'a> Exchange<'a> {
    pub(super) fn new(frontend: &'a Frontend, head: &'a Parts, remote: Remote, log: &'a mut AccessLog) -> Self {
        Self { head, remote, config: &frontend.context.config, keys: &frontend.context.keys, frontend, log }
    }

    /// Responds to a CORS preflight request.
    pub async fn preflight(&self) -> Result<Response> {
        Ok(cors::preflight(&self.frontend.context, self.head, &Target::Service, &self.log.context()).await?)
    }

    /// Records the warehouse that the request names, unless no bucket can have that name.
    pub fn log_warehouse(&mut self, name: &str) {
        if is_addressable(name) {
            self.log.set_warehouse(name);
        }
    }

    /// Records the operation and its sender. Returns the caller for policies and limits.
    pub fn log_operation(&mut self, name: &'static str, delegator: Option<&Delegator>) -> Caller {
        let signature =
            delegator.map(|it| Signature { known: it.found.known.clone(), presigned: false, proof: Proof::Header });
        let caller = Caller::of(signature.as_ref());
        self.log.set_operation(name, &caller);
        caller
    }

    /// Records the error code of a failed request.
    pub fn log_error(&mut self, code: &'static str) {
        self.log.set_error_code(code);
    }

    /// Records the use of an access key without a signature.
    pub fn note_use(&self, known: &Known) {
        self.keys.note_use(known, Service::S3Tables, &self.config.region);
    }

    /// Starts a session for a token of the OpenID Connect provider.
    pub async fn session_of_bearer(&self, token: &str) -> iam_api::Result<TemporaryCredential> {
        self.frontend.iam_api.session_of_bearer(token).await
    }

    /// Verifies the signature. The body is read only if the access key exists and the signature declares no hash.
    pub async fn verify(&self, query: &Query, body: Body) -> Result<(Delegator, Content)> {
        let (head, authenticator) = (self.head, &self.keys.authenticator);
        let anonymous = || Error::Unauthenticated("the request has neither a bearer token nor a signature".to_owned());
        let claim = authenticator.claim(head, query, &SERVICES, None).map_err(refused)?.ok_or_else(anonymous)?;
        let found = self.keys.find(claim.access_key(), claim.token()).await.map_err(refused)?;
        let (hash, content) = match declared_payload(head)? {
            Some((hash, payload)) => (hash, self.pending(body, payload)?),
            None => {
                let bytes = self.unsigned(body)?.read(&self.frontend.unverified_bodies, &found.known.principal).await?;
                let is_small = bytes.len() <= 64 * 1024;
                let hashed = move || (hex::encode(Sha256::digest(&bytes)), Content(Progress::Read(bytes)));
                if is_small { hashed() } else { self.frontend.context.env.blocking(hashed).await }
            }
        };
        authenticator.verify_catalog(&claim, (head, query), &hash, &found.known.credential).map_err(refused)?;
        self.keys.note_use(&found.known, Service::S3Tables, claim.region());
        Ok((Delegator { found, session_token: claim.token().map(str::to_owned) }, content))
    }

    /// Returns the content of a request that no signature covers.
    pub fn unsigned(&self, body: Body) -> Result<Content> {
        self.pending(body, Payload::Unsigned)
    }

    fn pending(&self, body: Body, payload: Payload) -> Result<Content> {
        let body = self.frontend.context.body(body, payload, &self.head.headers, self.log.received())?;
        Ok(Content(Progress::Pending(Box::new(body))))
    }

    /// Reads the body of a sender that is not yet known.
    pub async fn read_anonymous(&self, body: Body, size_max: usize) -> Result<Bytes> {
        let mut body = self.frontend.context.body(body, Payload::Unsigned, &self.head.headers, self.log.received())?;
        Ok(body.read_whole(&self.frontend.unverified_bodies, size_max).await?.into_bytes())
    }

    /// Applies the rate limits to a token request.
    pub async fn admit_login(&self, caller: &Caller) -> Result<()> {
        Ok(admit::call(&self.frontend.context, &self.log.context(), caller, Direction::Read, self.remote).await?)
    }

    /// Applies the limits of the caller's key to the request and its `content`, and waits for the request's turn.
    pub async fn admit(&self, caller: &Caller, direction: Direction, content: &mut Content) -> Result<Arc<Ticket>> {
        let (key, account) = (caller.tenant(), caller.account.display_name());
        let expects_continue = self.head.headers.contains_key(http::header::EXPECT);
        let arrival = Arrival { key, account, direction, expects_continue, connection: self.remote.connection };
        let ticket = admit::enter(&self.frontend.context, &self.log.context(), arrival).await?;
        match &mut content.0 {
            Progress::Pending(body) => body.pace(ticket.clone()),
            // Waiting here would occupy the memory for unverified bodies, which all callers share.
            Progress::Read(bytes) => ticket.owe(bytes.len() as u64),
        }
        Ok(ticket)
    }

    /// Looks up a warehouse in a state at least as new as the log index `seen_at`.
    pub async fn find_warehouse(&self, name: &str, seen_at: Option<u64>) -> Result<BucketAccess> {
        if !is_addressable(name) {
            return Err(Error::NoSuchWarehouse("the warehouse must be the name of a bucket".to_owned()));
        }
        let found = self.frontend.context.bucket_access_since(name, seen_at).await;
        found.inspect(|access| self.log.context().bucket(access)).map_err(|error| match error.code() {
            ErrorCode::NoSuchBucket => Error::NoSuchWarehouse(format!("the bucket {name} does not exist")),
            _ => error.into(),
        })
    }

    /// Runs the checks that apply to a whole warehouse.
    pub fn rights<'b>(&'b self, caller: &'b Caller, access: &'b BucketAccess) -> Result<Rights<'b>> {
        Rights::new(&self.frontend.context, caller, access, (&self.head.headers, self.remote)).map_err(Error::Forbidden)
    }

    /// Returns the verified body. It occupies the caller's share of the memory for bodies until it is dropped.
    pub async fn read(&self, caller: &Caller, content: Content) -> Result<Bytes> {
        content.read(&self.frontend.context.buffered_bodies, &caller.principal).await
    }

    /// Returns the bucket on which `route` acts, with the request's details for event notifications.
    pub async fn bucket_for(&self, route: &Route, access: &BucketAccess) -> Result<Bucket> {
        let mut bucket = access.bucket.clone();
        if route.name() == "CreateNamespace" {
            // A catalog would stop a replication rule that cannot copy it consistently.
            self.frontend.context.check_allows_catalog(&bucket).await?;
        }
        if bucket.has_consumers {
            bucket.cause = Some(Arc::new(Cause { transfer: Transfer::Body, ..self.log.cause(Operation::PutObject) }));
        }
        Ok(bucket)
    }
}

impl Content {
    async fn read(self, memory: &BufferedBodies, sender: &iam::Principal) -> Result<Bytes> {
        match self.0 {
            Progress::Pending(mut body) => {
                body.charge_to(sender);
                Ok(body.read_whole(memory, BODY_SIZE_MAX).await?.into_bytes())
            }
            Progress::Read(bytes) => Ok(bytes),
        }
    }
}

/// Converts a failed authentication.
pub fn refused(error: s3::Error) -> Error {
    if error.code().status().is_server_error() {
        error.into()
    } else {
        Error::Unauthenticated(error.message().to_owned())
    }
}

impl From<s3::Error> for Error {
    /// Converts an error from the steps that are shared with S3 requests. None of them changes the catalog.
    fn from(error: s3::Error) -> Self {
        let message = error.message().to_owned();
        match error.code() {
            ErrorCode::MaxMessageLengthExceeded => Self::Invalid("the request body is too large".to_owned()),
            code if code.status().is_server_error() => Self::Unavailable(message),
            code if code.status() == StatusCode::FORBIDDEN => Self::Forbidden(message),
            _ => Self::Invalid(message),
        }
    }
}
