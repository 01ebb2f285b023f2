//! Authorization for delivering a bucket's access logs or inventory reports to another bucket.

use bucket_access::BucketAccess;
use bucket_config::encryption::{KMS_NAME, S3_NAME};
use bucket_config::inventory::ReportEncryption;
use env::UnixMillis;
use iam::condition::{ConditionKey, Context, Value, Values};
use iam::{AccessRequest, Account, Action, IdentityPolicies, Principal, Resource, authorize};
use s3_wire::{Error, ErrorCode, Result};
use store::warehouse::PREFIX;

/// An internal service that writes objects.
#[derive(Clone, Copy)]
pub(crate) enum Deliverer<'a> {
    Logging,
    /// The service that writes inventory reports with this encryption.
    Inventory(Option<&'a ReportEncryption>),
}

/// Checks that the access log of `source` may be written to `key` in `target`. `source` is a bucket name and its
/// owner's canonical ID. The target's policy must allow the logging service, or its ACL the log delivery group.
///
/// # Errors
///
/// `AccessDenied`. `InvalidTargetBucketForLogging` if the target belongs to another account and its policy has no
/// condition on the source, because an unconditional grant is not meant for other accounts.
pub fn check_target(source: (&str, &str), target: &BucketAccess, key: &str, now: UnixMillis) -> Result<()> {
    check_delivery(Deliverer::Logging, source, target, key, now)
}

/// Checks that a delivery may be written to its target bucket, like [`check_target`] but for any internal service.
pub(crate) fn check_delivery(
    by: Deliverer<'_>,
    source: (&str, &str),
    target: &BucketAccess,
    key: &str,
    now: UnixMillis,
) -> Result<()> {
    let (name, owner) = source;
    let source = Source { arn: format!("arn:aws:s3:::{name}"), owner };
    // The prefix of the Iceberg catalog is reserved.
    if key.starts_with(PREFIX) || !is_allowed(by, Some(&source), target, key, now) {
        return Err(ErrorCode::AccessDenied.into());
    }
    if owner != target.bucket.owner && is_allowed(by, None, target, key, now) {
        let message = "The owner for the bucket to be logged and the target bucket must be the same.";
        return Err(Error::with_message(ErrorCode::InvalidTargetBucketForLogging, message));
    }
    Ok(())
}

fn is_allowed(
    by: Deliverer<'_>,
    source: Option<&Source<'_>>,
    target: &BucketAccess,
    key: &str,
    now: UnixMillis,
) -> bool {
    let resource = format!("{}/{key}", target.bucket.name);
    let context = Conditions { source, by, target_owner: &target.bucket.owner, now };
    let service = if matches!(by, Deliverer::Logging) { "logging.s3.amazonaws.com" } else { "s3.amazonaws.com" };
    let request = AccessRequest {
        principal: &Principal::service(service),
        action: Action::PutObject,
        resource: Resource::S3(&resource),
        context: &context,
    };
    authorize(&request.into(), &IdentityPolicies::default(), Some(&target.policies())).is_ok()
}

/// The bucket whose access log or inventory report is being delivered.
struct Source<'a> {
    arn: String,
    owner: &'a str,
}

/// The policy condition context for delivering an access log or an inventory report.
struct Conditions<'a> {
    /// The bucket whose log or report is delivered. `None` tests whether the target's policy has a condition on that
    /// bucket.
    source: Option<&'a Source<'a>>,
    by: Deliverer<'a>,
    target_owner: &'a str,
    now: UnixMillis,
}

