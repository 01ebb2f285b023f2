//! [`Survey`]: one pass over all records of a volume, without the bodies.

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use crate::{Error, Finding, FindingKind, Findings, Result, SYSTEM_DIRECTORY, Version, Volume, files};

/// The size up to which Stonecrop stores a body in its metadata.
const SMALL_SIZE_MAX: u64 = 16 << 10;

/// The totals and findings of a volume.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Survey {
    /// The hash of all versions, bucket settings and permanent identities. Healing and copying do not change it. It is
    /// empty until the survey ends.
    pub fingerprint: String,
    /// The number of buckets.
    pub bucket_count: u64,
    /// The number of versions and delete markers to copy.
    pub version_count: u64,
    /// The sum of their sizes.
    pub size: u64,
    /// The sum of the sizes of the bodies of at most 16 KiB.
    pub small_size: u64,
    /// The highest number of parity shards that the storage class of a version has.
    pub parity: usize,
    /// The number of parity shards that MinIO gives a new version, unless a variable sets it.
    pub default_parity: usize,
    /// The findings of the drives, buckets, keys and identities.
    pub findings: Findings,
}

/// A hash of rows of fields. Stores keep the result, so its input must not change between releases.
#[derive(Default)]
pub(crate) struct Fingerprint(blake3::Hasher);

impl Volume {
    /// Returns the findings that belong to no bucket and no identity.
    ///
    /// # Errors
    ///
    /// Same as [`Self::buckets`].
    pub fn findings(&self) -> Result<Vec<Finding>> {
        let mut findings = [self.drives.findings.clone(), self.uploads()?].concat();
        findings.extend(self.check_pools()?);
        self.read_root(&mut findings)?;
        Ok(findings)
    }

    /// Reads all records and unseals all keys. After each directory, `observe` gets the totals and the new findings.
    ///
    /// # Errors
    ///
    /// [`Error::Cancelled`] if `observe` breaks, and any error that refuses the volume.
    pub fn survey(&self, mut observe: impl FnMut(&Survey, &[Finding]) -> ControlFlow<()>) -> Result<Survey> {
        let mut survey = Survey { default_parity: self.default_parity()?, ..Survey::default() };
        let mut fingerprint = Fingerprint::default();
        let mut report = |survey: &mut Survey, findings: &[Finding]| {
            survey.findings.extend(findings.iter().cloned());
            observe(survey, findings).continue_value().ok_or(Error::Cancelled)
        };

        let identities = self.identities()?;
        identities.files.iter().for_each(|(name, file)| fingerprint.add(&[b"identities", name.as_bytes(), file]));
        fingerprint.add_omitted(&identities.findings);
        let findings = [identities.findings, self.findings()?].concat();
        let buckets = self.served_buckets()?;
        report(&mut survey, &findings)?;

        for bucket in buckets {
            survey.bucket_count += 1;
            if !bucket.is_bare {
                fingerprint.add(&[b"bucket", bucket.name.as_bytes()]);
            }
            bucket.documents.iter().for_each(|(name, file)| fingerprint.add(&[b"setting", name.as_bytes(), file]));
            fingerprint.add_omitted(&bucket.findings);
            report(&mut survey, &bucket.findings)?;
            let mut keys = self.keys(&bucket.name);
            while let Some(key) = keys.step().transpose()? {
                key.hashes.iter().for_each(|hash| fingerprint.add(&[b"version", hash]));
                key.versions.iter().for_each(|version| survey.count(version));
                report(&mut survey, &key.findings)?;
            }
        }
        survey.fingerprint = hex::encode(fingerprint.finish());
        Ok(survey)
    }

    /// Returns a finding for each incomplete upload. Its path has a hash of the key instead of the key.
    fn uploads(&self) -> Result<Vec<Finding>> {
        let root = format!("{SYSTEM_DIRECTORY}/multipart");
        let mut uploads = BTreeSet::new();
        for drive in self.drives() {
            for key in files::list(&drive.join(&root))? {
                let key = format!("{root}/{}", key?.0);
                for upload in files::list(&drive.join(&key))? {
                    uploads.insert(format!("{key}/{}", upload?.0));
                }
            }
        }
        Ok(uploads
            .into_iter()
            .map(|path| Finding::new(FindingKind::Upload, path, "its parts are not copied"))
            .collect())
    }
}

impl Survey {
    fn count(&mut self, version: &Version) {
        self.version_count += 1;
        self.parity = version.source.as_ref().map_or(0, |source| source.class_parity).max(self.parity);
        self.size = self.size.saturating_add(version.size);
        if version.size <= SMALL_SIZE_MAX {
            self.small_size += version.size;
        }
    }
}

impl Fingerprint {
    pub(crate) fn add(&mut self, fields: &[&[u8]]) {
        for field in fields {
            self.0.update(&(field.len() as u64).to_le_bytes()).update(field);
        }
    }

    pub(crate) fn finish(&self) -> [u8; 32] {
        self.0.finalize().into()
    }

    fn add_omitted(&mut self, findings: &[Finding]) {
        let omissions = findings.iter().filter(|finding| finding.kind.is_omission());
        omissions.for_each(|finding| self.add(&[b"omitted", finding.subject.as_bytes()]));
    }
}
