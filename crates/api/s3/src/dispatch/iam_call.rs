//! The entry point for IAM and STS requests, which are forms sent to `/` and signed for those services. `iam-api`
//! handles them.

use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::response::IntoResponse;
use axum::routing::any;
use http::Method;
use http::header::CONTENT_TYPE;
use http::request::Parts;
use iam_api::{CallError, Parameters, Result};
use identity::Known;
use s3_wire::uri::Query;
use sha2::{Digest, Sha256};

use crate::authenticate::{Caller, Claim, Payload, Service, Signature};
use crate::authorize::admit;
use crate::dispatch::Frontend;
use crate::error::Error;
use crate::listen::{Remote, check_head};
use crate::protocol::{Response, Target, response};
use crate::respond::AccessLog;

/// The maximum size of the form body of an IAM or STS request, in bytes.
const FORM_SIZE_MAX: usize = 256 * 1024;

/// Returns whether a request to the service root is an IAM or STS request.
pub(crate) fn is_call(head: &Parts) -> bool {
    let kind = head.headers.get(CONTENT_TYPE).and_then(|kind| kind.to_str().ok()).unwrap_or_default();
    let is_form = kind.trim_start().to_ascii_lowercase().starts_with("application/x-www-form-urlencoded");
    let names_action = head.uri.query().is_some_and(|query| query.split('&').any(|pair| pair.starts_with("Action=")));
    match head.method {
        Method::POST => is_form || names_action,
        Method::GET => names_action,
        _ => false,
    }
}

/// Returns a router that serves only IAM and STS requests.
pub fn iam_router(frontend: Arc<Frontend>) -> Router {
    let handler = async move |request: http::Request<Body>| {
        let (head, body) = request.into_parts();
        if !is_call(&head) || !matches!(Target::parse(&head, &frontend.context.config.domains), Ok(Target::Service)) {
            return http::StatusCode::NOT_FOUND.into_response();
        }
        frontend.handle(head.extensions.get().copied(), http::Request::from_parts(head, body)).await
    };
    Router::new().route("/", any(handler))
}

impl From<Error> for CallError {
    /// Converts an error from the checks that are shared with S3 requests.
    fn from(error: Error) -> Self {
        error.into_document().into()
    }
}

impl Frontend {
    /// Handles an IAM or STS request. Every failure is converted into an error response of that protocol.
    pub(crate) async fn handle_iam_call(
        &self,
        head: Parts,
        body: Body,
        remote: Remote,
        log: &mut AccessLog,
    ) -> Response {
        let request_id = log.request_id().to_owned();
        match self.perform_call(head, body, remote, log).await {
            Ok(document) => {
                let mut response = response::xml_text(document);
                response::set(response.headers_mut(), CONTENT_TYPE, "text/xml");
                response
            }
            Err(error) => {
                log.set_error_code(error.code());
                let mut response = response::xml_text(error.document(&request_id));
                *response.status_mut() = error.status();
                response
            }
        }
    }

    async fn perform_call(&self, head: Parts, body: Body, remote: Remote, log: &mut AccessLog) -> Result<String> {
        check_head(&head)?;
        let query = Query::parse(head.uri.query().unwrap_or_default())?;
        // Look up the access key first, so that no body is read for an unknown key.
        let claimed = self.claim_call(&head, &query).await?;
        let mut body = self.context.body(body, Payload::Unsigned, &head.headers, log.received())?;
        let body = body.read_whole(&self.context.buffered_bodies, FORM_SIZE_MAX).await?;
        let form = std::str::from_utf8(&body).map_err(|_| CallError::malformed("The form is not UTF-8."))?;
        let form = Query::parse(form)?;
        log.set_form(&form);
        let parameters = Parameters::new(&query, form);
        let body_hash = hex::encode(Sha256::digest(&*body));
        let verify = |claimed| self.verify_call(claimed, &head, &query, &body_hash);
        let signature = claimed.map(verify).transpose()?;
        drop(body);
        let caller = Caller::of(signature.as_ref());
        log.set_operation(iam_api::known_name(parameters.action()?).unwrap_or("UnknownAction"), &caller);
        admit::call(&self.context, &log.context(), &caller, admit::direction_of_action(parameters.action()?), remote)
            .await?;
        // Ignore the TLS client certificate behind a proxy, where it identifies the proxy and not the client.
        let client_certificate = remote.tls.and_then(|_| head.extensions.get().cloned());
        let request = iam_api::Request {
            parameters,
            signer: signature.map(|signature| signature.known),
            headers: head.headers,
            address: remote.address,
            is_secure: remote.is_secure,
            client_certificate,
            request_id: log.request_id().to_owned(),
        };
        self.iam_api.respond(request, log.context().trail()).await
    }

    /// Parses the unverified signature and looks up its access key. Returns `None` for an unsigned request.
    async fn claim_call<'a>(&self, head: &'a Parts, query: &'a Query) -> Result<Option<(Claim<'a>, Arc<Known>)>> {
        let services = [Service::Iam, Service::Sts];
        let Some(claim) = self.context.keys.authenticator.claim(head, query, &services, None)? else { return Ok(None) };
        let known = self.context.keys.look_up(claim.access_key(), claim.token()).await?.known;
        Ok(Some((claim, known)))
    }

    /// Verifies the signature of an IAM or STS request, which also covers the body.
    fn verify_call(
        &self,
        (claim, known): (Claim<'_>, Arc<Known>),
        head: &Parts,
        query: &Query,
        body_hash: &str,
    ) -> Result<Signature> {
        let (service, region) = (claim.service().unwrap_or(Service::Iam), claim.region().to_owned());
        let signature = self.context.keys.authenticator.verify_whole(claim, head, query, body_hash, known.clone())?;
        self.context.keys.note_use(&known, service, &region);
        Ok(signature)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn calls_are_told_from_other_requests() {
        let head = |method: &str, uri: &str, kind: &str| {
            http::Request::builder().method(method).uri(uri).header(CONTENT_TYPE, kind).body(()).unwrap().into_parts().0
        };
        let form = "application/x-www-form-urlencoded; charset=utf-8";
        assert!(is_call(&head("POST", "/", form)));
        assert!(is_call(&head("POST", "/?Action=GetCallerIdentity", "")));
        assert!(is_call(&head("GET", "/?Version=2011-06-15&Action=GetCallerIdentity", "")));
        assert!(!is_call(&head("GET", "/", form)));
        assert!(!is_call(&head("POST", "/", "multipart/form-data; boundary=x")));
        assert!(!is_call(&head("PUT", "/?Action=x", form)));
    }
}
