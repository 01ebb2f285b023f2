//! Checks the invariants of members and bundles on single and on successive states of the metadata.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use meta::View;
use meta::query;
use meta::record::{BundleId, Hlc, MemberId, ObjectRecord, WriteId};

use super::SmallObjects;
use crate::oracle::Violation;
use crate::simulation::client::sleep;
use crate::simulation::door::Node;
use crate::simulation::machine::Machine;
use crate::simulation::references::{self, ALL};

/// Interval between two observations of the metadata.
const PERIOD: Duration = Duration::from_millis(50);

/// The facts of earlier states that later states are compared with.
#[derive(Default)]
pub(super) struct Watch {
    /// The log index of the last observed state.
    index: u64,
    /// The layouts of bundles, each with the last log index at which it was observed as the present one.
    layouts: BTreeMap<WriteId, (BundleId, u64)>,
    /// The live members of that state, and the next member number.
    members: Option<(BTreeSet<MemberId>, MemberId)>,
}

/// Returns a violation of the invariants in one state, whose versions are `objects`.
pub(in crate::simulation) fn find_fault(
    view: &dyn View,
    objects: &[ObjectRecord],
) -> meta::Result<Option<&'static str>> {
    let Some(totals) = query::bundling(view)? else { return Ok(None) };
    let (mut live, mut sums): (BTreeMap<MemberId, u64>, _) = (BTreeMap::new(), [0; 3]);
    for bundle in query::waiting_bundles(view, BundleId(0)..totals.open_bundle().next(), ALL)? {
        live.extend(
            query::waiting_members(view, bundle)?.into_iter().map(|(member, body)| (member, body.len() as u64)),
        );
    }
    sums[0] = live.values().sum();
    for (bundle, record) in query::bundles(view, BundleId(0), ALL)? {
        if totals.open_bundle() <= bundle || record.live_bytes() == 0 {
            return Ok(Some("a packed bundle is open or has no live member"));
        }
        let packed = record.members.iter().filter(|(_, member)| !member.is_dead);
        live.extend(packed.map(|(position, member)| (bundle.member(*position), u64::from(member.size))));
        (sums[1], sums[2]) = (sums[1] + record.live_bytes(), sums[2] + record.dead_bytes());
    }
    let referenced: BTreeSet<MemberId> = objects.iter().filter_map(ObjectRecord::member).collect();
    Ok(if objects.iter().any(|it| it.member().is_some_and(|member| live.get(&member) != Some(&it.stored_size()))) {
        Some("a referenced member is retired")
    } else if referenced.len() < live.len() && query::unreferenced_since(view)?.is_none() {
        Some("an unreferenced member is never retired")
    } else if sums != [totals.waiting_bytes, totals.packed_bytes, totals.dead_bytes] {
        Some("the totals of members are wrong")
    } else {
        None
    })
}

impl SmallObjects {
    /// Observes the newest state of the metadata periodically, and returns the first violation.
    pub(super) async fn keep_watch(&self) -> Violation {
        loop {
            sleep(PERIOD).await;
            let running = self.machines.iter().filter(|machine| machine.node().is_some());
            let Some(machine) = running.max_by_key(|machine| machine.applied_max()) else { continue };
            let (watch, machines) = (self.watch.clone(), self.machines.clone());
            let observed = machine.door.visit(move |node| async move { watch.lock().observe(&node, &machines) });
            if let Ok(Err(violation)) = observed.await {
                return violation;
            }
        }
    }
}

impl Watch {
    fn observe(&mut self, node: &Node, machines: &[Arc<Machine>]) -> Result<(), Violation> {
        let reading = node.cluster.consensus().newest();
        // A state that cannot be read is skipped, because disks fail at times.
        if reading.index <= self.index || !matches!(query::bundling(reading.view.as_ref()), Ok(Some(_))) {
            return Ok(());
        }
        references::check(node)?;
        let applied_everywhere = machines.iter().map(|machine| machine.applied_max()).min().unwrap_or_default();
        self.index = reading.index;
        let view = reading.view.as_ref();
        let faults = [self.find_early_deletion(view, applied_everywhere), self.find_revival(view)];
        faults.into_iter().flatten().flatten().next().map_or(Ok(()), |fault| Err(Violation(fault.to_owned())))
    }

    /// Checks that no retired member is live again. The next scan would hide that.
    fn find_revival(&mut self, view: &dyn View) -> meta::Result<Option<&'static str>> {
        let Some(totals) = query::bundling(view)? else { return Ok(None) };
        let mut live = BTreeSet::new();
        for bundle in query::waiting_bundles(view, BundleId(0)..totals.open_bundle().next(), ALL)? {
            live.extend(query::waiting_members(view, bundle)?.into_iter().map(|(member, _)| member));
        }
        for (bundle, record) in query::bundles(view, BundleId(0), ALL)? {
            live.extend(record.live_ranges().map(|(position, _)| bundle.member(position)));
        }
        let is_revived = |(before, next): &(BTreeSet<_>, _)| live.range(..next).any(|member| !before.contains(member));
        let fault = self.members.as_ref().is_some_and(is_revived).then_some("a retired member is live again");
        self.members = Some((live, totals.next_member));
        Ok(fault)
    }

    /// Checks that no node has a state whose layout of a live bundle is deleted. Such a node could not take over.
    fn find_early_deletion(&mut self, view: &dyn View, applied_everywhere: u64) -> meta::Result<Option<&'static str>> {
        let bundles: BTreeMap<_, _> = query::bundles(view, BundleId(0), ALL)?.into_iter().collect();
        for (bundle, record) in &bundles {
            let layout = query::bundle_layout(view, record)?;
            // The time is set when shards are reported missing, which puts them into the repair index.
            if layout.exceptions.values().any(|it| !it.missing.is_empty() && it.since == Hlc::ZERO) {
                return Ok(Some("a bundle was packed without all its shards"));
            }
            self.layouts.insert(layout.write_id, (*bundle, self.index));
        }
        self.layouts.retain(|_, (bundle, seen)| bundles.contains_key(bundle) && applied_everywhere <= *seen);
        for layout in self.layouts.keys() {
            if !query::is_referenced(view, *layout)? {
                return Ok(Some("the write of a bundle was deleted before every node had its replacement"));
            }
        }
        Ok(None)
    }
}
