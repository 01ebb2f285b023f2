//! [`Api`]: signed requests to S3, IAM and the admin API. The requests are passed in process to the routers that serve
//! all other clients.

mod call;
pub(crate) mod listing;
mod transport;
mod xml;

use std::sync::Arc;

use axum::Router;
use http::Method;
use s3_client::{Endpoint, Keys, Service};
use s3_wire::uri::encode;
use s3_wire::xml::Element;
use serde::de::DeserializeOwned;

use crate::failure::{Failure, Result};
use crate::page_request::PageRequest;
pub(crate) use call::Call;
use transport::{Content, Transport};
pub(crate) use xml::Xml;

/// The host in the console's signed API requests. It is an IP address, so it is never taken for a bucket or website
/// domain.
const SERVER: &str = "http://127.0.0.1";

/// Name-value pairs.
pub(crate) type Parameters<'a> = &'a [(&'a str, &'a str)];

/// An API client that acts with one user's credentials.
#[derive(Clone, Copy)]
pub(crate) struct Api<'a> {
    pub(crate) request: &'a PageRequest,
    /// The signing credentials. `None` sends anonymous requests.
    pub(crate) keys: Option<&'a Keys>,
}

impl<'a> Api<'a> {
    /// Returns the client of the S3 address. It outlives the browser's request.
    pub(crate) fn service(self) -> Service {
        self.service_at(&self.request.console.config.s3, None)
    }

    fn service_at(self, router: &Router, upload: Option<(Content, u64)>) -> Service {
        let PageRequest { console, browser, .. } = self.request;
        let endpoint = Endpoint::anonymous(SERVER, &console.config.region).expect("the address is valid");
        let endpoint = self.keys.cloned().into_iter().fold(endpoint, Endpoint::with_keys);
        let transport =
            Transport { env: console.env.clone(), router: router.clone(), browser: browser.extensions.clone(), upload };
        Service::in_process(&console.env, endpoint, Arc::new(transport))
    }

    /// Starts a request that `s3-client` or `catalog-client` has built.
    pub(crate) fn prepared(self, call: s3_client::Result<s3_client::Call>) -> Call<'a> {
        Call { api: self, call, upload: None }
    }

    /// Starts a request for a bucket, or for the service root if the name is empty.
    pub(crate) fn bucket(self, method: Method, bucket: &str) -> Call<'a> {
        self.prepared(Ok(s3_client::Call::new(method, Endpoint::bucket_path(bucket))))
    }

    pub(crate) fn object(self, method: Method, bucket: &str, key: &str) -> Call<'a> {
        self.prepared(Ok(s3_client::Call::new(method, Endpoint::object_path(bucket, key))))
    }

    /// Sends a request of Stonecrop's S3 extensions for `bucket`, or for the service if the name is empty.
    pub(crate) async fn call<R: s3_wire::extension::Request>(self, bucket: &str, request: R) -> Result<R::Response> {
        Ok(self.service().call(bucket, &request).await?)
    }

    /// Sends a request of the admin API.
    pub(crate) async fn admin<T: DeserializeOwned>(self, request: admin_wire::Request<T>) -> Result<T> {
        let service = self.service_at(&self.request.console.config.admin, None);
        serde_json::from_slice(&service.administer(request.method, &request.path, request.body).await?)
            .map_err(|_| Failure::unreadable())
    }

    /// Calls an IAM or STS action. In the response, the path `*` selects the result element.
    pub(crate) async fn iam(self, action: &str, parameters: Parameters<'_>) -> Result<Element> {
        let mut form = format!("Action={action}");
        form.extend(parameters.iter().map(|(name, value)| format!("&{name}={}", encode(value))));
        self.prepared(s3_client::Call::of_iam(form)).xml(&format!("{action}Response")).await
    }
}

impl PageRequest {
    /// Sends a request of Stonecrop's S3 extensions for the page's bucket.
    pub(crate) async fn call<R: s3_wire::extension::Request>(&self, request: R) -> Result<R::Response> {
        self.api().call(self.required("bucket")?, request).await
    }

    /// Starts a request for a subresource, such as `policy`, of the page's bucket.
    pub(crate) fn bucket(&self, method: Method, subresource: &str) -> Result<Call<'_>> {
        Ok(self.api().bucket(method, self.required("bucket")?).flag(subresource))
    }

    /// Starts a request for the page's object or object version.
    pub(crate) fn object(&self, method: Method) -> Result<Call<'_>> {
        let call = self.api().object(method, self.required("bucket")?, self.required("key")?);
        Ok(call.with(&[("versionId", self.parameter("version"))]))
    }
}
