//! The requests for snapshots, forks, restores and merges, the change feed, and imports.

use http::Method;

use super::parameter::{Parameter, Text, missing};
use super::{Expiry, Limit, Request, Route, Seconds, parameters, unknown};
use crate::events::FeedPage;
use crate::snapshots::{ChangePage, FoundImport, ImportMark, KeyUsagePage, Snapshot, SnapshotList};
use crate::uri::Query;
use crate::{Error, Result};

parameters! {
    /// Lists the snapshots of a bucket.
    ListSnapshots = GET "snapshots" -> SnapshotList {
        /// Whether the sizes are computed.
        has_sizes: bool = "sizes",
        /// The key for which the list names an undo snapshot.
        undo_key: Option<String> = "undo-key",
        /// The prefix for which the list names an undo snapshot.
        undo_prefix: Option<String> = "undo-prefix",
        /// The table for which the list names an undo snapshot.
        undo_table: Option<String> = "undo-table",
    }

    /// Takes a snapshot.
    TakeSnapshot = POST "snapshots" -> Snapshot {
        /// The name, which defaults to the time.
        name: Option<String> = "name",
        /// The period in which the snapshot cannot be deleted.
        lock: Option<Seconds> = "lock",
        /// The period after which the snapshot is deleted.
        expire: Option<Seconds> = "expire",
    }

    /// Locks a snapshot against deletion.
    LockSnapshot = POST "lock" -> Snapshot {
        /// The snapshot.
        name: String = "name",
        /// The period, from now.
        period: Seconds = "seconds",
    }

    /// Sets or removes the expiry of a snapshot.
    ExpireSnapshot = POST "expiry" -> Snapshot {
        /// The snapshot.
        name: String = "name",
        /// The period, from now.
        period: Expiry = "seconds",
    }

    /// Sets the snapshot schedule of a bucket.
    ScheduleSnapshots = POST "schedule" -> () {
        /// The rules, separated by spaces, or `off`.
        rules: String = "rules",
    }

    /// Forks a bucket or a snapshot.
    Fork = POST "fork" -> () {
        /// The new bucket.
        to: String = "to",
    }

    /// Removes a bucket with all its objects.
    RemoveBucket = POST "remove" -> () {}

    /// Lists the changes from another bucket to the addressed one.
    Diff = GET "diff" -> ChangePage {
        /// A bucket, or the full name of a snapshot.
        from: String = "from",
        /// The keys that are compared.
        keys: Selection,
        /// Whether the addressed sandbox gets the restrictions of `from`.
        is_sandbox: bool = "sandbox",
    }

    /// Returns a bucket, some of its keys or one table to a snapshot.
    Restore = POST "restore" -> ChangePage {
        /// The name of the snapshot.
        to: String = "to",
        /// The keys that are restored.
        keys: Selection,
        /// The only table or view that is restored: the levels of its name, joined by U+001F.
        table: Option<TableName> = "table",
        /// Whether the lifecycle rules stay enabled.
        keeps_lifecycle: bool = "keep-lifecycle",
        /// The options that merges have too.
        step: Step,
    }

    /// Merges a fork into the addressed bucket.
    Merge = POST "merge" -> ChangePage {
        /// The fork, or the full name of one of its snapshots.
        from: String = "from",
        /// The side that wins a conflict. By default, conflicts are only reported.
        conflicts: Option<Winner> = "conflicts",
        /// The keys that are merged.
        keys: Selection,
        /// The options that restores have too.
        step: Step,
    }

    /// The options of one request of a restore or a merge.
    Step {
        /// The name of the snapshot that is taken before the first change. Only a dry run may omit it.
        undo: Option<String> = "undo",
        /// Whether the request only checks.
        is_dry_run: bool = "dry-run",
        /// The field `checked` of the previous response.
        checked: Option<String> = "checked",
        /// Whether objects are added although their encryption key or too many shards are missing.
        allows_unreadable: bool = "allow-unreadable",
        /// Whether unencrypted objects are added to a bucket with a default encryption.
        allows_unencrypted: bool = "allow-unencrypted",
    }

    /// One page of the keys with a prefix.
    KeyPage {
        /// The prefix.
        prefix: Option<String> = "prefix",
        /// The field `next` of the previous response.
        after: Option<String> = "after",
        /// The size of the page.
        limit: Option<Limit> = "max-keys",
    }

    /// Reads the change feed of a bucket.
    ReadChanges = GET "changes" -> FeedPage {
        /// A cursor, or `now`. By default, the page starts at the oldest change.
        after: Option<String> = "after",
        /// The size of the page.
        limit: Option<Limit> = "max-keys",
    }

    /// Checks, sets or removes the mark that an import leaves in its target (decision 0022).
    MarkImport = POST "import" -> ImportMark {
        /// The action.
        step: ImportStep = "step",
        /// The setting whose digest the step `record` stores.
        setting: Option<String> = "setting",
        /// That digest.
        digest: Option<String> = "digest",
    }

    /// Tells whether a bucket, which may be deleted, was the target of an import.
    FindImport = GET "import" -> FoundImport {
        /// The name of the bucket.
        bucket: String = "bucket",
    }

    /// Lists the encryption keys that the buckets of the service need.
    ListKeyUsage = GET "keys" -> KeyUsagePage {
        /// The field `next` of the previous response.
        after: Option<String> = "after",
    }
}

