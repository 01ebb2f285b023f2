//! Static website hosting: anonymous `GET http://BUCKET.WEBSITE-DOMAIN/PATH` requests, with errors as HTML pages (S3
//! user guide, "Hosting a static website using Amazon S3").

mod page;

use std::sync::Arc;

use axum::body::Body;
use bucket_config::{Pages, RedirectTarget, Website};
use http::header::{HOST, LOCATION};
use http::request::Parts;
use http::{HeaderMap, HeaderValue, Method, StatusCode};
use s3_wire::uri;

use crate::authenticate::{Caller, Payload};
use crate::dispatch::Frontend;
use crate::error::{Error, ErrorCode, Result};
use crate::listen::{Remote, check_head};
use crate::protocol::header::metadata::REDIRECT_LOCATION;
use crate::protocol::{Operation, Response, Target, check_key, response};
use crate::request::{Origin, Request};
use crate::respond::AccessLog;
use page::ErrorPage;

/// A website request.
struct PageRequest<'a> {
    bucket: &'a str,
    head: &'a Parts,
    origin: Origin,
}

impl PageRequest<'_> {
    /// Returns the requested resource, before redirects and index documents are applied.
    fn target(&self) -> Target {
        let path = self.head.uri.path();
        let key = uri::decode(path.strip_prefix('/').unwrap_or(path)).unwrap_or_default();
        let bucket = self.bucket.to_owned();
        if key.is_empty() { Target::Bucket(bucket) } else { Target::Object { bucket, key } }
    }
}

/// The error of a website request, and the error of fetching the custom error document if that also failed.
struct Failed {
    error: Error,
    error_page: Option<Error>,
}

impl From<Error> for Failed {
    fn from(error: Error) -> Self {
        Self { error, error_page: None }
    }
}

impl Frontend {
    /// Handles a request to the website of `bucket`. Every failure is converted into an error page.
    pub(crate) async fn serve_website(
        &self,
        bucket: &str,
        head: &Parts,
        remote: Remote,
        request_id: &str,
        log: &mut AccessLog,
    ) -> Response {
        let origin = Origin { remote, is_accelerated: false, context: log.context(), seen_at: None };
        let mut page_request = PageRequest { bucket, head, origin };
        log.set_website(page_request.target());
        match self.find_page(&mut page_request).await {
            Ok(page) => page,
            Err(Failed { error, error_page }) => {
                log.set_error(&error);
                let ids = [("RequestId", request_id), ("HostId", self.host_id.as_str())];
                ErrorPage { error: &error, nested: error_page.as_ref(), ids }.respond(&head.method)
            }
        }
    }

    async fn find_page(&self, page_request: &mut PageRequest<'_>) -> Result<Response, Failed> {
        check_head(page_request.head)?;
        let method = &page_request.head.method;
        if *method != Method::GET && *method != Method::HEAD {
            let refused = Error::new(ErrorCode::MethodNotAllowed).detail("Method", method.as_str());
            return Err(refused.detail("ResourceType", "OBJECT").header(http::header::ALLOW, "HEAD, GET").into());
        }
        let access = self.context.bucket_access(page_request.bucket).await?;
        page_request.origin.context.bucket(&access);
        page_request.origin.seen_at = Some(access.bucket.found_at);
        let missing = || Error::new(ErrorCode::NoSuchWebsiteConfiguration).detail("BucketName", page_request.bucket);
        let website = access.settings.website.as_ref().ok_or_else(missing)?;
        let path = page_request.head.uri.path();
        let key = uri::decode(path.strip_prefix('/').unwrap_or(path)).map_err(Error::from)?;
        let pages = match website {
            Website::Here(pages) => pages,
            Website::RedirectAll { host, protocol } => {
                let (protocol, host) = (*protocol, Some(host.clone()));
                let target = RedirectTarget { protocol, host, key, status: StatusCode::MOVED_PERMANENTLY };
                return Ok(redirect(page_request, &target)?);
            }
        };
        if let Some(target) = pages.redirect(&key, None) {
            return Ok(redirect(page_request, &target)?);
        }
        let is_folder = key.is_empty() || key.ends_with('/');
        let wanted = if is_folder { format!("{key}{}", pages.index) } else { key.clone() };
        match self.fetch(page_request, method, &wanted, conditions(&page_request.head.headers)).await {
            Ok(page) => Ok(moved(page)),
            Err(error) => self.instead(page_request, pages, &key, error).await,
        }
    }

