//! Transfer acceleration of a bucket.

use s3_wire::xml::{Element, Writer};
use s3_wire::{Error, ErrorCode, Result};

use crate::Document;

/// Whether a bucket can be accessed through its accelerated endpoint. A bucket that never had acceleration has no such
/// document.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Acceleration {
    /// Acceleration is enabled.
    Enabled,
    /// Acceleration is suspended.
    Suspended,
}

impl Document for Acceleration {
    const KIND: u8 = 26;
    const SIZE_MAX: usize = 4 * 1024;

    fn parse(body: &[u8], bucket: &str) -> Result<Self> {
        let document = Element::parse(body, "AccelerateConfiguration")?;
        let acceleration = match document.child_text("Status")?.map(str::trim) {
            Some("Enabled") => Self::Enabled,
            Some("Suspended") => Self::Suspended,
            _ => return Err(ErrorCode::MalformedXml.into()),
        };
        if bucket.contains('.') {
            let message = "S3 Transfer Acceleration is not supported for buckets with periods (.) in their names";
            return Err(Error::with_message(ErrorCode::InvalidRequest, message));
        }
        Ok(acceleration)
    }

    fn write(&self) -> String {
        let mut document = Writer::new("AccelerateConfiguration");
        document.text("Status", if *self == Self::Enabled { "Enabled" } else { "Suspended" });
        document.finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::document::check_round_trip;

    #[test]
    fn buckets_are_accelerated_or_not_any_more() {
        check_round_trip(&Acceleration::Enabled);
        check_round_trip(&Acceleration::Suspended);
        let code = |body: &str, bucket: &str| Acceleration::parse(body.as_bytes(), bucket).unwrap_err().code();
        for inside in ["", "<Status/>", "<Status>Disabled</Status>"] {
            let body = format!("<AccelerateConfiguration>{inside}</AccelerateConfiguration>");
            assert_eq!(code(&body, "bucket"), ErrorCode::MalformedXml, "{inside}");
        }
        assert_eq!(code(&Acceleration::Enabled.write(), "my.bucket"), ErrorCode::InvalidRequest);
    }
}
