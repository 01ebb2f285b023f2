//! [`Step`]: the change of one bucket, setting or limit, together with its claim.

use admission::{Rates, Subject, stored};
use iam::Account;
use identity::{PlanEffect, ProvisionState};
use store::bucket::Bucket;

use super::{Application, OVERTAKEN};
use crate::buckets::{THERE, attempt};
use crate::error::Result;
use crate::limits::{self, PlannedLimit, SCOPES};
use crate::once::{Attempt, Found, Place};
use crate::settings::{self, Setting};

/// An entry that is not an identity.
pub(super) enum Target {
    /// A bucket and the name of a setting. The empty name stands for the bucket itself.
    Bucket(String, String),
    Limit(Subject),
}

impl Target {
    pub(super) fn entry(&self) -> String {
        match self {
            Self::Bucket(bucket, setting) => format!("bucket {bucket} {setting}"),
            Self::Limit(subject) => limits::entry(subject),
        }
    }

    pub(super) fn parse(entry: &str) -> Option<Self> {
        match Vec::from_iter(entry.splitn(3, ' '))[..] {
            ["bucket", bucket, setting] => Some(Self::Bucket(bucket.to_owned(), setting.to_owned())),
            ["limit", scope, name] => {
                let (_, scope) = SCOPES.into_iter().find(|(word, _)| *word == scope)?;
                Some(Self::Limit(Subject { scope, name: name.to_owned() }))
            }
            _ => None,
        }
    }
}

/// The state that a plan requests for a [`Target`].
#[derive(Clone, Copy)]
pub(super) enum Goal<'a> {
    Bucket,
    Setting(&'a Setting),
    Limit(&'a PlannedLimit),
    /// The file no longer lists the target.
    Unlisted,
    /// The target is the public policy of a bucket that the file declares private.
    Private,
}

impl Goal<'_> {
    pub(super) fn value(self) -> Option<String> {
        match self {
            Self::Bucket => Some(THERE.to_owned()),
            Self::Setting(setting) => Some(setting.value()),
            Self::Limit(limit) => limits::value(&limit.rates),
            Self::Unlisted | Self::Private => None,
        }
    }
}

/// The state of a [`Target`] in the store.
pub(super) struct State {
    pub(super) bucket: Option<Bucket>,
    pub(super) value: Option<String>,
}

impl State {
    /// Identifies the value and its bucket. The bucket of another account has nothing that a plan has created.
    pub(super) fn mark(&self) -> Option<String> {
        self.value.as_deref().filter(|_| !self.is_foreign()).map(|value| self.mark_of(value))
    }

    fn mark_of(&self, value: &str) -> String {
        format!("{}.{}", self.bucket.as_ref().map_or(0, |bucket| bucket.id.0), ProvisionState::digest(value))
    }

    pub(super) fn is_foreign(&self) -> bool {
        self.bucket.as_ref().is_some_and(|bucket| bucket.owner != Account::root().canonical_id())
    }
}

pub(super) struct Step<'a> {
    pub(super) target: Target,
    pub(super) goal: Goal<'a>,
    /// The mark on which the effect was decided.
    pub(super) mark: Option<String>,
    pub(super) effect: Option<PlanEffect>,
}

