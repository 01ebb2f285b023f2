//! [`Session`]: a client for the admin address of one node.

use std::time::Duration;

use admin_wire::Refusal;
use admin_wire::refusal::Code;
use anyhow::{Context, bail};
use bytes::Bytes;
use env::Env;
use http::StatusCode;
use s3_client::{Connection, Endpoint, Error};
use serde_json::Value;

use super::request::Request;
use super::{credentials, v1};
use crate::arguments::{AdminArguments, AdminCommand, DiskAction};
use crate::hooks::ServerHooks;
use crate::terminal::plain;

/// The request timeout. Timeouts between nodes are shorter, so a node can still report which peers did not respond.
const TIME_LIMIT: Duration = Duration::from_secs(30);

/// The timeout for requests that scan all manifests, such as removing a disk or changing a storage class.
const SCAN_TIME_LIMIT: Duration = Duration::from_secs(6 * 3600);

/// The error for an S3 address that was given in place of the admin address.
#[derive(Debug, thiserror::Error)]
#[error(
    "{url} is an S3 address, not an admin address: the admin address is http://127.0.0.1:9001 unless it was set with \
     `stonecrop server --admin-address`"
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
    reason: String,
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
    /// The admin URL as the user gave it.
    pub(super) url: String,
    pub(super) endpoint: Endpoint,
    /// The access key and the secret key.
    pub(super) keys: (String, String),
}

impl Session {
    /// Creates a session. Without given credentials, looks up the local root credentials.
    pub(super) async fn open(
        hooks: &'static ServerHooks,
        url: &str,
        arguments: &AdminArguments,
    ) -> anyhow::Result<Self> {
        let keys = match arguments.signing.keys() {
            Some((access_key, secret_key)) => (access_key.to_owned(), secret_key.to_owned()),
            None => {
                let nobody = ("nobody".to_owned(), "nothing".to_owned());
                match credentials::find(&Self::new(hooks, url, arguments, nobody)?).await {
                    Ok(keys) => (keys.access_key, keys.secret_key),
                    Err(error) => credentials::of_server_variables().ok_or(error)?,
                }
            }
        };
        Self::new(hooks, url, arguments, keys)
    }

    fn new(
        hooks: &'static ServerHooks,
        url: &str,
        arguments: &AdminArguments,
        keys: (String, String),
    ) -> anyhow::Result<Self> {
        let endpoint = arguments.signing.endpoint_as(url, &keys.0, &keys.1)?;
        Ok(Self { env: Env::real(), hooks, url: url.to_owned(), endpoint, keys })
    }

    /// Creates a session for another node, with the same credentials.
    pub(super) fn beside(&self, url: &str, arguments: &AdminArguments) -> anyhow::Result<Self> {
        Self::new(self.hooks, url, arguments, self.keys.clone())
    }

    /// Sends the request for `command`. If the server lacks the route, retries in the format of release 0.1.
    pub(super) async fn send_command(&self, command: &AdminCommand) -> anyhow::Result<Value> {
        let pending = async {
            match self.send(Request::of(command)).await {
                Err(Error::Refused { status: StatusCode::NOT_FOUND, body, .. }) if lacks_route(&body) => {
                    self.send(v1::of(command)).await
                }
                result => result,
            }
        };
        let is_removal = matches!(command, AdminCommand::Disk(DiskAction::Remove { .. }));
        self.read(if is_removal { SCAN_TIME_LIMIT } else { TIME_LIMIT }, pending).await
    }

    /// Sends `request` in this release's format, without a fallback.
    pub(super) async fn request(&self, request: Request) -> anyhow::Result<Value> {
        self.read(TIME_LIMIT, self.send(request)).await
    }

    /// Sends a request that scans all manifests, which takes long in a large store.
    pub(super) async fn request_scan(&self, request: Request) -> anyhow::Result<Value> {
        self.read(SCAN_TIME_LIMIT, self.send(request)).await
    }

    /// Awaits the response for up to `limit` and parses it as JSON. Fields unknown to this release are preserved.
    async fn read(
        &self,
        limit: Duration,
        pending: impl Future<Output = s3_client::Result<Bytes>>,
    ) -> anyhow::Result<Value> {
        match self.within(limit, pending).await? {
            Ok(response) => serde_json::from_slice(&response).context("cannot parse the response"),
            Err(Error::Refused { body, .. }) if is_s3(&body) => Err(S3Address { url: self.url.clone() }.into()),
            Err(Error::Refused { status, body, .. }) => {
                let code = serde_json::from_str::<Refusal>(&body).ok().map(|refusal| refusal.code);
                Err(Rejected { status, code, reason: plain(&reason(status, &body)) }.into())
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Awaits `pending` with the default timeout.
    pub(super) async fn in_time<T>(&self, pending: impl Future<Output = T>) -> anyhow::Result<T> {
        self.within(TIME_LIMIT, pending).await
    }

    async fn within<T>(&self, limit: Duration, pending: impl Future<Output = T>) -> anyhow::Result<T> {
        tokio::select! {
            result = pending => Ok(result),
            () = self.env.clock.sleep(limit) => {
                let (node, seconds) = (&self.url, limit.as_secs());
                bail!("the node at {node} timed out after {seconds} seconds: select another node with --endpoint")
            }
        }
    }

    async fn send(&self, request: Request) -> s3_client::Result<Bytes> {
        let mut connection = Connection::open(&self.env, &self.endpoint).await?;
        let Request { method, path, body } = request;
        Ok(connection.send_whole(method, &path, body).await?.body)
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
        Err(_) => {
            let refusal: Option<Value> = serde_json::from_str(body).ok();
            let message = refusal.as_ref().and_then(|refusal| refusal["error"].as_str());
            message.unwrap_or(body.trim()).to_owned()
        }
    }
}
