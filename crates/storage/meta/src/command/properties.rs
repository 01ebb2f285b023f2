//! The properties of commands that consensus and apply depend on.
//!
//! [`properties`] has a row for each command and no default, so a new command does not compile without one. Logs are
//! replayed: the columns that apply reads (quota, bound, event and shadow) must never change for a released command.

use super::{Command, DeleteObject, QueueCommand, Received, RenameObject, ReplicaWrite, Transfer};
use crate::level::{
    BOUNDED_QUEUES, BUNDLES, CLASSES, EVENTS, FIRST, FeatureLevel, GUARDS, HANDOFF_INDEX, IMPORTED_IDS, LISTENERS,
    OWN_MANIFESTS, PAIRS, REPLAY_LIMIT, REPLICAS, SAVED_DENIALS, SHARED_PARTS, SHARED_TRANSITIONS, SITES, TABLES,
};
use crate::record::{EXPIRED_BACKUP, EventKind, FORK_ORIGINS, Queue, WriteId};
use crate::view::BucketId;
use crate::warehouse::{MAINTENANCE, METADATA_TABLES};

/// The rules for one kind of command: one row of the table in [`properties`].
struct Properties<'a> {
    /// The feature level that introduced the command.
    level: FeatureLevel,
    replay: ReplayRule,
    space: SpaceRule,
    quota: QuotaRule,
    bound: BoundRule,
    cause: CauseRule,
    watch: WatchRule,
    event: EventRule,
    shadow: ShadowRule<'a>,
}

/// Whether a command may be proposed again while its outcome is unknown.
#[derive(PartialEq)]
enum ReplayRule {
    /// The command is idempotent. Either its effect can happen only once, or its result is remembered and it is listed
    /// in `remembered_commands!`.
    Retry,
    /// The command must not be retried: a replay could restore data that was freed since, undo a later change, or act
    /// on a reused name.
    Once,
}

/// Whether a command is refused when the metadata disks are nearly full.
#[derive(PartialEq)]
enum SpaceRule {
    /// The command adds user data, and is refused when the metadata disks are nearly full.
    Adds,
    /// The command may use the space that is reserved on the metadata disks.
    NoAdds,
}

/// Whether the quota of a bucket can refuse a command. Usage is counted in both cases.
#[derive(PartialEq)]
enum QuotaRule {
    /// The command is refused if it increases the bucket's usage beyond the quota.
    Limited,
    /// The command is accepted even above the quota.
    Exempt,
}

/// How a bucket that is bound to a replication source treats a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BoundRule {
    /// The command may change versions even in a bucket that is bound to a replication source.
    Allowed,
    /// In a bucket that is bound to a replication source, the command is refused if it changes versions.
    Guarded,
    /// A bucket that is bound to a replication source refuses the command, which sets up later changes of versions.
    Refused,
}

/// Whether the events of a command report the originating request.
#[derive(PartialEq)]
enum CauseRule {
    /// [`Command::caused_by`] attaches the originating request to the command, which must also be listed in
    /// `object_commands!`.
    Caused,
    /// The command's events never report an originating request.
    NoCause,
}

/// Whether a command notifies the tasks that watch documents and the placement table on each node.
#[derive(PartialEq)]
enum WatchRule {
    /// The command changes a watched document or the placement table.
    Watched,
    /// The command notifies no watcher of documents or of the placement table.
    Quiet,
}

/// How the events of a command are named.
enum EventRule {
    /// The event name depends only on the change and on the [`Transfer`].
    Plain,
    /// Events report the command's deletions as lifecycle expirations.
    Expire,
    /// Events report the command's new version as a completed multipart upload.
    Complete,
    /// Events report the command's new version as a copy.
    Copy,
    /// Events report the command's new part as a copy.
    CopyPart,
}

