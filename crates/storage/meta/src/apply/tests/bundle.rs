//! Tests of members and bundles, one rule each. Bundles have four members here.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use placement::{Epoch, GroupId, PoolId};

use super::fixture::{Fixture, put_object};
use super::pools::segment_in;
use crate::command::{BeginBundling, BundleBodies, Command, PackBundle, RestoreMember, RetireMembers};
use crate::outcome::{InvalidManifest, Outcome, Refusal, Reply};
use crate::query::{self, MemberPlace};
use crate::record::{Body, BundleId, MEMBER_CHECKSUM_SIZE, Medium, MemberId, StorageClass, VersionName, WriteId};

const FIRST: BundleId = BundleId(0);
const SIZE: usize = 300;

impl Fixture {
    pub(super) fn begin_bundling(&mut self) {
        self.apply(Command::BeginBundling(BeginBundling { last_position: 3 })).unwrap();
    }

    /// Stores a small object, and returns its member if it has one.
    pub(super) fn put_small(&mut self, key: &str, body: Vec<u8>) -> Option<MemberId> {
        let put = put_object(self.bucket, key, self.write_id(), body.len() as u64, Body::Inline(body.into()));
        self.put(put).unwrap();
        self.object(key).unwrap().member()
    }

    /// Builds the command that packs the members that are live now.
    pub(super) fn packing(&mut self, bundle: BundleId) -> PackBundle {
        let old = query::bundle(&self.view, bundle).unwrap();
        let packed = old.iter().flat_map(|old| &old.members).filter(|(_, member)| !member.is_dead);
        let mut sizes: BTreeMap<u8, u32> = packed.map(|(position, member)| (*position, member.size)).collect();
        let waiting = query::waiting_members(&self.view, bundle).unwrap();
        sizes.extend(waiting.iter().map(|(member, body)| (member.position(), u32::try_from(body.len()).unwrap())));
        let size = sizes.values().map(|size| MEMBER_CHECKSUM_SIZE + u64::from(*size)).sum();
        let segment = segment_in(self.classes().standard_pool(), self.write_id(), size);
        PackBundle { bundle, old_write: old.map(|old| old.write_id), segment, intent_epoch: self.epoch(), sizes }
    }

    fn propose(&mut self, pack: PackBundle) -> Outcome {
        self.apply(Command::PackBundle(Box::new(pack)))
    }

    fn pack(&mut self) -> WriteId {
        let pack = self.packing(FIRST);
        self.propose(pack.clone()).unwrap();
        pack.segment.write_id
    }

    fn retire_members(&mut self, numbers: &[u64]) {
        let members: BTreeSet<MemberId> = numbers.iter().copied().map(MemberId).collect();
        self.apply(Command::RetireMembers(RetireMembers { members })).unwrap();
    }

    fn place(&self, number: u64) -> Option<MemberPlace> {
        query::member_place(&self.view, MemberId(number)).unwrap()
    }

    /// Returns the waiting, the packed and the dead bytes, in members of `SIZE` bytes.
    fn totals(&self) -> [u64; 3] {
        let totals = query::bundling(&self.view).unwrap().unwrap();
        [totals.waiting_bytes, totals.packed_bytes, totals.dead_bytes].map(|bytes| bytes / SIZE as u64)
    }

    fn deleted_layouts(&self, pool: PoolId) -> Vec<WriteId> {
        self.deletions(pool).into_iter().map(|id| id.layout).collect()
    }
}

/// Returns a state with `count` members, under the keys "0", "1" and so on.
fn with_members(count: u8) -> Fixture {
    let mut fixture = Fixture::new();
    fixture.begin_bundling();
    for number in 0..count {
        fixture.put_small(&number.to_string(), vec![number; SIZE]).unwrap();
    }
    fixture
}

