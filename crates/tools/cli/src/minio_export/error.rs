//! Why an export cannot be read.

/// Why an export cannot be read. Export it again.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    /// The archive itself.
    #[error("it is no intact ZIP archive ({0})")]
    Zip(#[from] rawzip::Error),
    /// One of its files.
    #[error("{file:?} is damaged or encrypted, or the archive unpacks to more than 256 MiB")]
    Unreadable {
        /// The file in the archive.
        file: String,
    },
    /// It is an export of something else.
    #[error("it has no {file}")]
    Missing {
        /// The file in the archive.
        file: String,
    },
    /// What the parser says is left out: it may quote a secret.
    #[error("{file:?} is not as MinIO writes it, at line {line}, column {column}")]
    Malformed {
        /// The file in the archive.
        file: String,
        /// Counted from 1.
        line: usize,
        /// Counted from 1.
        column: usize,
    },
}

/// Result of this crate.
pub(crate) type Result<T> = std::result::Result<T, Error>;
