//! Compares the buckets, settings and limits of a plan with the store. Nothing here writes.

use admission::Scope;
use bucket_config::{Abac, BucketPolicy, Document};
use iam::acl::Acl;
use identity::{PlanEffect, ProvisionState, has_denial};
use meta::{View, query, warehouse};
use store::bucket::{Bucket, Versioning};

use super::Application;
use super::step::{Goal, State, Step, Target};
use crate::buckets::is_canned;
use crate::error::Result;
use crate::limits::PlannedLimit;
use crate::settings::{Setting, allows_everyone, kind};

impl<'a> Application<'a> {
    /// Lists the entries of the file in dependency order.
    pub(super) fn goals(&self) -> Vec<(Target, Goal<'a>)> {
        let mut goals = Vec::new();
        for bucket in &self.plan.buckets {
            let target = |setting: &str| Target::Bucket(bucket.name.clone(), setting.to_owned());
            goals.push((target(""), Goal::Bucket));
            goals.extend(bucket.settings.iter().map(|setting| (target(setting.name()), Goal::Setting(setting))));
        }
        goals.extend(self.plan.limits.iter().map(|limit| (Target::Limit(limit.subject.clone()), Goal::Limit(limit))));
        goals
    }

    /// Returns the steps of the run, and appends their effects to those on the identities.
    pub(super) async fn survey(&self, effects: &mut Vec<(String, PlanEffect)>) -> Result<Vec<Step<'a>>> {
        let mut steps = self.removals().await?;
        effects.extend(steps.iter().filter_map(|step| Some((step.target.entry(), step.effect.clone()?))));
        for (target, goal) in self.goals() {
            let (state, mut entry) = (self.state(&target).await?, target.entry());
            let is_reached = state.value == goal.value();
            let refusal = match goal {
                Goal::Bucket if state.is_foreign() => Some("another account owns the bucket".to_owned()),
                Goal::Setting(setting) if !is_reached => self.refusal(setting, &state).await?,
                Goal::Limit(limit) if !self.will_exist(limit, effects).await? => {
                    entry = format!("limit on line {}", limit.line);
                    Some(format!("the {} does not exist, or is pruned", limit.subject.scope))
                }
                _ => None,
            };
            let change = if state.value.is_some() { PlanEffect::Update } else { PlanEffect::Create };
            let effect = refusal.map(PlanEffect::Refuse).or((!is_reached).then_some(change));
            effects.extend(effect.clone().map(|effect| (entry, effect)));
            steps.push(Step { target, goal, mark: state.mark(), effect });
        }
        effects.extend(self.contradictions().await?);
        Ok(steps)
    }

    async fn removals(&self) -> Result<Vec<Step<'a>>> {
        let mut unlisted = &self.notes.claimed_by(&self.run.name).await? - &self.listed_entries();
        let mut steps = Vec::new();
        for bucket in Vec::from_iter(self.plan.private_buckets()) {
            let target = Target::Bucket(bucket.to_owned(), "policy".to_owned());
            let state = self.state(&target).await?;
            let Some(policy) = state.value.as_deref().filter(|policy| is_open(policy, bucket)) else { continue };
            let (_, claim) = self.notes.claim(&target.entry()).await?;
            let is_planned = state.mark().is_some_and(|mark| claim.has_mark(&mark));
            let effect = if is_planned || is_canned(policy, bucket) {
                PlanEffect::Delete
            } else {
                PlanEffect::Differ("a policy from outside the plan makes the bucket public".to_owned())
            };
            unlisted.remove(&target.entry());
            steps.push(Step { target, goal: Goal::Private, mark: state.mark(), effect: Some(effect) });
        }
        for entry in unlisted {
            let Some(target) = Target::parse(&entry) else { continue };
            let state = self.state(&target).await?;
            let effect = self.judge_unlisted(&target, &state).await?;
            steps.push(Step { target, goal: Goal::Unlisted, mark: state.mark(), effect });
        }
        Ok(steps)
    }

    async fn judge_unlisted(&self, target: &Target, state: &State) -> Result<Option<PlanEffect>> {
        let (_, claim) = self.notes.claim(&target.entry()).await?;
        let (_, startup) = self.notes.recall(ProvisionState::document_name(&target.entry())).await?;
        let Some(effect) = claim.judge_unlisted(self.run, state.mark().as_deref(), &startup) else { return Ok(None) };
        let Target::Bucket(bucket, setting) = target else { return Ok(Some(effect)) };
        let is_exposed = effect == PlanEffect::Delete && self.plan.buckets.iter().all(|it| it.name != *bucket);
        Ok(Some(match setting.as_str() {
            "" => PlanEffect::Keep("a plan deletes no bucket".to_owned()),
            "versioning" | "object_lock" => PlanEffect::Keep("it protects the bucket's objects".to_owned()),
            "encryption" if is_exposed => PlanEffect::Keep("it protects the bucket's objects".to_owned()),
            "tags" if is_exposed && self.has_abac(state).await? => {
                let reason = "policies can depend on them: delete them manually, or list the bucket without them";
                PlanEffect::Differ(reason.to_owned())
            }
            "policy" if is_exposed && state.value.as_ref().is_some_and(|policy| has_denial(policy.as_bytes())) => {
                let reason = "it has a Deny statement: delete it manually, or list the bucket without it";
                PlanEffect::Differ(reason.to_owned())
            }
            _ => effect,
        }))
    }

    /// Returns whether the conditions of policies can use the bucket's tags. An unreadable setting counts as enabled.
    async fn has_abac(&self, state: &State) -> Result<bool> {
        let Some(bucket) = &state.bucket else { return Ok(false) };
        let document = self.buckets.store.buckets().configuration(bucket, kind::<Abac>()).await?;
        Ok(document.is_some_and(|document| !matches!(Abac::parse(&document, &bucket.name), Ok(Abac::Disabled))))
    }

    /// Returns why the store would reject `setting`.
    async fn refusal(&self, setting: &Setting, state: &State) -> Result<Option<String>> {
        if let (Setting::Configuration { opens: true, .. }, Some(bucket)) = (setting, &state.bucket) {
            return Ok(self.buckets.is_closed(bucket).await?.then(|| "the bucket blocks public policies".to_owned()));
        }
        let (setting, bucket) = (setting.clone(), state.bucket.clone());
        let view = self.notes.consensus.read().await?.view;
        self.notes.env.blocking(move || conflict(view.as_ref(), &setting, bucket.as_ref())).await
    }

    /// Returns whether the subject of `limit` exists after `effects`.
    async fn will_exist(&self, limit: &PlannedLimit, effects: &[(String, PlanEffect)]) -> Result<bool> {
        let name = &limit.subject.name;
        let subject = match limit.subject.scope {
            Scope::Key => Some(format!("key {name}")),
            Scope::Bucket => Some(Target::Bucket(name.clone(), String::new()).entry()),
            Scope::Account => None,
        };
        let known = effects.iter().find(|(entry, _)| Some(entry) == subject.as_ref());
        match known {
            Some((_, effect)) => Ok(*effect != PlanEffect::Delete),
            None => self.limits.exists(&limit.subject).await,
        }
    }

    /// Finds the states that contradict the file, and that a plan does not change.
    async fn contradictions(&self) -> Result<Vec<(String, PlanEffect)>> {
        let mut found = Vec::new();
        for (bucket, setting) in &self.plan.switched_off {
            let target = Target::Bucket(bucket.clone(), (*setting).to_owned());
            if self.state(&target).await?.value.is_some_and(|value| value != "suspended") {
                let advice = if *setting == "versioning" { ": use `suspended`" } else { "" };
                found.push((target.entry(), PlanEffect::Differ(format!("it cannot be switched off again{advice}"))));
            }
        }
        for name in Vec::from_iter(self.plan.private_buckets()) {
            let Some(bucket) = self.buckets.bucket(name).await? else { continue };
            let acl = self.buckets.store.buckets().configuration(&bucket, kind::<Acl>()).await?;
            if acl.is_some_and(|acl| <Acl as Document>::parse(&acl, name).is_ok_and(|acl| acl.is_public())) {
                found.push((format!("bucket {name} access"), PlanEffect::Differ("its ACL is public".to_owned())));
            }
        }
        Ok(found)
    }
}

