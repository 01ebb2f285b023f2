//! Formats the output of `stonecrop admin bucket` as text.

use admin_wire::buckets::{BucketQuota, Buckets, IncompleteUploads};

use crate::terminal::quantity::{bytes, day};
use crate::terminal::{Column, Table, Tone};

/// A bucket is almost full when it uses this many tenths of its quota.
const ALMOST_FULL_TENTHS: u128 = 9;

/// Formats the bucket list, one line per bucket.
pub(super) fn list(Buckets { buckets }: &Buckets) -> String {
    if buckets.is_empty() {
        return "there are no buckets\n".to_owned();
    }
    let columns = [
        Column::Right("OBJECTS"),
        Column::Right("SIZE"),
        Column::Right("INCOMPLETE UPLOADS"),
        Column::Right("QUOTA"),
        Column::Right("MAX OBJECTS"),
        Column::Left("CREATED"),
        Column::Left("BUCKET"),
    ];
    let mut table = Table::new(columns);
    for bucket in buckets {
        let (quota, usage) = (&bucket.quota, &bucket.usage);
        table.row([
            (usage.objects.to_string(), tone(usage.objects, quota.objects)),
            (bytes(usage.bytes), tone(usage.bytes, quota.bytes)),
            (
                any(bucket.incomplete_uploads)
                    .map(|it| format!("{} ({})", it.count, bytes(it.bytes)))
                    .unwrap_or_default(),
                Tone::Plain,
            ),
            (quota.bytes.map(bytes).unwrap_or_default(), Tone::Plain),
            (quota.objects.map(|count| count.to_string()).unwrap_or_default(), Tone::Plain),
            (day(bucket.created), Tone::Plain),
            (bucket.bucket.clone(), Tone::Plain),
        ]);
    }
    table.text()
}

fn any(uploads: Option<IncompleteUploads>) -> Option<IncompleteUploads> {
    uploads.filter(|uploads| 0 < uploads.count)
}

/// Formats a line about incomplete uploads, if there are any.
pub(super) fn uploads(uploads: Option<IncompleteUploads>) -> Option<String> {
    any(uploads).map(|it| format!("incomplete multipart uploads: {}, with {} of parts\n", it.count, bytes(it.bytes)))
}

fn tone(used: u64, limit: Option<u64>) -> Tone {
    match limit {
        Some(limit) if limit <= used => Tone::Bad,
        Some(limit) if u128::from(limit) * ALMOST_FULL_TENTHS <= u128::from(used) * 10 => Tone::Fair,
        _ => Tone::Plain,
    }
}

/// Formats the usage and quota of one bucket.
pub(super) fn quota(BucketQuota { bucket, quota, usage, incomplete_uploads }: &BucketQuota) -> String {
    let of = |limit: Option<u64>, write: fn(u64) -> String| limit.map_or_else(|| "unlimited".to_owned(), write);
    format!(
        "{bucket}: {} of {}, {} of {} objects\n{}",
        bytes(usage.bytes),
        of(quota.bytes, bytes),
        usage.objects,
        of(quota.objects, |count| count.to_string()),
        uploads(*incomplete_uploads).unwrap_or_default(),
    )
}