impl Step {
    /// Reads the options from the query of a restore or a merge.
    ///
    /// # Errors
    ///
    /// `InvalidArgument` if a flag has a value.
    pub fn of(query: &Query) -> Result<Self> {
        Self::read("", query)
    }
}

/// The keys of a diff, a restore or a merge.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Selection {
    /// One key.
    Key(String),
    /// One page of keys. The default selects the whole bucket, which a restore may replace in one step.
    Page(KeyPage),
}

impl Selection {
    /// Selects the keys with `prefix`, which may be empty.
    pub fn below(prefix: &str) -> Self {
        Self::Page(KeyPage { prefix: (!prefix.is_empty()).then(|| prefix.to_owned()), ..KeyPage::default() })
    }

    /// Selects a folder if `path` is empty or ends in a slash, and otherwise one key.
    pub fn of(path: &str) -> Self {
        if path.is_empty() || path.ends_with('/') { Self::below(path) } else { Self::Key(path.to_owned()) }
    }

    /// Moves to the page after the key `after`. A single key has no further page.
    pub fn continue_after(&mut self, after: Option<String>) {
        if let Self::Page(page) = self {
            page.after = after;
        }
    }
}

impl Default for Selection {
    fn default() -> Self {
        Self::below("")
    }
}

impl Parameter for Selection {
    fn claims(_: &str, found: &str) -> bool {
        found == "key" || KeyPage::claims("", found)
    }

    fn read(_: &'static str, query: &Query) -> Result<Self> {
        if !query.has("key") {
            return KeyPage::read("", query).map(Self::Page);
        }
        // Policies evaluate `prefix`, so it must not be combined with a `key` that could be outside it.
        match query.pairs().iter().find(|(name, _)| KeyPage::claims("", name)) {
            Some((name, _)) => Err(unknown(name)),
            None => String::read("key", query).map(Self::Key),
        }
    }

    fn write(&self, _: &'static str, pairs: &mut Vec<(&'static str, String)>) {
        match self {
            Self::Key(key) => key.write("key", pairs),
            Self::Page(page) => page.write("", pairs),
        }
    }
}

/// The name of a table or a view: its levels, joined by U+001F. It is never empty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TableName(pub String);

impl Text for TableName {
    fn decode(name: &'static str, text: &str) -> Result<Self> {
        if text.is_empty() { Err(missing(name)) } else { Ok(Self(text.to_owned())) }
    }

    fn encode(&self) -> String {
        self.0.clone()
    }
}

/// The side that wins a conflict of a merge.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Winner {
    /// The fork.
    Source,
    /// The bucket that receives the changes.
    Target,
    /// The newer object.
    Newest,
}

impl Winner {
    /// Returns the side with this name.
    pub fn named(name: &str) -> Option<Self> {
        [Self::Source, Self::Target, Self::Newest].into_iter().find(|side| side.encode() == name)
    }
}

impl Text for Winner {
    fn decode(name: &'static str, text: &str) -> Result<Self> {
        let message = "The value must be source, target or newest";
        Self::named(text).ok_or_else(|| Error::invalid_argument(message, name, text))
    }

    fn encode(&self) -> String {
        format!("{self:?}").to_lowercase()
    }
}

/// The action of [`MarkImport`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ImportStep {
    /// Fails if the objects have changed since the mark was set.
    #[default]
    Check,
    /// Checks, and then marks the import as running.
    Begin,
    /// Marks the import as running without a check.
    Force,
    /// Sets the mark.
    End,
    /// Records that the bucket is the target of an import, and the digest of a setting if one is given.
    Record,
}

impl Text for ImportStep {
    fn decode(name: &'static str, text: &str) -> Result<Self> {
        let steps = [Self::Check, Self::Begin, Self::Force, Self::End, Self::Record];
        let found = steps.into_iter().find(|step| step.encode() == text);
        found.ok_or_else(|| {
            Error::invalid_argument("The value must be 'check', 'begin', 'force', 'end' or 'record'", name, text)
        })
    }

    fn encode(&self) -> String {
        format!("{self:?}").to_lowercase()
    }
}