/// Predicts the store's own checks of versioning and lifecycle rules. A new bucket is `None`.
fn conflict(view: &dyn View, setting: &Setting, bucket: Option<&Bucket>) -> Result<Option<String>> {
    if let Setting::Lifecycle(_, targets, _) = setting {
        let classes = query::classes(view)?;
        if let Some(class) = targets.iter().find(|class| !classes.is_defined(**class)) {
            return Ok(Some(format!("the storage class {class} is not defined")));
        }
    }
    let Some(bucket) = bucket else { return Ok(None) };
    let Some(record) = query::bucket_by_id(view, bucket.id)? else { return Ok(None) };
    let reason = match setting {
        Setting::Versioning(Versioning::Suspended) if bucket.lock.is_some() => "Object Lock requires versioning",
        Setting::Versioning(_) if record.site.is_some() => "two-way replication fixes the bucket's versioning",
        Setting::Lifecycle(..) if record.is_read_only() => "the bucket is a read-only replica",
        Setting::Lifecycle(_, targets, _)
            if !targets.is_empty() && bucket.origin != bucket.id && view.level() < meta::level::SHARED_TRANSITIONS =>
        {
            "a fork cannot have transitions before `admin upgrade finish`"
        }
        Setting::Lifecycle(lifecycle, ..) if warehouse::would_expire_tables(view, bucket.id, &lifecycle.rules)? => {
            "a rule would expire the files of the bucket's tables"
        }
        _ => return Ok(None),
    };
    Ok(Some(reason.to_owned()))
}

/// Returns whether a bucket policy contradicts `private`.
fn is_open(policy: &str, bucket: &str) -> bool {
    allows_everyone(policy, bucket)
        || BucketPolicy::parse(policy.as_bytes(), bucket).is_ok_and(|it| it.policy().is_public())
}
