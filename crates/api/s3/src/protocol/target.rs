//! The resource that a request addresses: the service, a bucket or an object.

use http::header::HOST;
use http::request::Parts;
use s3_wire::{is_valid_bucket_name, uri};
use store::bucket::{SNAPSHOT_SEPARATOR, deleted};

use crate::error::{Error, ErrorCode, Result};

/// The path prefixes of S3 Control and of its tag operations, and the header that identifies its requests.
const CONTROL: &str = "v20180820/";
const CONTROL_TAGS: &str = "tags/";
const CONTROL_ACCOUNT: &str = "x-amz-account-id";

/// The host name labels between the bucket and the domain in a Transfer Acceleration endpoint.
const ACCELERATED: [&str; 2] = ["s3-accelerate", "s3-accelerate.dualstack"];

/// The maximum length of a key, in bytes of UTF-8.
pub(crate) const KEY_SIZE_MAX: usize = 1024;

/// The resource that a request addresses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Target {
    /// All buckets.
    Service,
    /// The request addresses the bucket of this name.
    Bucket(String),
    /// The request addresses the tags of the bucket of this name, through S3 Control.
    Tags(String),
    /// An object.
    Object {
        /// The name of the bucket.
        bucket: String,
        /// The object key. It is arbitrary text and is never interpreted as a path.
        key: String,
    },
}

impl Target {
    /// Parses the target from the path, and from the host if it is a bucket under one of `domains`.
    ///
    /// # Errors
    ///
    /// `InvalidURI` for a path that cannot be decoded, `InvalidBucketName`, `KeyTooLongError`; `NotImplemented` for
    /// other S3 Control resources.
    pub(crate) fn parse(head: &Parts, domains: &[String]) -> Result<Self> {
        let path = head.uri.path().strip_prefix('/').ok_or_else(|| Error::new(ErrorCode::InvalidUri))?;
        if let Some(path) = path.strip_prefix(CONTROL).filter(|_| head.headers.contains_key(CONTROL_ACCOUNT)) {
            let resource = path.strip_prefix(CONTROL_TAGS).ok_or(ErrorCode::NotImplemented)?;
            return tags_of(&uri::decode(resource)?);
        }
        let (bucket, key) = match bucket_of_host(head, domains) {
            Some(bucket) => (bucket, path),
            None => {
                let (bucket, key) = path.split_once('/').unwrap_or((path, ""));
                (uri::decode(bucket)?, key)
            }
        };
        let key = uri::decode(key)?;
        if bucket.is_empty() {
            return if key.is_empty() { Ok(Self::Service) } else { Err(invalid_name(&bucket)) };
        }
        if !is_addressable(&bucket) {
            return Err(invalid_name(&bucket));
        }
        if key.is_empty() {
            return Ok(Self::Bucket(bucket));
        }
        check_key(&key)?;
        Ok(Self::Object { bucket, key })
    }

    /// Returns the name of the bucket.
    pub(crate) fn bucket(&self) -> Option<&str> {
        match self {
            Self::Service => None,
            Self::Bucket(bucket) | Self::Tags(bucket) | Self::Object { bucket, .. } => Some(bucket),
        }
    }

    /// Returns the key of the object.
    pub(crate) fn key(&self) -> Option<&str> {
        match self {
            Self::Service | Self::Bucket(_) | Self::Tags(_) => None,
            Self::Object { key, .. } => Some(key),
        }
    }
}

/// Returns whether `name` is a valid name for a bucket, a deleted bucket or a snapshot.
pub(crate) fn is_addressable(name: &str) -> bool {
    names_bucket(name) || snapshot_name(name).is_some()
}

/// Returns whether `name` is a valid name for a bucket or a deleted bucket.
fn names_bucket(name: &str) -> bool {
    is_valid_bucket_name(deleted::former_name(name).unwrap_or(name))
}

/// The maximum length of a snapshot's own name, without the bucket's name.
const SNAPSHOT_NAME_SIZE_MAX: usize = 40;

/// Splits the full name of a snapshot into the bucket's name and the snapshot's own name. Returns `None` for any other
/// name. Full snapshot names may be longer than bucket names.
pub(crate) fn snapshot_name(name: &str) -> Option<(&str, &str)> {
    let (bucket, name) = name.rsplit_once(SNAPSHOT_SEPARATOR)?;
    let has_length = (1..=SNAPSHOT_NAME_SIZE_MAX).contains(&name.len());
    let has_letters = name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'));
    // Forbid two consecutive dashes in a snapshot name, because SDKs treat some such names as special kinds of buckets.
    let has_dashes_within = !name.starts_with('-') && !name.ends_with('-') && !name.contains("--");
    (names_bucket(bucket) && has_length && has_letters && has_dashes_within).then_some((bucket, name))
}

/// Refuses a key that is too long.
///
/// # Errors
///
/// `KeyTooLongError`.
pub(crate) fn check_key(key: &str) -> Result<()> {
    check_key_size(key.len())
}

