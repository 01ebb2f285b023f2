//! Detects when a node that cannot write would serve more after a restart.

use std::time::Duration;

use disk::DiskIdentity;

use super::assessment::Assessment;
use super::choice::Takeover;
use super::count::Verdict;
use super::file;
use super::handle::Witnesses;
use super::passes::Passes;
use super::survey::Survey;
use crate::disks::opening::survey_all;
use crate::error::Result;

/// The pause before a restart on disks that looked fine at the last start, and then failed.
const FAILURE_BACKOFF: Duration = Duration::from_secs(60);

/// The state of the search for returned or replaced disks.
pub(crate) struct Restart<'a> {
    witnesses: &'a Witnesses,
    /// The last survey that had no majority.
    refused: Option<Survey>,
}

/// The benefit of a restart for a read-only node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Gain {
    Nothing,
    /// A disk has returned that is no witness. A start would serve only reads, but also from the shards of that disk.
    Shards,
    Writes,
}

impl Witnesses {
    /// Starts to look for the disks that would let this node write again.
    pub(crate) async fn restart(&self) -> Restart<'_> {
        if self.transience.as_ref().is_some_and(|transience| transience.has_failures) {
            self.context.env.clock.sleep(FAILURE_BACKOFF).await;
        }
        Restart { witnesses: self, refused: None }
    }
}

impl Restart<'_> {
    /// Returns what a start would achieve now. Writes nothing unless a majority seems to be present.
    pub(crate) async fn gain(&mut self) -> Gain {
        self.look().await.unwrap_or_else(|error| {
            tracing::debug!(%error, "cannot examine the storage directories");
            Gain::Nothing
        })
    }

    async fn look(&mut self) -> Result<Gain> {
        let Witnesses { context, config, .. } = self.witnesses;
        let survey = context.survey(survey_all(&context.env, config).await?).await?;
        if self.refused.as_ref().is_some_and(|refused| refused.is_like(&survey)) {
            return Ok(Gain::Nothing);
        }
        let Assessment { mut survey, count, gaps } = context.assess(survey).await?;
        // A node that has never stopped knows that its mirrors are current, and needs no half to prove it.
        let is_own = count.base.id == self.witnesses.standing.borrow().proposed.id && !self.witnesses.is_transient();
        let is_replaced = is_own && count.verdict == Verdict::Minority && count.has_majority_with_replacements();
        if !count.verdict.may_write() && !is_replaced {
            let lacks_disk = |earlier: &Survey| survey.disks.keys().any(|disk| !earlier.disks.contains_key(disk));
            let has_more = count.verdict == Verdict::Half && self.refused.as_ref().is_some_and(lacks_disk);
            self.refused = Some(survey);
            return Ok(if has_more { Gain::Shards } else { Gain::Nothing });
        }
        if is_replaced {
            let epoch = Assessment { survey, count, gaps }.successor(&context.env);
            let passes = Passes::new(&context.env, context.cluster_id);
            let performed = Takeover { epoch, chosen: None }.perform(&context.env, &passes).await;
            return Ok(performed.map_or(Gain::Nothing, |_| Gain::Writes));
        }
        // A failed disk is often still readable.
        for disk in count.present {
            let (env, path) = (context.env.clone(), survey.disks[&disk].place.path().to_path_buf());
            let identity = DiskIdentity { cluster_id: context.cluster_id, disk_id: disk.0 };
            if let Err(error) = context.env.blocking(move || file::change(&env, &path, identity, |_| {})).await {
                survey.exclude(disk, &error.to_string());
            }
        }
        Ok(if context.assess(survey).await?.count.verdict.may_write() { Gain::Writes } else { Gain::Nothing })
    }
}
