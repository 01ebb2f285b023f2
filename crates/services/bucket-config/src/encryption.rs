//! The default encryption of a bucket.

use encryption::{KeyUse, MANAGED_KEY, Protection};
use s3_wire::xml::{Element, Writer};
use s3_wire::{Error, ErrorCode, Result};

use crate::Document;

/// The name of SSE-S3 in headers and documents.
pub const S3_NAME: &str = "AES256";

/// The name of SSE-KMS in headers and documents.
pub const KMS_NAME: &str = "aws:kms";

/// The name of DSSE-KMS in headers and documents.
pub const DUAL_NAME: &str = "aws:kms:dsse";

/// The encryption of new objects whose requests do not specify one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BucketEncryption {
    /// The default encryption method. It is `None` if the rule sets only `blocked` or `bucket_key`, and objects are
    /// then not encrypted.
    default: Option<DefaultEncryption>,
    /// Whether SSE-KMS uses an S3 Bucket Key by default.
    bucket_key: Option<bool>,
    /// The encryption types that requests must not use.
    blocked: Option<Blocked>,
}

/// The default encryption method.
#[derive(Clone, Debug, PartialEq, Eq)]
enum DefaultEncryption {
    S3,
    Kms { key_id: Option<String> },
    Dual { key_id: Option<String> },
}

/// The blocked encryption types.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Blocked {
    Nothing,
    CustomerKeys,
}

impl BucketEncryption {
    /// Returns whether SSE-KMS uses an S3 Bucket Key by default.
    pub fn has_bucket_key(&self) -> bool {
        self.bucket_key.unwrap_or(false)
    }

    /// Returns whether SSE-C is blocked.
    pub fn blocks_customer_keys(&self) -> bool {
        self.blocked == Some(Blocked::CustomerKeys)
    }

    /// Returns the encryption for an object whose request specifies none. `None` means no encryption.
    pub fn protection(&self) -> Option<Protection> {
        let key_use = |key_id: &Option<String>, bucket_key| KeyUse {
            key_id: key_id.clone().unwrap_or_else(|| MANAGED_KEY.to_owned()),
            context: None,
            bucket_key,
        };
        Some(match self.default.as_ref()? {
            DefaultEncryption::S3 => Protection::S3,
            DefaultEncryption::Kms { key_id } => Protection::Kms(key_use(key_id, self.has_bucket_key())),
            DefaultEncryption::Dual { key_id } => Protection::Dual(key_use(key_id, false)),
        })
    }
}

impl Document for BucketEncryption {
    const KIND: u8 = 23;
    const SIZE_MAX: usize = 16 * 1024;

    fn parse(body: &[u8], _: &str) -> Result<Self> {
        let document = Element::parse(body, "ServerSideEncryptionConfiguration")?;
        let rule = document.child("Rule")?.ok_or(ErrorCode::MalformedXml)?;
        let default = rule.child("ApplyServerSideEncryptionByDefault")?.map(parse_default).transpose()?;
        let bucket_key = match rule.child_text("BucketKeyEnabled")?.map(str::trim) {
            None => None,
            Some("true") => Some(true),
            Some("false") => Some(false),
            Some(_) => return Err(ErrorCode::MalformedXml.into()),
        };
        let blocked = rule.child("BlockedEncryptionTypes")?.map(parse_blocked).transpose()?;
        Ok(Self { default, bucket_key, blocked })
    }

    fn write(&self) -> String {
        let mut document = Writer::new("ServerSideEncryptionConfiguration");
        document.open("Rule");
        if let Some(default) = &self.default {
            let (name, key_id) = match default {
                DefaultEncryption::S3 => (S3_NAME, None),
                DefaultEncryption::Kms { key_id } => (KMS_NAME, key_id.as_deref()),
                DefaultEncryption::Dual { key_id } => (DUAL_NAME, key_id.as_deref()),
            };
            document.open("ApplyServerSideEncryptionByDefault");
            document.text("SSEAlgorithm", name);
            if let Some(key_id) = key_id {
                document.text("KMSMasterKeyID", key_id);
            }
            document.close();
        }
        if let Some(bucket_key) = self.bucket_key {
            document.value("BucketKeyEnabled", bucket_key);
        }
        if let Some(blocked) = self.blocked {
            document.open("BlockedEncryptionTypes");
            document.text("EncryptionType", if blocked == Blocked::CustomerKeys { "SSE-C" } else { "NONE" });
            document.close();
        }
        document.finish()
    }
}

