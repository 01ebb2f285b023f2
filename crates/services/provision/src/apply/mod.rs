//! Applies a plan to a running store (decision 0086).
//!
//! `identity` changes the identities in one transaction. `survey` compares the other entries with the store and writes
//! nothing. `step` carries out its result.

mod step;
mod survey;

use std::collections::BTreeSet;

use env::Env;
use identity::{Directory, NewIdentity, PlanEffect, PlanRun};
use meta::Consensus;
use meta::level::FeatureLevel;
use store::Store;

use crate::buckets::Buckets;
use crate::error::{Error, Result};
use crate::limits::Limits;
use crate::notes::Notes;
use crate::plan::Plan;
use step::Step;

/// The feature level from which claims are written.
const LEVEL: FeatureLevel = 8;

const NAME_SIZE_MAX: usize = 128;

const OVERTAKEN: &str = "it was changed during the run: repeat the command";

/// The result of [`Plan::apply`].
#[derive(Clone, Debug)]
pub struct Applied {
    /// The effects by entry. An entry that already agrees with the plan has none.
    pub effects: Vec<(String, PlanEffect)>,
    /// Whether the effects took place. They do not in a dry run, or if an entry is refused.
    pub is_written: bool,
    /// Whether the store had entries on record under the plan's name. Otherwise nothing can be pruned.
    pub was_known: bool,
}

impl Applied {
    /// Returns whether the store agrees with the plan.
    pub fn matches(&self) -> bool {
        self.effects.iter().all(|(_, effect)| match effect {
            PlanEffect::Keep(_) => true,
            PlanEffect::Create | PlanEffect::Update | PlanEffect::Delete => self.is_written,
            PlanEffect::Differ(_) | PlanEffect::Refuse(_) => false,
        })
    }
}

impl Plan {
    /// Makes a running store agree with the plan, and verifies the result. An interrupted call can be repeated.
    ///
    /// # Errors
    ///
    /// [`Error::InvalidName`], [`Error::Ambiguous`] and [`Error::Unrelated`] precede every change. The other errors
    /// mean that the metadata is unavailable, or that its feature level is too low.
    pub async fn apply(
        &self,
        env: &Env,
        store: &Store,
        consensus: &dyn Consensus,
        directory: &Directory,
        run: &PlanRun,
    ) -> Result<Applied> {
        store.require_level(LEVEL)?;
        let notes = Notes { env, consensus };
        let (buckets, limits) = (Buckets { notes, store }, Limits { notes, store, directory });
        let application = Application { plan: self, run, notes, buckets, limits };
        let was_known = application.check().await?;
        let (effects, steps) = application.preview().await?;
        if run.is_dry || has_refusal(&effects) {
            return Ok(Applied { effects, is_written: false, was_known });
        }
        let mut effects = directory.apply_plan(&self.identities, run).await?;
        if has_refusal(&effects) {
            return Ok(Applied { effects, is_written: false, was_known });
        }
        effects.iter().for_each(|(entry, effect)| application.log(entry, effect));
        for step in &steps {
            if let Some(effect) = application.take(step).await? {
                application.log(&step.target.entry(), &effect);
                effects.push((step.target.entry(), effect));
            }
        }
        for (entry, effect) in application.preview().await?.0 {
            let reason = match effect {
                PlanEffect::Keep(_) => continue,
                PlanEffect::Differ(reason) | PlanEffect::Refuse(reason) => reason,
                PlanEffect::Create | PlanEffect::Update | PlanEffect::Delete => OVERTAKEN.to_owned(),
            };
            if !effects.iter().any(|(known, effect)| *known == entry && matches!(effect, PlanEffect::Differ(_))) {
                effects.push((entry, PlanEffect::Differ(reason)));
            }
        }
        Ok(Applied { effects, is_written: true, was_known })
    }
}

/// One call of [`Plan::apply`].
struct Application<'a> {
    plan: &'a Plan,
    run: &'a PlanRun,
    notes: Notes<'a>,
    buckets: Buckets<'a>,
    limits: Limits<'a>,
}

impl<'a> Application<'a> {
    /// Refuses a file that is probably not the intended one. Returns whether the plan has claims.
    async fn check(&self) -> Result<bool> {
        let name = &self.run.name;
        if name.is_empty() || NAME_SIZE_MAX < name.len() || name.contains(char::is_control) {
            return Err(Error::InvalidName);
        }
        self.plan.ambiguities.clone().or(()).map_err(Error::Ambiguous)?;
        let (claimed, listed) = (self.notes.claimed_by(name).await?, self.listed_entries());
        match claimed.first() {
            Some(entry) if claimed.is_disjoint(&listed) && !self.run.replaces => {
                Err(Error::Unrelated { name: name.clone(), entry: entry.trim_end().to_owned() })
            }
            first => Ok(first.is_some()),
        }
    }

    fn listed_entries(&self) -> BTreeSet<String> {
        let identities = self.plan.identities.entries.iter().map(NewIdentity::entry);
        identities.chain(self.goals().iter().map(|(target, _)| target.entry())).collect()
    }

    /// Returns all effects that the run would have now, and the steps for the entries that are not identities.
    async fn preview(&self) -> Result<(Vec<(String, PlanEffect)>, Vec<Step<'a>>)> {
        let dry = PlanRun { is_dry: true, ..self.run.clone() };
        let mut effects = self.limits.directory.apply_plan(&self.plan.identities, &dry).await?;
        let steps = self.survey(&mut effects).await?;
        Ok((effects, steps))
    }

    fn log(&self, entry: &str, effect: &PlanEffect) {
        if matches!(effect, PlanEffect::Create | PlanEffect::Update | PlanEffect::Delete) {
            tracing::info!(plan = self.run.name, entry = entry.trim_end(), ?effect, "a plan has changed an entry");
        }
    }
}

fn has_refusal(effects: &[(String, PlanEffect)]) -> bool {
    effects.iter().any(|(_, effect)| matches!(effect, PlanEffect::Refuse(_)))
}
