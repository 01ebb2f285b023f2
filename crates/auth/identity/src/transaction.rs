//! [`Transaction`]: an atomic change of any number of identity documents.

use std::cell::{OnceCell, RefCell};
use std::collections::BTreeMap;

use meta::command::{DocumentState, SetDocument, SetDocuments};
use meta::level::{self, FeatureLevel};
use meta::record::{DocumentRecord, Hlc};
use meta::{View, query};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::error::{Error, Result};
use crate::name::Listing;
use crate::name_grants::NameGrants;
use crate::record::{self, Record, SEAL, STAMP};
use crate::version;

/// Maximum number of identity documents that a scan reads per batch.
const BATCH: usize = 256;

/// A consistent view of the identity documents, with buffered writes.
///
/// Concurrency control is optimistic. The writes commit only if no identity has changed since the view was taken, so
/// the transaction's reads are still valid at commit.
pub(crate) struct Transaction<'a> {
    view: &'a dyn View,
    changes: BTreeMap<String, Option<Vec<u8>>>,
    /// The quotas that limit the additions of this transaction.
    pub(crate) quotas: Quotas,
    /// The documents that were read by name, if the transaction records them.
    reads: Option<RefCell<ReadSet>>,
    /// The known numbers of records in the view.
    counts: RefCell<Counts>,
    name_grants: OnceCell<NameGrants>,
}

/// The [`revision`] of each document that a transaction has read, or `None` for a missing document.
pub(crate) type ReadSet = BTreeMap<String, Option<(u64, Hlc)>>;

/// The numbers of records at one value of the stamp. Each change on a node passes them to the next one, so that a quota
/// check needs a scan only after a change on another node.
#[derive(Default)]
pub(crate) struct Counts {
    stamp: u64,
    /// The numbers by `iam/KIND/ACCOUNT/`.
    by_prefix: BTreeMap<String, usize>,
}

/// The limits on the numbers of users, groups, policies, attachments, memberships and access keys.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Quotas {
    /// The quotas of the IAM API.
    Amazon,
    /// Higher limits for identities from MinIO, which has no quotas.
    Minio,
}

impl Quotas {
    /// Returns the limit that corresponds to `limit` of the IAM API.
    pub(crate) fn scale(self, limit: usize) -> usize {
        match self {
            Self::Amazon => limit,
            Self::Minio => limit * 10,
        }
    }
}

/// One page of a listing of IAM entities.
#[derive(Clone, Debug)]
pub struct Page<T> {
    /// The entries of this page.
    pub entries: Vec<T>,
    /// The marker for requesting the next page, or `None` on the last page.
    pub marker: Option<String>,
}

impl<T> Page<T> {
    /// Converts each entry of the page and keeps the pagination marker.
    pub fn map<U>(self, each: impl FnMut(T) -> U) -> Page<U> {
        Page { entries: self.entries.into_iter().map(each).collect(), marker: self.marker }
    }

    /// Selects the page that `listing` requests. `all` yields pairs of marker and entry, sorted by marker.
    pub(crate) fn of(all: impl IntoIterator<Item = (String, T)>, listing: &Listing) -> Self {
        let after = listing.marker.as_deref().unwrap_or_default();
        let mut rest = all.into_iter().filter(|(name, _)| listing.marker.is_none() || after < name.as_str());
        let mut page = Self { entries: Vec::new(), marker: None };
        let mut last = None;
        for (name, entry) in rest.by_ref().take(listing.limit) {
            page.entries.push(entry);
            last = Some(name);
        }
        page.marker = last.filter(|_| rest.next().is_some());
        page
    }
}

impl<'a> Transaction<'a> {
    pub(crate) fn new(view: &'a dyn View) -> Self {
        let (changes, counts, name_grants) = Default::default();
        Self { view, changes, quotas: Quotas::Amazon, reads: None, counts, name_grants }
    }

    /// Starts a transaction that records its reads. Scans are not recorded.
    pub(crate) fn recording(view: &'a dyn View) -> Self {
        Self { reads: Some(RefCell::default()), ..Self::new(view) }
    }

