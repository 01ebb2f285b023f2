//! What goes wrong with a token.

/// Why a token does not count.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// Not a token, or one of a kind that nobody here believes.
    #[error("{0}")]
    BadToken(&'static str),
    /// The issuer's keys cannot be had.
    #[error("{0}")]
    Unreachable(String),
}