/// How a command interacts with the migration source of a shadow bucket.
enum ShadowRule<'a> {
    /// The command changes no key's migration state, and is never refused because of a shadow.
    Unaffected,
    /// The command needs the complete contents of the bucket, and is refused if the bucket has a shadow.
    Needs(BucketId),
    /// The command needs the complete contents of two buckets, and is refused if either has a shadow.
    NeedsBoth(BucketId, BucketId),
    /// A client changes the versions of the key, which is then no longer copied from the migration source.
    Writes(&'a str),
    /// A client renames an object, so neither of the two keys is copied from the migration source any more.
    Renames(&'a RenameObject),
    /// A client deletes the key, which is then no longer copied. The deletion also hides an object that exists only in
    /// the migration source.
    Deletes(&'a DeleteObject),
    /// A delete marker is copied from the migration source. This is not a client's write.
    CopiesDeletion(&'a DeleteObject),
}

/// Returns the rules for `command` from a table whose columns are the fields of [`Properties`], in order.
#[rustfmt::skip]
fn properties(command: &Command) -> Properties<'_> {
    use self::{BoundRule::*, CauseRule::*, EventRule::*, QuotaRule::*, ReplayRule::*, ShadowRule::*};
    use self::{SpaceRule::*, WatchRule::*};
    use {Command as C, QueueCommand as Q, ReplicaWrite as W};

    let (level, replay, space, quota, bound, cause, watch, event, shadow) = match command {
        // Objects and annotations.
        C::PutObject(it) =>
            (FIRST,         Retry, Adds,   Limited, Guarded, Caused,  Quiet,   Plain,    Writes(&it.key)),
        C::PutAnnotated(it) =>
            (FIRST,         Retry, Adds,   Limited, Guarded, Caused,  Quiet,   Plain,    Writes(&it.put.key)),
        C::AppendObject(it) =>
            (FIRST,         Retry, Adds,   Limited, Guarded, Caused,  Quiet,   Plain,    Writes(&it.key)),
        C::RenameObject(it) =>
            (FIRST,         Retry, Adds,   Exempt,  Guarded, Caused,  Quiet,   Copy,     Renames(it)),
        C::DeleteObject(it) =>
            (FIRST,         Retry, NoAdds, Exempt,  Guarded, Caused,  Quiet,   Plain,    Deletes(it)),
        C::DeleteVersion(it) =>
            (FIRST,         Retry, NoAdds, Exempt,  Guarded, Caused,  Quiet,   Plain,    Writes(&it.key)),
        C::SetObjectDetail(_) =>
            (FIRST,         Once,  Adds,   Exempt,  Guarded, Caused,  Quiet,   Plain,    Unaffected),
        C::StripeBody(_) =>
            (FIRST,         Once,  Adds,   Exempt,  Guarded, NoCause, Quiet,   Plain,    Unaffected),
        C::PutAnnotation(_) =>
            (FIRST,         Retry, Adds,   Limited, Guarded, Caused,  Quiet,   Plain,    Unaffected),
        C::DeleteAnnotation(_) =>
            (FIRST,         Retry, NoAdds, Exempt,  Guarded, Caused,  Quiet,   Plain,    Unaffected),
        C::CopyObject(it) =>
            (OWN_MANIFESTS, Retry, Adds,   Limited, Guarded, Caused,  Quiet,   Copy,     Writes(&it.key)),
        C::CopyKey(it) if it.source.is_some() =>
            (OWN_MANIFESTS, Retry, Adds,   Limited, Guarded, Caused,  Quiet,   Copy,     NeedsBoth(it.from, it.bucket)),
        C::CopyKey(it) =>
            (OWN_MANIFESTS, Retry, NoAdds, Limited, Guarded, Caused,  Quiet,   Copy,     NeedsBoth(it.from, it.bucket)),
        // A change that ignores the quota drops or purges a table, so it may also use the reserve.
        C::ChangeObjects(it) if it.ignores_quota || it.objects.values().all(Option::is_none) =>
            (TABLES,        Retry, NoAdds, Exempt,  Guarded, Caused,  Quiet,   Plain,    Needs(it.bucket)),
        C::ChangeObjects(it) =>
            (TABLES,        Retry, Adds,   Limited, Guarded, Caused,  Quiet,   Plain,    Needs(it.bucket)),
        C::Counted(it) => {
            let wrapped = properties(&it.command);
            return Properties { level: wrapped.level.max(REPLAY_LIMIT), cause: NoCause, ..wrapped };
        }
        C::Guarded(it) => {
            let wrapped = properties(&it.counted.command);
            let first = if it.counted.command.deletes_bucket() { SAVED_DENIALS } else { GUARDS };
            return Properties { level: wrapped.level.max(first), cause: NoCause, ..wrapped };
        }

        // Multipart uploads.
        C::CreateUpload(_) =>
            (FIRST,         Once,  Adds,   Exempt,  Refused, NoCause, Quiet,   Plain,    Unaffected),
        C::PutPart(_) =>
            (FIRST,         Once,  Adds,   Exempt,  Guarded, Caused,  Quiet,   Plain,    Unaffected),
        C::CopyPart(_) =>
            (SHARED_PARTS,  Once,  Adds,   Exempt,  Guarded, Caused,  Quiet,   CopyPart, Unaffected),
        C::CompleteUpload(it) =>
            (FIRST,         Retry, NoAdds, Limited, Guarded, Caused,  Quiet,   Complete, Writes(&it.key)),
        C::AbortUpload(_) =>
            (FIRST,         Once,  NoAdds, Exempt,  Guarded, Caused,  Quiet,   Plain,    Unaffected),
        C::DrainUploads(_) =>
            (FIRST,         Retry, NoAdds, Exempt,  Guarded, NoCause, Quiet,   Plain,    Unaffected),

        // Buckets and their configurations.
        C::CreateBucket(_) =>
            (FIRST,         Once,  Adds,   Exempt,  Guarded, NoCause, Quiet,   Plain,    Unaffected),
        C::DeleteBucket(it) =>
            (FIRST,         Once,  NoAdds, Exempt,  Guarded, NoCause, Quiet,   Plain,    Needs(it.bucket)),
        C::RemoveBucket(it) =>
            (OWN_MANIFESTS, Once,  NoAdds, Exempt,  Guarded, NoCause, Quiet,   Plain,    Needs(it.bucket)),
        // The record of an expired backup replaces a snapshot, which is deleted on full disks too.
        C::SetBucketConfiguration(it) if it.value.is_some() && it.kind != EXPIRED_BACKUP =>
            (FIRST,         Once,  Adds,   Exempt,  Guarded, NoCause, Quiet,   Plain,    Unaffected),
        // Full disks must not prevent a sweep, the report of a failing metadata table, or an origin's deletion.
        C::ChangeBucketConfiguration(it) if matches!(it.change.kind, MAINTENANCE | METADATA_TABLES | FORK_ORIGINS) =>
            (FIRST,         Once,  NoAdds, Exempt,  Guarded, NoCause, Quiet,   Plain,    Unaffected),
        C::ChangeBucketConfiguration(it) if it.change.value.is_some() =>
            (FIRST,         Once,  Adds,   Exempt,  Guarded, NoCause, Quiet,   Plain,    Unaffected),
        C::SetBucketConfiguration(_) | C::ChangeBucketConfiguration(_) =>
            (FIRST,         Once,  NoAdds, Exempt,  Guarded, NoCause, Quiet,   Plain,    Unaffected),
        C::SetBucketVersioning(_) | C::SetBucketLock(_) | C::SetBucketQuota(_) =>
            (FIRST,         Once,  NoAdds, Exempt,  Guarded, NoCause, Quiet,   Plain,    Unaffected),
        C::SetLifecycle(it) if it.lifecycle.as_ref().is_some_and(|it| it.rules.has_transitions()) =>
            (CLASSES,       Once,  Adds,   Exempt,  Refused, NoCause, Quiet,   Plain,    Unaffected),
        C::SetLifecycle(it) if it.lifecycle.is_some() =>
            (FIRST,         Once,  Adds,   Exempt,  Refused, NoCause, Quiet,   Plain,    Unaffected),
        C::SetLifecycle(_) =>
            (FIRST,         Once,  NoAdds, Exempt,  Allowed, NoCause, Quiet,   Plain,    Unaffected),
        C::StepLifecycle(_) =>
            (FIRST,         Retry, NoAdds, Exempt,  Guarded, NoCause, Quiet,   Plain,    Unaffected),
        C::Expire(_) =>
            (FIRST,         Retry, NoAdds, Exempt,  Guarded, NoCause, Quiet,   Expire,   Unaffected),

        // Snapshots and forks.
        C::TakeSnapshot(it) =>
            (OWN_MANIFESTS, Once,  Adds,   Exempt,  Guarded, NoCause, Quiet,   Plain,    Needs(it.bucket)),
        C::CopySnapshot(_) =>
            (TABLES,        Once,  Adds,   Exempt,  Guarded, NoCause, Quiet,   Plain,    Unaffected),
        C::SetSnapshot(_) | C::DropSnapshot(_) =>
            (OWN_MANIFESTS, Once,  NoAdds, Exempt,  Guarded, NoCause, Quiet,   Plain,    Unaffected),
        C::RestoreBucket(it) if it.lifecycle.as_ref().is_some_and(|(it, _)| it.rules.has_transitions()) =>
            (CLASSES,       Once,  NoAdds, Exempt,  Guarded, Caused,  Quiet,   Plain,    Needs(it.bucket)),
        C::RestoreBucket(it) =>
            (OWN_MANIFESTS, Once,  NoAdds, Exempt,  Guarded, Caused,  Quiet,   Plain,    Needs(it.bucket)),
        C::ForkBucket(it) =>
            (OWN_MANIFESTS, Once,  Adds,   Exempt,  Guarded, NoCause, Quiet,   Plain,    Needs(it.from)),

        // Migration.
        C::PutReplica(it) => match (&it.write, it.replica.fill) {
            (W::Put(put), None) =>
                (REPLICAS,      Retry, Adds,   Limited, Guarded, Caused,  Quiet,   Plain,    Writes(&put.key)),
            (W::Put(_), Some(_)) =>
                (REPLICAS,      Retry, Adds,   Limited, Guarded, Caused,  Quiet,   Plain,    Unaffected),
            (W::Complete(upload), None) =>
                (REPLICAS,      Retry, NoAdds, Limited, Guarded, Caused,  Quiet,   Complete, Writes(&upload.key)),
            (W::Complete(_), Some(_)) =>
                (REPLICAS,      Retry, NoAdds, Limited, Guarded, Caused,  Quiet,   Complete, Unaffected),
            (W::Delete(delete), None) =>
                (REPLICAS,      Retry, NoAdds, Limited, Guarded, Caused,  Quiet,   Plain,    Deletes(delete)),
            (W::Delete(delete), Some(_)) =>
                (REPLICAS,      Retry, NoAdds, Limited, Guarded, Caused,  Quiet,   Plain,    CopiesDeletion(delete)),
        },
        C::Imported(it) => return Properties { level: IMPORTED_IDS, ..properties(&it.command) },
        C::SetShadow(_) =>
            (REPLICAS,      Once,  NoAdds, Exempt,  Refused, NoCause, Quiet,   Plain,    Unaffected),
        C::DrainShadow(_) =>
            (REPLICAS,      Retry, NoAdds, Exempt,  Guarded, NoCause, Quiet,   Plain,    Unaffected),

        // Replication.
        C::BindBucket(it) =>
            (SITES,         Once,  NoAdds, Exempt,  Guarded, NoCause, Quiet,   Plain,    Needs(it.bucket)),
        C::PromoteBucket(_) =>
            (TABLES,        Once,  NoAdds, Exempt,  Allowed, NoCause, Quiet,   Plain,    Unaffected),
        C::ReceiveVersion(it) if matches!(it.received, Received::Object(_)) =>
            (SITES,         Retry, Adds,   Limited, Allowed, NoCause, Quiet,   Plain,    Unaffected),
        C::ReceiveVersion(_) =>
            (SITES,         Retry, NoAdds, Limited, Allowed, NoCause, Quiet,   Plain,    Unaffected),
        C::PairBucket(it) =>
            (PAIRS,         Once,  NoAdds, Exempt,  Guarded, NoCause, Quiet,   Plain,    Needs(it.bucket)),
        C::SwapVersion(it) if matches!(it.version.received, Received::Object(_)) =>
            (PAIRS,         Retry, Adds,   Limited, Guarded, NoCause, Quiet,   Plain,    Unaffected),
        C::SwapVersion(_) =>
            (PAIRS,         Retry, NoAdds, Limited, Guarded, NoCause, Quiet,   Plain,    Unaffected),

        // Events.
        C::Queue(Q::SetRules { .. } | Q::SetError { .. }) =>
            (EVENTS,        Once,  NoAdds, Exempt,  Guarded, NoCause, Quiet,   Plain,    Unaffected),
        C::Queue(Q::Listen { .. } | Q::StopListening { .. } | Q::Trim { queue: Queue::Listeners(_), .. }) =>
            (LISTENERS,     Retry, NoAdds, Exempt,  Guarded, NoCause, Quiet,   Plain,    Unaffected),
        C::Queue(Q::ReportReads { .. }) =>
            (LISTENERS,     Once,  Adds,   Exempt,  Guarded, NoCause, Quiet,   Plain,    Unaffected),
        C::Queue(Q::OpenFeed(_) | Q::CloseFeed { .. } | Q::Trim { .. }) =>
            (EVENTS,        Retry, NoAdds, Exempt,  Guarded, NoCause, Quiet,   Plain,    Unaffected),
        C::Queue(Q::Remove { .. } | Q::Limit { .. }) =>
            (BOUNDED_QUEUES, Retry, NoAdds, Exempt, Guarded, NoCause, Quiet,   Plain,    Unaffected),
        C::Queue(Q::ForgetDropped(_)) =>
            (BOUNDED_QUEUES, Once, NoAdds, Exempt,  Guarded, NoCause, Quiet,   Plain,    Unaffected),
        C::Queue(Q::ExpandRestore { .. }) =>
            (EVENTS,        Retry, Adds,   Exempt,  Guarded, NoCause, Quiet,   Plain,    Unaffected),
        C::Caused(it) => {
            let wrapped = properties(&it.command);
            return Properties { level: wrapped.level.max(EVENTS), cause: NoCause, ..wrapped };
        }

        // Repair and garbage collection.
        C::PinWrite(_) | C::UnpinWrite(_) | C::AdvanceIntentEpoch(_) =>
            (FIRST,         Retry, NoAdds, Exempt,  Guarded, NoCause, Quiet,   Plain,    Unaffected),
        C::ReportMissing(_) | C::RepairDone(_) | C::FreeRetired(_) =>
            (FIRST,         Retry, NoAdds, Exempt,  Guarded, NoCause, Quiet,   Plain,    Unaffected),
        C::GatherManifests(_) | C::RetireUnnamed(_) | C::EndWalk(_) =>
            (OWN_MANIFESTS, Retry, NoAdds, Exempt,  Guarded, NoCause, Quiet,   Plain,    Unaffected),
        C::IndexHandoffs(_) =>
            (HANDOFF_INDEX, Retry, NoAdds, Exempt,  Guarded, NoCause, Quiet,   Plain,    Unaffected),

        // Storage classes and layouts. A switch may use the reserve, so that data can leave a full disk.
        C::SetClass(_) | C::SetPoolTable(_) =>
            (CLASSES,       Once,  NoAdds, Exempt,  Guarded, NoCause, Watched, Plain,    Unaffected),
        C::SealPool(_) | C::DropPool(_) =>
            (CLASSES,       Retry, NoAdds, Exempt,  Guarded, NoCause, Watched, Plain,    Unaffected),
        C::SwitchLayout(_) =>
            (CLASSES,       Once,  NoAdds, Exempt,  Guarded, NoCause, Quiet,   Plain,    Unaffected),
        C::FreeLayouts(_) | C::Transition(_) =>
            (CLASSES,       Retry, NoAdds, Exempt,  Guarded, NoCause, Quiet,   Plain,    Unaffected),
        C::TransitionWrites(_) =>
            (SHARED_TRANSITIONS, Retry, NoAdds, Exempt, Guarded, NoCause, Quiet, Plain,  Unaffected),
        C::RestoreObject(_) =>
            (CLASSES,       Once,  NoAdds, Exempt,  Guarded, Caused,  Quiet,   Plain,    Unaffected),

        // Bundles. Their commands may use the reserve, because packing frees metadata space.
        C::BeginBundling(_) | C::RetireMembers(_) =>
            (BUNDLES,       Retry, NoAdds, Exempt,  Guarded, NoCause, Quiet,   Plain,    Unaffected),
        C::PackBundle(_) =>
            (BUNDLES,       Once,  NoAdds, Exempt,  Guarded, NoCause, Quiet,   Plain,    Unaffected),
        C::BundleBodies(_) =>
            (BUNDLES,       Retry, NoAdds, Exempt,  Allowed, NoCause, Quiet,   Plain,    Unaffected),
        C::RestoreMember(_) =>
            (BUNDLES,       Retry, Adds,   Exempt,  Guarded, NoCause, Quiet,   Plain,    Unaffected),

        // Cluster state.
        C::SetTable(_) | C::SetDocument(_) =>
            (FIRST,         Once,  NoAdds, Exempt,  Guarded, NoCause, Watched, Plain,    Unaffected),
        C::SetDocuments(_) =>
            (FIRST,         Once,  NoAdds, Exempt,  Guarded, NoCause, Quiet,   Plain,    Unaffected),
        // `RaiseLevel` requires the level that it raises to: a node that decodes it must be able to continue there.
        C::RaiseLevel(it) =>
            (it.to.max(2),  Retry, NoAdds, Exempt,  Guarded, NoCause, Quiet,   Plain,    Unaffected),
    };
    Properties { level, replay, space, quota, bound, cause, watch, event, shadow }
}

impl Command {
    /// Returns the feature level that introduced this command. A release that does not support that level cannot decode
    /// it.
    pub fn level(&self) -> FeatureLevel {
        properties(self).level
    }

    /// Returns whether the command is idempotent: proposing it twice has the same effect and reply as proposing it
    /// once. Either its result is remembered, or its effect can happen only once. Other commands must not be retried
    /// while their outcome is unknown.
    pub fn is_replayable(&self) -> bool {
        properties(self).replay == ReplayRule::Retry
    }

    /// Returns whether the command adds user data. Such commands are refused while the remaining space is reserved for
    /// deletions and maintenance.
    pub fn adds(&self) -> bool {
        properties(self).space == SpaceRule::Adds
    }

    /// Returns whether the command is refused if it increases a bucket's usage beyond the quota.
    pub fn is_limited_by_quota(&self) -> bool {
        properties(self).quota == QuotaRule::Limited
    }

    /// Returns how a bucket that is bound to a replication source treats the command.
    pub fn bound_rule(&self) -> BoundRule {
        properties(self).bound
    }

    /// Returns whether the originating request can be attached to the command, for its events.
    pub(super) fn changes_objects(&self) -> bool {
        properties(self).cause == CauseRule::Caused
    }

    /// Returns whether the command changes a document or the placement table in a way that nodes must react to.
    pub fn sets_document(&self) -> bool {
        properties(self).watch == WatchRule::Watched
    }

    /// Returns the kind to report for an event that was recorded as `noted` while the command was applied.
    pub fn exact_kind(&self, noted: EventKind, transfer: Transfer) -> EventKind {
        use {EventKind as K, EventRule as R};
        match (noted, properties(self).event, transfer) {
            (K::Delete, R::Expire, _) => K::Expire,
            (K::Marker, R::Expire, _) => K::ExpireMarker,
            (K::Put, R::Complete, _) => K::Complete,
            (K::Put, R::Copy, _) | (K::Put, _, Transfer::Copy) => K::Copy,
            (K::Put, _, Transfer::Form) => K::Post,
            (K::PutPart, R::CopyPart, _) | (K::PutPart, _, Transfer::Copy) => K::CopyPart,
            _ => noted,
        }
    }

    /// Returns the buckets whose complete contents the command needs. It is refused if one is a shadow bucket.
    pub fn needed_complete(&self) -> Vec<BucketId> {
        use ShadowRule as R;
        match properties(self).shadow {
            R::Needs(bucket) => vec![bucket],
            R::NeedsBoth(from, bucket) => vec![from, bucket],
            R::Unaffected | R::Writes(_) | R::Renames(_) | R::Deletes(_) | R::CopiesDeletion(_) => Vec::new(),
        }
    }

    /// Returns the keys whose versions a client changes with this command.
    pub fn written_keys(&self) -> Vec<&str> {
        use ShadowRule as R;
        match properties(self).shadow {
            R::Writes(key) => vec![key],
            R::Renames(rename) => vec![&rename.source, &rename.target],
            R::Deletes(delete) => vec![&delete.key],
            R::Unaffected | R::Needs(_) | R::NeedsBoth(..) | R::CopiesDeletion(_) => Vec::new(),
        }
    }

    /// Returns the idempotency key of a command that deletes a key.
    pub fn deletion(&self) -> Option<WriteId> {
        use ShadowRule as R;
        match properties(self).shadow {
            R::Deletes(delete) | R::CopiesDeletion(delete) => Some(delete.write_id),
            R::Unaffected | R::Needs(_) | R::NeedsBoth(..) | R::Writes(_) | R::Renames(_) => None,
        }
    }
}
