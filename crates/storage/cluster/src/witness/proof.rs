//! [`Proof`]: explains a count to the operator, with the commands that overrule it.

use std::collections::BTreeSet;
use std::fmt::{self, Display, Formatter};
use std::path::{Path, PathBuf};

use placement::DiskId;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use super::assessment::{Assessment, Context};
use super::count::Verdict;
use super::epoch::Epoch;
use super::preview::Preview;
use crate::config::{ClusterConfig, Purpose};
use crate::copy::Provenance;
use crate::disks::Found;
use crate::error::Error;

/// How to use a printed command. Files that another user creates would be unwritable for a service.
const USUALLY: &str = "as its usual user and with its usual settings, plus the flag (or STONECROP_ACCEPT_METADATA)";

/// Whether the disks that were found prove that their metadata is current.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Proof {
    verdict: Verdict,
    present_count: usize,
    /// The last known directories of the missing witnesses, and of the other disks on which a voter may have continued.
    missing: BTreeSet<PathBuf>,
    /// Whether a voter may have further disks.
    is_roster_outdated: bool,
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
        let missing = missing.into_iter().map(|(_, place)| place.path().to_path_buf()).collect();
        Self { verdict, present_count: found.len(), missing, is_roster_outdated: false }
    }

    /// Returns whether the metadata has every change that the node has acknowledged.
    pub fn is_current(&self) -> bool {
        self.verdict.may_write() || self.verdict == Verdict::Half
    }

    /// Returns the proof for a node with other voters. Such a node may have continued on any disks that are missing.
    #[must_use]
    pub fn of_voter(self) -> Self {
        let has_gaps = !self.missing.is_empty() || self.is_roster_outdated;
        if self.is_current() && has_gaps { Self { verdict: Verdict::Minority, ..self } } else { self }
    }

    /// Returns whether a server on these disks accepts changes without further consent.
    pub fn is_writable(&self) -> bool {
        self.verdict.may_write()
    }

    /// Returns the message of a node that serves only reads. `id` names one of its current mirrors.
    pub(super) fn read_only(&self, id: &str, config: &ClusterConfig) -> String {
        format!(
            "this node accepts no changes, because {self}. Reconnect the missing disks, and it resumes by itself. \
             Objects may need them. To continue without them, restart it once {USUALLY}: {}",
            accept_command(id, config)
        )
    }
}

impl Display for Proof {
    fn fmt(&self, formatter: &mut Formatter<'_>) -> fmt::Result {
        let (present, all) = (self.present_count, self.present_count + self.missing.len());
        match self.verdict {
            Verdict::Conflict => write!(formatter, "its disks were used apart from each other")?,
            Verdict::NoMirror => write!(formatter, "no disk with a current metadata mirror is present")?,
            _ if self.is_roster_outdated && present == all => {
                write!(
                    formatter,
                    "its metadata is damaged, or is still behind since a start without one of its disks"
                )?;
            }
            _ if present == 1 => write!(formatter, "1 of the {all} disks that it last used is present")?,
            _ => write!(formatter, "{present} of the {all} disks that it last used are present")?,
        }
        let missing = quoted(&Vec::from_iter(self.missing.iter().cloned()), ", ");
        if missing.is_empty() { Ok(()) } else { write!(formatter, " (missing: {missing})") }
    }
}

/// Joins `paths`, each quoted for a shell.
pub(crate) fn quoted(paths: &[PathBuf], separator: &str) -> String {
    let quote = |path: &PathBuf| {
        let text = path.to_string_lossy();
        shlex::try_quote(&text).map_or_else(|_| format!("{text:?}"), std::borrow::Cow::into_owned)
    };
    paths.iter().map(quote).collect::<Vec<_>>().join(separator)
}

fn accept_command(id: &str, config: &ClusterConfig) -> String {
    let command = match (config.purpose, config.provenance) {
        (Purpose::TakeOver, _) => "recover --take-over",
        (_, Provenance::Copy) => "server --copy",
        (_, Provenance::Detected) => "server",
    };
    format!("stonecrop {command} --accept-metadata {id} {}", quoted(&config.disks, " "))
}

fn describe(directory: &Path, Preview { changed_at, object_count, .. }: Preview) -> String {
    let time = changed_at.and_then(|at| OffsetDateTime::from_unix_timestamp(i64::try_from(at.0 / 1000).ok()?).ok());
    let time = time.and_then(|time| time.format(&Rfc3339).ok()).unwrap_or_else(|| "an unknown time".to_owned());
    let objects = object_count.map_or_else(String::new, |count| format!(" with {count} objects"));
    format!("{directory:?}{objects}, last used at {time}")
}

impl Assessment {
    pub(super) fn proof(&self) -> Proof {
        let mut proof = Proof::new(self.count.verdict, self.count.epochs(), &self.count.present);
        proof.missing.extend(self.gaps.disks.iter().cloned());
        Proof { is_roster_outdated: self.gaps.is_roster_outdated, ..proof }
    }

    /// Returns the error of a start that cannot prove its metadata current. It lists each readable copy.
    pub(super) async fn refusal(&self, context: &Context, config: &ClusterConfig) -> Error {
        let (choices, sites) = (self.choices(), &self.survey.sites);
        if choices.is_empty() {
            let missing = sites.iter().filter(|site| site.disk().is_none()).map(|site| site.path.clone());
            return Error::MetadataMissing { present: self.survey.disks.len(), missing: missing.collect() };
        }
        let mut details = Vec::new();
        for choice in choices {
            let copy = match context.preview(std::slice::from_ref(&choice.directory)).await {
                Ok(preview) => describe(&choice.directory, preview),
                Err(error) => {
                    details.push(format!("{:?} cannot be opened: {}", choice.directory, error.with_causes()));
                    continue;
                }
            };
            details.push(format!("For {copy}: {}", accept_command(&choice.id, config)));
        }
        for site in sites {
            if let Found::Unreadable(error) = &site.found {
                details.push(error.to_string());
            }
        }
        let (env, disks) = (context.env.clone(), self.survey.disks.clone());
        let is_copy = context.env.blocking(move || disks.iter().any(|(disk, seen)| seen.is_copy(&env, *disk))).await;
        let otherwise = match self.count.verdict {
            Verdict::Conflict => "Choose",
            _ if self.gaps.is_roster_outdated && self.proof().missing.is_empty() => {
                "Start the other voters. If that is impossible, choose"
            }
            _ if is_copy => {
                "These directories are a copy, and the missing ones belong to the original: copy them too, and never \
                 specify them. If that is impossible, choose"
            }
            _ if !self.gaps.is_empty() && config.purpose == Purpose::Serve => {
                "Start all other voters, or mount the missing disks and specify all storage directories. If that is \
                 impossible, choose"
            }
            _ => "Mount the missing disks, and specify all storage directories. If that is impossible, choose",
        };
        let action =
            if config.purpose == Purpose::TakeOver { "run its command" } else { &format!("start once {USUALLY}") };
        let advice = format!("{otherwise} a copy of the metadata, and {action}");
        Error::MetadataUnproven { proof: self.proof(), advice, details }
    }
}
