//! What listings do not show: every version is read from both stores and compared.

use client::{Checksum, ChecksumKind, Details, Summing};
use s3_wire::timestamp;
use s3_wire::xml::Writer;

use super::Import;
use super::objects::Pair;
use super::plan::Plan;
use super::report::Kind;
use crate::Result;
use crate::place::Remote;
use crate::text::moment;

impl Import {
    /// Compares the versions that both stores list. An exact import sets the tags and locks that differ.
    pub(super) async fn verify(&self, pair: &Pair, plan: &Plan<'_>) -> Result<()> {
        for (there, here) in &plan.same {
            if there.is_marker() {
                continue;
            }
            self.mover.pace(there.size).await;
            let target = pair.target.at_version(here);
            let ((their_sum, theirs), (our_sum, ours)) =
                (read(&pair.source.at_version(there)).await?, read(&target).await?);
            // An object without a type gets one.
            let has_attributes = theirs.attributes.iter().all(|(name, value)| ours.attributes.get(name) == Some(value));
            let fixed = [("content", their_sum == our_sum), ("metadata", has_attributes)];
            let mut differing: Vec<_> = fixed.into_iter().filter(|(_, same)| !same).map(|(name, _)| name).collect();
            for (wanted, found) in documents(&theirs).into_iter().zip(documents(&ours)) {
                match wanted {
                    wanted if wanted == found => {}
                    (name, document) if self.options.is_exact && self.acts() => {
                        target.service.set_detail(target.name(), name, document).await.map_err(target.error())?;
                    }
                    (name, _) => differing.push(name),
                }
            }
            if !differing.is_empty() {
                let text = format!("{} of the version of {}", differing.join(", "), moment(there.modified));
                self.report.row(Kind::Differs, &target.shown(), &text)?;
            }
        }
        Ok(())
    }
}

async fn read(version: &Remote) -> Result<(Checksum, Details)> {
    let reading = async {
        let (found, mut download) = version.service.get(version.name(), None, None).await?;
        let mut summing = Summing::new(ChecksumKind::Crc64Nvme);
        while let Some(piece) = download.next().await? {
            summing.add(&piece);
        }
        Ok((summing.sum(), version.service.details(version.name(), &found).await?))
    };
    reading.await.map_err(version.error())
}

/// What can change about a version, as it is set.
fn documents(details: &Details) -> [(&'static str, String); 3] {
    let [mut tagging, mut retention, mut hold] = ["Tagging", "Retention", "LegalHold"].map(Writer::new);
    tagging.open("TagSet");
    for (key, value) in &details.tags {
        tagging.open("Tag");
        tagging.text("Key", key);
        tagging.text("Value", value);
        tagging.close();
    }
    tagging.close();
    if let Some((mode, until)) = &details.retention {
        retention.text("Mode", mode);
        retention.text("RetainUntilDate", &timestamp::iso_8601(*until));
    }
    hold.text("Status", if details.is_held { "ON" } else { "OFF" });
    [("tagging", tagging.finish()), ("retention", retention.finish()), ("legal-hold", hold.finish())]
}
