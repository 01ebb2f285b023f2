//! Why a request could not be made or was refused.

use s3_wire::xml::Element;

const UNTRUSTED: &str =
    ", whose certificate is not accepted (a command trusts those in --ca-bundle, a server those in SSL_CERT_FILE)";

/// Why a request could not be made or was refused.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// Correct the endpoint.
    #[error("the endpoint takes http://HOST:PORT or https://HOST:PORT; got {endpoint:?}")]
    Endpoint {
        /// What was given.
        endpoint: String,
    },
    /// Correct the file with the certificates.
    #[error("the certificates of the authorities to trust cannot be read")]
    Certificates {
        /// What is wrong with them.
        source: std::io::Error,
    },
    /// Check that the server is up, and that an authority vouches for it that is trusted.
    #[error("cannot connect to {authority}{}", if https::is_untrusted(.source) { UNTRUSTED } else { "" })]
    Connect {
        /// Host and port.
        authority: String,
        /// What the system or TLS says.
        source: std::io::Error,
    },
    /// The connection broke; open another.
    #[error("the connection broke")]
    Http(#[from] hyper::Error),
    /// The request itself is wrong (a header or a key that HTTP cannot carry).
    #[error("the request is not valid HTTP")]
    Request(#[from] http::Error),
    /// The credentials or headers cannot be signed.
    #[error("cannot sign the request: {reason}")]
    Sign {
        /// What the signer says.
        reason: String,
    },
    /// Check the network; ask again.
    #[error("the server has gone silent")]
    Silent,
    /// The server refused the request.
    #[error("{method} {path} was answered {status}: {body}")]
    Refused {
        /// Method of the request.
        method: http::Method,
        /// Path and query of the request.
        path: String,
        /// Status of the answer.
        status: http::StatusCode,
        /// Body of the answer, an S3 error in XML.
        body: String,
    },
    /// Send it again.
    #[error("the server has stored something else than was sent to {path}")]
    Damaged {
        /// Path of the request.
        path: String,
    },
    /// The answer lacks what the operation promises.
    #[error("the answer to {operation} lacks {what}")]
    Answer {
        /// S3 operation.
        operation: &'static str,
        /// What is missing.
        what: &'static str,
    },
}

impl Error {
    pub(crate) fn refused(method: http::Method, path: String, status: http::StatusCode, body: &[u8]) -> Self {
        Self::Refused { method, path, status, body: String::from_utf8_lossy(body).into_owned() }
    }

    /// What S3 calls this (`NoSuchKey`, `AccessDenied`), and what the server says of it; `None` if the server did not
    /// refuse.
    pub fn refusal(&self) -> Option<Refusal> {
        let Self::Refused { status, body, .. } = self else { return None };
        let document = Element::parse(body.as_bytes(), "Error").ok();
        let text = |name| document.as_ref().and_then(|document| document.child_text(name).ok()?).map(str::to_owned);
        Some(Refusal {
            // Answers to HEAD have no body.
            code: text("Code").unwrap_or_else(|| status.canonical_reason().unwrap_or_default().replace(' ', "")),
            message: text("Message").unwrap_or_else(|| status.to_string()),
        })
    }

    /// Whether the server has refused with one of these codes.
    pub fn has_code(&self, codes: &[&str]) -> bool {
        self.refusal().is_some_and(|refusal| codes.contains(&refusal.code.as_str()))
    }

    /// Whether nobody who is trusted vouches for the server.
    pub fn is_untrusted(&self) -> bool {
        matches!(self, Self::Connect { source, .. } if https::is_untrusted(source))
    }

    /// Whether the server says that what was asked for is not there.
    pub fn is_not_found(&self) -> bool {
        matches!(self, Self::Refused { status: http::StatusCode::NOT_FOUND, .. })
    }
}

/// Why a server refused a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    /// The code of S3; for an answer without a body the name of its status, such as `NotFound`.
    pub code: String,
    /// What the server says to people.
    pub message: String,
}

/// Result of this crate.
pub type Result<T> = std::result::Result<T, Error>;