    /// Starts a transaction that uses `counts` if they are current.
    pub(crate) fn counting(view: &'a dyn View, counts: Counts) -> Result<Self> {
        let transaction = Self::new(view);
        if counts.stamp == transaction.stamp()? {
            transaction.counts.replace(counts);
        }
        Ok(transaction)
    }

    pub(crate) fn into_reads(self) -> ReadSet {
        self.reads.unwrap_or_default().into_inner()
    }

    /// Returns whether the view has all documents as they were in `reads`.
    pub(crate) fn has_unchanged(&self, reads: &ReadSet) -> Result<bool> {
        for (name, read) in reads {
            if query::document(self.view, name)?.as_ref().map(revision) != *read {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Returns the view, which lacks this transaction's own writes.
    pub(crate) fn view(&self) -> &dyn View {
        self.view
    }

    /// Returns the names of the documents that this transaction writes or removes.
    pub(crate) fn changed_names(&self) -> impl Iterator<Item = &str> {
        self.changes.keys().map(String::as_str)
    }

    /// Returns the ARNs that the policies in the view favour. They are read once.
    pub(crate) fn name_grants(&self) -> Result<&NameGrants> {
        if let Some(grants) = self.name_grants.get() {
            return Ok(grants);
        }
        let grants = NameGrants::read(self.view)?;
        Ok(self.name_grants.get_or_init(|| grants))
    }

    /// Fails if the cluster's feature level is below `level`, because older releases may still be running.
    pub(crate) fn require_level(&self, level: FeatureLevel) -> Result<()> {
        Ok(level::require(self.view, level)?)
    }

    /// Reads the identity document `name`, including this transaction's own writes.
    pub(crate) fn read<T: DeserializeOwned>(&self, name: &str) -> Result<Option<T>> {
        match self.changes.get(name) {
            Some(change) => change.as_deref().map(|bytes| record::decode(name, bytes)).transpose(),
            None => {
                let found = query::document(self.view, name)?;
                if let Some(reads) = &self.reads {
                    reads.borrow_mut().insert(name.to_owned(), found.as_ref().map(revision));
                }
                found.map(|document| record::decode(name, &document.value)).transpose()
            }
        }
    }

    /// Writes the identity document `name` in this transaction.
    pub(crate) fn write(&mut self, name: String, record: &impl Serialize) {
        self.changes.insert(name, Some(record::encode(record)));
    }

    /// Removes the identity document `name` in this transaction.
    pub(crate) fn erase(&mut self, name: String) {
        self.changes.insert(name, None);
    }

    /// Forgets the writes of this transaction.
    pub(crate) fn discard(&mut self) {
        self.changes.clear();
    }

    /// Reads the identity record `name` of an account.
    pub(crate) fn find<R: Record>(&self, account: &str, name: &str) -> Result<Option<R>> {
        self.read(&record::document_name::<R>(account, name))
    }

    /// Writes the identity record `name` of an account.
    pub(crate) fn put<R: Record>(&mut self, account: &str, name: &str, record: &R) {
        self.write(record::document_name::<R>(account, name), record);
    }

    /// Removes the identity record `name` of an account.
    pub(crate) fn remove<R: Record>(&mut self, account: &str, name: &str) {
        self.erase(record::document_name::<R>(account, name));
    }

    /// Calls `each` for the identity documents under `prefix` that sort after `after`, until it returns `false`. The
    /// scan does not see this transaction's own writes.
    pub(crate) fn scan<T: DeserializeOwned>(
        &self,
        prefix: &str,
        after: Option<&str>,
        mut each: impl FnMut(&str, T) -> bool,
    ) -> Result<()> {
        let mut after = after.map(|after| format!("{prefix}{after}"));
        loop {
            let batch = query::documents(self.view, prefix, after.as_deref(), BATCH)?;
            for (name, document) in &batch {
                if !each(&name[prefix.len()..], record::decode(name, &document.value)?) {
                    return Ok(());
                }
            }
            match batch.last() {
                Some((last, _)) if batch.len() == BATCH => after = Some(last.clone()),
                _ => return Ok(()),
            }
        }
    }

    /// Counts an account's identity records of kind `R`. The count does not include this transaction's own writes.
    pub(crate) fn count<R: Record>(&self, account: &str) -> Result<usize> {
        let prefix = record::document_name::<R>(account, "");
        if let Some(count) = self.counts.borrow().by_prefix.get(&prefix) {
            return Ok(*count);
        }
        let count = query::documents(self.view, &prefix, None, usize::MAX)?.len();
        self.counts.borrow_mut().by_prefix.insert(prefix, count);
        Ok(count)
    }

    /// Returns the counts that are valid once this transaction has committed.
    pub(crate) fn counts_after_commit(&self) -> Result<Counts> {
        let mut by_prefix = self.counts.take().by_prefix;
        for (name, value) in &self.changes {
            let prefix: String = name.split_inclusive('/').take(3).collect();
            if let Some(count) = by_prefix.get_mut(&prefix) {
                *count += usize::from(value.is_some());
                *count -= usize::from(query::document(self.view, name)?.is_some());
            }
        }
        Ok(Counts { stamp: self.stamp()? + u64::from(!self.changes.is_empty()), by_prefix })
    }

    /// Returns one page of the account's identity records that satisfy `matches`, sorted by name.
    pub(crate) fn page<R: Record>(
        &self,
        account: &str,
        listing: &Listing,
        matches: impl Fn(&R) -> bool,
    ) -> Result<Page<R>> {
        let mut page = Page { entries: Vec::new(), marker: None };
        let mut last = String::new();
        self.scan(&record::document_name::<R>(account, ""), listing.marker.as_deref(), |name, record: R| {
            if !matches(&record) {
                return true;
            }
            if page.entries.len() == listing.limit {
                page.marker = Some(std::mem::take(&mut last));
                return false;
            }
            name.clone_into(&mut last);
            page.entries.push(record);
            true
        })?;
        Ok(page)
    }

    /// Returns the version of the stamp document, which advances with every identity change.
    pub(crate) fn stamp(&self) -> Result<u64> {
        Ok(query::document(self.view, STAMP)?.map_or(0, |document| document.version))
    }

    /// Builds the command that commits the transaction's writes unless any identity has changed since it began. Returns
    /// `None` if there are no writes.
    pub(crate) fn into_command(self) -> Result<Option<SetDocuments>> {
        if self.changes.is_empty() {
            return Ok(None);
        }
        if self.changes.values().flatten().any(|document| document.first() == Some(&version::EXTENDED)) {
            self.require_level(version::EXTENDED_LEVEL)?;
        }
        let stamp = self.stamp()?;
        let expected = if stamp == 0 { DocumentState::Absent } else { DocumentState::Version(stamp) };
        let stamp = SetDocument { name: STAMP.to_owned(), expected, value: Some(Vec::new()) };
        let mut documents = vec![stamp];
        for (name, value) in self.changes {
            // A rotation of the root secret changes the seal without the stamp.
            let seal = if name == SEAL { query::document(self.view, SEAL)? } else { None };
            let expected = seal.map_or(DocumentState::Any, |seal| DocumentState::Version(seal.version));
            documents.push(SetDocument { name, expected, value });
        }
        Ok(Some(SetDocuments { documents }))
    }
}

/// Identifies one state of a document. The version alone does not, because it starts again after a deletion.
fn revision(document: &DocumentRecord) -> (u64, Hlc) {
    (document.version, document.modified)
}

/// Checks that one more entity can be added to the existing `count` without exceeding `limit`.
///
/// # Errors
///
/// [`Error::LimitExceeded`].
pub(crate) fn check_limit(count: usize, limit: usize, what: &'static str) -> Result<()> {
    if count < limit { Ok(()) } else { Err(Error::LimitExceeded { what, limit }) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_join_to_the_whole() {
        let all = || ["a", "b", "c"].map(|name| (name.to_owned(), name));
        let mut listing = Listing { limit: 2, ..Listing::default() };
        let first = Page::of(all(), &listing);
        assert_eq!((first.entries, first.marker.as_deref()), (vec!["a", "b"], Some("b")));
        listing.marker = Some("b".to_owned());
        let second = Page::of(all(), &listing);
        assert_eq!((second.entries, second.marker), (vec!["c"], None));
    }
}
