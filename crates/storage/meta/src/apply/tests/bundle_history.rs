//! Random histories of small objects, in which the commands of the packer and of garbage collection arrive late, twice
//! or never. After each step, every referenced member must have its own bytes.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use env::{Entropy, SeededEntropy};

use super::fixture::Fixture;
use crate::command::{
    BundleBodies, Command, CopyKey, DropReason, DropSnapshot, EndWalk, ObjectBase, RenameCondition, RenameObject,
    RestoreMember, RetireMembers, SetBucketVersioning, StripeBody, TakeSnapshot,
};
use crate::keys;
use crate::outcome::Reply;
use crate::query::{self, MemberPlace, Reference, ReferenceScan};
use crate::record::{
    Body, BundleId, Etag, MEMBER_CHECKSUM_SIZE, Medium, MemberId, StorageClass, UploadId, VersionRecord, Versioning,
    WriteId,
};
use crate::view::{BucketId, TreeId};

const KEYS: [&str; 5] = ["a", "b", "c", "d", "e"];

struct History {
    fixture: Fixture,
    rng: SeededEntropy,
    snapshots: Vec<BucketId>,
    /// The body of each small object, by its ETag, which is unique.
    bodies: BTreeMap<String, Bytes>,
    /// The bytes of each write that a packer has stored. A member's number takes the place of its checksum.
    writes: BTreeMap<WriteId, Vec<u8>>,
    /// Commands that were built from an earlier state.
    delayed: Vec<Command>,
}

impl History {
    fn below(&self, bound: usize) -> usize {
        let mut bytes = [0; 4];
        self.rng.fill(&mut bytes);
        u32::from_le_bytes(bytes) as usize % bound
    }

    fn pick<T: Clone>(&self, choices: &[T]) -> Option<T> {
        choices.get(self.below(choices.len().max(1))).cloned()
    }

    fn step(&mut self) {
        let (key, other) = (KEYS[self.below(KEYS.len())].to_owned(), KEYS[self.below(KEYS.len())].to_owned());
        let command = match self.below(32) {
            0..10 => return self.put(&key),
            10..12 => Some(Command::DeleteObject(self.fixture.deletion(&key))),
            12 => Some(self.rename(key, other)),
            13 => self.stripe(key),
            14 => self.restore_key(key),
            15 => return self.change_snapshots(),
            16 => return self.fixture.begin_bundling(),
            17 => Some(self.convert()),
            18 => self.restore_member(),
            19 => return self.rewrite(),
            20..23 => return self.pack(),
            23..25 => return self.scan(),
            _ => self.take_delayed(),
        };
        // Any command may be refused.
        drop(command.map(|command| self.fixture.apply(command)));
    }

    fn put(&mut self, key: &str) {
        let mut body = vec![0; 200 + self.below(300)];
        self.rng.fill(&mut body);
        self.fixture.put_small(key, body.clone());
        self.bodies.insert(self.fixture.object(key).unwrap().etag.to_string(), body.into());
    }

    fn rename(&mut self, source: String, target: String) -> Command {
        let (bucket, write_id, any) = (self.fixture.bucket, self.fixture.write_id(), RenameCondition::default);
        let (source_condition, target_condition) = (any(), any());
        let rename =
            RenameObject { bucket, source, source_condition, target, target_condition, write_id, fingerprint: 0 };
        Command::RenameObject(Box::new(rename))
    }

    fn stripe(&mut self, key: String) -> Option<Command> {
        let (bucket, object) = (self.fixture.bucket, self.fixture.object(&key)?);
        let part = self.fixture.part(&key, UploadId { initiated: object.modified, site: 0 }, 1, object.size);
        let (base, intent_epoch) = (ObjectBase::of(&object), part.intent_epoch);
        Some(Command::StripeBody(Box::new(StripeBody { bucket, key, base, body: part.part, intent_epoch })))
    }

