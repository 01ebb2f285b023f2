//! [`Proof`]: explains a count to the operator, with the commands that overrule it.

use std::collections::BTreeSet;
use std::fmt::{self, Display, Formatter};
use std::path::{Path, PathBuf};

use env::UnixMillis;
use placement::DiskId;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use super::assessment::{Assessment, Context};
use super::count::Verdict;
use super::epoch::Epoch;
use crate::disks::Found;
use crate::error::Error;

/// Whether the disks that were found prove that their metadata is current.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Proof {
    verdict: Verdict,
    present_count: usize,
    /// The last known directories of the missing witnesses.
    missing: Vec<PathBuf>,
}

impl Proof {
    /// Describes the witnesses of `epochs`, of which `present` were found.
    pub(super) fn new<'a>(
        verdict: Verdict,
        epochs: impl Iterator<Item = &'a Epoch>,
        present: &BTreeSet<DiskId>,
    ) -> Self {
        let places = epochs.flat_map(|epoch| epoch.places.iter().filter(|(disk, _)| epoch.witnesses.contains(disk)));
        let (found, missing): (Vec<_>, Vec<_>) = places.partition(|(disk, _)| present.contains(disk));
        let found: BTreeSet<&DiskId> = found.into_iter().map(|(disk, _)| disk).collect();
        let missing: BTreeSet<PathBuf> = missing.into_iter().map(|(_, place)| place.path().to_path_buf()).collect();
        Self { verdict, present_count: found.len(), missing: missing.into_iter().collect() }
    }

    /// Returns whether the metadata has every change that the node has acknowledged.
    pub fn is_current(&self) -> bool {
        self.verdict.may_write() || self.verdict == Verdict::Half
    }

    /// Returns whether a server on these disks accepts changes without further consent.
    pub fn is_writable(&self) -> bool {
        self.verdict.may_write()
    }

    /// Returns the message of a node that serves only reads. `id` names one of its current mirrors.
    pub(super) fn read_only(&self, id: &str, directories: &[PathBuf]) -> String {
        format!(
            "this node accepts no changes, because {self}. It resumes by itself when the missing disks return or are \
             replaced. To continue without them, restart it once with its usual settings and this flag: {}",
            accept_command(id, directories)
        )
    }
}

impl Display for Proof {
    fn fmt(&self, formatter: &mut Formatter<'_>) -> fmt::Result {
        let (present, all) = (self.present_count, self.present_count + self.missing.len());
        match self.verdict {
            Verdict::Conflict => write!(formatter, "its disks were used apart from each other")?,
            Verdict::NoMirror => write!(formatter, "no disk with a current metadata mirror is present")?,
            _ if present == 1 => write!(formatter, "1 of the {all} disks that it last used is present")?,
            _ => write!(formatter, "{present} of the {all} disks that it last used are present")?,
        }
        if self.missing.is_empty() { Ok(()) } else { write!(formatter, " (missing: {})", quoted(&self.missing, ", ")) }
    }
}

/// Joins `paths`, each quoted for a shell.
pub(super) fn quoted(paths: &[PathBuf], separator: &str) -> String {
    let quote = |path: &PathBuf| {
        let text = path.to_string_lossy();
        shlex::try_quote(&text).map_or_else(|_| format!("{text:?}"), std::borrow::Cow::into_owned)
    };
    paths.iter().map(quote).collect::<Vec<_>>().join(separator)
}

fn accept_command(id: &str, directories: &[PathBuf]) -> String {
    format!("stonecrop server --accept-metadata {id} {}", quoted(directories, " "))
}

fn describe(directory: &Path, changed_at: Option<UnixMillis>) -> String {
    let time = changed_at.and_then(|at| OffsetDateTime::from_unix_timestamp(i64::try_from(at.0 / 1000).ok()?).ok());
    let time = time.and_then(|time| time.format(&Rfc3339).ok()).unwrap_or_else(|| "an unknown time".to_owned());
    format!("{directory:?}, last changed at {time}")
}

impl Assessment {
    pub(super) fn proof(&self) -> Proof {
        Proof::new(self.count.verdict, self.count.epochs(), &self.count.present)
    }

    /// Returns the error of a start that cannot prove its metadata current. It lists each readable copy.
    pub(super) async fn refusal(&self, context: &Context, directories: &[PathBuf]) -> Error {
        let (choices, sites) = (self.choices(), &self.survey.sites);
        if choices.is_empty() {
            let missing = sites.iter().filter(|site| site.disk().is_none()).map(|site| site.path.clone());
            return Error::MetadataMissing { present: self.survey.disks.len(), missing: missing.collect() };
        }
        let mut details = Vec::new();
        for choice in choices {
            let copy = match context.preview(std::slice::from_ref(&choice.directory)).await {
                Ok(preview) => describe(&choice.directory, preview.changed_at),
                Err(error) => {
                    details.push(format!("{:?} cannot be opened: {}", choice.directory, error.with_causes()));
                    continue;
                }
            };
            details.push(format!("For {copy}: {}", accept_command(&choice.id, directories)));
        }
        for site in sites {
            if let Found::Unreadable(error) = &site.found {
                details.push(error.to_string());
            }
        }
        Error::MetadataUnproven { proof: self.proof(), details }
    }
}
