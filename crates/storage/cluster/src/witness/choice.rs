//! [`Choice`]: a copy of the metadata that a node can start from without proof, and the takeover of one.

use std::collections::BTreeSet;
use std::path::PathBuf;

use env::Env;
use placement::DiskId;

use super::aside;
use super::assessment::{Assessment, Context, random_id};
use super::epoch::{Change, Epoch, Floor};
use super::passes::{Failures, Passes};
use super::preview::Preview;
use crate::disks::meta_directory;
use crate::doubt::DoubtId;

/// The number of bytes in the ID of a copy.
const ID_SIZE: usize = 6;

/// A mirror, or a mirror that was set aside.
#[derive(Clone, Debug)]
pub(super) struct Choice {
    /// The value for `--accept-metadata`.
    pub(super) id: String,
    pub(super) disk: DiskId,
    pub(super) directory: PathBuf,
    pub(super) is_aside: bool,
}

/// Returns the ID of a copy on `disk`. For a mirror, `version` changes with every epoch, so that a forgotten flag has
/// no effect later. For a copy that is set aside, it is the number in its name.
pub(super) fn copy_id(disk: DiskId, version: u64, is_aside: bool) -> String {
    let input = [&disk.0.to_le_bytes()[..], &version.to_le_bytes(), &[u8::from(is_aside)]].concat();
    blake3::hash(&input).to_hex()[..2 * ID_SIZE].to_owned()
}

/// Returns the ID of the mirror on a `disk` that no start has used.
pub(crate) fn first_copy_id(disk: DiskId) -> String {
    copy_id(disk, 0, false)
}

/// The writes with which a start takes over the disks.
#[derive(Clone, Debug)]
pub(super) struct Takeover {
    pub(super) epoch: Epoch,
    /// The copy that becomes the only mirror. All other mirrors are set aside.
    pub(super) chosen: Option<Choice>,
}

impl Assessment {
    /// Returns all copies of the metadata on the present disks.
    pub(super) fn choices(&self) -> Vec<Choice> {
        let mut choices = Vec::new();
        for disk in self.survey.sites.iter().filter_map(|site| site.disk()) {
            let seen = &self.survey.disks[&disk];
            if seen.testimony.has_mirror {
                let epoch = seen.ledger().epoch.as_ref().filter(|_| seen.has_kept_ledger());
                let id = copy_id(disk, epoch.map_or(seen.start, |epoch| epoch.id), false);
                choices.push(Choice { id, disk, directory: meta_directory(seen.place.path()), is_aside: false });
            }
            for copy in &seen.asides {
                let (id, directory) = (copy_id(disk, copy.id.0, true), copy.directory.clone());
                choices.push(Choice { id, disk, directory, is_aside: true });
            }
        }
        choices
    }

    /// Returns the mirror with the newest log, and its state.
    pub(super) async fn newest(&self, context: &Context) -> Option<(Choice, Preview)> {
        let mut previews = Vec::new();
        for choice in self.choices().into_iter().filter(|choice| !choice.is_aside) {
            let preview = context.preview(std::slice::from_ref(&choice.directory)).await;
            previews.extend(preview.ok().map(|preview| (choice, preview)));
        }
        previews.into_iter().max_by_key(|(_, preview)| (preview.position.floor.last, preview.position.floor.vote))
    }

    /// Returns the takeover that makes `choice`, which has the state `preview`, the metadata.
    pub(super) fn accept(&self, env: &Env, choice: Choice, preview: &Preview) -> Takeover {
        if self.count.verdict.has_sources() && self.count.sources.contains(&choice.disk) && !choice.is_aside {
            return Takeover { epoch: self.successor(env), chosen: None };
        }
        let entry = |disk: &DiskId| preview.roster.as_ref()?.disks.get(disk);
        let is_used = |disk: &DiskId| *disk == choice.disk || entry(disk).is_none_or(|it| !it.state.is_removed());
        let witnesses = self.survey.disks.keys().copied().filter(is_used).collect();
        Takeover { epoch: Epoch::first(self.change(env, witnesses, [choice.disk].into())), chosen: Some(choice) }
    }

    /// Returns the highest floor that a present disk records.
    pub(super) fn floor(&self) -> Floor {
        let epochs = self.survey.disks.values().flat_map(|seen| seen.ledger().all());
        epochs.filter_map(|epoch| epoch.floor).fold(Floor::default(), Floor::and)
    }
}

impl Takeover {
    /// Records that an operator has accepted metadata that may be outdated.
    pub(super) fn doubt(&mut self, env: &Env) {
        self.epoch.doubt = Some(DoubtId(random_id(env)));
    }

    /// Writes the epoch. A mirror changes its name only while no epoch on its disk can take it for a current one.
    ///
    /// # Errors
    ///
    /// The disks that have failed. No copy of the metadata is lost.
    pub(super) async fn perform(self, env: &Env, passes: &Passes) -> Result<Epoch, Failures> {
        let Self { mut epoch, chosen } = self;
        let Some(Choice { disk: source, directory, is_aside, .. }) = chosen else {
            return passes.run_both(&epoch).await.map(|()| epoch);
        };
        let failed = |disk: DiskId| move |error: crate::Error| Failures::from([(disk, error.with_causes())]);
        for (disk, place) in epoch.places.iter().filter(|(disk, _)| is_aside || **disk != source) {
            let (aside_env, path) = (env.clone(), place.path().to_path_buf());
            env.blocking(move || aside::set_aside(&aside_env, &path)).await.map_err(failed(*disk))?;
        }
        if is_aside {
            let empty = Epoch { mirrors: BTreeSet::new(), ..epoch.clone() };
            passes.run_both(&empty).await?;
            let (aside_env, path) = (env.clone(), epoch.places[&source].path().to_path_buf());
            env.blocking(move || aside::bring_back(&aside_env, &path, &directory)).await.map_err(failed(source))?;
            let Epoch { number, places, witnesses, mirrors, .. } = epoch;
            epoch = empty.successor(&[], Change { number: number + 1, id: random_id(env), places, witnesses, mirrors });
        }
        passes.run_both(&epoch).await.map(|()| epoch)
    }
}
