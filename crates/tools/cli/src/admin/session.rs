//! [`Session`]: a client for the admin address of one node.

use std::time::Duration;

use admin_wire::refusal::Code;
use admin_wire::{Refusal, Request};
use anyhow::Context;
use bytes::Bytes;
use env::Env;
use http::StatusCode;
use s3_client::{Connection, Endpoint, Error};
use s3_wire::Reason;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::routing::request_of;
use super::{connection, text};
use crate::arguments::{AdminArguments, AdminCommand, DiskAction};
use crate::discovery::Discovery;
use crate::hooks::ServerHooks;
use crate::services::Alias;
use crate::terminal::plain;

/// The request timeout. Timeouts between nodes are shorter, so a node can still report which peers did not respond.
const TIME_LIMIT: Duration = Duration::from_secs(30);

/// The timeout for requests that scan all manifests, such as removing a disk or changing a storage class.
const SCAN_TIME_LIMIT: Duration = Duration::from_secs(6 * 3600);

/// The error for an S3 address that was given in place of the admin address.
#[derive(Debug, thiserror::Error)]
#[error(
    "{url} is an S3 address, and its admin address was not found: pass that with --endpoint. It is \
     http://127.0.0.1:9001 on the server's machine, unless it was set with `stonecrop server --admin-address`"
)]
pub(super) struct S3Address {
    url: String,
}

/// The error for a request that the server has answered with an error status.
#[derive(Debug, thiserror::Error)]
#[error("{reason} ({status})")]
pub(super) struct Rejected {
    pub(super) status: StatusCode,
    /// The error code. Release 0.1 and proxies send none.
    pub(super) code: Option<Code>,
    pub(super) reason: String,
}

impl Rejected {
    pub(super) fn is_denied(&self) -> bool {
        self.status == StatusCode::FORBIDDEN
    }
}

/// The endpoint and credentials for admin requests.
pub(super) struct Session {
    pub(super) env: Env,
    pub(super) hooks: &'static ServerHooks,
    /// The admin URL.
    pub(super) url: String,
    pub(super) endpoint: Endpoint,
    /// The region and the credentials.
    pub(super) signer: Alias,
}

impl Session {
    /// Creates a session for the server that the flags and the environment select.
    pub(super) async fn open(hooks: &'static ServerHooks, arguments: &AdminArguments) -> anyhow::Result<Self> {
        let env = Env::real();
        let services = connection::services(hooks, &env, &arguments.connection);
        let signer = connection::resolve(hooks, Discovery { env: &env, services: &services }, arguments).await?;
        Ok(Self { env, hooks, url: signer.url.clone(), endpoint: services.endpoint(&signer)?, signer })
    }

    /// Creates a session for another node, with the same credentials.
    pub(super) fn beside(&self, url: &str, arguments: &AdminArguments) -> anyhow::Result<Self> {
        let Self { env, hooks, signer, .. } = self;
        let endpoint = connection::services(hooks, env, &arguments.connection).endpoint_at(url, signer)?;
        Ok(Self { env: env.clone(), hooks, url: url.to_owned(), endpoint, signer: signer.clone() })
    }

    /// Sends the request for `command`. If the server lacks the route, retries in the format of release 0.1.
    pub(super) async fn send_command(&self, command: &AdminCommand) -> anyhow::Result<Value> {
        let pending = async {
            let request = request_of(command);
            let result = self.send(&request).await;
            match (&result, request.in_version_1()) {
                (Err(Error::Refused { status: StatusCode::NOT_FOUND, body, .. }), Some(older)) if lacks_route(body) => {
                    self.send(&older).await
                }
                _ => result,
            }
        };
        let may_scan = super::drain::is_drain(command)
            || matches!(
                command,
                AdminCommand::Disk(DiskAction::Remove { .. } | DiskAction::Offline { .. })
                    | AdminCommand::SafeToStop { .. }
            );
        self.read(if may_scan { SCAN_TIME_LIMIT } else { TIME_LIMIT }, pending).await
    }

    /// Sends `request` in this release's format, without a fallback.
    pub(super) async fn request<T>(&self, request: Request<T>) -> anyhow::Result<Value> {
        self.read(TIME_LIMIT, self.send(&request)).await
    }

