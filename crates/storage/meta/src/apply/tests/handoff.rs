//! Tests of the handoff index. The fixture also compares it with the manifests after every command.

use placement::DiskId;

use super::fixture::Fixture;
use super::repair::{repaired, report};
use crate::command::{Command, IndexHandoffs, RaiseLevel};
use crate::level;
use crate::outcome::Reply;
use crate::query;
use crate::record::{Body, WriteId};

const MIB: u64 = 1 << 20;
const HANDOFF_DISK: DiskId = DiskId(9);

/// Puts an object of three stripes. Shard 1 of each stripe in `stripes` is on a handoff disk.
fn put(fixture: &mut Fixture, key: &str, stripes: &[u32]) -> WriteId {
    let mut put = fixture.striped(key, 9 * MIB);
    let Body::Striped(segments) = &mut put.object.body else { unreachable!("the body is striped") };
    for &stripe in stripes {
        segments[0].exceptions.entry(stripe).or_default().overrides.insert(1, HANDOFF_DISK);
    }
    let write_id = put.write_id;
    fixture.put(put).unwrap();
    write_id
}

fn listed(fixture: &Fixture) -> Vec<(WriteId, u32)> {
    let entries = query::handoffs(&fixture.view, None, usize::MAX).unwrap();
    entries.iter().map(|entry| (entry.write_id, entry.stripe)).collect()
}

#[test]
fn a_stripe_is_listed_while_it_has_a_handoff_shard() {
    let mut fixture = Fixture::new();
    assert!(query::are_handoffs_indexed(&fixture.view).unwrap());
    let (first, second) = (put(&mut fixture, "a", &[0, 2]), put(&mut fixture, "b", &[0]));
    assert_eq!(listed(&fixture), [(first, 0), (second, 0), (first, 2)], "entries are ordered by placement group");
    let page = query::handoffs(&fixture.view, None, 2).unwrap();
    assert_eq!(query::handoffs(&fixture.view, page.last(), 2).unwrap().len(), 1);

    fixture.apply(repaired(first, 0, &[1], &[])).unwrap();
    fixture.apply(report(second, &[(0, &[1])])).unwrap();
    assert_eq!(listed(&fixture), [(first, 2)]);
    fixture.apply(repaired(second, 0, &[], &[(1, HANDOFF_DISK)])).unwrap();
    fixture.apply(report(second, &[(0, &[4])])).unwrap();
    assert_eq!(listed(&fixture), [(second, 0), (first, 2)]);

    let deletion = fixture.deletion("a");
    fixture.apply(Command::DeleteObject(deletion)).unwrap();
    put(&mut fixture, "b", &[]);
    assert_eq!(listed(&fixture), []);
}

#[test]
fn one_pass_adds_the_stripes_from_before_the_index() {
    for from in [level::FIRST, level::HANDOFF_INDEX - 1] {
        let mut fixture = Fixture::at(from);
        let writes = ["a", "b", "c", "d", "e"].map(|key| put(&mut fixture, key, &[1]));
        assert!(!query::are_handoffs_indexed(&fixture.view).unwrap());
        fixture.apply(Command::RaiseLevel(RaiseLevel { to: level::HANDOFF_INDEX })).unwrap();
        let step = Command::IndexHandoffs(IndexHandoffs { limit: 2 });
        assert_eq!(fixture.apply(step.clone()), Ok(Reply::Drained { finished: false }));
        assert!(!query::are_handoffs_indexed(&fixture.view).unwrap());

        // Manifests on both sides of the pass change while it runs.
        fixture.apply(repaired(writes[0], 1, &[1], &[])).unwrap();
        fixture.apply(repaired(writes[2], 1, &[1], &[])).unwrap();
        let replacement = put(&mut fixture, "d", &[1]);
        assert_eq!(fixture.apply(step.clone()), Ok(Reply::Drained { finished: false }));
        assert_eq!(fixture.apply(step.clone()), Ok(Reply::Drained { finished: true }));
        assert_eq!(fixture.apply(step), Ok(Reply::Drained { finished: true }));
        assert!(query::are_handoffs_indexed(&fixture.view).unwrap());
        assert_eq!(listed(&fixture), [(writes[1], 1), (writes[4], 1), (replacement, 1)]);
    }
}
