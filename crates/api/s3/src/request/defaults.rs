//! Bucket defaults for new objects: encryption and storage class.

use bucket_config::{BucketEncryption, DefaultStorageClass};
use encryption::Protection;
use http::HeaderMap;
use store::class::StorageClass;

use super::Settings;
use crate::error::{Error, ErrorCode, Result};
use crate::protocol::header::encryption::{Requested, requested};
use crate::protocol::header::metadata;

/// Determines the encryption of a new object from the request headers and the bucket's settings.
///
/// # Errors
///
/// `InvalidArgument`, `InvalidEncryptionAlgorithmError`; `AccessDenied` for a method that the bucket blocks.
pub(crate) fn protection(headers: &HeaderMap, settings: &Settings) -> Result<Option<Protection>> {
    let bucket = settings.encryption.as_ref();
    let bucket_key = bucket.is_some_and(BucketEncryption::has_bucket_key);
    Ok(match requested(headers)? {
        Requested::Default => bucket.and_then(BucketEncryption::protection),
        Requested::S3 => Some(Protection::S3),
        Requested::Kms(request) => Some(request.protection(bucket_key)),
        Requested::Customer(_) if bucket.is_some_and(BucketEncryption::blocks_customer_keys) => {
            let message = "Server-side encryption with customer-provided keys (SSE-C) is blocked for this bucket";
            return Err(Error::with_message(ErrorCode::AccessDenied, message));
        }
        Requested::Customer(key) => Some(Protection::Customer(key)),
    })
}

/// Determines the storage class of a new object from the request headers and the bucket's settings. `None` means
/// `STANDARD`.
///
/// # Errors
///
/// `InvalidStorageClass` for an unknown class.
pub(crate) fn storage_class(headers: &HeaderMap, settings: &Settings) -> Result<Option<String>> {
    let class = metadata::storage_class(headers)?.unwrap_or(match settings.storage_class.unwrap_or_default() {
        DefaultStorageClass::Standard => StorageClass::Standard,
        DefaultStorageClass::IntelligentTiering => StorageClass::IntelligentTiering,
    });
    Ok(store::object::class_name(class))
}

#[cfg(test)]
mod tests {
    use bucket_config::Document;
    use encryption::{KeyUse, MANAGED_KEY};
    use http::{HeaderName, HeaderValue};

    use super::*;

    fn encryption(rule: &str) -> BucketEncryption {
        let body = format!("<ServerSideEncryptionConfiguration>{rule}</ServerSideEncryptionConfiguration>");
        BucketEncryption::parse(body.as_bytes(), "bucket").unwrap()
    }

    #[test]
    fn requests_decide_before_the_default_does() {
        let settings = |text: &str| Settings { encryption: Some(encryption(text)), ..Settings::default() };
        let kms = settings(
            "<Rule><ApplyServerSideEncryptionByDefault><SSEAlgorithm>aws:kms</SSEAlgorithm><KMSMasterKeyID>a</KMSMasterKeyID>\
             </ApplyServerSideEncryptionByDefault><BucketKeyEnabled>true</BucketKeyEnabled></Rule>",
        );
        let sent = |value| {
            let name = HeaderName::from_static("x-amz-server-side-encryption");
            HeaderMap::from_iter([(name, HeaderValue::from_static(value))])
        };
        let key_use = |key_id: &str, found: Option<Protection>| {
            let expected = KeyUse { key_id: key_id.to_owned(), context: None, bucket_key: true };
            matches!(found, Some(Protection::Kms(found)) if found == expected)
        };
        assert!(key_use("a", protection(&HeaderMap::new(), &kms).unwrap()));
        assert!(key_use(MANAGED_KEY, protection(&sent("aws:kms"), &kms).unwrap()));
        assert!(matches!(protection(&sent("AES256"), &kms), Ok(Some(Protection::S3))));
        assert!(matches!(protection(&HeaderMap::new(), &Settings::default()), Ok(None)));
    }

    #[test]
    fn customers_keys_can_be_blocked() {
        let blocked =
            "<Rule><BlockedEncryptionTypes><EncryptionType>SSE-C</EncryptionType></BlockedEncryptionTypes></Rule>";
        let settings = Settings { encryption: Some(encryption(blocked)), ..Settings::default() };
        let headers = [
            ("x-amz-server-side-encryption-customer-algorithm", "AES256"),
            ("x-amz-server-side-encryption-customer-key", "pO3upElrwuEXSoFwCfnZPdSsmt/xWeFa0N9KgDijwVs="),
            ("x-amz-server-side-encryption-customer-key-md5", "DWygnHRtgiJ77HCm+1rvHw=="),
        ];
        let headers = headers.map(|(name, value)| (HeaderName::from_static(name), HeaderValue::from_static(value)));
        let headers = HeaderMap::from_iter(headers);
        assert_eq!(protection(&headers, &settings).unwrap_err().code(), ErrorCode::AccessDenied);
        assert!(matches!(protection(&headers, &Settings::default()), Ok(Some(Protection::Customer(_)))));
    }

    #[test]
    fn the_header_wins_over_the_default_of_the_bucket() {
        for (default, header, expected) in [
            (None, None, None),
            (Some(DefaultStorageClass::Standard), None, None),
            (Some(DefaultStorageClass::IntelligentTiering), None, Some("INTELLIGENT_TIERING")),
            (Some(DefaultStorageClass::IntelligentTiering), Some("STANDARD"), None),
            (Some(DefaultStorageClass::IntelligentTiering), Some("STANDARD_IA"), Some("STANDARD_IA")),
        ] {
            let settings = Settings { storage_class: default, ..Settings::default() };
            let mut headers = HeaderMap::new();
            header.map(|class| headers.insert(metadata::STORAGE_CLASS, HeaderValue::from_static(class)));
            assert_eq!(storage_class(&headers, &settings).unwrap().as_deref(), expected, "{default:?} {header:?}");
        }
    }
}
