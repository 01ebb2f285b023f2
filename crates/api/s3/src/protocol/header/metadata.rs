//! Object metadata in headers: standard headers, user metadata and the storage class.

use std::collections::BTreeMap;

use http::{HeaderMap, HeaderName, HeaderValue};
use s3_wire::replica::{SNOWBALL_EXTRACT, SOURCE_MTIME};
use store::Object;
use store::class::StorageClass;

use crate::error::{Error, ErrorCode, Result};
use crate::protocol::header::{single, single_utf8};

/// The prefix of user metadata headers.
const USER_PREFIX: &str = "x-amz-meta-";

/// The maximum total size of user metadata names (without the prefix) and values, in bytes (S3 user guide, "Working
/// with object metadata").
const USER_SIZE_MAX: usize = 2048;

/// The headers that are stored with an object and returned when it is read.
const STANDARD: [&str; 7] = [
    "cache-control",
    "content-disposition",
    "content-encoding",
    "content-language",
    "content-type",
    "expires",
    REDIRECT_LOCATION,
];

/// The header that redirects website requests for an object.
pub(crate) const REDIRECT_LOCATION: &str = "x-amz-website-redirect-location";

/// The maximum length of a redirect location, in bytes.
const REDIRECT_LOCATION_SIZE_MAX: usize = 2048;

/// The content type of an object that was written without one.
const CONTENT_TYPE_DEFAULT: &str = "binary/octet-stream";

/// The header that contains an object's storage class.
pub(crate) const STORAGE_CLASS: &str = "x-amz-storage-class";

/// The default storage class, which is omitted from response headers.
const STORAGE_CLASS_DEFAULT: &str = "STANDARD";

/// Returns whether the lower-case `name` is that of a standard header that is stored with an object.
pub(crate) fn is_standard(name: &str) -> bool {
    STANDARD.contains(&name)
}

/// Reads the standard headers that are stored with an object, such as `Content-Type`.
///
/// # Errors
///
/// `InvalidArgument` when one is repeated or not UTF-8.
pub(crate) fn standard(headers: &HeaderMap) -> Result<BTreeMap<String, String>> {
    let mut kept = BTreeMap::new();
    redirect_location(headers)?;
    for name in STANDARD {
        let Some(value) = single_utf8(headers, name)? else { continue };
        let value = if name == "content-encoding" { without_aws_chunked(value) } else { value.to_owned() };
        if !value.is_empty() {
            kept.insert(name.to_owned(), value);
        }
    }
    kept.entry("content-type".to_owned()).or_insert_with(|| CONTENT_TYPE_DEFAULT.to_owned());
    Ok(kept)
}

/// Parses the website redirect location of an object.
///
/// # Errors
///
/// `InvalidRedirectLocation` for a value that is too long, or is neither a URL nor an absolute path.
pub(crate) fn redirect_location(headers: &HeaderMap) -> Result<Option<String>> {
    let Some(value) = single_utf8(headers, REDIRECT_LOCATION)? else { return Ok(None) };
    let is_address = ["http://", "https://", "/"].iter().any(|start| value.starts_with(start));
    if is_address && value.len() <= REDIRECT_LOCATION_SIZE_MAX {
        Ok(Some(value.to_owned()))
    } else {
        Err(ErrorCode::InvalidRedirectLocation.into())
    }
}

/// Removes `aws-chunked` from a `Content-Encoding` value, because it describes the transfer and not the object.
fn without_aws_chunked(value: &str) -> String {
    let codings = value.split(',').map(str::trim).filter(|coding| !coding.eq_ignore_ascii_case("aws-chunked"));
    codings.collect::<Vec<_>>().join(", ")
}

/// Returns whether a PutObject with these headers uploads an archive. A replica is the copy of an existing object,
/// whatever its metadata.
pub(crate) fn is_snowball(headers: &HeaderMap) -> bool {
    is_true(headers, SNOWBALL_EXTRACT) && !headers.contains_key(SOURCE_MTIME)
}

/// Returns whether the header `name` is `true`.
pub(crate) fn is_true(headers: &HeaderMap, name: &str) -> bool {
    headers.get(name).is_some_and(|value| value.as_bytes().eq_ignore_ascii_case(b"true"))
}

/// Reads the user metadata.
///
/// # Errors
///
/// `MetadataTooLarge` beyond 2 KiB, `InvalidArgument` for values that are not UTF-8. `NotImplemented` for the metadata
/// of a snowball upload: a tool that copies an object with that metadata would extract it with its own permissions.
pub(crate) fn user(headers: &HeaderMap) -> Result<BTreeMap<String, String>> {
    if is_snowball(headers) {
        let message = "An archive is extracted only if it is uploaded with a single PutObject";
        return Err(Error::with_message(ErrorCode::NotImplemented, message));
    }
    let mut kept: BTreeMap<String, String> = BTreeMap::new();
    for (name, value) in headers {
        let Some(name) = name.as_str().strip_prefix(USER_PREFIX) else { continue };
        let value = std::str::from_utf8(value.as_bytes())
            .map_err(|_| Error::invalid_argument("User metadata must be UTF-8", "x-amz-meta-*", name))?;
        // Repeated headers are one list (RFC 9110 §5.3).
        kept.entry(name.to_owned())
            .and_modify(|values| {
                values.push(',');
                values.push_str(value);
            })
            .or_insert_with(|| value.to_owned());
    }
    let size: usize = kept.iter().map(|(name, value)| name.len() + value.len()).sum();
    if USER_SIZE_MAX < size {
        return Err(Error::new(ErrorCode::MetadataTooLarge)
            .detail("Size", size.to_string())
            .detail("MaxSizeAllowed", USER_SIZE_MAX.to_string()));
    }
    Ok(kept)
}