#[test]
fn only_bodies_above_256_bytes_become_members_once_bundling_has_begun() {
    let mut fixture = Fixture::new();
    assert_eq!(fixture.put_small("before", vec![1; SIZE]), None);
    fixture.begin_bundling();
    assert_eq!(fixture.put_small("tiny", vec![1; 256]), None);
    let members = ["a", "b", "c", "before", "tiny"].map(|key| fixture.put_small(key, vec![1; 257]).unwrap().0);
    assert_eq!(members, [0, 1, 2, 3, 256]);
    fixture.begin_bundling();
    assert_eq!(fixture.put_small("again", vec![1; SIZE]), Some(MemberId(257)), "the counter never starts again");
}

#[test]
fn a_command_that_carries_a_member_is_refused() {
    let mut fixture = with_members(1);
    let put = put_object(fixture.bucket, "forged", fixture.write_id(), SIZE as u64, Body::Member(MemberId(0)));
    assert_eq!(fixture.put(put), Err(Refusal::InvalidManifest(InvalidManifest::Size)));
}

#[test]
fn dropping_a_reference_only_requests_a_scan() {
    let mut fixture = with_members(1);
    assert_eq!(query::unreferenced_since(&fixture.view).unwrap(), None);
    let deletion = fixture.deletion("0");
    fixture.apply(Command::DeleteObject(deletion)).unwrap();
    assert!(query::unreferenced_since(&fixture.view).unwrap().is_some());
    assert_eq!(fixture.place(0), Some(MemberPlace::Waiting(vec![0; SIZE].into())));
}

#[test]
fn packing_is_refused_unless_the_write_is_complete_current_and_has_all_live_members() {
    let size = Refusal::InvalidManifest(InvalidManifest::Size);
    let without_last =
        |it: &mut PackBundle| it.segment.size -= MEMBER_CHECKSUM_SIZE + u64::from(it.sizes.pop_last().unwrap().1);
    type Change = fn(&mut PackBundle);
    let cases: [(Change, Refusal); 8] = [
        (|it| it.bundle = BundleId(1), Refusal::BundleChanged),
        (|it| it.bundle = BundleId(9), Refusal::BundleChanged),
        (|it| it.old_write = Some(WriteId(1)), Refusal::BundleChanged),
        (without_last, size.clone()),
        (|it| it.sizes.extend([(0, 299), (1, 301)]), size.clone()),
        (|it| it.segment.size += 1, size),
        (|it| it.segment.exceptions.entry(0).or_default().missing.extend([5]), Refusal::Incomplete),
        (|it| it.segment.slots[0].epoch = Epoch(2), Refusal::StaleGroup { group: GroupId(0), epoch: Epoch(2) }),
    ];
    for (change, refusal) in cases {
        let mut fixture = with_members(7);
        let mut pack = fixture.packing(FIRST);
        change(&mut pack);
        assert_eq!(fixture.propose(pack), Err(refusal));
    }
}

#[test]
fn of_two_packers_only_the_first_succeeds_and_a_repetition_changes_nothing() {
    let mut fixture = with_members(4);
    let (first, second) = (fixture.packing(FIRST), fixture.packing(FIRST));
    assert_eq!(
        [first.clone(), second, first].map(|it| fixture.propose(it)),
        [Ok(Reply::Done), Err(Refusal::BundleChanged), Ok(Reply::Done)]
    );
    assert_eq!((fixture.totals(), fixture.deleted_layouts(PoolId::FIRST)), ([0, 4, 0], vec![]));
}

#[test]
fn a_member_that_dies_while_it_is_being_packed_stays_dead() {
    let mut fixture = with_members(4);
    let pack = fixture.packing(FIRST);
    fixture.retire_members(&[1]);
    fixture.propose(pack).unwrap();
    assert_eq!((fixture.place(1), fixture.totals()), (None, [0, 3, 1]));
    let Some(MemberPlace::Packed(place)) = fixture.place(2) else { panic!("member 2 is packed") };
    assert_eq!(place.range, 632..948);
    assert!(query::bundle(&fixture.view, FIRST).unwrap().unwrap().dead_since.is_some());
}

