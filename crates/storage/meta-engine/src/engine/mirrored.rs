//! The part of the log that a node keeps even if it restarts from any single one of its working mirrors.

use super::MetaEngine;

impl MetaEngine {
    /// Returns the index of the newest applied entry that is durable on every working mirror, or `None` if there is no
    /// such entry. A restart or a take-over from any of these mirrors keeps all entries up to this index.
    pub fn mirrored_index(&self) -> Option<u64> {
        // Only applied entries count, because a new leader can replace the others. The applied index is read first: the
        // log may still hold a replaced entry at an index that is applied later.
        let applied = self.applied()?;
        Some(self.core.log.last_on_all_mirrors()?.index.min(applied.index))
    }
}
