//! The default storage class of a bucket.

use s3_wire::xml::{Element, Writer};
use s3_wire::{ErrorCode, Result};

use crate::Document;

/// The storage class of new objects whose requests do not specify one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DefaultStorageClass {
    /// `STANDARD`.
    #[default]
    Standard,
    /// `INTELLIGENT_TIERING`.
    IntelligentTiering,
}

impl DefaultStorageClass {
    /// Returns the name of the storage class in headers and documents.
    pub fn name(self) -> &'static str {
        match self {
            Self::Standard => "STANDARD",
            Self::IntelligentTiering => "INTELLIGENT_TIERING",
        }
    }
}

impl Document for DefaultStorageClass {
    const KIND: u8 = 28;
    const SIZE_MAX: usize = 4 * 1024;

    fn parse(body: &[u8], _: &str) -> Result<Self> {
        let document = Element::parse(body, "DefaultStorageClassConfiguration")?;
        let name = document.child_text("DefaultStorageClass")?.map(str::trim);
        let class = [Self::Standard, Self::IntelligentTiering].into_iter().find(|class| Some(class.name()) == name);
        class.ok_or_else(|| ErrorCode::MalformedXml.into())
    }

    fn write(&self) -> String {
        let mut document = Writer::new("DefaultStorageClassConfiguration");
        document.text("DefaultStorageClass", self.name());
        document.finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::document::check_round_trip;

    #[test]
    fn buckets_default_to_a_class_that_can_be_read_at_once() {
        check_round_trip(&DefaultStorageClass::Standard);
        check_round_trip(&DefaultStorageClass::IntelligentTiering);
        for inside in ["", "<DefaultStorageClass/>", "<DefaultStorageClass>GLACIER</DefaultStorageClass>"] {
            let body = format!("<DefaultStorageClassConfiguration>{inside}</DefaultStorageClassConfiguration>");
            let error = DefaultStorageClass::parse(body.as_bytes(), "bucket").unwrap_err();
            assert_eq!(error.code(), ErrorCode::MalformedXml, "{inside}");
        }
    }
}