/// Checks the length of a key, in bytes, before the key is built.
///
/// # Errors
///
/// `KeyTooLongError`.
pub(crate) fn check_key_size(size: usize) -> Result<()> {
    if size <= KEY_SIZE_MAX {
        return Ok(());
    }
    Err(Error::new(ErrorCode::KeyTooLong)
        .detail("Size", size.to_string())
        .detail("MaxSizeAllowed", KEY_SIZE_MAX.to_string()))
}

fn invalid_name(bucket: &str) -> Error {
    Error::new(ErrorCode::InvalidBucketName).detail("BucketName", bucket)
}

/// Returns the S3 Control tag target for a bucket ARN. No other resource types are supported.
fn tags_of(arn: &str) -> Result<Target> {
    let bucket = arn.strip_prefix("arn:aws:s3:::").ok_or(ErrorCode::NotImplemented)?;
    if is_valid_bucket_name(bucket) { Ok(Target::Tags(bucket.to_owned())) } else { Err(invalid_name(bucket)) }
}

/// Returns the bucket of a virtual-hosted-style request: the part of `Host` before one of `domains`, if it is a valid
/// bucket name.
pub(crate) fn bucket_of_host(head: &Parts, domains: &[String]) -> Option<String> {
    let name = name_of_host(head, domains)?;
    let name = unaccelerated(&name).unwrap_or(&name);
    is_valid_bucket_name(name).then(|| name.to_owned())
}

/// Returns whether `Host` is the Transfer Acceleration endpoint of a bucket.
///
/// # Errors
///
/// `InvalidRequest` for an accelerated host without a bucket.
pub(crate) fn is_accelerated(head: &Parts, domains: &[String]) -> Result<bool> {
    let Some(name) = name_of_host(head, domains) else { return Ok(false) };
    if ACCELERATED.contains(&name.as_str()) {
        let message = "S3 Transfer Accelerate endpoint only supports virtual style requests";
        return Err(Error::with_message(ErrorCode::InvalidRequest, message));
    }
    Ok(unaccelerated(&name).is_some())
}

fn unaccelerated(name: &str) -> Option<&str> {
    ACCELERATED.iter().find_map(|accelerated| name.strip_suffix(accelerated)?.strip_suffix('.'))
}

