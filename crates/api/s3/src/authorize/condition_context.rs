//! Values of policy condition keys. Each is computed from the request only when a policy uses it.

use std::collections::BTreeMap;

use bucket_config::tags;
use env::UnixMillis;
use http::header::{IF_MATCH, IF_NONE_MATCH, REFERER, USER_AGENT};
use http::{HeaderMap, HeaderName};
use iam::condition::{ConditionKey, Context, Value, Values, tag_in_any_case};
use iam::{Account, Action};
use s3_wire::timestamp;
use s3_wire::uri;

use super::resulting::is_attribute;
use crate::authenticate::Proof;
use crate::authorize::Authorizer;
use crate::protocol::Operation;
use crate::request::Request;

/// The request context for policy conditions, excluding the principal.
pub(super) struct ConditionContext<'a> {
    pub(super) request: &'a Request,
    /// The headers that describe the written object: the request's own, or those of an equivalent PutObject.
    pub(super) attributes: &'a HeaderMap,
    pub(super) region: &'a str,
    pub(super) now: UnixMillis,
    /// Overrides `s3:prefix` when checking whether the caller may list one key.
    pub(super) prefix: Option<&'a str>,
    /// Canonical id of the account that owns the bucket.
    pub(super) owner: Option<&'a str>,
    /// The current tags of the object, if a policy needs them.
    pub(super) object_tags: Option<&'a BTreeMap<String, String>>,
    /// The tags of the bucket, if attribute-based access control is enabled.
    pub(super) bucket_tags: Option<&'a BTreeMap<String, String>>,
    /// The action that policies in MinIO's dialect see, if it is not the usual equivalent of the checked action.
    pub(super) minio_action: Option<&'static str>,
}

/// Returns the header that supplies the value of a condition key.
pub(super) fn header_of(key: &ConditionKey) -> Option<HeaderName> {
    use ConditionKey as Key;
    let name = match key {
        Key::UserAgent => return Some(USER_AGENT),
        Key::Referer => return Some(REFERER),
        Key::IfMatch => return Some(IF_MATCH),
        Key::IfNoneMatch => return Some(IF_NONE_MATCH),
        Key::Acl => "x-amz-acl",
        Key::ContentSha256 => "x-amz-content-sha256",
        Key::GrantFullControl => "x-amz-grant-full-control",
        Key::GrantRead => "x-amz-grant-read",
        Key::GrantReadAcp => "x-amz-grant-read-acp",
        Key::GrantWrite => "x-amz-grant-write",
        Key::GrantWriteAcp => "x-amz-grant-write-acp",
        Key::MetadataDirective => "x-amz-metadata-directive",
        Key::ObjectOwnership => "x-amz-object-ownership",
        Key::ObjectLockMode => "x-amz-object-lock-mode",
        Key::ObjectLockLegalHold => "x-amz-object-lock-legal-hold",
        Key::ObjectLockRetainUntilDate => RETAIN_UNTIL,
        Key::ServerSideEncryption => "x-amz-server-side-encryption",
        Key::ServerSideEncryptionKmsKeyId => "x-amz-server-side-encryption-aws-kms-key-id",
        Key::ServerSideEncryptionCustomerAlgorithm => "x-amz-server-side-encryption-customer-algorithm",
        Key::StorageClass => "x-amz-storage-class",
        Key::WebsiteRedirectLocation => "x-amz-website-redirect-location",
        _ => return None,
    };
    Some(HeaderName::from_static(name))
}

const DAY_MILLIS: i64 = 24 * 3600 * 1000;
const RETAIN_UNTIL: &str = "x-amz-object-lock-retain-until-date";

impl<'a> ConditionContext<'a> {
    /// Returns the context of `request` without a bucket.
    pub(super) fn new(authorizer: &'a Authorizer, request: &'a Request) -> Self {
        Self {
            request,
            attributes: &request.headers,
            region: &authorizer.config.region,
            now: authorizer.env.clock.now(),
            prefix: None,
            owner: None,
            object_tags: None,
            bucket_tags: None,
            minio_action: None,
        }
    }

