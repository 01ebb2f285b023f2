//! The public access block of a bucket, and the one that every new bucket has.

use std::collections::BTreeMap;

use iam::PublicAccessBlock;
use meta::record::ConfigurationKind;
use s3_wire::xml::{Element, Writer};
use s3_wire::{Error, ErrorCode, Result};

use crate::Document;

/// The stored public access block of a new bucket. A public ACL is accepted but publishes nothing, as at MinIO.
///
/// [`Document::write`] lists all four switches, so this text also shows that no client has set the block.
pub const INITIAL_BLOCK: &str =
    "<PublicAccessBlockConfiguration><IgnorePublicAcls>true</IgnorePublicAcls></PublicAccessBlockConfiguration>";

/// Returns the configurations that a new bucket starts with.
pub fn initial_configurations() -> BTreeMap<ConfigurationKind, Vec<u8>> {
    ConfigurationKind::new(PublicAccessBlock::KIND).map(|kind| (kind, INITIAL_BLOCK.into())).into_iter().collect()
}

impl Document for PublicAccessBlock {
    const KIND: u8 = 2;
    const SIZE_MAX: usize = 4 * 1024;

    fn parse(body: &[u8], _: &str) -> Result<Self> {
        let document = Element::parse(body, "PublicAccessBlockConfiguration")?;
        let switch = |name| match document.child_text(name)?.map(str::trim) {
            None => Ok(false),
            Some(text) if text.eq_ignore_ascii_case("true") => Ok(true),
            Some(text) if text.eq_ignore_ascii_case("false") => Ok(false),
            Some(_) => Err(Error::new(ErrorCode::MalformedXml)),
        };
        Ok(Self {
            block_public_acls: switch("BlockPublicAcls")?,
            ignore_public_acls: switch("IgnorePublicAcls")?,
            block_public_policy: switch("BlockPublicPolicy")?,
            restrict_public_buckets: switch("RestrictPublicBuckets")?,
        })
    }

    fn write(&self) -> String {
        let mut document = Writer::new("PublicAccessBlockConfiguration");
        document.value("BlockPublicAcls", self.block_public_acls);
        document.value("IgnorePublicAcls", self.ignore_public_acls);
        document.value("BlockPublicPolicy", self.block_public_policy);
        document.value("RestrictPublicBuckets", self.restrict_public_buckets);
        document.finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::document::check_round_trip;

    #[test]
    fn the_initial_block_only_ignores_acls_and_differs_from_a_set_one() {
        let block = PublicAccessBlock::parse(INITIAL_BLOCK.as_bytes(), "bucket").unwrap();
        assert_eq!(block, PublicAccessBlock { ignore_public_acls: true, ..PublicAccessBlock::default() });
        assert_ne!(block.write(), INITIAL_BLOCK);
    }

    #[test]
    fn switches_are_off_unless_they_are_on() {
        let parse = |inside: &str| {
            let body = format!("<PublicAccessBlockConfiguration>{inside}</PublicAccessBlockConfiguration>");
            PublicAccessBlock::parse(body.as_bytes(), "bucket").map_err(|error| error.code())
        };
        assert_eq!(parse(""), Ok(PublicAccessBlock::default()));
        let block = parse("<BlockPublicAcls>TRUE</BlockPublicAcls><IgnorePublicAcls>false</IgnorePublicAcls>").unwrap();
        assert_eq!(block, PublicAccessBlock { block_public_acls: true, ..PublicAccessBlock::default() });
        check_round_trip(&block);
        assert_eq!(parse("<BlockPublicAcls>yes</BlockPublicAcls>"), Err(ErrorCode::MalformedXml));
        let twice = "<BlockPublicAcls>true</BlockPublicAcls>".repeat(2);
        assert_eq!(parse(&twice), Err(ErrorCode::MalformedXml));
    }
}
