//! [`Local`]: what is told on this machine itself, without a signature.

use std::net::IpAddr;
use std::path::PathBuf;

use admin_wire::cluster::CredentialsFile;
use admin_wire::refusal::Code;
use axum::extract::{Request, State};
use axum::routing::get;
use axum::{Json, Router};
use http::header::{FORWARDED, HOST, VIA};
use http::{Extensions, HeaderMap, StatusCode};

use crate::api::Answer;
use crate::refused::Refused;

/// Finds in a request who has sent it.
pub type PeerAddress = fn(&Extensions) -> Option<IpAddr>;

/// How requests of this machine are known, and what they are told.
#[derive(Clone)]
pub struct Local {
    /// Who asks.
    pub peer: PeerAddress,
    /// The file that has the root credentials, if there is one.
    pub credentials: Option<PathBuf>,
}

impl Local {
    /// Whether a request is from this machine itself: a proxy here passes on those of others, and a page in a browser
    /// here may have its own name lead to this machine.
    pub(crate) fn is_local(&self, headers: &HeaderMap, extensions: &Extensions) -> bool {
        (self.peer)(extensions).is_some_and(|peer| is_local(peer, headers))
    }
}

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

/// `/-/credentials-file` says where the root credentials are kept, to this machine only: who may read the file may use
/// them.
pub(crate) fn local_routes(local: Local) -> Router {
    Router::new().route("/-/credentials-file", get(credentials_file)).with_state(local)
}

async fn credentials_file(State(local): State<Local>, request: Request) -> Answer<CredentialsFile> {
    let refused = |message| Err(Refused::new(StatusCode::NOT_FOUND, Code::NoSuchRoute, message));
    if !local.is_local(request.headers(), request.extensions()) {
        return refused("the server tells only its own machine where it keeps the root credentials");
    }
    match local.credentials {
        Some(file) => Ok(Json(CredentialsFile { file: file.to_string_lossy().into_owned() })),
        None => refused("the root credentials are in no file that the server keeps, but in its settings"),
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
        assert!(!asked("127.0.0.1", "evil.example.com", None), "a page in a browser");
        assert!(!asked("127.0.0.1", "127.0.0.1:9001", Some("x-forwarded-for")), "a proxy");
        assert!(!asked("127.0.0.1", "127.0.0.1:9001", Some("forwarded")), "a proxy");
    }
}
