//! Errors of S3 requests.

use s3_wire::Reason;
use s3_wire::xml::Element;

const UNTRUSTED: &str =
    ", whose certificate is not trusted (set the CA with --ca-bundle for a command, or SSL_CERT_FILE for a server)";

/// The reason why a request could not be sent or was rejected.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The endpoint URL is invalid.
    #[error("the endpoint must be http://HOST:PORT or https://HOST:PORT; got {endpoint:?}")]
    Endpoint {
        /// The invalid URL.
        endpoint: String,
    },
    /// The CA certificates cannot be parsed.
    #[error("cannot read the trusted CA certificates")]
    Certificates {
        /// The parse error.
        source: std::io::Error,
    },
    /// The server is unreachable, or its certificate is not trusted.
    #[error("cannot connect to {authority}{}", if https::is_untrusted(.source) { UNTRUSTED } else { "" })]
    Connect {
        /// Host and port.
        authority: String,
        /// The operating system or TLS error that made the connection fail.
        source: std::io::Error,
    },
    /// The connection broke and cannot be reused.
    #[error("the connection was interrupted")]
    Http(#[from] hyper::Error),
    /// The request itself is wrong (a header or a key that HTTP cannot carry).
    #[error("the request is not valid HTTP")]
    Request(#[from] http::Error),
    /// The credentials or headers cannot be signed.
    #[error("cannot sign the request: {reason}")]
    Sign {
        /// The signer's error message.
        reason: String,
    },
    /// A credential provider failed.
    #[error("cannot obtain credentials: {reason}")]
    Credentials {
        /// The provider's error message.
        reason: String,
    },
    /// The object was stored, but the service did not accept its tags.
    #[error("the object was stored without its tags: {reason}")]
    Untagged {
        /// The failure of the tagging request.
        reason: String,
    },
    /// The caller may not read an attribute that a copy must keep. Grant the permission.
    #[error("the copy would lack the {attribute}: the source's access key needs the permission {action}")]
    Withheld {
        /// The name of the attribute.
        attribute: &'static str,
        /// The IAM action that reads it.
        action: &'static str,
    },
    /// The request timed out because the server made no progress. It may be retried.
    #[error("timed out waiting for the server")]
    Silent,
    /// The server refused the request.
    #[error("{method} {path} returned {status}: {body}")]
    Refused {
        /// Method of the request.
        method: http::Method,
        /// Path and query of the request.
        path: String,
        /// The HTTP status of the response.
        status: http::StatusCode,
        /// The body of the error response, normally an S3 error in XML.
        body: String,
    },
    /// The stored data does not match the data sent. The upload should be repeated.
    #[error("the data stored at {path} does not match the data sent")]
    Damaged {
        /// Path of the request.
        path: String,
    },
    /// The service has taken an extension of Stonecrop for a standard S3 request.
    #[error("the service does not support this request, which is specific to Stonecrop")]
    NotStonecrop,
    /// The response is incomplete or malformed.
    #[error("invalid response to {operation}: expected {what}")]
    InvalidResponse {
        /// S3 operation.
        operation: &'static str,
        /// A description of what the response lacks.
        what: &'static str,
    },
}

impl Error {
    pub(crate) fn refused(method: http::Method, path: String, status: http::StatusCode, body: &[u8]) -> Self {
        Self::Refused { method, path, status, body: String::from_utf8_lossy(body).into_owned() }
    }

    /// Returns the S3 error code (such as `NoSuchKey`) and the server's message, or `None` if the error is not an error
    /// response.
    pub fn refusal(&self) -> Option<Refusal> {
        let Self::Refused { status, body, .. } = self else { return None };
        // IAM and STS wrap the error in another element.
        let root = ["Error", "ErrorResponse"].iter().find_map(|root| Element::parse(body.as_bytes(), root).ok());
        let document = root.as_ref().map(|root| root.children("Error").next().unwrap_or(root));
        // MinIO's admin protocol has the same fields in JSON. The admin API and the Iceberg catalog have other names.
        let json: serde_json::Value = serde_json::from_str(body).unwrap_or_default();
        let in_xml = |name| document?.child_text(name).ok()?;
        let text = |name: &'static str, in_catalog: &str| {
            let in_json = [&json[name], &json[name.to_lowercase()], &json["error"][in_catalog]];
            in_xml(name).or(in_json.into_iter().find_map(serde_json::Value::as_str)).map(str::to_owned)
        };
        Some(Refusal {
            // Responses to HEAD have no body.
            code: text("Code", "type")
                .unwrap_or_else(|| status.canonical_reason().unwrap_or_default().replace(' ', "")),
            message: text("Message", "message").unwrap_or_else(|| status.to_string()),
        })
    }

    /// Describes the error in one sentence of bounded length, with the server's message or the cause of a failed
    /// connection.
    pub fn summary(&self) -> String {
        /// The maximum number of characters that are kept of a server's error message.
        const LENGTH_MAX: usize = 300;
        let reason = match (self.refusal(), self) {
            (Some(refusal), _) => format!("{} ({})", refusal.message, refusal.code),
            (None, Self::Connect { source, .. }) => format!("{self}: {source}"),
            (None, _) => self.to_string(),
        };
        reason.chars().take(LENGTH_MAX).collect()
    }

    /// Returns whether the server responded with one of these error codes.
    pub fn has_code(&self, codes: &[&str]) -> bool {
        self.refusal().is_some_and(|refusal| codes.contains(&refusal.code.as_str()))
    }

    /// Returns whether the server has refused the request for this reason.
    pub fn has_reason(&self, reason: Reason) -> bool {
        let Self::Refused { body, .. } = self else { return false };
        Element::parse(body.as_bytes(), "Error").is_ok_and(|document| reason.is_stated(&document))
    }

    /// Returns whether the server's certificate was not trusted.
    pub fn is_untrusted(&self) -> bool {
        matches!(self, Self::Connect { source, .. } if https::is_untrusted(source))
    }

    /// Returns whether the server responded with 404 Not Found.
    pub fn is_not_found(&self) -> bool {
        matches!(self, Self::Refused { status: http::StatusCode::NOT_FOUND, .. })
    }
}

/// The code and message of an error response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    /// The S3 error code. For a response without a body it is the name of the status, such as `NotFound`.
    pub code: String,
    /// The server's human-readable message.
    pub message: String,
}

/// The result of an operation of the S3 client.
pub type Result<T> = std::result::Result<T, Error>;
