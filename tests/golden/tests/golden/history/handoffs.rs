//! Generates the commands of the handoff index, and adds result counts and guards to other commands.

use meta::command::{IndexHandoffs, ReadSet, RepairDone, RepairedStripe};
use meta::{Command, View, level, query};

use super::writer::{Maker, Writer};

/// The entry that raises a log of level 8 from level 7, so that the handoff index has older stripes to add.
pub(super) const RAISING_ENTRY: u64 = 300;

/// Additional generators from feature level 8.
pub(super) const MAKERS: [(u64, Maker); 2] = [(3, Writer::index_handoffs), (3, Writer::return_handoff)];

impl Writer {
    fn index_handoffs(&mut self, _: &dyn View) -> Option<Command> {
        Some(Command::IndexHandoffs(IndexHandoffs { limit: u32::try_from(self.below(20)).unwrap() }))
    }

    fn return_handoff(&mut self, view: &dyn View) -> Option<Command> {
        let entry = self.pick(query::handoffs(view, None, 20).unwrap())?;
        let repaired =
            RepairedStripe { at_slot: entry.exception.overrides.into_keys().collect(), elsewhere: [].into() };
        Some(Command::RepairDone(RepairDone { write_id: entry.write_id, stripes: [(entry.stripe, repaired)].into() }))
    }

    /// Adds result counts and guards to some of the commands that can have them.
    pub(super) fn counted(&mut self, view: &dyn View, command: Command) -> Command {
        if view.level() < 8 || !self.once_in(4) {
            return command;
        }
        let counts = query::result_counts(view).unwrap();
        if !command.accepts_guard() || !self.once_in(3) {
            return command.counted_from(counts);
        }
        // Every change edits this record, so the guard fails after another change in the same entry.
        let ((tree, key), mut reads) = (level::PLACE, ReadSet::default());
        assert!(reads.add(tree, key, view.get(tree, key).unwrap().as_deref()));
        command.guarded_by(reads.into_guard()).counted_from(counts)
    }
}