    fn restore_key(&mut self, key: String) -> Option<Command> {
        let (from, bucket, write_id) = (self.pick(&self.snapshots)?, self.fixture.bucket, self.fixture.write_id());
        let base = |bucket| query::object(&self.fixture.view, bucket, &key).unwrap().as_ref().map(ObjectBase::of);
        let (source, target) = (base(from), base(bucket));
        Some(Command::CopyKey(Box::new(CopyKey { from, bucket, key, source, target, write_id })))
    }

    fn change_snapshots(&mut self) {
        if self.below(3) < self.snapshots.len() {
            let snapshot = self.snapshots.remove(self.below(self.snapshots.len()));
            self.fixture
                .apply(Command::DropSnapshot(DropSnapshot { snapshot, reason: DropReason::Requested }))
                .unwrap();
            return;
        }
        let take = TakeSnapshot::manual(self.fixture.bucket, format!("s{}", self.fixture.write_id().0 >> 80));
        let Ok(Reply::BucketCreated(id)) = self.fixture.apply(Command::TakeSnapshot(take)) else {
            panic!("no snapshot")
        };
        self.snapshots.push(id);
    }

    fn convert(&self) -> Command {
        let bucket = self.fixture.bucket;
        let (bodies, _) = query::unbundled_bodies(&self.fixture.view, bucket, &[], usize::MAX).unwrap();
        let versions = bodies.into_iter().map(|body| (body.key, body.version)).collect();
        Command::BundleBodies(BundleBodies { bucket, versions })
    }

    fn restore_member(&self) -> Option<Command> {
        let member = self.pick(&self.live_members())?;
        Some(Command::RestoreMember(RestoreMember { member, body: self.read(member).to_vec() }))
    }

    fn rewrite(&mut self) {
        if self.fixture.classes().is_initial() {
            self.fixture.open_pool(StorageClass::Standard, Medium::default());
        }
        let bundles = query::bundles(&self.fixture.view, BundleId(0), usize::MAX).unwrap();
        if let Some((_, record)) = self.pick(&bundles) {
            let switch = self.fixture.copy_home(record.write_id);
            self.delayed.push(Command::SwitchLayout(Box::new(switch)));
        }
    }

    fn pack(&mut self) {
        let Some(member) = self.pick(&self.live_members()) else { return };
        let pack = self.fixture.packing(member.bundle());
        let members = pack.sizes.keys().map(|position| pack.bundle.member(*position));
        let bytes = members.flat_map(|it| [&u128::from(it.0).to_be_bytes()[..], &self.read(it)].concat()).collect();
        self.writes.insert(pack.segment.write_id, bytes);
        self.delayed.push(Command::PackBundle(Box::new(pack)));
    }

    /// Finds the unreferenced members as garbage collection does, and delays their retirement.
    fn scan(&mut self) {
        let (view, mut found) = (&self.fixture.view, Vec::new());
        let mut scan = ReferenceScan::begin(view).unwrap();
        while scan.step(view, 3, &mut found).unwrap() {}
        let mut members = BTreeSet::new();
        for candidate in query::candidates(view, Reference::MIN).unwrap().map(Result::unwrap) {
            match candidate {
                Reference::Member(member) => members.extend((!found.contains(&candidate)).then_some(member)),
                Reference::Write(write) => assert!(!self.writes.contains_key(&write), "a bundle is no candidate"),
            }
        }
        let referenced: BTreeSet<MemberId> = self.references().into_iter().map(|(member, _)| member).collect();
        assert_eq!(members, &BTreeSet::from_iter(self.live_members()) - &referenced);
        let has_writes = self
            .fixture
            .view
            .records(TreeId::Internal)
            .any(|(key, _)| keys::parse_write(key).is_some_and(|it| !self.writes.contains_key(&it)));
        let retire = Command::RetireMembers(RetireMembers { members });
        self.delayed.push(retire.clone());
        // This history does not retire the writes of appended objects, so a scan can end only without them.
        if self.below(2) == 0 && !has_writes {
            self.fixture.apply(retire).unwrap();
            self.fixture.apply(Command::EndWalk(EndWalk { seen: scan.seen() })).unwrap();
        }
    }

