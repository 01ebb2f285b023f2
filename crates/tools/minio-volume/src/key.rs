//! [`Key`]: the history of one key, merged from all pools.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use crate::content::{Encryption, Fault};
use crate::plain::UNKNOWN_ETAG;
use crate::quorum::{Candidate, Verdict};
use crate::shards::TOO_FEW_SHARDS;
use crate::survey::Fingerprint;
use crate::version::header_change;
use crate::{Finding, FindingKind, KeyError, Result, StaticKey, Version};

const NO_KEY: &str = "its key is missing: set MINIO_KMS_SECRET_KEY as MinIO had it, or to its MINIO_KMS_MASTER_KEY as \
                      NAME:BASE64. With KES, import from a running MinIO";
const PURGED: &str = "its deletion was not yet replicated; the copy lacks it, so an older version can be current";
const TIED: &str = "the drives do not decide between different tags, locks or headers; the copy has the stricter lock";
/// The prefix of the tags that S3 reserves and MinIO accepts.
const RESERVED_TAG: &str = "aws:";
/// The ID of a delete marker that replaces versions without any record.
const UNKNOWN_ID: &str = "00000000-0000-4000-8000-000000000000";

/// A key with its versions. It has none if all are omitted, or if it only carries the findings of a directory.
#[derive(Clone, Debug)]
pub struct Key {
    /// The name that clients use.
    pub name: String,
    /// The versions and delete markers that are not omitted, oldest first.
    pub versions: Vec<Version>,
    /// The omissions and notes.
    pub findings: Vec<Finding>,
    bucket: String,
    /// The hash of each version that has a read quorum, even if it is omitted.
    pub(crate) hashes: BTreeSet<[u8; 32]>,
}

impl Key {
    pub(crate) fn new(
        bucket: &str,
        name: String,
        mut candidates: Vec<Candidate>,
        static_keys: &[StaticKey],
    ) -> Result<Self> {
        let bucket = bucket.to_owned();
        let mut key = Self { name, versions: Vec::new(), findings: Vec::new(), bucket, hashes: BTreeSet::new() };

        // Several pools, or both halves of a set, can have the same ID. The newest write wins.
        candidates.sort_by_key(|found| Reverse((found.write.modified_nanos, found.verdict, found.has_shards())));
        let mut ids = BTreeSet::new();
        candidates.retain(|found| {
            let is_current = found.verdict != Verdict::Leftover && ids.insert(found.write.id.clone());
            if !is_current {
                let detail = if found.is_purged() { PURGED } else { "a failed, replaced or deleted write left files" };
                key.report_version(FindingKind::Leftover, &found.write.id, detail);
            }
            is_current
        });
        candidates.sort_by_key(|found| (found.write.modified_nanos, Reverse(found.position)));

        let mut cover = None;
        for candidate in candidates {
            let marker = Version::marker(&candidate.write.id, candidate.write.modified_nanos);
            key.hashes.extend((candidate.verdict != Verdict::Lost).then(|| key.hash(&candidate)));
            let version = key.decode(candidate, static_keys)?;
            cover = version.is_none().then_some(marker);
            key.versions.extend(version);
        }
        key.versions.extend(cover.filter(|_| !key.versions.is_empty()));
        Ok(key)
    }

    /// Removes a version whose body is unreadable, and adds its finding. If it is the newest of several, a delete
    /// marker with its ID and time replaces it, so that an older version does not become current.
    ///
    /// # Panics
    ///
    /// If `index` is out of range.
    pub fn omit(&mut self, index: usize, reason: &str) {
        let omitted = self.versions.remove(index);
        self.report_version(FindingKind::Lost, &omitted.id, reason);
        if 0 < index && index == self.versions.len() {
            self.versions.push(Version::marker(&omitted.id, omitted.modified_nanos));
        }
    }

