//! [`Call`]: builds a request for a subresource or an object, for which `s3-client` has no method.

use axum::body::Body;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use s3_wire::uri::encode;
use s3_wire::xml::Element;

use super::transport::Content;
use super::{Api, Parameters};
use crate::failure::{Failure, Result};

/// A builder for one API request.
pub(crate) struct Call<'a> {
    pub(super) api: Api<'a>,
    pub(super) call: s3_client::Result<s3_client::Call>,
    pub(super) upload: Option<(Content, u64)>,
}

impl Call<'_> {
    /// Adds a query parameter without a value.
    pub(crate) fn flag(mut self, name: &str) -> Self {
        if let Ok(s3_client::Call { path, .. }) = &mut self.call {
            path.push(if path.contains('?') { '&' } else { '?' });
            path.push_str(name);
        }
        self
    }

    /// Adds the query parameters whose values are not empty.
    pub(crate) fn with(self, parameters: Parameters<'_>) -> Self {
        pairs(parameters).fold(self, |call, pair| call.flag(&pair))
    }

    pub(crate) fn header(self, name: &str, value: &str) -> Self {
        Self { call: self.call.and_then(|call| call.with_header(name, value)), ..self }
    }

    /// Makes a change of a bucket's rules fail unless the stored document still has the MD5 `digest`.
    pub(crate) fn replacing(self, digest: &str) -> Self {
        self.header(s3_wire::REPLACES, digest)
    }

    /// Copies the named headers from the browser's request to the API request, if the browser sent them.
    pub(crate) fn forward(self, names: &[&str]) -> Self {
        let request = self.api.request;
        let sent = names.iter().filter(|name| !request.header(name).is_empty());
        sent.fold(self, |call, name| call.header(name, request.header(name)))
    }

    pub(crate) fn body(self, body: String) -> Self {
        Self { call: self.call.and_then(|call| call.with_document(body)), ..self }
    }

    /// Sets a streamed body of `size` bytes.
    pub(crate) fn stream(self, body: Body, size: u64) -> Self {
        Self { upload: Some((Content::streamed(body), size)), ..self }
    }

    /// Sends the request and returns the response if it is successful. The future is boxed, because every page would
    /// otherwise contain several copies of it.
    pub(crate) fn send(self) -> BoxFuture<'static, Result<Response>> {
        let (service, call) = (self.api.service_at(&self.api.request.console.config.s3, self.upload), self.call);
        Box::pin(async move {
            let mut download = service.open(&call?).await?;
            let (status, headers) = (download.status, std::mem::take(&mut download.headers));
            Ok((status, headers, Body::from_stream(download.into_stream())).into_response())
        })
    }

    /// Sends the request and returns the response body.
    pub(crate) fn run(self) -> BoxFuture<'static, Result<Bytes>> {
        let (service, call) = (self.api.service_at(&self.api.request.console.config.s3, self.upload), self.call);
        Box::pin(async move { Ok(service.send(&call?).await?.into_body()) })
    }

    pub(crate) async fn text(self) -> Result<String> {
        Ok(String::from_utf8_lossy(&self.run().await?).into_owned())
    }

    /// Sends the request and parses the XML document with the root element `root`.
    pub(crate) async fn xml(self, root: &str) -> Result<Element> {
        Element::parse(&self.run().await?, root).map_err(|_| Failure::unreadable())
    }
}

/// Returns `name=value` for each parameter whose value is not empty.
pub(super) fn pairs(parameters: Parameters<'_>) -> impl Iterator<Item = String> {
    parameters.iter().filter(|(_, value)| !value.is_empty()).map(|(name, value)| format!("{name}={}", encode(value)))
}