#[test]
fn a_rewrite_lists_the_present_layout_of_the_old_write_for_deletion() {
    let mut fixture = with_members(4);
    let old = fixture.pack();
    let pool = fixture.open_pool(StorageClass::Standard, Medium::default());
    let layout = fixture.rewrite(old);
    fixture.retire_members(&[0, 2]);
    let new = fixture.pack();
    assert_eq!((fixture.deleted_layouts(pool), fixture.retired_writes()), (vec![layout], vec![]));
    let Some(MemberPlace::Packed(place)) = fixture.place(3) else { panic!("member 3 is packed") };
    assert_eq!((place.write_id, place.range, fixture.totals()), (new, 316..632, [0, 2, 0]));
    assert_eq!(query::bundle(&fixture.view, FIRST).unwrap().unwrap().dead_since, None);
}

#[test]
fn the_last_death_retires_the_write_and_later_ones_change_nothing() {
    let mut fixture = with_members(5);
    let write = fixture.pack();
    fixture.retire_members(&[0, 1, 2]);
    let late = fixture.packing(FIRST);
    for _ in 0..2 {
        fixture.retire_members(&[2, 3, 256, 999]);
        assert_eq!((fixture.retired_writes(), fixture.totals()), (vec![write], [0, 0, 0]));
    }
    assert_eq!(fixture.propose(late), Err(Refusal::BundleChanged));
}

#[test]
fn a_restored_member_waits_again_and_a_retired_one_is_not_revived() {
    let mut fixture = with_members(4);
    let write = fixture.pack();
    fixture.retire_members(&[0, 1]);
    let restore =
        |number, size| Command::RestoreMember(RestoreMember { member: MemberId(number), body: vec![9; size] });
    assert_eq!(fixture.refusal(restore(2, SIZE + 1)), Refusal::InvalidManifest(InvalidManifest::Size));
    for number in [1, 2, 2] {
        fixture.apply(restore(number, SIZE)).unwrap();
    }
    assert_eq!((fixture.place(1), fixture.place(2)), (None, Some(MemberPlace::Waiting(vec![9; SIZE].into()))));
    assert_eq!(fixture.totals(), [1, 1, 3]);
    fixture.apply(restore(3, SIZE)).unwrap();
    assert_eq!((fixture.totals(), fixture.deleted_layouts(PoolId::FIRST)), ([2, 0, 0], vec![write]));
}

#[test]
fn a_conversion_changes_only_the_body_of_a_version() {
    let mut fixture = Fixture::new();
    fixture.put_small("old", vec![7; SIZE]);
    fixture.put_small("tiny", vec![7; 256]);
    let versions = ["old", "old", "tiny", "absent"].map(|key| (key.to_owned(), VersionName::Null)).into();
    let convert = Command::BundleBodies(BundleBodies { bucket: fixture.bucket, versions });
    assert_eq!(fixture.refusal(convert.clone()), Refusal::NotBundling);
    fixture.begin_bundling();
    let fingerprint = |it: &Fixture| query::version_fingerprint(&it.view, it.bucket, "old", VersionName::Null).unwrap();
    let unbundled = |it: &Fixture| query::unbundled_bodies(&it.view, it.bucket, &[], 9).unwrap().0.len();
    let (mut expected, before) = (fixture.object("old").unwrap(), fingerprint(&fixture));
    assert_eq!(unbundled(&fixture), 1);
    expected.body = Body::Member(MemberId(0));
    for _ in 0..2 {
        fixture.apply(convert.clone()).unwrap();
        assert_eq!((fixture.object("old").as_ref(), fingerprint(&fixture)), (Some(&expected), before));
        assert_eq!((fixture.totals(), unbundled(&fixture)), ([1, 0, 0], 0));
    }
    assert_eq!(fixture.place(0), Some(MemberPlace::Waiting(Bytes::from(vec![7; SIZE]))));
}
