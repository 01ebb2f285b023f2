//! The metrics of the busiest and the throttled access keys. They are sampled at scrape time, so a series ends when its
//! key becomes idle.

use admission::{KeyUsage, Usage};

use super::catalogue::Kind::Gauge;
use super::catalogue::Metric;
use crate::key_ranking::{SHOWN_MAX, notable};

pub(super) const KEYS: &[Metric] = &[
    (
        Gauge,
        "stonecrop_rejected_requests_per_second",
        &[],
        "Requests that rate limits reject on this node. Like all rates of access keys, it is the mean of the last 10 \
         to 20 seconds.",
    ),
    (Gauge, "stonecrop_paced_bytes_per_second", &[], "Bytes that wait for a bandwidth limit on this node."),
    (Gauge, "stonecrop_queued_requests_per_second", &[], "Requests that wait in a fair queue on this node."),
    (
        Gauge,
        "stonecrop_key_requests_per_second",
        &["key", "account", "direction"],
        "Requests of an access key, including rejected ones, by direction: read or write. A node exports its busiest \
         and most throttled keys, at most 50.",
    ),
    (
        Gauge,
        "stonecrop_key_bytes_per_second",
        &["key", "account", "direction"],
        "Bytes that an access key transfers, by direction: read or write.",
    ),
    (
        Gauge,
        "stonecrop_key_rejected_requests_per_second",
        &["key", "account"],
        "Requests of an access key that a limit of the key, its account or a bucket rejects.",
    ),
    (
        Gauge,
        "stonecrop_key_paced_bytes_per_second",
        &["key", "account"],
        "Bytes of an access key that wait for a bandwidth limit.",
    ),
    (
        Gauge,
        "stonecrop_key_queued_requests_per_second",
        &["key", "account"],
        "Requests of an access key that wait in its fair queue.",
    ),
];

/// Sets the sums over all keys, which reveal no names.
pub(super) fn set_totals(keys: &[KeyUsage]) {
    let total = keys.iter().fold(Usage::default(), |sum, key| sum.zip(key.per_second, |sum, one| sum + one));
    metrics::gauge!("stonecrop_rejected_requests_per_second").set(total.rejected);
    metrics::gauge!("stonecrop_paced_bytes_per_second").set(total.paced_bytes);
    metrics::gauge!("stonecrop_queued_requests_per_second").set(total.queued);
}

/// Sets the metrics that contain access key IDs.
pub(super) fn set_named(keys: &[KeyUsage]) {
    for KeyUsage { key, account, per_second } in notable(keys, SHOWN_MAX) {
        let labels = [("key", key.clone()), ("account", account.clone())];
        metrics::gauge!("stonecrop_key_rejected_requests_per_second", &labels).set(per_second.rejected);
        metrics::gauge!("stonecrop_key_paced_bytes_per_second", &labels).set(per_second.paced_bytes);
        metrics::gauge!("stonecrop_key_queued_requests_per_second", &labels).set(per_second.queued);
        for (direction, requests, bytes) in [
            ("read", per_second.read_requests, per_second.read_bytes),
            ("write", per_second.write_requests, per_second.write_bytes),
        ] {
            let labels = [("key", key.clone()), ("account", account.clone()), ("direction", direction.to_owned())];
            metrics::gauge!("stonecrop_key_requests_per_second", &labels).set(requests);
            metrics::gauge!("stonecrop_key_bytes_per_second", &labels).set(bytes);
        }
    }
}
