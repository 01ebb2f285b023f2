//! Errors of token verification and of requests to identity providers.

/// The reason why an OIDC token was not obtained or accepted.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The token is malformed, uses an unsupported feature, or fails verification.
    #[error("{0}")]
    BadToken(&'static str),
    /// The identity provider is unreachable or returned an unusable response.
    #[error("{0}")]
    Unreachable(String),
}