/// Parses `x-amz-storage-class`, if the request has that header.
///
/// # Errors
///
/// `InvalidStorageClass` for an unknown class.
pub(crate) fn storage_class(headers: &HeaderMap) -> Result<Option<StorageClass>> {
    let parse = |name| StorageClass::from_name(name).ok_or_else(|| Error::new(ErrorCode::InvalidStorageClass));
    single(headers, STORAGE_CLASS)?.map(parse).transpose()
}

/// Returns the name of a storage class for XML bodies, which also include the default class.
pub(crate) fn storage_class_name(class: Option<&str>) -> &str {
    class.unwrap_or(STORAGE_CLASS_DEFAULT)
}

/// Validates the headers and metadata of an object from another site. The size limit is higher than for PutObject,
/// because other stores allow more metadata.
///
/// # Errors
///
/// `InvalidArgument`.
pub(crate) fn check_received(content: &replication_wire::Content) -> Result<()> {
    let size: usize =
        content.headers.iter().chain(&content.metadata).map(|(name, value)| name.len() + value.len()).sum();
    // No site sends an archive class, because that is local to a cluster.
    let is_replicated = |name| StorageClass::from_name(name).is_some_and(|class| !class.is_archive());
    let is_valid = size <= 16 * USER_SIZE_MAX
        && content.headers.keys().all(|name| STANDARD.contains(&name.as_str()))
        && content.storage_class.as_deref().is_none_or(is_replicated);
    if is_valid {
        Ok(())
    } else {
        Err(Error::with_message(
            ErrorCode::InvalidArgument,
            "The object has an unsupported header or storage class, or its metadata is too large",
        ))
    }
}

/// Writes the stored metadata of `object` into the headers of a response.
pub(crate) fn write(object: &Object, headers: &mut HeaderMap) {
    for (name, value) in &object.headers {
        insert(headers, name, value);
    }
    for (name, value) in &object.user_metadata {
        insert(headers, &format!("{USER_PREFIX}{name}"), value);
    }
    if let Some(class) = &object.storage_class {
        insert(headers, STORAGE_CLASS, class);
    }
}

/// Adds a header that was stored with an object to a response. An invalid name or value is omitted, so that it does not
/// fail the read.
fn insert(headers: &mut HeaderMap, name: &str, value: &str) {
    if let (Ok(name), Ok(value)) = (HeaderName::try_from(name), HeaderValue::from_bytes(value.as_bytes())) {
        headers.insert(name, value);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn headers(pairs: &[(&'static str, &str)]) -> HeaderMap {
        let mut headers = HeaderMap::new();
        for (name, value) in pairs {
            headers.append(*name, HeaderValue::from_bytes(value.as_bytes()).unwrap());
        }
        headers
    }

    #[test]
    fn aws_chunked_is_not_kept() {
        for (sent, kept) in [
            ("gzip", Some("gzip")),
            ("deflate, gzip", Some("deflate, gzip")),
            ("gzip, aws-chunked", Some("gzip")),
            ("aws-chunked,gzip", Some("gzip")),
            ("aws-chunked", None),
            ("aws-chunked, AWS-chunked", None),
        ] {
            let standard = standard(&headers(&[("content-encoding", sent)])).unwrap();
            assert_eq!(standard.get("content-encoding").map(String::as_str), kept, "{sent:?}");
            assert_eq!(standard["content-type"], CONTENT_TYPE_DEFAULT);
        }
    }

    #[test]
    fn user_metadata_is_bounded_and_joined() {
        let user_metadata = user(&headers(&[("x-amz-meta-a", "1"), ("x-amz-meta-a", "2")]));
        assert_eq!(user_metadata.unwrap()["a"], "1,2");
        let fits = "v".repeat(USER_SIZE_MAX - 1);
        assert!(user(&headers(&[("x-amz-meta-a", &fits)])).is_ok());
        let exceeds = "v".repeat(USER_SIZE_MAX);
        let error = user(&headers(&[("x-amz-meta-a", &exceeds)])).unwrap_err();
        assert_eq!(error.code(), ErrorCode::MetadataTooLarge);
    }

    #[test]
    fn archive_classes_are_refused() {
        assert_eq!(storage_class(&headers(&[])).unwrap(), None);
        assert_eq!(
            storage_class(&headers(&[("x-amz-storage-class", "STANDARD")])).unwrap(),
            Some(StorageClass::Standard)
        );
        let kept = storage_class(&headers(&[("x-amz-storage-class", "STANDARD_IA")])).unwrap();
        assert_eq!(kept, Some(StorageClass::StandardIa));
        for class in ["OUTPOSTS", "standard", "COLD", ""] {
            let error = storage_class(&headers(&[("x-amz-storage-class", class)])).unwrap_err();
            assert_eq!(error.code(), ErrorCode::InvalidStorageClass, "{class:?}");
        }
    }
}
