//! The roster: a metadata document that lists the disks of one node (`docs/formats/node-document.md`).

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use meta::level::FeatureLevel;
use meta::{Consensus, View};
use placement::{DiskId, NodeId};

use super::flags;
use crate::disks::state::DiskState;
use crate::documents::{self, Document};
use crate::error::{Error, Result};

/// The format version of a roster in which no disk has a kind.
const WITHOUT_KINDS: u8 = 1;
/// The format version that records the kind of each disk. Kinds are set only from `level::CLASSES` on.
const WITH_KINDS: u8 = 2;

/// One disk of the node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Entry {
    /// The directory in which the disk was last seen.
    pub(crate) path: PathBuf,
    /// Whether the disk's directory was a mount point. If so, an empty unmounted directory there is not a new disk.
    pub(crate) is_mount_point: bool,
    /// Whether an operator added the disk at run time. Its directory is then treated as configured. For a removed
    /// disk, whether its directory is visited until the disk is erased.
    pub(crate) is_added: bool,
    /// Whether the disk was removed at [`meta::level::REUSE_MARKS`] or later, so that its node marks a later use.
    pub(crate) marks_reuse: bool,
    /// The disk's relative share of the data: its size in GiB when it joined.
    pub(crate) weight: u64,
    /// The disk's desired state, and the state observed by its node and the controller.
    pub(crate) state: DiskState,
    /// The disk kind, such as `ssd`, if it was detected or set by an operator.
    pub(crate) kind: Option<String>,
}

/// The disks of one node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Roster {
    pub(crate) disks: BTreeMap<DiskId, Entry>,
}

impl Roster {
    /// Returns the disk that was last seen at `path`. Prefers a disk that is not lost, and then one that is not
    /// removed.
    pub(crate) fn at(&self, path: &Path) -> Option<(DiskId, &Entry)> {
        let here = self.disks.iter().filter(|(_, entry)| entry.path == path);
        here.min_by_key(|(_, entry)| (entry.state.is_lost(), entry.state.is_removed())).map(|(id, entry)| (*id, entry))
    }

    /// Returns the directories of the disks that were added at run time.
    pub(crate) fn added(&self) -> Vec<PathBuf> {
        let added = self.disks.values().filter(|entry| entry.is_added && !entry.state.is_removed());
        added.map(|entry| entry.path.clone()).collect()
    }
}

impl Document for Roster {
    const WHAT: &'static str = "list of disks";

    fn encode(&self) -> Vec<u8> {
        let has_kinds = self.disks.values().any(|entry| entry.kind.is_some());
        let mut bytes = vec![if has_kinds { WITH_KINDS } else { WITHOUT_KINDS }];
        bytes.extend_from_slice(
            &u32::try_from(self.disks.len()).expect("a node has fewer than 2^32 disks").to_le_bytes(),
        );
        for (id, entry) in &self.disks {
            let path = entry.path.as_os_str().as_bytes();
            bytes.extend_from_slice(&id.0.to_le_bytes());
            bytes.push(flags::encode(entry));
            bytes.extend_from_slice(&entry.weight.to_le_bytes());
            bytes.extend_from_slice(&u32::try_from(path.len()).expect("a path is shorter than 4 GiB").to_le_bytes());
            bytes.extend_from_slice(path);
            if has_kinds {
                let kind = entry.kind.as_deref().unwrap_or_default();
                bytes.push(u8::try_from(kind.len()).expect("a disk kind is checked before it is stored"));
                bytes.extend_from_slice(kind.as_bytes());
            }
        }
        bytes
    }

    fn decode(bytes: &[u8]) -> Result<Self> {
        let (&found, mut rest) = bytes.split_first().ok_or(damaged("no content"))?;
        if !matches!(found, WITHOUT_KINDS | WITH_KINDS) {
            return Err(Error::UnknownFormat { what: Self::WHAT, found, known: WITH_KINDS });
        }
        let mut disks = BTreeMap::new();
        for _ in 0..u32::from_le_bytes(take(&mut rest)?) {
            let id = DiskId(u128::from_le_bytes(take(&mut rest)?));
            let [byte] = take(&mut rest)?;
            let weight = u64::from_le_bytes(take(&mut rest)?);
            let length = u32::from_le_bytes(take(&mut rest)?) as usize;
            let path = PathBuf::from(OsStr::from_bytes(take_slice(&mut rest, length)?));
            let kind = if found == WITH_KINDS { take_kind(&mut rest)? } else { None };
            let place = Entry { path, weight, kind, ..Entry::default() };
            disks.insert(id, flags::decode(byte, place));
        }
        if rest.is_empty() { Ok(Self { disks }) } else { Err(damaged("unexpected trailing bytes")) }
    }
}

