//! The trait that all bucket configurations implement.

use s3_wire::Result;

/// A bucket configuration, in the form that clients send and receive and that is stored.
pub trait Document: Sized {
    /// The number that identifies this kind of bucket configuration in the metadata (`docs/formats/metadata-keys.md`).
    const KIND: u8;

    /// The maximum size of the configuration document in a request body, in bytes.
    const SIZE_MAX: usize;

    /// Parses a document for the bucket called `bucket`.
    ///
    /// # Errors
    ///
    /// Returns the error that AWS returns for the same invalid document.
    fn parse(body: &[u8], bucket: &str) -> Result<Self>;

    /// Serializes the document as the body of a GET response. `parse` accepts the result.
    fn write(&self) -> String;
}

/// Checks that a document is unchanged after it is serialized and parsed again.
#[cfg(any(test, feature = "fuzzing"))]
pub(crate) fn check_round_trip<D: Document + std::fmt::Debug + PartialEq>(document: &D) {
    let written = document.write();
    let read = D::parse(written.as_bytes(), "bucket").expect("a serialized document parses");
    assert_eq!(&read, document, "{written}");
    assert_eq!(read.write(), written);
}
