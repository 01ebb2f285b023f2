//! Step 1: receives a request from `http-server`, checks its head, and identifies the request and its client.

mod hold;

use std::sync::atomic::{AtomicU64, Ordering};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use env::Env;
use http::header::HOST;
use http::request::Parts;
pub(crate) use http_server::{Peer, Remote, TlsSession};

use crate::config::Config;
use crate::error::{Error, ErrorCode, Result};
pub use hold::hold;

/// The maximum total size of the headers and the request target. The connection has a larger limit, so that a client
/// that exceeds this one gets an S3 error.
const HEADER_SECTION_SIZE_MAX: usize = 16 * 1024;

/// Checks the size of the request head, and rejects multiple `Host` headers.
pub(crate) fn check_head(head: &Parts) -> Result<()> {
    let headers: usize = head.headers.iter().map(|(name, value)| name.as_str().len() + value.len() + 4).sum();
    let target = head.uri.path_and_query().map_or(0, |target| target.as_str().len());
    if HEADER_SECTION_SIZE_MAX < headers + target {
        return Err(Error::new(ErrorCode::RequestHeaderSectionTooLarge)
            .detail("MaxSizeAllowed", HEADER_SECTION_SIZE_MAX.to_string()));
    }
    if head.headers.get_all(HOST).iter().nth(1).is_some() {
        return Err(Error::invalid_argument("Only one Host header is allowed", "Host", ""));
    }
    Ok(())
}

/// Returns the client behind `peer`, as [`Remote::find`] does for the trusted proxies.
pub(crate) fn find_remote(peer: Option<Peer>, head: &mut Parts, config: &Config) -> Result<Remote> {
    Ok(Remote::find(peer, head, |address| config.trusted_proxies.iter().any(|network| network.contains(address)))?)
}

/// Generates request IDs without a system call for each. They do not reveal the number of other clients' requests.
pub(crate) struct RequestIds {
    key: [u8; 32],
    count: AtomicU64,
}

impl RequestIds {
    pub(crate) fn new(env: &Env) -> Self {
        let mut key = [0; 32];
        env.entropy.fill(&mut key);
        Self { key, count: AtomicU64::new(0) }
    }

    /// Returns 16 hexadecimal digits, as on AWS.
    pub(crate) fn next(&self) -> String {
        let hash = blake3::keyed_hash(&self.key, &self.count.fetch_add(1, Ordering::Relaxed).to_le_bytes());
        format!("{:016X}", u64::from_le_bytes(std::array::from_fn(|index| hash.as_bytes()[index])))
    }
}

/// Generates a single request ID.
pub(crate) fn new_request_id(env: &Env) -> String {
    RequestIds::new(env).next()
}

/// Generates a server ID for `x-amz-id-2`.
pub(crate) fn new_host_id(env: &Env) -> String {
    let mut bytes = [0; 24];
    env.entropy.fill(&mut bytes);
    STANDARD.encode(bytes)
}
