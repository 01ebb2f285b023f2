//! Remote signing. The signature is one of table credentials, so the S3 request is authorized when it arrives.

use std::collections::BTreeMap;

use env::UnixMillis;
use http::HeaderValue;
use http::header::HOST;
use http::request::Parts;
use identity::TemporaryCredential;
use serde::Deserialize;
use serde_json::{Map, json};
use tables::{Error, Result};

/// The maximum size of a `RemoteSignRequest`, in bytes. Java includes the body of a DeleteObjects.
const REQUEST_SIZE_MAX: usize = 1280 * 1024;

/// The members of a `RemoteSignRequest` that a signature depends on.
#[derive(Deserialize)]
struct SignRequest {
    region: String,
    method: String,
    uri: String,
    headers: BTreeMap<String, Vec<String>>,
    provider: Option<String>,
}

/// Answers a `RemoteSignRequest`. The result has only the new headers, because PyIceberg would repeat the others.
pub(super) fn sign(request: &[u8], credential: &TemporaryCredential, now: UnixMillis) -> Result<Vec<u8>> {
    let invalid = |reason: &str| Error::Invalid(format!("cannot sign the request: {reason}"));
    if REQUEST_SIZE_MAX < request.len() {
        return Err(invalid("it is too large"));
    }
    let request: SignRequest = serde_json::from_slice(request).map_err(|error| invalid(&error.to_string()))?;
    if request.provider.as_deref().is_some_and(|provider| provider != "s3") {
        return Err(invalid("the provider must be s3"));
    }
    let head = request.head().ok_or_else(|| invalid("its method, URL or headers are not valid"))?;
    let added = s3::entrance::sign(head, &request.region, credential, now)?;
    let headers = Map::from_iter(added.into_iter().map(|(name, value)| (name.to_owned(), json!([value]))));
    Ok(json!({ "uri": request.uri, "headers": headers }).to_string().into_bytes())
}

impl SignRequest {
    fn head(&self) -> Option<Parts> {
        let mut builder = http::Request::builder().method(self.method.as_str()).uri(&self.uri);
        for (name, values) in &self.headers {
            builder = values.iter().fold(builder, |builder, value| builder.header(name, value.as_bytes()));
        }
        let (mut head, ()) = builder.body(()).ok()?.into_parts();
        let authority = head.uri.authority()?.as_str();
        let default_port = if head.uri.scheme_str()? == "https" { ":443" } else { ":80" };
        let host = HeaderValue::try_from(authority.strip_suffix(default_port).unwrap_or(authority)).ok()?;
        if !head.headers.contains_key(HOST) {
            head.headers.try_insert(HOST, host).ok()?;
        }
        Some(head)
    }
}