    fn take_delayed(&mut self) -> Option<Command> {
        let position = self.delayed.len().checked_sub(1 + self.below(3))?;
        Some(if self.below(4) == 0 { self.delayed[position].clone() } else { self.delayed.remove(position) })
    }

    fn live_members(&self) -> Vec<MemberId> {
        let next = query::bundling(&self.fixture.view).unwrap().unwrap_or_default().next_member;
        let all =
            (0..=next.bundle().0).flat_map(|bundle| (0..4).map(move |position| BundleId(bundle).member(position)));
        all.filter(|member| query::member_place(&self.fixture.view, *member).unwrap().is_some()).collect()
    }

    /// Returns the member and the ETag of each version that has a member.
    fn references(&self) -> Vec<(MemberId, Etag)> {
        let trees = self.snapshots.iter().chain([&self.fixture.bucket]).map(|bucket| TreeId::Objects(*bucket));
        let records = trees.flat_map(|tree| self.fixture.view.records(tree)).filter(|(key, _)| keys::names_writes(key));
        let objects = records.filter_map(|(_, value)| VersionRecord::decode(value).unwrap().object());
        objects
            .filter_map(
                |object| if let Body::Member(member) = object.body { Some((member, object.etag)) } else { None },
            )
            .collect()
    }

    fn read(&self, member: MemberId) -> Bytes {
        match query::member_place(&self.fixture.view, member).unwrap().expect("a referenced member is live") {
            MemberPlace::Waiting(body) => body,
            MemberPlace::Packed(place) => {
                let [start, end] = [place.range.start, place.range.end].map(|byte| usize::try_from(byte).unwrap());
                let (number, body) = self.writes[&place.write_id][start..end].split_first_chunk().unwrap();
                assert_eq!(u128::from_be_bytes(*number), u128::from(member.0));
                assert_eq!(number.len() as u64, MEMBER_CHECKSUM_SIZE);
                Bytes::copy_from_slice(body)
            }
        }
    }

    fn check(&self) {
        let (view, references, live) = (&self.fixture.view, self.references(), self.live_members());
        for (member, etag) in &references {
            assert_eq!(self.read(*member), self.bodies[&etag.to_string()]);
        }
        let is_pending = query::unreferenced_since(view).unwrap().is_some();
        assert!(
            is_pending || live.iter().all(|member| references.iter().any(|(it, _)| it == member)),
            "a member leaks"
        );
        let totals = query::bundling(view).unwrap().unwrap_or_default();
        let bundles = query::bundles(view, BundleId(0), usize::MAX).unwrap();
        let live_bytes: u64 = live.iter().map(|member| self.read(*member).len() as u64).sum();
        assert_eq!(totals.waiting_bytes + totals.packed_bytes, live_bytes);
        assert_eq!(totals.packed_bytes, bundles.iter().map(|(_, record)| record.live_bytes()).sum::<u64>());
        assert_eq!(totals.dead_bytes, bundles.iter().map(|(_, record)| record.dead_bytes()).sum::<u64>());
    }
}

#[test]
fn referenced_members_keep_their_bytes_in_random_histories() {
    let mut replaced = 0;
    for seed in 0..24 {
        println!("seed {seed}");
        let (snapshots, bodies, writes, delayed) = Default::default();
        let mut history =
            History { fixture: Fixture::new(), rng: SeededEntropy::new(seed), snapshots, bodies, writes, delayed };
        for step in 0..150 {
            let versioning = match (seed % 3, step) {
                (1.., 40) => Some(Versioning::Enabled),
                (2, 80) => Some(Versioning::Suspended),
                _ => None,
            };
            if let Some(versioning) = versioning {
                let bucket = history.fixture.bucket;
                history
                    .fixture
                    .apply(Command::SetBucketVersioning(SetBucketVersioning { bucket, versioning }))
                    .unwrap();
            }
            history.step();
            history.check();
        }
        let pools = history.fixture.classes().pools.into_keys();
        replaced += pools.map(|pool| history.fixture.deletions(pool).len()).sum::<usize>();
    }
    assert!(20 < replaced, "only {replaced} writes of bundles were replaced");
}
