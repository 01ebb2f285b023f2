//! MinIO's condition keys and their values.

use std::borrow::Cow;

use super::action;
use crate::condition::ConditionKey;
use crate::policy::AccessQuery;

/// The condition keys that describe the caller. MinIO ignores the prefix when it looks up a value, so `ldap:username`
/// and `aws:username` are equivalent.
const OF_CALLER: &str = "aws:principaltype aws:userid aws:username aws:groups ldap:user ldap:username ldap:groups \
    jwt:sub jwt:iss jwt:aud jwt:jti jwt:upn jwt:name jwt:groups jwt:given_name jwt:family_name jwt:middle_name \
    jwt:nickname jwt:preferred_username jwt:profile jwt:picture jwt:website jwt:email jwt:gender jwt:birthdate \
    jwt:phone_number jwt:address jwt:scope jwt:client_id";

/// The condition keys of every HTTP request.
const OF_REQUEST: &str = "aws:Referer aws:SourceIp aws:UserAgent aws:SecureTransport aws:CurrentTime aws:EpochTime";

/// The condition keys of every S3 action.
const OF_S3: &str = "s3:signatureversion s3:authType s3:signatureAge s3:x-amz-content-sha256 s3:LocationConstraint";

/// The other condition keys, with the S3 actions that support them. `s3:*` supports all keys.
const OF_ACTIONS: [(&str, &str); 10] = [
    ("s3:prefix s3:delimiter s3:max-keys", "ListBucket ListBucketVersions"),
    ("s3:x-amz-copy-source s3:x-amz-metadata-directive s3:x-amz-storage-class", "PutObject"),
    (
        "s3:x-amz-server-side-encryption s3:x-amz-server-side-encryption-customer-algorithm \
         s3:x-amz-server-side-encryption-aws-kms-key-id",
        "GetObject PutObject PutObjectRetention GetObjectRetention PutObjectLegalHold",
    ),
    ("s3:object-lock-mode s3:object-lock-retain-until-date", "PutObject PutObjectRetention BypassGovernanceRetention"),
    ("s3:object-lock-legal-hold", "PutObject PutObjectLegalHold BypassGovernanceRetention"),
    ("s3:object-lock-remaining-retention-days", "PutObjectRetention BypassGovernanceRetention"),
    (
        "s3:RequestObjectTag s3:RequestObjectTagKeys",
        "PutObject BypassGovernanceRetention PutBucketTagging PutObjectTagging PutObjectVersionTagging",
    ),
    (
        "s3:ExistingObjectTag",
        "GetObject GetObjectVersion GetObjectAttributes GetObjectVersionAttributes GetObjectTagging PutObjectTagging \
         DeleteObjectTagging GetObjectVersionTagging PutObjectVersionTagging DeleteObjectVersionTagging \
         ReplicateObject ReplicateDelete ReplicateTags GetObjectVersionForReplication",
    ),
    (
        "s3:versionid",
        "GetObject GetObjectVersion GetObjectVersionAttributes PutObject DeleteObject DeleteObjectVersion \
         GetObjectTagging PutObjectTagging DeleteObjectTagging GetObjectVersionTagging PutObjectVersionTagging \
         DeleteObjectVersionTagging PutObjectRetention GetObjectRetention PutObjectLegalHold \
         BypassGovernanceRetention ReplicateObject ReplicateDelete ReplicateTags GetObjectVersionForReplication",
    ),
    ("sts:DurationSeconds svc:DurationSeconds", ""),
];

/// A condition key that MinIO supports.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Key {
    /// The name of the key, without a tag name.
    name: &'static str,
    source: Source,
}

