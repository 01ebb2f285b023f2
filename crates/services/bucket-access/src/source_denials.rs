//! The Deny statements of a replication source, which each new policy of its replica must keep (decision 0030).

use bucket_config::{BucketPolicy, PolicyStatements};
use replication_wire::message;
use replication_wire::settings::{INHERITANCE, Inheritance, POLICY};
use serde_json::json;
use store::Store;
use store::bucket::{Bucket, ConfigurationKind};

use crate::{kind, renamed_policy};

const INHERITANCE_KIND: ConfigurationKind = ConfigurationKind::new(INHERITANCE).expect("the kind is not zero");

/// Returns the policy that closes the replica `bucket` while the Deny statements of its source cannot be applied.
pub fn closed_policy(bucket: &str) -> String {
    let resources = [format!("arn:aws:s3:::{bucket}"), format!("arn:aws:s3:::{bucket}/*")];
    let denial =
        json!({ "Sid": "ClosedReplica", "Effect": "Deny", "Principal": "*", "Action": "s3:*", "Resource": resources });
    json!({ "Version": "2012-10-17", "Statement": [denial] }).to_string()
}

/// Returns the Deny statements of its source that are in force in `bucket`, or all of them if it is closed. A bucket
/// that is no replica has none.
///
/// # Errors
///
/// The errors of the store.
pub async fn source_denials(store: &Store, bucket: &Bucket) -> store::Result<PolicyStatements> {
    let stored = store.buckets().configuration(bucket, INHERITANCE_KIND).await?;
    let state = stored.and_then(|stored| message::decode(&stored).ok());
    let Some(Inheritance { source, offer: Some(offer), .. }) = state else { return Ok(PolicyStatements::default()) };
    let pairing = store.records().pairing(bucket).await?;
    let is_replica = !pairing.is_paired && pairing.description.binding.is_some_and(|it| it.source == source);
    let offered = offer.settings.configurations.get(&POLICY).filter(|_| is_replica);
    let offered = offered.map(|text| renamed_policy(text, &offer.bucket, &bucket.name));
    let current = store.buckets().configuration(bucket, kind::<BucketPolicy>()).await?.unwrap_or_default();
    let current = String::from_utf8_lossy(&current).into_owned();
    let in_force = if current == closed_policy(&bucket.name) { offered.as_deref() } else { Some(current.as_str()) };
    Ok(PolicyStatements::of(offered.as_deref()).shared_with(&PolicyStatements::of(in_force)))
}