impl Application<'_> {
    pub(super) async fn state(&self, target: &Target) -> Result<State> {
        let (name, setting) = match target {
            Target::Bucket(name, setting) => (name, setting),
            Target::Limit(subject) => {
                let all = stored::read(self.notes.consensus.read().await?.view.as_ref())?;
                return Ok(State { bucket: None, value: all.get(subject).and_then(limits::value) });
            }
        };
        let Some(bucket) = self.buckets.bucket(name).await? else { return Ok(State { bucket: None, value: None }) };
        let value = match settings::kind_named(setting) {
            Some(kind) => self.buckets.document(&bucket, kind).await?,
            None if setting.is_empty() => Some(THERE.to_owned()),
            None => settings::value_in(&bucket, setting),
        };
        Ok(State { bucket: Some(bucket), value })
    }

    /// Carries out `step`, and returns its actual effect.
    pub(super) async fn take(&self, step: &Step<'_>) -> Result<Option<PlanEffect>> {
        let state = self.state(&step.target).await?;
        let outcome = match step.goal.value() {
            Some(value) => self.set(step, &state, &value).await?,
            None => self.withdraw(step, &state).await?,
        };
        Ok(match outcome {
            Attempt::Done => step.effect.clone(),
            Attempt::Overtaken => Some(PlanEffect::Differ(OVERTAKEN.to_owned())),
            Attempt::Refused(reason) => Some(PlanEffect::Differ(reason)),
        })
    }

    async fn set(&self, step: &Step<'_>, state: &State, value: &str) -> Result<Attempt> {
        if state.is_foreign() {
            return Ok(Attempt::Overtaken);
        }
        let (entry, is_reached) = (step.target.entry(), state.value.as_deref() == Some(value));
        let (old, new) = (state.mark(), state.mark_of(value));
        // The new mark precedes its value, so that an interruption leaves no value that the plan cannot prune.
        self.notes
            .change_claim(&entry, &|claim| {
                claim.plans.insert(self.run.name.clone());
                claim.keep_mark(old.as_deref());
                claim.marks.extend((!is_reached && !matches!(step.goal, Goal::Bucket)).then(|| new.clone()));
            })
            .await?;
        let outcome = match (step.goal, &step.target, &state.bucket) {
            // A limit ends when its key gets another user, so an equal value is set too.
            (Goal::Limit(limit), ..) => self.set_limit(limit, state).await?,
            _ if is_reached => Attempt::Done,
            (Goal::Setting(setting), _, Some(bucket)) => self.buckets.set_setting(bucket, setting).await?,
            (Goal::Bucket, Target::Bucket(name, _), _) => self.buckets.create(name).await?,
            _ => Attempt::Overtaken,
        };
        let after = self.state(&step.target).await?;
        let current = after.mark();
        self.notes.change_claim(&entry, &|claim| claim.keep_mark(current.as_deref())).await?;
        // A concurrent run may have set the same value.
        Ok(if after.value.as_deref() == Some(value) { Attempt::Done } else { outcome })
    }

    async fn set_limit(&self, limit: &PlannedLimit, state: &State) -> Result<Attempt> {
        let found = |value| Found { has_owner: true, value, stamp: String::new(), is_untouched: true };
        match self.limits.set(limit, &found(state.value.clone())).await? {
            // The rates that were read belonged to the subject's former owner.
            Attempt::Overtaken => self.limits.set(limit, &found(None)).await,
            outcome => Ok(outcome),
        }
    }

    async fn withdraw(&self, step: &Step<'_>, state: &State) -> Result<Attempt> {
        let outcome = match &step.effect {
            Some(PlanEffect::Delete) if state.value.is_none() => Attempt::Done,
            Some(PlanEffect::Delete) if state.mark() != step.mark => Attempt::Overtaken,
            Some(PlanEffect::Delete) => self.delete(&step.target, state).await?,
            None | Some(PlanEffect::Keep(_)) if self.run.prunes => Attempt::Done,
            _ => return Ok(Attempt::Done),
        };
        if outcome == Attempt::Done {
            let name = &self.run.name;
            self.notes.change_claim(&step.target.entry(), &|claim| claim.plans.retain(|plan| plan != name)).await?;
        }
        Ok(outcome)
    }

    async fn delete(&self, target: &Target, state: &State) -> Result<Attempt> {
        let buckets = self.buckets.store.buckets();
        match (target, &state.bucket) {
            (Target::Limit(subject), _) => {
                let clear = |rates: &mut Rates| {
                    if limits::value(rates) == state.value {
                        rates.clear();
                    }
                };
                let left = stored::change(self.notes.consensus, subject, &clear).await?;
                Ok(if left.is_empty() { Attempt::Done } else { Attempt::Overtaken })
            }
            (Target::Bucket(_, setting), Some(bucket)) => attempt(match settings::kind_named(setting) {
                Some(_) if setting == "lifecycle" => buckets.set_lifecycle(bucket, None).await,
                Some(kind) => return self.buckets.change(bucket, kind, None).await,
                None => {
                    assert_eq!(setting, "quota", "buckets, versioning and Object Lock are never deleted");
                    buckets.set_quota(bucket, None).await
                }
            }),
            (Target::Bucket(..), None) => Ok(Attempt::Done),
        }
    }
}
