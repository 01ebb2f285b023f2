//! [`ObjectAccess`]: the signed headers that unlock protected objects: customer keys (SSE-C) and governance bypass.

use std::borrow::Cow;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::{HeaderName, HeaderValue, Method};
use md5::{Digest, Md5};
use s3_wire::uri::encode_path;

use crate::Endpoint;
use crate::sign::Call;

/// The query parameters of the requests that read or write an object's data.
const DATA_PARAMETERS: [&str; 6] = ["", "versionId", "partNumber", "uploads", "uploadId", "part-number-marker"];

#[derive(Clone, Debug, Default)]
pub(crate) struct ObjectAccess {
    customer_keys: Vec<CustomerKey>,
    bypasses_governance: bool,
}

#[derive(Clone, Debug)]
struct CustomerKey {
    /// The start of the escaped paths to which the key applies.
    prefix: String,
    key: HeaderValue,
    digest: HeaderValue,
}

impl Endpoint {
    /// Reads and writes the objects whose `BUCKET/KEY` starts with `prefix` with this key. The longest prefix wins.
    #[must_use]
    pub fn with_customer_key(mut self, prefix: &str, key: &[u8; 32]) -> Self {
        let value = |bytes: &[u8]| HeaderValue::try_from(STANDARD.encode(bytes)).expect("Base64 is a header value");
        let (mut key, digest) = (value(key), value(&Md5::digest(key)));
        key.set_sensitive(true);
        self.access.customer_keys.push(CustomerKey { prefix: format!("/{}", encode_path(prefix)), key, digest });
        self
    }

    /// Returns the digest of the customer key for an object, if it has one.
    pub fn customer_key_digest(&self, bucket: &str, key: &str) -> Option<&HeaderValue> {
        self.access.key_for(&Self::object_path(bucket, key)).map(|key| &key.digest)
    }

    /// Makes deletions bypass retention periods in governance mode.
    #[must_use]
    pub fn bypassing_governance(mut self) -> Self {
        self.access.bypasses_governance = true;
        self
    }
}

impl ObjectAccess {
    /// Returns `call`, whose path starts with the bucket, with the headers that it needs.
    pub(crate) fn applied_to<'a>(&self, call: &'a Call) -> Cow<'a, Call> {
        let mut result = Cow::Borrowed(call);
        if call.method == Method::DELETE || call.path.ends_with("?delete") {
            if self.bypasses_governance {
                result.to_mut().headers.insert("x-amz-bypass-governance-retention", HeaderValue::from_static("true"));
            }
            return result;
        }
        let source = call.headers.get("x-amz-copy-source").and_then(|source| source.to_str().ok());
        for (start, path) in [("x-amz", Some(call.path.as_str())), ("x-amz-copy-source", source)] {
            let Some(CustomerKey { key, digest, .. }) = path.and_then(|path| self.key_for(path)) else { continue };
            for (end, value) in [("algorithm", &HeaderValue::from_static("AES256")), ("key", key), ("key-md5", digest)]
            {
                let name = HeaderName::try_from(format!("{start}-server-side-encryption-customer-{end}"));
                result.to_mut().headers.insert(name.expect("the name has only letters and hyphens"), value.clone());
            }
        }
        result
    }

    fn key_for(&self, path: &str) -> Option<&CustomerKey> {
        let keys = self.customer_keys.iter().filter(|key| path.starts_with(&key.prefix));
        let key = keys.max_by_key(|key| key.prefix.len())?;
        let (path, query) = path.split_once('?').unwrap_or((path, ""));
        let is_object = path.splitn(3, '/').nth(2).is_some_and(|key| !key.is_empty());
        let is_data = query.split('&').all(|pair| DATA_PARAMETERS.contains(&pair.split('=').next().unwrap_or(pair)));
        (is_object && is_data).then_some(key)
    }
}