impl Context for Conditions<'_> {
    fn values(&self, key: &ConditionKey) -> Values<'_> {
        use ConditionKey as Key;
        let text = |text: String| Value::Text(text.into());
        match key {
            Key::SourceArn => Values::of_text(self.source.map(|source| source.arn.as_str())),
            // Policies written for other stores may use either the account ID or the canonical ID.
            Key::SourceAccount => self.source.map_or(Values::Missing, |source| {
                let digits = Account::account_id_of(source.owner);
                Values::Many(digits.into_iter().chain([source.owner.to_owned()]).map(text).collect())
            }),
            Key::ResourceAccount | Key::AccountOfResource => {
                Account::account_id_of(self.target_owner).map_or(Values::Missing, |account| Values::One(text(account)))
            }
            Key::CurrentTime => Values::One(Value::Time(i64::try_from(self.now.0).unwrap_or(i64::MAX))),
            Key::EpochTime => Values::One(Value::Number(i64::try_from(self.now.0 / 1000).unwrap_or(i64::MAX))),
            // A delivery counts as secure transport, because it is internal and nodes communicate over TLS.
            Key::SecureTransport => Values::One(Value::Flag(true)),
            key => Values::of_text(match (key, self.by) {
                // The bucket policy that AWS documents for inventory destinations requires this ACL.
                (Key::Acl, Deliverer::Inventory(_)) => Some("bucket-owner-full-control"),
                (Key::ServerSideEncryption, Deliverer::Inventory(Some(ReportEncryption::S3))) => Some(S3_NAME),
                (Key::ServerSideEncryption, Deliverer::Inventory(Some(ReportEncryption::Kms(_)))) => Some(KMS_NAME),
                (Key::ServerSideEncryptionKmsKeyId, Deliverer::Inventory(Some(ReportEncryption::Kms(id)))) => Some(id),
                _ => None,
            }),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use iam::ObjectOwnership;
    use iam::acl::CannedAcl;
    use store::bucket::{Bucket, BucketId, Hlc};

    use super::*;
    use bucket_access::Settings;
    use bucket_config::{BucketPolicy, Document};

    fn target(policy: Option<&str>, shared: bool, ownership: ObjectOwnership) -> BucketAccess {
        let root = Account::root();
        let policy = policy.map(|condition| {
            let text = format!(
                r#"{{"Statement": {{"Effect": "Allow", "Principal": {{"Service": "logging.s3.amazonaws.com"}},
                    "Action": "s3:PutObject", "Resource": "arn:aws:s3:::logs/log/*", "Condition": {condition}}}}}"#
            );
            BucketPolicy::parse(text.as_bytes(), "logs").unwrap()
        });
        let acl = shared.then(|| CannedAcl::LogDeliveryWrite.acl(root.canonical_id(), root.canonical_id()));
        let settings = Settings { policy, acl, ownership: Some(ownership), ..Settings::default() };
        let bucket = Bucket {
            id: BucketId(1),
            name: "logs".to_owned(),
            created: UnixMillis(0),
            region: None,
            owner: root.canonical_id().to_owned(),
            configured: Hlc::ZERO,
            versioning: None,
            epoch: 0,
            found_at: 0,
            lock: None,
            quota: None,
            shadow: None,
            has_consumers: false,
            cause: None,
            guard: None,
            snapshot_of: None,
            origin: store::bucket::BucketId(0),
        };
        BucketAccess::new(bucket, Arc::new(settings))
    }

    #[test]
    fn the_target_decides_who_may_log_into_it() {
        use ErrorCode::{AccessDenied, InvalidTargetBucketForLogging};
        use ObjectOwnership::{BucketOwnerEnforced, ObjectWriter};
        let (root, other) = (Account::root(), Account::named("other"));
        let by = |operator: &str, key: &str, value: &str| format!(r#"{{"{operator}": {{"aws:{key}": "{value}"}}}}"#);
        let arn = by("ArnLike", "SourceArn", "arn:aws:s3:::source");
        let digits = by("StringEquals", "SourceAccount", root.account_id());
        let canonical = by("StringEquals", "SourceAccount", other.canonical_id());
        let (own, foreign) = (("source", root.canonical_id()), ("source", other.canonical_id()));
        for (source, policy, shared, ownership, expected) in [
            (own, None, false, ObjectWriter, Err(AccessDenied)),
            (own, None, true, ObjectWriter, Ok(())),
            (own, None, true, BucketOwnerEnforced, Err(AccessDenied)),
            (foreign, None, true, ObjectWriter, Err(InvalidTargetBucketForLogging)),
            (own, Some("{}"), false, BucketOwnerEnforced, Ok(())),
            (foreign, Some("{}"), false, BucketOwnerEnforced, Err(InvalidTargetBucketForLogging)),
            (own, Some(arn.as_str()), false, BucketOwnerEnforced, Ok(())),
            (foreign, Some(arn.as_str()), false, BucketOwnerEnforced, Ok(())),
            (("else", root.canonical_id()), Some(arn.as_str()), false, BucketOwnerEnforced, Err(AccessDenied)),
            (own, Some(digits.as_str()), false, BucketOwnerEnforced, Ok(())),
            (foreign, Some(digits.as_str()), false, BucketOwnerEnforced, Err(AccessDenied)),
            (foreign, Some(canonical.as_str()), false, BucketOwnerEnforced, Ok(())),
        ] {
            let target = target(policy, shared, ownership);
            let found = check_target(source, &target, "log/1", UnixMillis(0)).map(drop).map_err(|error| error.code());
            assert_eq!(found, expected, "{source:?} {policy:?} {shared} {ownership:?}");
        }
        let elsewhere =
            check_target(own, &target(Some("{}"), false, BucketOwnerEnforced), "1", UnixMillis(0)).map(drop);
        assert_eq!(elsewhere.unwrap_err().code(), AccessDenied);
    }
}