    fn header(&self, name: &HeaderName) -> Option<&str> {
        self.request.headers.get(name).and_then(|value| value.to_str().ok())
    }

    fn attribute(&self, name: &str) -> Option<&str> {
        self.attributes.get(name).and_then(|value| value.to_str().ok())
    }

    /// Returns the copy source as `bucket/key`, percent-decoded and without a leading slash.
    fn copy_source(&self) -> Option<String> {
        let source = self.header(&HeaderName::from_static("x-amz-copy-source"))?;
        let source = uri::decode(source.split("?versionId=").next()?).ok()?;
        Some(source.strip_prefix('/').unwrap_or(&source).to_owned())
    }

    /// Returns the object tags that the request sets.
    fn new_tags(&self) -> BTreeMap<String, String> {
        let sent = self.attribute("x-amz-tagging");
        sent.and_then(|text| tags::of_header(text).ok()).unwrap_or_default()
    }

    /// Returns the requested retention period in milliseconds from now.
    fn retention(&self) -> Option<i64> {
        let until = timestamp::parse_any(self.attribute(RETAIN_UNTIL)?)?;
        Some(millis(until) - millis(self.now))
    }

    fn by_proof(&self, key: &ConditionKey) -> Values<'_> {
        let proof = self.request.caller.proof;
        match (key, proof) {
            (_, Proof::None) => Values::Missing,
            (ConditionKey::AuthType, Proof::Header) => Values::of_text(Some("REST-HEADER")),
            (ConditionKey::AuthType, Proof::Query(_)) => Values::of_text(Some("REST-QUERY-STRING")),
            (ConditionKey::AuthType, Proof::Form) => Values::of_text(Some("POST")),
            (ConditionKey::AuthType, Proof::Version2(place)) => Values::of_text(Some(place)),
            (ConditionKey::SignatureVersion, Proof::Version2(_)) => Values::of_text(Some("AWS")),
            (ConditionKey::SignatureVersion, _) => Values::of_text(Some("AWS4-HMAC-SHA256")),
            (ConditionKey::SignatureAge, Proof::Query(signed_at)) => {
                Values::One(Value::Number(millis(self.now) - millis(signed_at)))
            }
            _ => Values::Missing,
        }
    }

    /// Returns the keys of the bucket tags that the request sets or removes.
    fn tag_keys(&self) -> Values<'_> {
        let text = |name: &str| Value::Text(name.to_owned().into());
        if self.request.operation == Operation::UntagResource {
            let removed = self.request.query.pairs().iter().filter(|(name, _)| name == "tagKeys");
            return Values::Many(removed.map(|(_, key)| text(key)).collect());
        }
        let given = self.request.bucket_tags.as_ref();
        given.map_or(Values::Missing, |tags| Values::Many(tags.keys().map(|name| text(name)).collect()))
    }
}

fn bucket_tag<'a>(tags: Option<&'a BTreeMap<String, String>>, name: &str) -> Values<'a> {
    Values::of_text(tags.and_then(|tags| tag_in_any_case(tags, name)))
}

fn millis(time: UnixMillis) -> i64 {
    i64::try_from(time.0).unwrap_or(i64::MAX)
}

fn number(number: Option<i64>) -> Values<'static> {
    number.map_or(Values::Missing, |number| Values::One(Value::Number(number)))
}

fn owned(text: Option<String>) -> Values<'static> {
    text.map_or(Values::Missing, |text| Values::One(Value::Text(text.into())))
}