fn parse_default(element: &Element) -> Result<DefaultEncryption> {
    let algorithm = element.child_text("SSEAlgorithm")?.map(str::trim);
    let key_id = element.child_text("KMSMasterKeyID")?.map(|text| text.trim().to_owned());
    let key_id = key_id.filter(|key_id| !key_id.is_empty());
    let visible = |text: &String| text.len() <= 2048 && text.bytes().all(|byte| byte.is_ascii_graphic());
    if let Some(key_id) = key_id.as_ref().filter(|key_id| !visible(key_id)) {
        return Err(Error::invalid_argument("The key id is not valid", "KMSMasterKeyID", key_id));
    }
    match (algorithm, key_id) {
        (Some(S3_NAME), None) => Ok(DefaultEncryption::S3),
        (Some(S3_NAME), Some(key_id)) => {
            let message =
                "a KMSMasterKeyID is not applicable if the default sse algorithm is not aws:kms or aws:kms:dsse";
            Err(Error::invalid_argument(message, "ApplyServerSideEncryptionByDefault", key_id))
        }
        (Some(KMS_NAME), key_id) => Ok(DefaultEncryption::Kms { key_id }),
        (Some(DUAL_NAME), key_id) => Ok(DefaultEncryption::Dual { key_id }),
        _ => Err(ErrorCode::MalformedXml.into()),
    }
}

fn parse_blocked(element: &Element) -> Result<Blocked> {
    let names: Vec<&str> = element.children("EncryptionType").map(|name| name.text().trim()).collect();
    match names.as_slice() {
        ["NONE"] => Ok(Blocked::Nothing),
        ["SSE-C"] => Ok(Blocked::CustomerKeys),
        _ => Err(ErrorCode::MalformedXml.into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::document::check_round_trip;

    fn parse(rule: &str) -> Result<BucketEncryption, ErrorCode> {
        let body = format!("<ServerSideEncryptionConfiguration>{rule}</ServerSideEncryptionConfiguration>");
        BucketEncryption::parse(body.as_bytes(), "bucket").map_err(|error| error.code())
    }

    fn rule(inside: &str) -> String {
        format!("<Rule><ApplyServerSideEncryptionByDefault>{inside}</ApplyServerSideEncryptionByDefault></Rule>")
    }

    #[test]
    fn one_rule_names_the_default() {
        let kms = "<SSEAlgorithm>aws:kms</SSEAlgorithm>";
        for (text, expected) in [
            (rule("<SSEAlgorithm>AES256</SSEAlgorithm>"), None),
            (rule(&format!("{kms}<KMSMasterKeyID>a</KMSMasterKeyID>")), None),
            (rule("<SSEAlgorithm>aws:kms:dsse</SSEAlgorithm>"), None),
            ("<Rule><BucketKeyEnabled>true</BucketKeyEnabled></Rule>".to_owned(), None),
            (
                "<Rule><BlockedEncryptionTypes><EncryptionType>SSE-C</EncryptionType></BlockedEncryptionTypes></Rule>"
                    .to_owned(),
                None,
            ),
            (
                rule("<SSEAlgorithm>AES256</SSEAlgorithm><KMSMasterKeyID>a</KMSMasterKeyID>"),
                Some(ErrorCode::InvalidArgument),
            ),
            (rule(&format!("{kms}<KMSMasterKeyID>a b</KMSMasterKeyID>")), Some(ErrorCode::InvalidArgument)),
            (rule("<SSEAlgorithm>AES</SSEAlgorithm>"), Some(ErrorCode::MalformedXml)),
            (rule(""), Some(ErrorCode::MalformedXml)),
            (String::new(), Some(ErrorCode::MalformedXml)),
            (rule(kms).repeat(2), Some(ErrorCode::MalformedXml)),
            ("<Rule><BucketKeyEnabled>maybe</BucketKeyEnabled></Rule>".to_owned(), Some(ErrorCode::MalformedXml)),
        ] {
            let parsed = parse(&text);
            assert_eq!(parsed.as_ref().err(), expected.as_ref(), "{text}");
            parsed.iter().for_each(check_round_trip);
        }
    }
}