fn take<const SIZE: usize>(bytes: &mut &[u8]) -> Result<[u8; SIZE]> {
    let (first, rest) = bytes.split_first_chunk::<SIZE>().ok_or(damaged("unexpected end of data"))?;
    *bytes = rest;
    Ok(*first)
}

fn take_slice<'a>(bytes: &mut &'a [u8], length: usize) -> Result<&'a [u8]> {
    bytes.split_off(..length).ok_or(damaged("unexpected end of data"))
}

fn take_kind(bytes: &mut &[u8]) -> Result<Option<String>> {
    let [length] = take(bytes)?;
    let kind = str::from_utf8(take_slice(bytes, length.into())?).map_err(|_| damaged("a disk kind is not UTF-8"))?;
    Ok((!kind.is_empty()).then(|| kind.to_owned()))
}

fn damaged(reason: &'static str) -> Error {
    Error::Damaged { what: Roster::WHAT, reason }
}

/// Returns the name of the roster document of `node`.
pub(crate) fn roster_name(node: NodeId) -> String {
    format!("node/{}/disks", node.0)
}

/// Caches and updates this node's roster. Other nodes also change the roster, to drain disks or declare them lost.
pub(crate) struct RosterKeeper {
    consensus: Arc<dyn Consensus>,
    name: String,
    roster: Roster,
    /// The version of the metadata document from which `roster` was read.
    version: u64,
}

impl RosterKeeper {
    /// Reads the roster of `node`. The roster is empty if it does not exist yet.
    ///
    /// # Errors
    ///
    /// [`Error::Meta`], [`Error::UnknownFormat`], [`Error::Damaged`].
    pub(crate) async fn load(consensus: Arc<dyn Consensus>, node: NodeId) -> Result<Self> {
        let name = roster_name(node);
        let (version, roster) = documents::read_versioned(consensus.read().await?.view.as_ref(), &name)?;
        Ok(Self { consensus, name, roster, version })
    }

    /// Reloads the roster from `view` if that version is newer.
    ///
    /// This node may not have applied its own latest change yet. With an older roster, a disk that has just joined
    /// would join a second time.
    ///
    /// # Errors
    ///
    /// As [`RosterKeeper::load`].
    pub(crate) fn refresh(&mut self, view: &dyn View) -> Result<()> {
        let (version, roster) = documents::read_versioned(view, &self.name)?;
        if self.version < version {
            (self.version, self.roster) = (version, roster);
        }
        Ok(())
    }

    /// Returns the feature level of the state that this node has applied.
    pub(crate) fn level(&self) -> FeatureLevel {
        self.consensus.newest().view.level()
    }

    pub(crate) fn roster(&self) -> &Roster {
        &self.roster
    }