impl Context for ConditionContext<'_> {
    fn values(&self, key: &ConditionKey) -> Values<'_> {
        use ConditionKey as Key;
        let query = &self.request.query;
        let tag_of = |tags: &BTreeMap<String, String>, name: &str| owned(tags.get(name).cloned());
        match key {
            Key::SourceIp => {
                self.request.remote.address.map_or(Values::Missing, |address| Values::One(Value::Address(address)))
            }
            Key::CurrentTime => Values::One(Value::Time(millis(self.now))),
            Key::EpochTime => Values::One(Value::Number(millis(self.now) / 1000)),
            Key::SecureTransport => Values::One(Value::Flag(self.request.remote.is_secure)),
            Key::RequestedRegion => Values::of_text(Some(self.region)),
            Key::ResourceAccount | Key::AccountOfResource => owned(self.owner.and_then(Account::account_id_of)),
            Key::Prefix => Values::of_text(self.prefix.or(query.get("prefix"))),
            Key::Delimiter => Values::of_text(query.get("delimiter")),
            Key::MaxKeys => number(query.get("max-keys").and_then(|text| text.parse().ok())),
            Key::VersionId => Values::of_text(query.get("versionId")),
            Key::CopySource => owned(self.copy_source()),
            Key::AuthType | Key::SignatureVersion | Key::SignatureAge => self.by_proof(key),
            Key::ObjectCreationOperation => {
                let creates = self.request.operation.creates_object();
                creates.map_or(Values::Missing, |creates| Values::One(Value::Flag(creates)))
            }
            Key::ObjectLockRemainingRetentionDays => {
                number(self.retention().map(|period| period.div_euclid(DAY_MILLIS)))
            }
            Key::RequestObjectTag(name) => tag_of(&self.new_tags(), name),
            Key::RequestObjectTagKeys => {
                Values::Many(self.new_tags().into_keys().map(|name| Value::Text(name.into())).collect())
            }
            Key::ResourceTag(name) | Key::BucketTag(name) => bucket_tag(self.bucket_tags, name),
            Key::RequestTag(name) => bucket_tag(self.request.bucket_tags.as_ref(), name),
            Key::InventoryAccessibleOptionalFields if !self.request.inventory_fields.is_empty() => Values::Many(
                self.request.inventory_fields.iter().map(|field| Value::Text(field.name().into())).collect(),
            ),
            Key::TagKeys => self.tag_keys(),
            Key::ExistingObjectTag(name) => {
                Values::of_text(self.object_tags.and_then(|tags| tags.get(&**name)).map(String::as_str))
            }
            // An ETag in this header does not prevent an overwrite, so it must not satisfy a write-once policy.
            Key::IfNoneMatch if self.request.operation.creates_object().is_some() => {
                Values::of_text(self.header(&IF_NONE_MATCH).filter(|value| *value == "*"))
            }
            key if is_attribute(key) => Values::of_text(header_of(key).and_then(|name| self.attribute(name.as_str()))),
            key => Values::of_text(header_of(key).and_then(|name| self.header(&name))),
        }
    }

    fn minio_values(&self, key: &ConditionKey) -> Values<'_> {
        use ConditionKey as Key;
        let source = || self.header(&HeaderName::from_static("x-amz-copy-source"));
        match (key, self.request.operation) {
            (Key::CopySource, _) => Values::of_text(source()),
            (Key::VersionId, Operation::CopyObject | Operation::UploadPartCopy) => {
                let Some((_, sent)) = source().and_then(|source| source.split_once("?versionId=")) else {
                    return Values::Missing;
                };
                // When the source is authorized, the query has its public ID. The header may have another of its IDs.
                owned(self.request.query.get("versionId").map(str::to_owned).or_else(|| uri::decode(sent).ok()))
            }
            (Key::Delimiter, Operation::ListBuckets) if self.prefix.is_some() => Values::of_text(Some("/")),
            // MinIO rounds the period up.
            (Key::ObjectLockRemainingRetentionDays, Operation::PutObjectRetention) => {
                number(self.retention().map(|period| (period.abs() - 1).div_euclid(DAY_MILLIS) + 1))
            }
            (Key::ObjectLockRemainingRetentionDays, _) | (Key::ObjectLockLegalHold, Operation::PutObjectLegalHold) => {
                Values::Missing
            }
            _ => self.values(key),
        }
    }

    fn minio_action(&self, _: Action) -> Option<&'static str> {
        self.minio_action
    }

    fn object_tag_keys(&self) -> Values<'_> {
        Values::Many(self.object_tags.into_iter().flatten().map(|(name, _)| Value::text(name)).collect())
    }
}
