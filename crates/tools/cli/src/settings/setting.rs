//! [`Setting`]: the requests that read, write and delete one XML document of a bucket or an object.

use bytes::Bytes;
use http::{HeaderMap, Method, Response};

use super::Node;
use crate::services::place::Remote;
use crate::{Error, Result};

/// A subresource of the S3 API that holds an XML document.
pub(crate) struct Setting {
    /// The query parameter, such as `lifecycle`.
    pub(super) subresource: &'static str,
    /// The name of the root element.
    pub(super) root: &'static str,
    /// The error codes that mean that the document is not set. Any other error must not be mistaken for an empty
    /// document, because an edit would then replace all rules.
    pub(super) unset_codes: &'static [&'static str],
}

impl Setting {
    /// Returns the document, which has no children if it is not set.
    pub(crate) async fn read(&self, target: &Remote) -> Result<Node> {
        Ok(self.read_with_headers(target).await?.0)
    }

    pub(super) async fn read_with_headers(&self, target: &Remote) -> Result<(Node, HeaderMap)> {
        let (head, body) = match self.send(Method::GET, target, HeaderMap::new(), String::new()).await {
            Err(error) if error.has_code(self.unset_codes) => {
                return Ok((Node::new(self.root, []), HeaderMap::new()));
            }
            response => response?.into_parts(),
        };
        let invalid = || refused(target, format!("the response is not a valid {} document", self.root));
        Ok((Node::parse(&body, self.root).ok_or_else(invalid)?, head.headers))
    }

    pub(crate) async fn write(&self, target: &Remote, document: &Node) -> Result<()> {
        self.send(Method::PUT, target, HeaderMap::new(), document.to_xml()).await.map(drop)
    }

    pub(crate) async fn delete(&self, target: &Remote) -> Result<()> {
        self.send(Method::DELETE, target, HeaderMap::new(), String::new()).await.map(drop)
    }

    pub(super) async fn send(
        &self,
        method: Method,
        target: &Remote,
        headers: HeaderMap,
        body: String,
    ) -> Result<Response<Bytes>> {
        target.service.subresource(method, target.name(), self.subresource, headers, body).await.map_err(target.error())
    }
}

/// Returns the error for an operation on `target` that the client refuses.
pub(crate) fn refused(target: &Remote, message: impl Into<String>) -> Error {
    Error::Refused { place: target.shown(), message: message.into() }
}