/// Returns the part of `Host` before the longest matching domain. Returns `None` if the host is a domain itself.
pub(crate) fn name_of_host(head: &Parts, domains: &[String]) -> Option<String> {
    let host = match head.uri.host() {
        Some(host) => host,
        None => head.headers.get(HOST)?.to_str().ok()?,
    };
    let host = host.rsplit_once(':').map_or(host, |(host, _port)| host).to_ascii_lowercase();
    let before = domains.iter().filter_map(|domain| host.strip_suffix(domain.as_str()));
    let before = before.filter(|before| before.is_empty() || before.ends_with('.'));
    let name = before.min_by_key(|before| before.len())?.strip_suffix('.')?;
    (!name.is_empty()).then(|| name.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use http::Request;

    fn parse(host: &str, uri: &str) -> Result<Target> {
        let (head, ()) = Request::builder().uri(uri).header(HOST, host).body(()).unwrap().into_parts();
        Target::parse(&head, &["s3.example.com".to_owned()])
    }

    fn object(bucket: &str, key: &str) -> Target {
        Target::Object { bucket: bucket.to_owned(), key: key.to_owned() }
    }

    #[test]
    fn path_style_and_virtual_host_style_name_the_same() {
        for (host, uri, expected) in [
            ("localhost:9000", "/", Target::Service),
            ("localhost:9000", "/bucket", Target::Bucket("bucket".to_owned())),
            ("localhost:9000", "/bucket/?acl", Target::Bucket("bucket".to_owned())),
            ("localhost:9000", "/bucket/a/b", object("bucket", "a/b")),
            ("s3.example.com", "/bucket/a", object("bucket", "a")),
            ("bucket.s3.example.com", "/", Target::Bucket("bucket".to_owned())),
            ("Bucket.S3.Example.COM:9000", "/a/b", object("bucket", "a/b")),
            ("my.bucket.s3.example.com", "/a", object("my.bucket", "a")),
            ("other.example.com", "/bucket/a", object("bucket", "a")),
            ("s3.s3.example.com", "/bucket/a", object("bucket", "a")),
            ("no_bucket.s3.example.com", "/bucket/a", object("bucket", "a")),
            ("bucket.s3-accelerate.s3.example.com", "/a", object("bucket", "a")),
            ("bucket.s3-accelerate.dualstack.s3.example.com", "/a", object("bucket", "a")),
        ] {
            assert_eq!(parse(host, uri).unwrap(), expected, "{host} {uri}");
        }
    }

    #[test]
    fn snapshots_are_named_after_their_buckets() {
        let longest = format!("{}--at-{}", "b".repeat(63), "s".repeat(40));
        assert_eq!(snapshot_name(&longest).map(|(bucket, name)| (bucket.len(), name.len())), Some((63, 40)));
        assert_eq!(parse("localhost", &format!("/{longest}/a")).unwrap(), object(&longest, "a"));
        for (name, expected) in [
            ("photos--at-before-deploy", Some(("photos", "before-deploy"))),
            ("photos--at-20261223t140000z", Some(("photos", "20261223t140000z"))),
            ("a-b.c--at-1", Some(("a-b.c", "1"))),
            ("photos--at-", None),
            ("photos--at--a", None),
            ("photos--at-a-", None),
            ("photos--at-a--x-s3", None),
            ("photos--at-a.b", None),
            ("photos--at-A", None),
            ("ph--at-a", None),
            ("--at-a", None),
            ("photos-at-a", None),
        ] {
            assert_eq!(snapshot_name(name), expected, "{name}");
        }
    }

    #[test]
    fn the_longest_domain_counts_and_is_no_bucket_itself() {
        let domains = ["example.com", "s3.example.com", "internal"].map(str::to_owned);
        for (host, expected) in [
            ("s3.example.com", None),
            ("example.com:9000", None),
            ("bucket.s3.example.com", Some("bucket")),
            ("bucket.example.com", Some("bucket")),
            ("www.bucket.example.com", Some("www.bucket")),
            ("ab.example.com", None),
            ("bucketexample.com", None),
            ("bucket.internal", Some("bucket")),
        ] {
            let (head, ()) = Request::builder().uri("/").header(HOST, host).body(()).unwrap().into_parts();
            assert_eq!(bucket_of_host(&head, &domains).as_deref(), expected, "{host}");
        }
    }

    #[test]
    fn hosts_and_headers_tell_acceleration_and_s3_control() {
        let head = |host: &str, uri: &str, account: bool| {
            let request = Request::builder().uri(uri).header(HOST, host);
            let request = if account { request.header(CONTROL_ACCOUNT, "123456789012") } else { request };
            request.body(()).unwrap().into_parts().0
        };
        let domains = ["s3.example.com".to_owned()];
        for (host, expected) in [
            ("bucket.s3-accelerate.s3.example.com:9000", Ok(true)),
            ("bucket.s3-accelerate.dualstack.s3.example.com", Ok(true)),
            ("bucket.s3.example.com", Ok(false)),
            ("s3-accelerate.s3.example.com", Err(ErrorCode::InvalidRequest)),
            ("s3-accelerate.dualstack.s3.example.com:9000", Err(ErrorCode::InvalidRequest)),
            ("bucket.s3-accelerate.example.com", Ok(false)),
        ] {
            let accelerated = is_accelerated(&head(host, "/", false), &domains);
            assert_eq!(accelerated.map_err(|error| error.code()), expected, "{host}");
        }
        let uri = "/v20180820/tags/arn%3Aaws%3As3%3A%3A%3Abucket";
        let parse = |uri: &str, account| {
            let head = head("123456789012.s3.example.com", uri, account);
            Target::parse(&head, &domains).map_err(|error| error.code())
        };
        assert_eq!(parse(uri, true), Ok(Target::Tags("bucket".to_owned())));
        assert_eq!(parse(uri, false), Ok(object("123456789012", "v20180820/tags/arn:aws:s3:::bucket")));
        assert_eq!(parse("/v20180820/tags/arn:aws:s3:::A", true), Err(ErrorCode::InvalidBucketName));
        assert_eq!(parse("/v20180820/tags/arn:aws:iam::1:user/a", true), Err(ErrorCode::NotImplemented));
    }

    #[test]
    fn keys_are_text_and_never_paths() {
        for (path, key) in [
            ("/bucket//a", "/a"),
            ("/bucket/../other/a", "../other/a"),
            ("/bucket/./a//", "./a//"),
            ("/bucket/a%2Fb", "a/b"),
            ("/bucket/a+b%20c", "a+b c"),
            ("/bucket/%00%01%7F", "\0\u{1}\u{7f}"),
            ("/bucket/%F0%9F%8C%B1", "🌱"),
            ("/bucket/%252F", "%2F"),
            ("/bucket/%5Ca", "\\a"),
        ] {
            assert_eq!(parse("localhost", path).unwrap(), object("bucket", key), "{path}");
        }
    }

    #[test]
    fn broken_targets_are_refused() {
        let long_key = format!("/bucket/{}", "k".repeat(1025));
        for (uri, code) in [
            ("/bucket/%", ErrorCode::InvalidUri),
            ("/bucket/%ff", ErrorCode::InvalidUri),
            ("/Bucket/a", ErrorCode::InvalidBucketName),
            ("//a", ErrorCode::InvalidBucketName),
            ("/bu%2Fcket/a", ErrorCode::InvalidBucketName),
            (long_key.as_str(), ErrorCode::KeyTooLong),
        ] {
            assert_eq!(parse("localhost", uri).unwrap_err().code(), code, "{uri}");
        }
        let longest_key = format!("/bucket/{}", "k".repeat(1024));
        assert!(parse("localhost", &longest_key).is_ok());
    }
}
