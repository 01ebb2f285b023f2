//! Samples of the commands and records of bundles.

use env::UnixMillis;
use golden::Samples;
use meta::BucketId;
use meta::command::*;
use meta::record::*;

use crate::values::{VERSION, WRITE, segment, small_object};

const MEMBER: MemberId = MemberId(0x012c05);

pub(crate) fn begin() -> Command {
    Command::BeginBundling(BeginBundling { last_position: 255 })
}

pub(crate) fn pack() -> Command {
    let (old_write, sizes) = (Some(WriteId(WRITE.0 + 1)), [(0, 300), (255, 16_384)].into());
    let pack =
        PackBundle { bundle: MEMBER.bundle(), old_write, segment: segment(), intent_epoch: IntentEpoch(7), sizes };
    Command::PackBundle(Box::new(pack))
}

pub(crate) fn retire() -> Command {
    Command::RetireMembers(RetireMembers { members: [MemberId(1), MEMBER].into() })
}

pub(crate) fn convert() -> Command {
    let versions = vec![("key".to_owned(), VersionName::Null), ("other".to_owned(), VersionName::Id(VERSION))];
    Command::BundleBodies(BundleBodies { bucket: BucketId(300), versions })
}

pub(crate) fn restore() -> Command {
    Command::RestoreMember(RestoreMember { member: MEMBER, body: b"body".to_vec() })
}

#[test]
fn the_records_of_bundles_are_written_as_ever() {
    let mut samples = Samples::new("bundle-records");
    samples.add(7, "object", ObjectRecord { body: Body::Member(MEMBER), ..small_object() }.encode());
    let bundling = Bundling {
        next_member: MEMBER,
        last_position: 255,
        waiting_bytes: 300,
        packed_bytes: 1 << 40,
        dead_bytes: 301,
    };
    samples.add(7, "state", StateRecord { bundling: Some(bundling), ..StateRecord::default() }.encode());
    let members = [(0, 300, false), (9, 301, true), (255, 16_384, false)];
    let members = members.map(|(position, size, is_dead)| (position, PackedMember { size, is_dead })).into();
    let (dead_since, unknown) = (Some(UnixMillis(1_700_000_000_000)), UnknownFields::default());
    samples.add(7, "bundle", BundleRecord { write_id: WRITE, members, dead_since, unknown }.encode());
    samples.check();
}
