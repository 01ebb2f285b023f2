//! The errors of reading a MinIO export.

/// Why a MinIO export cannot be read. The remedy is a new export.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    /// The archive is not a valid ZIP file.
    #[error("not a valid ZIP archive ({0})")]
    Zip(#[from] rawzip::Error),
    /// A file in the archive cannot be unpacked.
    #[error("{file:?} is corrupt or encrypted, or the archive unpacks to more than 256 MiB")]
    Unreadable {
        /// The file in the export archive that cannot be unpacked.
        file: String,
    },
    /// The archive lacks a required file, so it is probably another kind of MinIO export.
    #[error("the archive does not contain {file}")]
    Missing {
        /// The required file that the export archive lacks.
        file: String,
    },
    /// A file in the MinIO export cannot be parsed. The parser's message is omitted, because it may quote a secret.
    #[error("{file:?} is not in MinIO's export format: error at line {line}, column {column}")]
    Malformed {
        /// The file in the export archive that cannot be parsed.
        file: String,
        /// The line of the parse error, starting at 1.
        line: usize,
        /// The column of the parse error, starting at 1.
        column: usize,
    },
}

/// The result of reading a MinIO export.
pub(crate) type Result<T> = std::result::Result<T, Error>;