    /// Responds when `key` cannot be served. Tries a redirect to the folder of that name, then the routing rules, then
    /// the error document.
    async fn instead(
        &self,
        page_request: &PageRequest<'_>,
        pages: &Pages,
        key: &str,
        error: Error,
    ) -> Result<Response, Failed> {
        let status = error.code().status();
        let is_missing = status == StatusCode::NOT_FOUND || status == StatusCode::FORBIDDEN;
        if is_missing && !key.is_empty() && !key.ends_with('/') {
            let index = format!("{key}/{}", pages.index);
            if self.fetch(page_request, &Method::HEAD, &index, HeaderMap::new()).await.is_ok() {
                return Ok(to(StatusCode::FOUND, &format!("/{}/", uri::encode_path(key)))?);
            }
        }
        if let Some(target) = pages.redirect(key, Some(status)) {
            return Ok(redirect(page_request, &target)?);
        }
        let Some(error_key) = pages.error.as_ref().filter(|_| status.is_client_error()) else {
            return Err(error.into());
        };
        match self.fetch(page_request, &page_request.head.method, error_key, HeaderMap::new()).await {
            Ok(mut page) => {
                *page.status_mut() = status;
                Ok(page)
            }
            Err(nested) => Err(Failed { error, error_page: Some(nested) }),
        }
    }

    /// Reads an object as an anonymous caller.
    async fn fetch(
        &self,
        page_request: &PageRequest<'_>,
        method: &Method,
        key: &str,
        headers: HeaderMap,
    ) -> Result<Response> {
        check_key(key)?;
        let operation = if *method == Method::HEAD { Operation::HeadObject } else { Operation::GetObject };
        let body = self.context.body(Body::empty(), Payload::Unsigned, &headers, Arc::default())?;
        let target = Target::Object { bucket: page_request.bucket.to_owned(), key: key.to_owned() };
        let request = Request::new(operation, target, body, Caller::of(None), page_request.origin.clone());
        self.perform(Request { headers, ..request }, None).await
    }
}

/// Returns the conditional and range headers of a browser request. S3-specific headers are dropped.
fn conditions(sent: &HeaderMap) -> HeaderMap {
    use http::header::{IF_MATCH, IF_MODIFIED_SINCE, IF_NONE_MATCH, IF_RANGE, IF_UNMODIFIED_SINCE, RANGE};
    let names = [IF_MATCH, IF_MODIFIED_SINCE, IF_NONE_MATCH, IF_RANGE, IF_UNMODIFIED_SINCE, RANGE];
    names.into_iter().filter_map(|name| sent.get(&name).map(|value| (name, value.clone()))).collect()
}

/// Returns `page`, or a permanent redirect if its object has a website redirect location.
fn moved(page: Response) -> Response {
    let Some(location) = page.headers().get(REDIRECT_LOCATION).cloned() else { return page };
    let mut moved = response::empty(StatusCode::MOVED_PERMANENTLY);
    moved.headers_mut().insert(LOCATION, location);
    moved
}

fn redirect(page_request: &PageRequest<'_>, target: &RedirectTarget) -> Result<Response> {
    let sent = page_request.head.headers.get(HOST).and_then(|host| host.to_str().ok()).unwrap_or_default();
    let RedirectTarget { protocol, host, key, status } = target;
    let protocol = protocol.map_or(page_request.origin.remote.scheme(), |protocol| protocol.as_str());
    let host = host.as_deref().unwrap_or(sent);
    to(*status, &format!("{protocol}://{host}/{}", uri::encode_path(key)))
}

fn to(status: StatusCode, location: &str) -> Result<Response> {
    let location = HeaderValue::from_bytes(location.as_bytes()).map_err(|_| ErrorCode::InvalidUri)?;
    let mut response = response::empty(status);
    response.headers_mut().insert(LOCATION, location);
    Ok(response)
}
