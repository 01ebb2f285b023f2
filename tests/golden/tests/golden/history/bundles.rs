//! Generates commands for members and bundles.

use std::collections::BTreeMap;

use meta::command::*;
use meta::query::{self, Reference, ReferenceScan};
use meta::record::{BundleId, MEMBER_CHECKSUM_SIZE};
use meta::{Command, View};

use super::writer::{Maker, Writer};

/// The weighted generators that apply from feature level 7.
pub(super) const MAKERS: [(u64, Maker); 6] = [
    (2, Writer::begin_bundling),
    (16, Writer::pack_bundle),
    (6, Writer::retire_members),
    (2, Writer::bundle_bodies),
    (3, Writer::restore_member),
    // The further generators would leave too few of these.
    (4, Writer::copy_part),
];

impl Writer {
    fn begin_bundling(&mut self, _: &dyn View) -> Option<Command> {
        Some(Command::BeginBundling(BeginBundling { last_position: 2 }))
    }

    fn pack_bundle(&mut self, view: &dyn View) -> Option<Command> {
        let open = query::bundling(view).unwrap()?.open_bundle();
        let mut due = query::waiting_bundles(view, BundleId(0)..open, 5).unwrap();
        let packed = query::bundles(view, BundleId(0), usize::MAX).unwrap();
        due.extend(packed.iter().filter(|(_, record)| record.is_sparse()).map(|(bundle, _)| *bundle));
        let bundle = self.pick(due)?;
        let old = query::bundle(view, bundle).unwrap();
        let live = old.iter().flat_map(|old| &old.members).filter(|(_, member)| !member.is_dead);
        let mut sizes: BTreeMap<u8, u32> = live.map(|(position, member)| (*position, member.size)).collect();
        let waiting = query::waiting_members(view, bundle).unwrap();
        sizes.extend(waiting.iter().map(|(member, body)| (member.position(), u32::try_from(body.len()).unwrap())));
        let (id, size) = (self.write_id(), sizes.values().map(|size| MEMBER_CHECKSUM_SIZE + u64::from(*size)).sum());
        let (segment, old_write) = (self.segment(view, id, size), old.map(|old| old.write_id));
        Some(Command::PackBundle(Box::new(PackBundle {
            bundle,
            old_write,
            segment,
            intent_epoch: Self::epoch(view),
            sizes,
        })))
    }

    fn retire_members(&mut self, view: &dyn View) -> Option<Command> {
        let (mut scan, mut found) = (ReferenceScan::begin(view).unwrap(), Vec::new());
        while scan.step(view, 1000, &mut found).unwrap() {}
        let unreferenced =
            query::candidates(view, Reference::MIN).unwrap().map(Result::unwrap).filter(|it| !found.contains(it));
        let members =
            unreferenced.filter_map(|it| if let Reference::Member(member) = it { Some(member) } else { None });
        Some(Command::RetireMembers(RetireMembers { members: members.collect() }))
    }

    fn bundle_bodies(&mut self, view: &dyn View) -> Option<Command> {
        let bucket = self.bucket(view).id;
        let (bodies, _) = query::unbundled_bodies(view, bucket, &[], 1000).unwrap();
        let versions = bodies.into_iter().map(|body| (body.key, body.version)).collect();
        Some(Command::BundleBodies(BundleBodies { bucket, versions }))
    }

    fn restore_member(&mut self, view: &dyn View) -> Option<Command> {
        let (bundle, record) = self.pick(query::bundles(view, BundleId(0), usize::MAX).unwrap())?;
        let (position, member) = self.pick(record.members.into_iter().collect())?;
        let body = vec![b'x'; usize::try_from(member.size).unwrap()];
        Some(Command::RestoreMember(RestoreMember { member: bundle.member(position), body }))
    }
}