    /// Applies `change` to this node's roster of disks and commits the result, unless nothing changed. Durable on
    /// return.
    ///
    /// # Errors
    ///
    /// As [`documents::change`].
    pub(crate) async fn change(&mut self, change: impl Fn(&mut Roster) + Send + Sync) -> Result<()> {
        let mut expected = self.roster.clone();
        change(&mut expected);
        if expected == self.roster {
            return Ok(());
        }
        let changed = |roster: &mut Roster| {
            change(roster);
            Ok(roster.clone())
        };
        (self.version, self.roster) = documents::change_versioned(&self.consensus, &self.name, changed).await?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use env::UnixMillis;
    use meta::command::LogStamp;
    use meta::testing::MemoryView;
    use meta::{Command, ConsensusFuture, Outcome, Reading};
    use parking_lot::Mutex;

    use super::*;
    use crate::disks::state::{DesiredState, ObservedState};

    fn roster() -> Roster {
        let entry = |path: &str, is_mount_point, observed, weight| Entry {
            path: path.into(),
            is_mount_point,
            state: DiskState::default().seen(observed),
            weight,
            ..Entry::default()
        };
        let [works, lost] = [ObservedState::InService { full: false }, ObservedState::Lost];
        let draining = DiskState::new(DesiredState::OfflineDraining, ObservedState::InService { full: true });
        let removed = DiskState::new(DesiredState::Removed, lost);
        let disks = [
            (DiskId(1), entry("/srv/a", false, works, 1)),
            (DiskId(u128::MAX), entry("/srv/ü b", true, lost, u64::MAX)),
            (DiskId(7), entry("/srv/a", false, lost, 9)),
            (DiskId(8), Entry { state: draining, ..Entry::default() }),
            (DiskId(9), Entry { state: removed, is_added: true, ..Entry::default() }),
        ];
        Roster { disks: disks.into() }
    }

    fn roster_with_kinds() -> Roster {
        let mut roster = roster();
        roster.disks.get_mut(&DiskId(7)).unwrap().kind = Some("hdd".to_owned());
        roster
    }

    #[test]
    fn only_a_roster_with_a_kind_has_the_second_version() {
        assert_eq!([roster().encode()[0], roster_with_kinds().encode()[0]], [1, 2]);
    }

    #[test]
    fn golden_roster_with_kinds() {
        let mut samples = golden::Samples::new("document-disk-kinds");
        samples.add(meta::level::CLASSES, "disks", roster_with_kinds().encode());
        samples.check();
    }

    #[test]
    fn roster_round_trips() {
        assert_eq!(Roster::decode(&roster_with_kinds().encode()).unwrap(), roster_with_kinds());
        assert_eq!(Roster::decode(&roster().encode()).unwrap(), roster());
        assert_eq!(Roster::decode(&Roster::default().encode()).unwrap(), Roster::default());
    }

    #[test]
    fn damaged_bytes_are_refused() {
        let bytes = roster_with_kinds().encode();
        for length in 0..bytes.len() {
            assert!(
                matches!(Roster::decode(&bytes[..length]), Err(Error::Damaged { .. })),
                "{length} bytes were taken"
            );
        }
        let longer = [bytes.as_slice(), &[0]].concat();
        assert!(matches!(Roster::decode(&longer), Err(Error::Damaged { .. })));
        let newer = [&[3], &bytes[1..]].concat();
        assert!(matches!(Roster::decode(&newer), Err(Error::UnknownFormat { found: 3, .. })));
    }

    #[test]
    fn disk_in_use_wins_over_one_that_is_lost() {
        assert_eq!(roster().at(Path::new("/srv/a")).unwrap().0, DiskId(1));
        assert!(roster().at(Path::new("/srv/c")).is_none());
    }

    /// A mock consensus that commits every command immediately.
    struct LocalConsensus(Mutex<MemoryView>);

    impl Consensus for LocalConsensus {
        fn propose(&self, command: Command) -> ConsensusFuture<'_, Outcome> {
            let stamp = LogStamp { index: 1, time: UnixMillis(0), confirmed: None };
            Box::pin(async move { self.0.lock().apply(&command, stamp) })
        }

        fn read(&self) -> ConsensusFuture<'_, Reading> {
            Box::pin(async { Ok(self.newest()) })
        }

        fn newest(&self) -> Reading {
            Reading { index: 1, view: Arc::new(self.0.lock().clone()) }
        }
    }

    #[tokio::test]
    async fn a_view_that_lacks_the_own_change_does_not_undo_it() {
        let consensus = Arc::new(LocalConsensus(Mutex::default()));
        let mut keeper = RosterKeeper::load(consensus.clone(), NodeId(2)).await.unwrap();
        let before = consensus.newest().view;
        let added = Entry { path: "/added".into(), is_added: true, ..Entry::default() };
        keeper.change(|roster| drop(roster.disks.insert(DiskId(7), added.clone()))).await.unwrap();
        keeper.refresh(before.as_ref()).unwrap();
        assert_eq!(keeper.roster().disks.get(&DiskId(7)), Some(&added));
        let mut other = RosterKeeper::load(consensus.clone(), NodeId(2)).await.unwrap();
        other.change(|roster| roster.disks.clear()).await.unwrap();
        keeper.refresh(consensus.newest().view.as_ref()).unwrap();
        assert_eq!(keeper.roster(), &Roster::default());
    }
}