#[derive(Clone, Debug, PartialEq)]
enum Source {
    /// An attribute of the caller, by its name without a prefix.
    Caller(&'static str),
    Request(ConditionKey),
    /// The keys for the stored tags and for the tags of the request. MinIO has one set of tags for both.
    Tags([ConditionKey; 2]),
}

/// Returns the names of the token claims that a MinIO policy can use as `jwt:NAME`.
pub fn jwt_claims() -> impl Iterator<Item = &'static str> {
    OF_CALLER.split_whitespace().filter_map(|name| name.strip_prefix("jwt:"))
}

fn find(names: &'static str, name: &str) -> Option<&'static str> {
    names.split_whitespace().find(|known| *known == name)
}

impl Key {
    /// Parses the name of a condition key, which is case-sensitive.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let (name, tag) = text.split_once('/').unwrap_or((text, ""));
        let mut lists = [OF_CALLER, OF_REQUEST, OF_S3].into_iter().chain(OF_ACTIONS.map(|(keys, _)| keys));
        let name = lists.find_map(|names| find(names, name))?;
        let stored = ConditionKey::ExistingObjectTag(tag.into());
        let source = match name {
            "s3:ExistingObjectTag" | "s3:RequestObjectTag" => {
                Source::Tags([stored, ConditionKey::RequestObjectTag(tag.into())])
            }
            "s3:RequestObjectTagKeys" if tag.is_empty() => Source::Tags([stored, ConditionKey::RequestObjectTagKeys]),
            _ if find(OF_CALLER, text).is_some() => Source::Caller(name.split_once(':')?.1),
            _ => Source::Request(ConditionKey::parse(text)),
        };
        Some(Self { name, source })
    }

    /// Parses the name of a policy variable. Only the keys that all S3 actions support are variables.
    pub(super) fn of_variable(name: &str) -> Option<Self> {
        Self::parse(name).filter(|key| key.name == name && key.is_common())
    }

    pub(super) fn name(&self) -> &'static str {
        self.name
    }

    fn is_common(&self) -> bool {
        [OF_CALLER, OF_REQUEST, OF_S3].into_iter().any(|names| find(names, self.name).is_some())
    }

    /// Returns whether a statement with admin actions may use the key.
    pub(super) fn suits_admin(&self) -> bool {
        [OF_CALLER, OF_REQUEST, "svc:DurationSeconds"].into_iter().any(|names| find(names, self.name).is_some())
    }

    /// Returns whether a statement with the S3 action `pattern` may use the key.
    pub(super) fn suits_s3(&self, pattern: &str) -> bool {
        let mut rows = OF_ACTIONS.iter().filter(|(keys, _)| find(keys, self.name).is_some());
        self.is_common() || rows.any(|(_, actions)| action::matches_s3(pattern, actions))
    }

    /// Returns the keys of the request context that the values may come from.
    pub(super) fn sources(&self) -> &[ConditionKey] {
        match &self.source {
            Source::Caller(_) => &[],
            Source::Request(key) => std::slice::from_ref(key),
            Source::Tags(keys) => keys,
        }
    }

    /// Returns the values of the key in a request.
    pub(super) fn values<'a>(&self, query: &AccessQuery<'a>) -> Vec<Cow<'a, str>> {
        use ConditionKey::{AuthType, Referer, RequestObjectTagKeys, SignatureVersion, UserAgent, VersionId};
        let key = match &self.source {
            Source::Caller(name) => return query.principal.minio_values(name).into_iter().map(Cow::Borrowed).collect(),
            Source::Request(key) => key,
            Source::Tags([stored, requested]) => match action::checked(query) {
                checked if checked.starts_with("s3:PutObject") => requested,
                checked if !action::sees_stored_tags(checked) => return Vec::new(),
                _ if *requested == RequestObjectTagKeys => return query.context.object_tag_keys().into_texts(),
                _ => stored,
            },
        };
        let values = query.context.minio_values(key).into_texts();
        let is_never_missing = matches!(key, Referer | UserAgent | VersionId | SignatureVersion | AuthType);
        if values.is_empty() && is_never_missing { vec![Cow::Borrowed("")] } else { values }
    }
}
