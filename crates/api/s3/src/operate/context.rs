//! [`Context`] and [`Permitted`]: the state that handlers use before and after the authorization of their request.

use std::ops::Deref;
use std::sync::Arc;

use admission::Shares;
use axum::body::Body;
use env::Env;
use http::HeaderMap;
use http::header::TRANSFER_ENCODING;
use iam::{Account, Permit};
use identity::Directory;
use replication::Sites;
use store::Store;

use super::minio::snowball::Archives;
use super::queries::Queries;
use crate::authenticate::Payload;
use crate::authorize::{Authorizer, Backend};
use crate::config::Config;
use crate::error::{Error, ErrorCode, Result};
use crate::protocol::header::{checksum, content_length};
use crate::request::body::{BodyFraming, BufferedBodies, Received, RequestBody};

/// The [`Authorizer`], and the resources that all handlers of a node share.
pub(crate) struct Context {
    authorizer: Authorizer,
    /// The memory budget for buffered bodies.
    pub(crate) buffered_bodies: BufferedBodies,
    pub(super) queries: Queries,
    pub(super) archives: Archives,
    /// One permit for each client that may listen to a bucket. Half of the connections remain for other requests.
    pub(super) listeners: Shares,
    /// Serializes read-modify-write updates of bucket tags on this node.
    pub(super) tag_changes: tokio::sync::Mutex<()>,
}

/// The context with the backend, as an authorized request sees it.
pub(crate) struct Permitted<'a> {
    context: &'a Context,
    pub(super) store: &'a Store,
    pub(super) directory: &'a Directory,
    pub(super) sites: &'a Arc<Sites>,
    #[cfg(feature = "tables")]
    pub(super) catalog: &'a tables::Catalog,
}

impl Context {
    pub(crate) fn new(env: Env, backend: Backend, config: Config) -> Self {
        let (limits, memory) = (&config.limits, &backend.working_memory);
        Self {
            buffered_bodies: BufferedBodies::new(limits.xml_bytes_max, limits.http.body_timeout, env.clock.clone())
                .within(memory.clone()),
            queries: Queries::new(limits, memory.clone()),
            archives: Archives::new(limits, memory.clone(), env.clock.clone()),
            listeners: Shares::new(limits.http.connections_max.div_ceil(2)),
            tag_changes: tokio::sync::Mutex::default(),
            authorizer: Authorizer::new(env, backend, config),
        }
    }

    /// Opens the backend to an authorized request.
    pub(crate) fn permitted(&self, permit: &Permit) -> Permitted<'_> {
        let backend = self.authorizer.open(permit);
        Permitted {
            context: self,
            store: &backend.store,
            directory: &backend.directory,
            sites: &backend.sites,
            #[cfg(feature = "tables")]
            catalog: &backend.catalog,
        }
    }

    /// Wraps the body of a request for decoding and verification. `received` counts its bytes.
    ///
    /// # Errors
    ///
    /// Fails if the headers that describe the body are invalid.
    pub(crate) fn body(
        &self,
        body: Body,
        payload: Payload,
        headers: &HeaderMap,
        received: Arc<Received>,
    ) -> Result<RequestBody> {
        let chunked = headers.contains_key(TRANSFER_ENCODING);
        let content_length = if chunked { None } else { Some(content_length(headers)?.unwrap_or(0)) };
        let checksum_trailer = checksum::announced_trailer(headers)?;
        let trailers_allowed = matches!(payload, Payload::Chunked { trailers: true, .. });
        if checksum_trailer.is_some() && !trailers_allowed {
            let message = "x-amz-trailer requires an x-amz-content-sha256 that ends in -TRAILER";
            return Err(Error::with_message(ErrorCode::InvalidRequest, message));
        }
        let framing =
            BodyFraming { payload, content_length, checksum_trailer, timeout: self.config.limits.http.body_timeout };
        Ok(RequestBody::new(body, framing, self.env.clock.clone(), received))
    }
}

impl Permitted<'_> {
    /// Returns the account with this canonical ID, if it exists.
    ///
    /// # Errors
    ///
    /// `ServiceUnavailable` if the metadata is unavailable.
    pub(crate) async fn known_account(&self, canonical_id: &str) -> Result<Option<Account>> {
        let root = self.directory.root();
        let root = &root.credential.account;
        if root.canonical_id() == canonical_id {
            return Ok(Some(root.clone()));
        }
        Ok(self.directory.accounts().find(canonical_id).await?)
    }

    /// Returns the account with this canonical ID, or a nameless placeholder if it does not exist.
    ///
    /// # Errors
    ///
    /// `ServiceUnavailable` if the metadata is unavailable.
    pub(crate) async fn account(&self, canonical_id: &str) -> Result<Account> {
        let known = self.known_account(canonical_id).await?;
        Ok(known.unwrap_or_else(|| Account::nameless(canonical_id)))
    }
}

impl Deref for Context {
    type Target = Authorizer;

    fn deref(&self) -> &Authorizer {
        &self.authorizer
    }
}

impl Deref for Permitted<'_> {
    type Target = Context;

    fn deref(&self) -> &Context {
        self.context
    }
}
