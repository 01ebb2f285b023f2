//! The errors of reading a MinIO export.

/// Why an export cannot be read. The remedy is a new export.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    /// The archive is not a valid ZIP file.
    #[error("not a valid ZIP archive ({0})")]
    Zip(#[from] rawzip::Error),
    /// A file in the archive cannot be unpacked.
    #[error("{file:?} is corrupt or encrypted, or the archive unpacks to more than 256 MiB")]
    Unreadable {
        /// The file in the archive.
        file: String,
    },
    /// A required file is missing, so this is probably another kind of export.
    #[error("the archive does not contain {file}")]
    Missing {
        /// The file in the archive.
        file: String,
    },
    /// A file cannot be parsed. The parser's message is omitted, because it may quote a secret.
    #[error("{file:?} is not in MinIO's export format: error at line {line}, column {column}")]
    Malformed {
        /// The file in the archive.
        file: String,
        /// The line number, starting at 1.
        line: usize,
        /// The column number, starting at 1.
        column: usize,
    },
}

/// The result type of this module.
pub(crate) type Result<T> = std::result::Result<T, Error>;