    /// Reports that a set has lost all its records. They may be newer than those of other pools, so a delete marker
    /// covers these.
    pub(crate) fn omit_unknown(&mut self) {
        self.report(FindingKind::Lost, "too few drives have an intact xl.meta");
        let newest = self.versions.last().filter(|newest| !newest.is_marker);
        self.versions.extend(newest.map(|newest| Version::marker(UNKNOWN_ID, newest.modified_nanos)));
    }

    pub(crate) fn report(&mut self, kind: FindingKind, detail: &str) {
        self.findings.push(Finding::new(kind, format!("{}/{}", self.bucket, self.name), detail));
    }

    fn report_version(&mut self, kind: FindingKind, id: &str, detail: &str) {
        self.report(kind, &format!("version {id}: {detail}"));
    }

    /// Returns the version, or reports why it is omitted.
    fn decode(&mut self, candidate: Candidate, static_keys: &[StaticKey]) -> Result<Option<Version>> {
        let id = candidate.write.id.clone();
        let changes = Vec::from_iter(candidate.user.iter().filter_map(|(name, value)| header_change(name, value)));
        let is_tied = candidate.verdict == Verdict::Tied;
        let (kind, reason) = match candidate.verdict {
            Verdict::Lost | Verdict::Leftover => (FindingKind::Lost, "too few drives have an intact record"),
            // A restored version has local shards.
            _ if candidate.is_tiered() && !candidate.has_shards() => {
                (FindingKind::Tiered, "the data is in a remote tier")
            }
            _ if !candidate.has_shards() => (FindingKind::Lost, TOO_FEW_SHARDS),
            Verdict::Tied | Verdict::Agreed => match Version::new(&self.bucket, &self.name, candidate, static_keys) {
                // MinIO also runs without the key of some objects, so that key may no longer exist.
                Err(Fault::Key(KeyError::Missing { .. } | KeyError::Wrong { .. })) => {
                    (FindingKind::Undecodable, NO_KEY)
                }
                Err(Fault::Key(error)) => return Err(error.into()),
                Err(Fault::CustomerKey) => (FindingKind::CustomerKey, "only the client has the key"),
                Err(Fault::Undecodable(reason)) => (FindingKind::Undecodable, reason),
                Ok(mut version) => {
                    if is_tied {
                        self.report_version(FindingKind::Tied, &id, TIED);
                    }
                    for (name, _) in version.tags.extract_if(.., |(name, _)| name.starts_with(RESERVED_TAG)) {
                        self.report_version(
                            FindingKind::Difference,
                            &id,
                            &format!("the reserved tag {name} is not copied"),
                        );
                    }
                    for change in changes {
                        self.report_version(FindingKind::Difference, &id, &change);
                    }
                    self.note_changes(&version);
                    return Ok(Some(version));
                }
            },
        };
        self.report_version(kind, &id, reason);
        Ok(None)
    }

    fn note_changes(&mut self, version: &Version) {
        let Some(source) = &version.source else { return };
        if 1 < source.layout.parts.len() || version.etag.ends_with("-1") && version.etag != UNKNOWN_ETAG {
            self.report_version(FindingKind::Parts, &version.id, "the copy keeps the ETag, but not the parts");
        }
        if version.checksum.as_ref().is_some_and(|checksum| checksum.header() != "x-amz-checksum-crc64nvme") {
            self.report_version(FindingKind::Checksum, &version.id, "the copy has a CRC-64/NVME checksum instead");
        }
        if matches!(source.content.encryption, Some(Encryption::Kms)) {
            self.report_version(FindingKind::Kms, &version.id, "the copy is encrypted with SSE-S3");
        }
    }

    /// Hashes what clients can change. Healing and rebalancing change the rest of a record.
    fn hash(&self, Candidate { write, user, .. }: &Candidate) -> [u8; 32] {
        let mut hash = Fingerprint::default();
        hash.add(&[self.bucket.as_bytes(), self.name.as_bytes(), write.id.as_bytes()]);
        hash.add(&[&write.modified_nanos.to_le_bytes(), &[u8::from(write.layout.is_some())]]);
        user.iter().for_each(|(name, value)| hash.add(&[name.as_bytes(), value]));
        hash.finish()
    }
}
