//! Commands about buckets and their settings.

use env::UnixMillis;
use meta::command::*;
use meta::lifecycle::{DAY_MILLIS, Expiration, Filter, LifecycleRule, LifecycleRules, Noncurrent};
use meta::query;
use meta::record::{
    BucketLock, ConfigurationKind, DefaultRetention, LifecycleIndex, Quota, RetentionMode, RetentionPeriod,
    UnknownFields, Versioning,
};
use meta::{Command, View};

use super::writer::{SHORT, Writer};
use crate::values::texts;

impl Writer {
    pub(super) fn create_short_bucket(&mut self, _: &dyn View) -> Option<Command> {
        let kind = ConfigurationKind::new(2).unwrap();
        Some(Command::CreateBucket(CreateBucket {
            name: format!("{SHORT}{}", self.below(50)),
            owner: "other".to_owned(),
            region: self.once_in(2).then(|| "eu-west-1".to_owned()),
            has_lock: self.once_in(4),
            configurations: if self.once_in(2) { [(kind, b"value".to_vec())].into() } else { [].into() },
        }))
    }

    fn configuration(&mut self, view: &dyn View) -> SetBucketConfiguration {
        let kind = ConfigurationKind::new(1 + u8::try_from(self.below(5)).unwrap()).unwrap();
        let value = (!self.once_in(4)).then(|| self.below(1000).to_string().into_bytes());
        SetBucketConfiguration { bucket: self.bucket(view).id, kind, value }
    }

    pub(super) fn set_configuration(&mut self, view: &dyn View) -> Option<Command> {
        Some(Command::SetBucketConfiguration(self.configuration(view)))
    }

    pub(super) fn change_configuration(&mut self, view: &dyn View) -> Option<Command> {
        let change = self.configuration(view);
        let configured = query::bucket_by_id(view, change.bucket).unwrap()?.configured;
        Some(Command::ChangeBucketConfiguration(ChangeBucketConfiguration { change, configured }))
    }

    pub(super) fn set_versioning(&mut self, view: &dyn View) -> Option<Command> {
        let bucket = self.versioned_bucket(view);
        let is_enabled = bucket.record.lock.is_some() || Self::versioning(&bucket) != Some(Versioning::Enabled);
        let versioning = if is_enabled { Versioning::Enabled } else { Versioning::Suspended };
        Some(Command::SetBucketVersioning(SetBucketVersioning { bucket: bucket.id, versioning }))
    }

    pub(super) fn set_lock(&mut self, view: &dyn View) -> Option<Command> {
        let bucket = query::bucket(view, "locked").unwrap()?.id;
        let mode = if self.once_in(2) { RetentionMode::Governance } else { RetentionMode::Compliance };
        let default = self.once_in(2).then_some(DefaultRetention { mode, period: RetentionPeriod::Days(1) });
        Some(Command::SetBucketLock(SetBucketLock { bucket, lock: BucketLock { default } }))
    }

    pub(super) fn set_quota(&mut self, view: &dyn View) -> Option<Command> {
        let quota = Quota { bytes: Some(1 << 30), objects: self.once_in(3).then(|| 10 + self.below(30)) };
        let quota = (!self.once_in(3)).then_some(quota);
        Some(Command::SetBucketQuota(SetBucketQuota { bucket: self.bucket(view).id, quota }))
    }

    fn rules(&mut self) -> Lifecycle {
        let filter = |prefix: &str| Filter { prefix: prefix.to_owned(), ..Filter::default() };
        let expiration = match self.below(4) {
            0 => Expiration::Date(UnixMillis((self.time / DAY_MILLIS + 2) * DAY_MILLIS)),
            1 => Expiration::Markers,
            days => Expiration::Days(u32::try_from(days).unwrap()),
        };
        let noncurrent = Some(Noncurrent { days: 1, keep: u32::try_from(self.below(2)).unwrap() });
        let tagged = Filter { tags: texts([("tag", "1")]), size_above: Some(5), ..filter("") };
        let mut rules = vec![
            LifecycleRule {
                filter: filter("a/"),
                expiration: Some(expiration),
                noncurrent,
                abort_days: Some(1),
                ..LifecycleRule::default()
            },
            LifecycleRule { filter: tagged, expiration: Some(Expiration::Days(1)), ..LifecycleRule::default() },
        ];
        if 7 <= self.level && self.once_in(2) {
            rules.push(crate::class_commands::transition_rule(UnixMillis((self.time / DAY_MILLIS + 1) * DAY_MILLIS)));
        }
        let day_millis = if self.once_in(2) { DAY_MILLIS } else { 600_000 };
        let rules = LifecycleRules { day_millis, rules, unknown: UnknownFields::default() };
        Lifecycle { document: b"document".to_vec(), rules }
    }

    pub(super) fn set_lifecycle(&mut self, view: &dyn View) -> Option<Command> {
        let lifecycle = (!self.once_in(6)).then(|| self.rules());
        Some(Command::SetLifecycle(Box::new(SetLifecycle { bucket: self.bucket(view).id, lifecycle })))
    }

    pub(super) fn step_lifecycle(&mut self, view: &dyn View) -> Option<Command> {
        let mut indexes = query::lifecycles(view).unwrap();
        indexes.retain(|state| state.index != LifecycleIndex::Complete);
        let state = self.pick(indexes)?;
        let limit = 1 + u32::try_from(self.below(20)).unwrap();
        Some(Command::StepLifecycle(StepLifecycle { bucket: state.bucket, generation: state.generation, limit }))
    }

    pub(super) fn expire(&mut self, view: &dyn View) -> Option<Command> {
        let mut indexes = query::lifecycles(view).unwrap();
        indexes.retain(|state| state.index == LifecycleIndex::Complete);
        let state = self.pick(indexes)?;
        let mut entries = query::due(view, state.bucket, state.generation, 10).unwrap();
        entries.retain(|entry| !matches!(entry.subject, meta::lifecycle::Subject::Transition(..)));
        // Occasionally pick an entry that is not due yet.
        if !self.once_in(20) {
            entries.retain(|entry| entry.due.0 <= self.time);
        }
        let entry = self.pick(entries)?;
        Some(Command::Expire(Expire {
            bucket: state.bucket,
            generation: state.generation,
            due_millis: entry.due.0,
            subject: entry.subject,
        }))
    }
}
