//! Finds the admin address from an S3 address, and the root credentials of a server on this machine.
//!
//! Both listeners answer [`listener_probe`] with the cluster's id, and the S3 listener adds the admin port.
//!
//! Invariants: all requests are anonymous, and a response cannot direct the client to another host.

use std::path::PathBuf;
use std::time::Duration;

use admin_wire::cluster::CredentialsFile;
use anyhow::{Context, bail, ensure};
use bytes::Bytes;
use env::Env;
use http::{HeaderMap, Method, Uri};
use s3_client::{Connection, Keep, Keys, Response};
use s3_wire::health::listener_probe;

use crate::arguments::read_text;
use crate::services::{Alias, Services, is_on_this_machine};

/// The response header with the id of the listener's cluster.
pub const CLUSTER_HEADER: &str = "x-stonecrop-cluster";

/// The response header with which the S3 listener reports the admin port, or `off`.
pub const ADMIN_PORT_HEADER: &str = "x-stonecrop-admin-port";

const TIME_LIMIT: Duration = Duration::from_secs(5);

/// Decodes a file of root credentials.
pub(crate) type KeyDecoder = fn(&[u8]) -> Option<Keys>;

/// The kind of listener at an address.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Listener {
    /// An S3 address, with the admin address if that is reachable on the same host.
    S3(Option<String>),
    /// An admin address, an older release, another program, or a server that does not respond.
    Other,
    /// The connection failed.
    Absent,
}

/// Sends anonymous requests with the TLS and proxy settings of the client.
#[derive(Clone, Copy)]
pub(crate) struct Discovery<'a> {
    pub(crate) env: &'a Env,
    pub(crate) services: &'a Services,
}

impl Discovery<'_> {
    /// Identifies the listener at `url`.
    pub(crate) async fn identify(self, url: &str) -> Listener {
        match self.get(url, &listener_probe(), Keep::Nothing).await {
            Ok(Response { headers, .. }) if headers.contains_key(ADMIN_PORT_HEADER) => {
                Listener::S3(self.admin_address(url, &headers).await)
            }
            Err(error) if matches!(error.downcast_ref(), Some(s3_client::Error::Connect { .. })) => Listener::Absent,
            _ => Listener::Other,
        }
    }

    async fn admin_address(self, url: &str, headers: &HeaderMap) -> Option<String> {
        let port: u16 = headers.get(ADMIN_PORT_HEADER)?.to_str().ok()?.parse().ok()?;
        let url: Uri = url.parse().ok()?;
        let admin = format!("{}://{}:{port}", url.scheme_str()?, url.host()?);
        // Behind a tunnel or a port mapping, the reported port can belong to another cluster.
        let there = self.get(&admin, &listener_probe(), Keep::Nothing).await.ok()?.headers;
        let is_same = there.get(CLUSTER_HEADER)? == headers.get(CLUSTER_HEADER)?;
        (is_same && !there.contains_key(ADMIN_PORT_HEADER)).then_some(admin)
    }

    /// Reads the credentials file whose path the server at the admin address `url` reports. The file's permissions
    /// control access.
    pub(crate) async fn root_keys(self, url: &str, decode: KeyDecoder) -> anyhow::Result<Keys> {
        ensure!(is_on_this_machine(url), "stored root credentials are used only for a loopback address");
        let response = self.get(url, CredentialsFile::PATH, Keep::Body).await?;
        let CredentialsFile { file } = serde_json::from_slice(&response.body).context("cannot parse the response")?;
        let path = PathBuf::from(file);
        decode(read_text(self.env.files.as_ref(), &path)?.as_bytes()).with_context(|| format!("{path:?} is corrupt"))
    }

    /// Returns the root credentials of the local server with the S3 address `url`.
    pub(crate) async fn root_keys_of_s3(self, url: &str, decode: KeyDecoder) -> Option<Keys> {
        let Listener::S3(admin) = self.identify(url).await else { return None };
        self.root_keys(&admin?, decode).await.ok()
    }

    async fn get(self, url: &str, path: &str, keep: Keep) -> anyhow::Result<Response> {
        let endpoint = self.services.anonymous_endpoint(&Alias { url: url.to_owned(), ..Alias::default() })?;
        let pending =
            async { Connection::open(self.env, &endpoint).await?.send(Method::GET, path, Bytes::new(), keep).await };
        // A starting server answers the probe at once, but delays other requests.
        let limit = if path == listener_probe() { TIME_LIMIT } else { 6 * TIME_LIMIT };
        tokio::select! {
            response = pending => Ok(response?),
            () = self.env.clock.sleep(limit) => bail!("the node at {url} timed out"),
        }
    }
}
