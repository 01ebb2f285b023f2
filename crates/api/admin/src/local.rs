//! [`Local`]: information that is served to the local machine without a signature.

use std::net::IpAddr;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;

use admin_wire::cluster::CredentialsFile;
use admin_wire::refusal::Code;
use axum::extract::{Request, State};
use axum::routing::get;
use axum::{Json, Router};
use http::header::{FORWARDED, HOST, VIA};
use http::{Extensions, HeaderMap, StatusCode};

use crate::api::ApiResult;
use crate::refused::Refused;

/// Extracts the client's address from a request.
pub type PeerAddress = fn(&Extensions) -> Option<IpAddr>;

type PendingPath = Pin<Box<dyn Future<Output = Option<PathBuf>> + Send>>;

/// The settings for recognizing and serving requests from the local machine.
#[derive(Clone)]
pub struct Local {
    /// Extracts the client's address.
    pub peer: PeerAddress,
    /// Finds a file that contains the root credentials. The result changes when disks are replaced.
    pub credentials: Arc<dyn Fn() -> PendingPath + Send + Sync>,
}

/// Returns whether a request appears to originate on this machine. A proxy that adds no header passes the test, so the
/// result must guard nothing but the path of a file.
fn is_local(peer: IpAddr, headers: &HeaderMap) -> bool {
    let is_passed_on = headers.keys().any(|name| name.as_str().starts_with("x-forwarded-") || name == "x-real-ip");
    let host = headers.get(HOST).and_then(|host| host.to_str().ok()).unwrap_or_default();
    let name = match host.strip_prefix('[') {
        Some(rest) => rest.split(']').next(),
        None => host.split(':').next(),
    };
    let name = name.unwrap_or_default();
    let is_own_name = name == "localhost" || name.parse::<IpAddr>().is_ok_and(|address| address.is_loopback());
    peer.to_canonical().is_loopback()
        && is_own_name
        && !is_passed_on
        && !headers.contains_key(FORWARDED)
        && !headers.contains_key(VIA)
}

/// Returns the route `/-/credentials-file`, which reports the path of the root credentials to local clients only. The
/// file's permissions control who can use the credentials.
pub(crate) fn local_routes(local: Local) -> Router {
    Router::new().route(CredentialsFile::PATH, get(credentials_file)).with_state(local)
}

async fn credentials_file(State(local): State<Local>, request: Request) -> ApiResult<CredentialsFile> {
    let refused = |message| Err(Refused::new(StatusCode::NOT_FOUND, Code::NoSuchRoute, message));
    if !(local.peer)(request.extensions()).is_some_and(|peer| is_local(peer, request.headers())) {
        return refused("the server reports the location of the root credentials only to local clients");
    }
    match (local.credentials)().await {
        Some(file) => Ok(Json(CredentialsFile { file: file.to_string_lossy().into_owned() })),
        None => refused("the root credentials come from the server's configuration, not from a credentials file"),
    }
}

#[cfg(test)]
mod tests {
    use http::HeaderValue;

    use super::*;

    #[test]
    fn only_this_machine_itself_is_local() {
        let asked = |peer: &str, host: &str, more: Option<&'static str>| {
            let mut headers = HeaderMap::new();
            headers.insert(HOST, HeaderValue::from_str(host).unwrap());
            if let Some(name) = more {
                headers.insert(name, HeaderValue::from_static("10.0.0.1"));
            }
            is_local(peer.parse().unwrap(), &headers)
        };
        assert!(asked("127.0.0.1", "127.0.0.1:9001", None));
        assert!(asked("::1", "[::1]:9001", None));
        assert!(asked("::ffff:127.0.0.1", "localhost", None));
        assert!(!asked("10.0.0.1", "127.0.0.1:9001", None));
        assert!(!asked("127.0.0.1", "evil.example.com", None), "DNS rebinding from a browser");
        assert!(!asked("127.0.0.1", "127.0.0.1:9001", Some("x-forwarded-for")), "a proxy");
        assert!(!asked("127.0.0.1", "127.0.0.1:9001", Some("forwarded")), "a proxy");
    }
}
