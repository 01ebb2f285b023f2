//! [`Excerpt`]: the few records that a node without the metadata keeps in memory (decision 0121).
//!
//! Invariant: a lookup of any other record fails. If it reported absence, the orphan search would delete every shard.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use placement::PoolId;
use serde::{Deserialize, Serialize};

use crate::error::{Error, Result};
use crate::level::{self, FeatureLevel};
use crate::record::DocumentRecord;
use crate::view::{Cursor, TreeId, View, decode};
use crate::{Summary, keys, query};

const OUTSIDE: Error = Error::Inconsistent("a storage node has only the state of the cluster");

/// Records of the internal tree. `None` stands for a record that is known to be absent.
type Records = BTreeMap<Bytes, Option<Bytes>>;

/// The hashes of the parts of an [`Excerpt`] that rarely change. Log indexes would not do, because a restored log soon
/// passes them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Digests {
    shared: [u8; 32],
    placement: [u8; 32],
}

/// The names of the documents in an [`Excerpt`].
pub struct DocumentNames {
    /// The documents that describe the cluster. They are never deleted.
    pub shared: Vec<String>,
    /// The documents of one node that change often.
    pub own: Vec<String>,
}

/// The difference between an [`Excerpt`] and one state of the metadata.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Changes {
    digests: Digests,
    /// The state record and the node's own documents.
    own: Records,
    /// The shared documents, unless they are unchanged.
    shared: Option<Records>,
    /// The classes, pools, tables and fences, unless they are unchanged.
    placement: Option<Records>,
}

/// The cluster state: the state record, some documents, and the classes, pools, tables and fences.
#[derive(Clone, Default)]
pub struct Excerpt {
    digests: Digests,
    own: Arc<Records>,
    shared: Arc<Records>,
    /// `None` until the first changes arrive.
    placement: Option<Arc<Records>>,
    level: FeatureLevel,
}

/// Returns the key prefixes of the placement. The last is that of the fences, which change only with a table.
fn placement_prefixes() -> [Vec<u8>; 4] {
    let fences = keys::fence(placement::GroupId(0))[..1].to_vec();
    [keys::CLASSES.to_vec(), keys::POOLS.to_vec(), keys::pool_table(PoolId::FIRST), fences]
}

fn read_keys(view: &dyn View, keys: impl Iterator<Item = Vec<u8>>) -> Result<Records> {
    keys.map(|key| view.get(TreeId::Internal, &key).map(|value| (key.into(), value))).collect()
}

fn read_prefix(view: &dyn View, prefix: &[u8], records: &mut Records) -> Result<()> {
    let mut cursor = view.cursor(TreeId::Internal)?;
    cursor.seek(prefix)?;
    while let Some((key, value)) = cursor.next()?.filter(|(key, _)| key.starts_with(prefix)) {
        records.insert(key, Some(value));
    }
    Ok(())
}

fn digest(records: &Records) -> [u8; 32] {
    let mut hasher = blake3::Hasher::new();
    for part in records.iter().flat_map(|(key, value)| [&key[..], value.as_deref().unwrap_or_default()]) {
        hasher.update(&(part.len() as u64).to_le_bytes()).update(part);
    }
    hasher.finalize().into()
}

impl Changes {
    /// Reads from `view` what an excerpt with the digests `known` lacks.
    ///
    /// # Errors
    ///
    /// [`Error`] when the state cannot be read.
    pub fn read(view: &dyn View, names: &DocumentNames, known: Digests) -> Result<Self> {
        let own = read_keys(view, names.own.iter().map(|name| keys::document(name)).chain([keys::state()]))?;
        let shared = read_keys(view, names.shared.iter().map(|name| keys::document(name)))?;
        let ([tables @ .., fences], mut placement) = (placement_prefixes(), Records::new());
        tables.iter().try_for_each(|prefix| read_prefix(view, prefix, &mut placement))?;
        let digests = Digests { shared: digest(&shared), placement: digest(&placement) };
        let placement = match digests.placement == known.placement {
            true => None,
            false => Some(read_prefix(view, &fences, &mut placement).map(|()| placement)?),
        };
        Ok(Self { digests, own, shared: (digests.shared != known.shared).then_some(shared), placement })
    }
}

impl Excerpt {
    /// Returns the argument of [`Changes::read`] for this excerpt.
    pub fn digests(&self) -> Digests {
        self.digests
    }

    /// Returns this excerpt with `changes`, which were read for its digests.
    ///
    /// # Errors
    ///
    /// [`Error::Record`] when the state record cannot be decoded.
    pub fn with(&self, changes: Changes) -> Result<Self> {
        Ok(Self {
            level: level::recorded(changes.own.get(level::PLACE.1).and_then(Option::as_ref))?,
            digests: changes.digests,
            own: Arc::new(changes.own),
            shared: changes.shared.map_or_else(|| self.shared.clone(), Arc::new),
            placement: changes.placement.map(Arc::new).or_else(|| self.placement.clone()),
        })
    }