    /// Like [`Session::request`], but returns the typed response.
    pub(super) async fn fetch<T: DeserializeOwned>(&self, request: Request<T>) -> anyhow::Result<T> {
        text::read(&self.request(request).await?)
    }

    /// Sends a request that scans all manifests, which takes long in a large store.
    pub(super) async fn request_scan<T>(&self, request: Request<T>) -> anyhow::Result<Value> {
        self.read(SCAN_TIME_LIMIT, self.send(&request)).await
    }

    /// Awaits the response for up to `limit` and parses it as JSON. Fields unknown to this release are preserved.
    async fn read(
        &self,
        limit: Duration,
        pending: impl Future<Output = s3_client::Result<Bytes>>,
    ) -> anyhow::Result<Value> {
        let response = self.within(limit, pending).await?.map_err(|error| failure(&self.url, error))?;
        serde_json::from_slice(&response).context("cannot parse the response")
    }

    /// Awaits `pending` with the default timeout.
    pub(super) async fn in_time<T>(&self, pending: impl Future<Output = T>) -> anyhow::Result<T> {
        self.within(TIME_LIMIT, pending).await
    }

    async fn within<T>(&self, limit: Duration, pending: impl Future<Output = T>) -> anyhow::Result<T> {
        env::timeout(&*self.env.clock, limit, pending).await.with_context(|| {
            let (node, seconds) = (&self.url, limit.as_secs());
            format!("the node at {node} timed out after {seconds} seconds: select another node with --endpoint")
        })
    }

    async fn send<T>(&self, request: &Request<T>) -> s3_client::Result<Bytes> {
        let mut connection = Connection::open(&self.env, &self.endpoint).await?;
        let method = request.method.parse().map_err(http::Error::from)?;
        Ok(connection.send_whole(method, &request.path, request.body.clone().into()).await?.body)
    }
}

/// Converts the error of a request to the admin address `url`.
pub(super) fn failure(url: &str, error: Error) -> anyhow::Error {
    match error {
        // Both listeners refuse plain HTTP with an S3 error.
        error if error.has_reason(Reason::HttpsRequired) => {
            anyhow::anyhow!(
                "the server at {url} accepts only HTTPS: use a URL that starts with https://, in --endpoint or STONECROP_ADMIN_URL"
            )
        }
        Error::Refused { body, .. } if is_s3(&body) => S3Address { url: url.to_owned() }.into(),
        Error::Refused { status, body, .. } => {
            let code = serde_json::from_str::<Refusal>(&body).ok().map(|refusal| refusal.code);
            Rejected { status, code, reason: plain(&reason(status, &body)) }.into()
        }
        error => error.into(),
    }
}

/// Returns whether a 404 body reports a missing route rather than a missing resource. Release 0.1 gives no error code.
fn lacks_route(body: &str) -> bool {
    !is_s3(body) && serde_json::from_str::<Refusal>(body).map_or(true, |refusal| refusal.code == Code::NoSuchRoute)
}

/// Returns whether an error body is an S3 error, which is XML.
fn is_s3(body: &str) -> bool {
    body.contains("<Error>")
}

/// Extracts the message from an error response of any release. A 403 starts with its code, which scripts rely on.
fn reason(status: StatusCode, body: &str) -> String {
    match serde_json::from_str(body) {
        Ok(Refusal { code: Code::Other(code), message }) if code == "AccessDenied" => format!("{code}: {message}"),
        Ok(Refusal { code: Code::Other(code), .. }) if status == StatusCode::FORBIDDEN => code,
        Ok(Refusal { message, .. }) => message,
        Err(_) if body.trim().is_empty() && status == StatusCode::NOT_FOUND => {
            "the server has no such command".to_owned()
        }
        Err(_) if body.trim().is_empty() => format!("the server responded with {status}"),
        Err(_) => {
            let refusal: Option<Value> = serde_json::from_str(body).ok();
            let message = refusal.as_ref().and_then(|refusal| refusal["error"].as_str());
            message.unwrap_or(body.trim()).to_owned()
        }
    }
}
