//! [`Assessment`]: the disks that a start has found, their count, and the epoch that would follow. It writes nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use env::Env;
use meta_engine::MetaConfig;
use placement::{DiskId, NodeId};

use super::count::{Count, Verdict};
use super::epoch::{Change, Epoch, Place, first_of};
use super::gaps::Gaps;
use super::preview::Preview;
use super::relocation::Relocation;
use super::survey::Survey;
use crate::disks::{Entry, Roster, Site, marker};
use crate::error::Result;

/// The properties of the node that every step of a start needs.
#[derive(Clone)]
pub(super) struct Context {
    pub(super) env: Env,
    pub(super) cluster_id: u128,
    pub(super) node: NodeId,
    /// The settings for opening mirrors that are known to be current.
    pub(super) meta: MetaConfig,
}

/// The disks of a node at one time, and what they prove.
pub(super) struct Assessment {
    pub(super) survey: Survey,
    /// If no disk has a valid epoch, the base has the number 0, and is derived from the roster.
    pub(super) count: Count,
    /// Empty unless a start has examined the log of a node with other voters.
    pub(super) gaps: Gaps,
}

pub(super) fn random_id(env: &Env) -> u64 {
    let mut bytes = [0; 8];
    env.entropy.fill(&mut bytes);
    u64::from_le_bytes(bytes)
}

impl Context {
    /// Returns the state of `mirrors`, which are current.
    pub(super) async fn preview(&self, mirrors: &[PathBuf]) -> Result<Preview> {
        Preview::of(&self.env, self.meta, self.node, mirrors).await?
    }

    /// Finds the disks in `named`, and the added ones.
    pub(super) async fn survey(&self, named: Vec<Site>) -> Result<Survey> {
        let take = async |relocation: Option<Relocation>| {
            let (env, named, cluster_id) = (self.env.clone(), named.clone(), self.cluster_id);
            self.env.blocking(move || Survey::take(&env, named, cluster_id, relocation.as_ref())).await
        };
        let survey = take(None).await?;
        let is_named = |disk: DiskId| named.iter().any(|site| site.disk() == Some(disk));
        let has_ledger = survey.disks.iter().any(|(disk, seen)| is_named(*disk) && seen.has_kept_ledger());
        if has_ledger || named.iter().all(|site| site.disk().is_none()) {
            return Ok(survey);
        }
        // For the disks of an earlier release, only the roster shows whether they were moved or copied.
        let (env, sites) = (self.env.clone(), named.clone());
        let lists_disks =
            move || sites.iter().any(|site| !crate::disks::added_list::read(env.files.as_ref(), &site.path).is_empty());
        let own = survey.mirrors_on(is_named);
        let mirrors = if own.is_empty() { survey.mirrors_on(|_| true) } else { own };
        if mirrors.is_empty() || !self.env.blocking(lists_disks).await {
            return Ok(survey);
        }
        let (env, sites) = (self.env.clone(), named.clone());
        let roster = self.preview(&mirrors).await.ok().and_then(|preview| preview.roster).unwrap_or_default();
        match self.env.blocking(move || Relocation::since(&env, &roster, &sites)).await {
            Some(relocation) => take(Some(relocation)).await,
            None => Ok(survey),
        }
    }

    /// Counts the disks of `survey`.
    ///
    /// # Errors
    ///
    /// The metadata of an earlier release cannot be opened.
    pub(super) async fn assess(&self, survey: Survey) -> Result<Assessment> {
        let count = match Count::of(&survey.testimonies(), |epoch, disk| survey.is_vacated(epoch, disk)) {
            Some(count) => count,
            None => self.count_by_roster(&survey).await?,
        };
        Ok(Assessment { survey, count, gaps: Gaps::default() })
    }

