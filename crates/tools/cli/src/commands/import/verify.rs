//! Compares the properties that listings omit: the locks of each version and, on request, its content, metadata and
//! tags.

use s3_client::{Checksum, Details, Object, printable};
use s3_wire::timestamp;
use s3_wire::xml::Writer;

use super::objects::Pair;
use super::plan::Plan;
use super::report::Kind;
use super::source::SourceKey;
use super::{Import, StaleTarget};
use crate::bulk::content::read_object;
use crate::services::place::Remote;
use crate::terminal::text::format_time;
use crate::{Error, Result};

impl Import {
    /// Compares the versions that the source and the target both list. An import with `--exact` sets the tags and locks
    /// that differ.
    pub(super) async fn verify(&self, pair: &Pair, key: &dyn SourceKey, plan: &Plan<'_>) -> Result<()> {
        for (index, (there, here)) in plan.same.iter().enumerate() {
            if !there.is_marker() {
                self.verify_version(pair, key, index, here).await?;
            }
            if let Some(omissions) = pair.omissions.as_ref().filter(|_| self.options.verifies) {
                omissions.report_version(&self.report, there, &pair.target.at_version(here)).await?;
            }
            self.report.progress.verified.add(there);
        }
        Ok(())
    }

    async fn verify_version(&self, pair: &Pair, key: &dyn SourceKey, index: usize, here: &Object) -> Result<()> {
        let target = pair.target.at_version(here);
        let (their_sum, mut theirs) = match key.read(self, index).await {
            Err(Error::Volume(minio_volume::Error::Unreadable { reason })) => {
                let text =
                    format!("the copy of the version from {} is not verified: {reason}", format_time(here.modified));
                return self.report.row(Kind::Differs, &target.shown(), &text);
            }
            read => read?,
        };
        let (our_sum, ours) = self.read(&target).await?;
        if their_sum != our_sum && self.report.is_conversion() {
            return Err(StaleTarget { subject: target.shown() }.into());
        }
        // A retention that the source has got after the copy cannot be set once it has expired.
        let now = self.env.clock.now();
        if [&theirs, &ours].iter().all(|side| side.retention.as_ref().is_none_or(|(_, until)| *until <= now)) {
            theirs.retention.clone_from(&ours.retention);
        }
        if !self.options.verifies {
            theirs = Details { retention: theirs.retention, is_held: theirs.is_held, ..ours.clone() };
        }
        // Check only that the target has the source's attributes. It adds a default content type, so it may have more.
        let has_attributes = theirs.attributes.iter().all(|(name, value)| ours.attributes.get(name) == Some(value));
        let fixed = [
            ("content", their_sum == our_sum),
            ("metadata", has_attributes),
            ("encryption", ours.is_encrypted || !theirs.is_encrypted),
        ];
        let mut differing: Vec<_> = fixed.into_iter().filter(|(_, same)| !same).map(|(name, _)| name).collect();
        let version = format!("the version from {}", format_time(here.modified));
        for ((wanted, found), former) in documents(&theirs).into_iter().zip(documents(&ours)).zip(texts(&ours)) {
            match wanted {
                wanted if wanted == found => {}
                (name, document) if self.options.is_exact && self.acts() => {
                    self.begin_changes(pair).await?;
                    target.service.set_detail(target.name(), name, document).await.map_err(target.error())?;
                    // With `--allow-changed-target`, a client may have set the former value.
                    if let Some(former) = former {
                        let text = format!("{}: replaced the {name} of {version}, which was {former}", target.shown());
                        self.report.notice(&printable(&text));
                    }
                }
                (name, _) => differing.push(name),
            }
        }
        if differing.is_empty() {
            return Ok(());
        }
        self.report.row(Kind::Differs, &target.shown(), &format!("{} of {version}", differing.join(", ")))
    }

    /// Returns the properties of a version that an import compares. Without `--verify`, these are only its locks.
    pub(super) async fn read(&self, version: &Remote) -> Result<(Option<Checksum>, Details)> {
        let Remote { service, .. } = version;
        if self.options.verifies {
            let (sum, found) = read_object(version).await?;
            return Ok((Some(sum), service.details_with_tags(version.name(), &found).await.map_err(version.error())?));
        }
        let mut found = service.head(version.name()).await.map_err(version.error())?;
        let locks = found.headers.iter().filter(|(name, _)| name.as_str().starts_with("x-amz-object-lock-"));
        found.headers = locks.map(|(name, value)| (name.clone(), value.clone())).collect();
        Ok((None, service.details(version.name(), &found).await.map_err(version.error())?))
    }
}

/// Returns the XML documents that set the mutable properties of a version.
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

/// Describes the properties that a version has, in the order of [`documents`].
fn texts(details: &Details) -> [Option<String>; 3] {
    let tags = Vec::from_iter(details.tags.iter().map(|(key, value)| format!("{key}={value}")));
    [
        (!tags.is_empty()).then(|| tags.join(", ")),
        details.retention.as_ref().map(|(mode, until)| format!("{mode} until {}", format_time(*until))),
        details.is_held.then(|| "ON".to_owned()),
    ]
}