    /// Returns whether this state can be a successor of `earlier`: its intent epoch is not lower, and each shared
    /// document and table that differs has a higher version.
    ///
    /// # Errors
    ///
    /// [`Error::Record`].
    pub fn follows(&self, earlier: &Self) -> Result<bool> {
        let (Some(before), Some(after)) = (&earlier.placement, &self.placement) else { return Ok(true) };
        if self.digests == earlier.digests {
            return Ok(query::intent_epochs(earlier)? <= query::intent_epochs(self)?);
        }
        let table_prefix = keys::pool_table(PoolId::FIRST);
        let tables = before.iter().filter(|(key, _)| key.starts_with(&table_prefix));
        let tables = tables.map(|(key, value)| (key, value, after.get(key)));
        for (key, old, new) in
            earlier.shared.iter().map(|(key, value)| (key, value, self.shared.get(key))).chain(tables)
        {
            let version = |value: &Option<Bytes>| {
                value
                    .as_ref()
                    .map_or(Ok(0), |it| decode(TreeId::Internal, key, it).map(|it: DocumentRecord| it.version))
            };
            if let Some(new) = new.filter(|new| *new != old)
                && version(new)? <= version(old)?
            {
                return Ok(false);
            }
        }
        Ok(query::intent_epochs(earlier)? <= query::intent_epochs(self)?)
    }

    /// Returns the records of the placement and the prefix of `key`, if the placement covers that key.
    fn covering(&self, key: &[u8]) -> Result<(&Records, Vec<u8>)> {
        let prefix = placement_prefixes().into_iter().find(|prefix| key.starts_with(prefix));
        self.placement.as_deref().zip(prefix).ok_or(OUTSIDE)
    }
}

impl View for Excerpt {
    fn get(&self, tree: TreeId, key: &[u8]) -> Result<Option<Bytes>> {
        let listed = self.own.get(key).or_else(|| self.shared.get(key));
        match (tree, listed) {
            (TreeId::Internal, Some(value)) => Ok(value.clone()),
            (TreeId::Internal, None) => Ok(self.covering(key)?.0.get(key).cloned().flatten()),
            _ => Err(OUTSIDE),
        }
    }

    fn get_in_memory(&self, tree: TreeId, key: &[u8]) -> Result<Option<Bytes>> {
        self.get(tree, key)
    }

    fn cursor(&self, tree: TreeId) -> Result<Box<dyn Cursor + '_>> {
        if tree == TreeId::Internal { Ok(Box::new(PrefixCursor { excerpt: self, rest: None })) } else { Err(OUTSIDE) }
    }

    fn summary(&self, _: TreeId, _: (Bound<&[u8]>, Bound<&[u8]>)) -> Result<Summary> {
        Err(OUTSIDE)
    }

    fn level(&self) -> FeatureLevel {
        self.level.max(level::FIRST)
    }
}

/// A cursor that can seek only within a prefix of the placement, and ends with that prefix.
struct PrefixCursor<'a> {
    excerpt: &'a Excerpt,
    rest: Option<Box<dyn Iterator<Item = (Bytes, Bytes)> + 'a>>,
}

impl Cursor for PrefixCursor<'_> {
    fn seek(&mut self, key: &[u8]) -> Result<()> {
        self.rest = None;
        let (records, prefix) = self.excerpt.covering(key)?;
        let rest = records.range(Bytes::copy_from_slice(key)..).take_while(move |(key, _)| key.starts_with(&prefix));
        self.rest = Some(Box::new(rest.filter_map(|(key, value)| Some((key.clone(), value.clone()?)))));
        Ok(())
    }

    fn next(&mut self) -> Result<Option<(Bytes, Bytes)>> {
        Ok(self.rest.as_mut().ok_or(OUTSIDE)?.next())
    }
}

#[cfg(test)]
mod tests {
    use env::UnixMillis;

    use super::*;
    use crate::command::{DocumentState, SetDocument};
    use crate::record::WriteId;
    use crate::testing::MemoryView;
    use crate::{Command, LogStamp};

    /// Returns the excerpt after `earlier` of a state in which a shared document has had each of `values`.
    fn excerpt_after(earlier: &Excerpt, values: &[u8]) -> Excerpt {
        let mut view = MemoryView::new();
        for (&value, version) in values.iter().zip(0..) {
            let expected = if version == 0 { DocumentState::Absent } else { DocumentState::Version(version) };
            let command = SetDocument { name: "shared".to_owned(), expected, value: Some(vec![value]) };
            let stamp = LogStamp { index: version + 1, time: UnixMillis(1), confirmed: None };
            view.apply(&Command::SetDocument(command), stamp).unwrap().unwrap();
        }
        let names = DocumentNames { shared: vec!["shared".to_owned()], own: vec!["own".to_owned()] };
        earlier.with(Changes::read(&view, &names, earlier.digests()).unwrap()).unwrap()
    }

    #[test]
    fn only_listed_records_can_be_absent() {
        let excerpt = excerpt_after(&excerpt_after(&Excerpt::default(), &[1]), &[1]);
        assert_eq!(query::document(&excerpt, "shared").unwrap().unwrap().value[..], [1]);
        assert!(query::document(&excerpt, "own").unwrap().is_none());
        assert!(query::document(&excerpt, "other").is_err());
        assert!(query::write_record(&excerpt, WriteId(1)).is_err());
        assert!(query::pinned_write(&excerpt, WriteId(1)).is_err());
        assert!(query::repair_queue(&excerpt, None, 1).is_err());
        assert!(query::intent_epochs(&Excerpt::default()).is_err());
    }

    #[test]
    fn a_document_changes_only_with_a_higher_version() {
        let earlier = excerpt_after(&Excerpt::default(), &[1, 2]);
        for (values, follows) in
            [(&[1, 2][..], true), (&[1, 2, 3], true), (&[1, 3], false), (&[1], false), (&[], false)]
        {
            assert_eq!(excerpt_after(&earlier, values).follows(&earlier).unwrap(), follows, "{values:?}");
        }
    }
}