    /// Counts the disks that the roster shows as working. All mirrors are merged, as an earlier release does it.
    async fn count_by_roster(&self, survey: &Survey) -> Result<Count> {
        let (mirrors, config) = (survey.mirrors_on(|_| true), MetaConfig { is_proven_current: false, ..self.meta });
        let (roster, verdict) = match mirrors.is_empty() {
            true => (None, None),
            false => match Preview::of(&self.env, config, self.node, &mirrors).await {
                Err(meta_engine::Error::Diverged { .. }) => (None, Some(Verdict::Conflict)),
                Err(meta_engine::Error::StaleMirrors { .. }) => (None, Some(Verdict::NoMirror)),
                preview => (preview??.roster, None),
            },
        };
        let Roster { disks: entries } = roster.unwrap_or_default();
        let place = |entry: &Entry| Place {
            path: entry.path.clone().into(),
            is_mount_point: entry.is_mount_point,
            is_added: entry.is_added,
        };
        let working = entries.iter().filter(|(_, entry)| entry.state.is_open());
        let mut places: BTreeMap<DiskId, Place> = working.map(|(disk, entry)| (*disk, place(entry))).collect();
        if places.is_empty() {
            places = survey.disks.iter().map(|(disk, seen)| (*disk, seen.place.clone())).collect();
        }
        let base = Epoch { witnesses: places.keys().copied().collect(), places, ..Epoch::default() };
        let is_wanted = |disk: &&DiskId| entries.get(disk).is_none_or(|entry| entry.state.is_wanted());
        let present: BTreeSet<DiskId> = survey.disks.keys().filter(is_wanted).copied().collect();
        let mut count = Count {
            verdict: Verdict::NoMirror,
            later: Vec::new(),
            replaced: base.witnesses.difference(&present).copied().filter(|it| survey.is_vacated(&base, *it)).collect(),
            sources: present.iter().copied().filter(|disk| survey.disks[disk].testimony.has_mirror).collect(),
            present,
            base,
        };
        count.judge();
        count.verdict = verdict.unwrap_or(match count.verdict {
            // An earlier release continues on half of its disks, so the other half proves nothing.
            Verdict::Half | Verdict::Replaced => Verdict::Minority,
            verdict => verdict,
        });
        Ok(count)
    }
}

impl Assessment {
    /// Returns whether the node has never had metadata, so that it may create it.
    pub(super) fn is_new(&self) -> bool {
        let has_traces = |seen: &super::survey::Seen| {
            seen.is_marked || seen.testimony.has_mirror || 0 < seen.ledger().number() || !seen.asides.is_empty()
        };
        !self.survey.disks.is_empty() && !self.survey.disks.values().any(has_traces)
    }

    /// Returns the directories of the present current mirrors.
    pub(super) fn sources(&self) -> Vec<PathBuf> {
        self.survey.mirrors_on(|disk| self.count.sources.contains(&disk))
    }

    /// Returns the first change of a start, with the present disks `witnesses`.
    pub(super) fn change(&self, env: &Env, witnesses: BTreeSet<DiskId>, mirrors: BTreeSet<DiskId>) -> Change {
        let place = |disk: &DiskId| {
            let was_added = self.count.epochs().any(|epoch| epoch.places.get(disk).is_some_and(|place| place.is_added));
            let place = self.survey.disks[disk].place.clone();
            (*disk, Place { is_added: place.is_added || was_added, ..place })
        };
        let start = self.survey.newest_start().saturating_add(marker::STEPS);
        Change {
            number: first_of(start).max(self.survey.highest_number().saturating_add(1)),
            id: random_id(env),
            places: witnesses.iter().map(place).collect(),
            witnesses,
            mirrors,
        }
    }

    /// Returns the epoch that continues the history of the highest one with the present witnesses and mirrors.
    pub(super) fn successor(&self, env: &Env) -> Epoch {
        let Count { base, later, present, sources, .. } = &self.count;
        let change = self.change(env, present.clone(), sources.clone());
        if base.number == 0 { Epoch::first(change) } else { base.successor(later, change) }
    }
}
