//! Generates commands for the store's internal state.

use meta::command::*;
use meta::query;
use meta::record::GroupFence;
use meta::{Command, View};
use placement::{DiskId, Epoch, GroupId};

use super::writer::Writer;

impl Writer {
    pub(super) fn pin_write(&mut self, view: &dyn View) -> Option<Command> {
        let (write_id, intent_epoch) = (self.write_id(), Self::epoch(view));
        Some(Command::PinWrite(PinWrite { write_id, intent_epoch, holder: self.below(3).into() }))
    }

    pub(super) fn unpin_write(&mut self, view: &dyn View) -> Option<Command> {
        let (write_id, _) = self.pick(query::pinned_writes(view, None, 100).unwrap())?;
        Some(Command::UnpinWrite(UnpinWrite { write_id }))
    }

    pub(super) fn advance_intent_epoch(&mut self, view: &dyn View) -> Option<Command> {
        Some(Command::AdvanceIntentEpoch(AdvanceIntentEpoch { from: Self::epoch(view) }))
    }

    /// Advances the epoch of a placement group, as when a slot is assigned to another disk.
    pub(super) fn set_table(&mut self, view: &dyn View) -> Option<Command> {
        let based_on = query::placement_table(view).unwrap()?.version;
        let group = GroupId(u32::try_from(self.below(8)).unwrap());
        let before = query::group_fence(view, group).unwrap()?;
        let fence = GroupFence { group, epoch: Epoch(before.epoch.0 + 1), accepted_from: before.epoch };
        Some(Command::SetTable(SetTable { based_on, table: based_on.to_string().into_bytes(), fences: vec![fence] }))
    }

    fn document(&mut self, view: &dyn View, name: &str) -> SetDocument {
        let found = query::document(view, name).unwrap();
        let expected = match found {
            _ if self.once_in(4) => DocumentState::Any,
            Some(document) => DocumentState::Version(document.version),
            None => DocumentState::Absent,
        };
        let value = (!self.once_in(4)).then(|| self.below(1000).to_string().into_bytes());
        SetDocument { name: name.to_owned(), expected, value }
    }

    pub(super) fn set_document(&mut self, view: &dyn View) -> Option<Command> {
        let name = format!("document-{}", self.below(9));
        Some(Command::SetDocument(self.document(view, &name)))
    }

    pub(super) fn set_documents(&mut self, view: &dyn View) -> Option<Command> {
        let first = self.below(8);
        let documents = [first, first + 1].map(|number| self.document(view, &format!("document-{number}")));
        Some(Command::SetDocuments(SetDocuments { documents: documents.into() }))
    }

    pub(super) fn report_missing(&mut self, view: &dyn View) -> Option<Command> {
        let mut segments = query::segments(view, None, 1000).unwrap();
        segments.retain(|segment| segment.stripe_count() != 0);
        let segment = self.pick(segments)?;
        let stripe = u32::try_from(self.below(segment.stripe_count().into())).unwrap();
        let shard = u8::try_from(self.below(segment.shard_count() as u64)).unwrap();
        let (write_id, stripes) = (segment.write_id, [(stripe, [shard].into())].into());
        Some(Command::ReportMissing(ReportMissing { write_id, stripes }))
    }

    pub(super) fn repair_done(&mut self, view: &dyn View) -> Option<Command> {
        let entry = self.pick(query::repair_queue(view, None, 20).unwrap())?;
        let mut repaired = RepairedStripe { at_slot: entry.missing, elsewhere: [].into() };
        if self.once_in(3) {
            let shard = repaired.at_slot.pop_first()?;
            repaired.elsewhere.insert(shard, DiskId(self.below(20).into()));
        }
        let (write_id, stripes) = (entry.write_id, [(entry.stripe, repaired)].into());
        Some(Command::RepairDone(RepairDone { write_id, stripes }))
    }

    pub(super) fn free_retired(&mut self, view: &dyn View) -> Option<Command> {
        let retired = query::retired_segments(view, u64::MAX, 5).unwrap();
        let retired: Vec<_> = retired.into_iter().map(|(id, _)| id).collect();
        (!retired.is_empty()).then_some(Command::FreeRetired(FreeRetired { retired }))
    }
}
