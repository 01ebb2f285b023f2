//! [`Finding`] and [`Findings`]: the report of everything that is not copied exactly.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};

/// The number of omissions, and of notes, that [`Findings`] keeps.
const ROW_COUNT_MAX: usize = 20;

/// The class of a finding. The omissions precede the notes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FindingKind {
    /// MinIO may have acknowledged a version, but too few drives hold it intact.
    Lost,
    /// A version is encrypted with SSE-C.
    CustomerKey,
    /// The data of a version is in a remote tier.
    Tiered,
    /// A version cannot be decrypted or decompressed.
    Undecodable,
    /// No majority of the drives agrees on the tags or the lock of a version.
    Tied,
    /// An identity cannot be copied.
    Identity,
    /// A setting of a bucket or of the server cannot be copied.
    Setting,
    /// The copy differs from the source.
    Difference,
    /// Blocks were reconstructed from parity.
    Repaired,
    /// Files remain from a write that failed, or from a version that was deleted or replaced.
    Leftover,
    /// MinIO did not write a file.
    Foreign,
    /// MinIO served a key without listing it.
    Unlisted,
    /// A multipart upload is incomplete.
    Upload,
    /// Temporary credentials are not copied.
    Session,
    /// The part boundaries of a version are not copied.
    Parts,
    /// The copy has another type of checksum.
    Checksum,
    /// SSE-KMS becomes SSE-S3.
    Kms,
    /// A drive is missing, empty or healing.
    Drive,
    /// The region in the stored configuration is not copied.
    Region,
}

/// One row of the report. The text of an omission does not depend on where the drives are mounted.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Finding {
    /// The class.
    pub kind: FindingKind,
    /// The affected key, file, bucket or identity.
    pub subject: String,
    /// The cause or the consequence.
    pub detail: String,
}

/// A summary of any number of findings, in bounded memory. It does not depend on their order.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Findings {
    counts: BTreeMap<FindingKind, u64>,
    omissions: BTreeSet<Finding>,
    notes: BTreeSet<Finding>,
    /// The sum of the hashes of all omissions, as a little-endian integer.
    sum: [u8; 16],
}

impl FindingKind {
    /// Returns whether the operator must accept such a finding. The others are notes.
    pub fn is_omission(self) -> bool {
        self <= Self::Difference
    }
}

impl fmt::Display for FindingKind {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.pad(match self {
            Self::Lost => "lost",
            Self::CustomerKey => "SSE-C",
            Self::Tiered => "tiered",
            Self::Undecodable => "undecodable",
            Self::Tied => "tied",
            Self::Identity => "identity",
            Self::Setting => "setting",
            Self::Difference => "difference",
            Self::Repaired => "repaired",
            Self::Leftover => "leftover",
            Self::Foreign => "foreign file",
            Self::Unlisted => "unlisted key",
            Self::Upload => "incomplete upload",
            Self::Session => "session",
            Self::Parts => "part boundaries",
            Self::Checksum => "checksum type",
            Self::Kms => "SSE-KMS",
            Self::Drive => "drive",
            Self::Region => "region",
        })
    }
}

impl Finding {
    /// Creates a finding.
    pub fn new(kind: FindingKind, subject: impl Into<String>, detail: impl Into<String>) -> Self {
        Self { kind, subject: subject.into(), detail: detail.into() }
    }
}

/// Writes one line, in which unprintable characters are escaped.
impl fmt::Display for Finding {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        format!("{}: {}: {}", self.kind, self.subject, self.detail).chars().try_for_each(|character| match character {
            '"' | '\'' => write!(formatter, "{character}"),
            _ => write!(formatter, "{}", character.escape_debug()),
        })
    }
}

impl Findings {
    /// Adds a finding. One that is added twice counts twice.
    pub fn add(&mut self, finding: Finding) {
        *self.counts.entry(finding.kind).or_default() += 1;
        if finding.kind.is_omission() {
            let hash = blake3::hash(&serde_json::to_vec(&finding).expect("a finding consists of strings"));
            self.add_to_sum(*hash.as_bytes().first_chunk().expect("a hash has 32 bytes"));
        }
        self.keep(finding);
    }

    /// Adds all findings that `other` summarizes.
    pub fn merge(&mut self, other: Self) {
        other.counts.into_iter().for_each(|(kind, count)| *self.counts.entry(kind).or_default() += count);
        self.add_to_sum(other.sum);
        other.omissions.into_iter().chain(other.notes).for_each(|finding| self.keep(finding));
    }

    /// Returns the number of findings of each kind that has any.
    pub fn counts(&self) -> &BTreeMap<FindingKind, u64> {
        &self.counts
    }

    /// Returns the number of omissions.
    pub fn omission_count(&self) -> u64 {
        self.counts.iter().filter(|(kind, _)| kind.is_omission()).map(|(_, count)| count).sum()
    }

    /// Returns the first 20 omissions, by kind and subject.
    pub fn omissions(&self) -> impl Iterator<Item = &Finding> {
        self.omissions.iter()
    }

    /// Returns the first 20 notes, by kind and subject.
    pub fn notes(&self) -> impl Iterator<Item = &Finding> {
        self.notes.iter()
    }

    /// Returns the digest of all omissions, as 32 hexadecimal digits.
    pub fn digest(&self) -> String {
        hex::encode(self.sum)
    }

    fn add_to_sum(&mut self, hash: [u8; 16]) {
        self.sum = u128::from_le_bytes(self.sum).wrapping_add(u128::from_le_bytes(hash)).to_le_bytes();
    }

    fn keep(&mut self, finding: Finding) {
        let rows = if finding.kind.is_omission() { &mut self.omissions } else { &mut self.notes };
        rows.insert(finding);
        if ROW_COUNT_MAX < rows.len() {
            rows.pop_last();
        }
    }
}

impl Extend<Finding> for Findings {
    fn extend<T: IntoIterator<Item = Finding>>(&mut self, findings: T) {
        findings.into_iter().for_each(|finding| self.add(finding));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lost(numbers: impl Iterator<Item = u32>) -> Findings {
        let mut findings = Findings::default();
        findings.extend(numbers.map(|number| Finding::new(FindingKind::Lost, format!("{number:02}"), "")));
        findings
    }

    #[test]
    fn the_digest_covers_all_omissions_in_any_order_and_no_note() {
        let mut merged = lost((25..50).rev());
        merged.merge(lost(0..25));
        assert_eq!(merged, lost(0..50));
        merged.add(Finding::new(FindingKind::Repaired, "key", ""));
        assert_eq!((merged.omission_count(), merged.omissions().count(), merged.notes().count()), (50, 20, 1));
        assert_eq!(merged.digest(), lost(0..50).digest());
        assert_ne!(merged.digest(), lost((0..49).chain([50])).digest());
    }

    #[test]
    fn a_row_is_one_printable_line() {
        assert_eq!(Finding::new(FindingKind::Lost, "ä\n\x1b", "it's").to_string(), r"lost: ä\n\u{1b}: it's");
    }
}
