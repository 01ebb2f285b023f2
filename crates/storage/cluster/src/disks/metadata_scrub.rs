//! [`MetadataScrub`]: the schedule on which the disk monitor rereads the metadata, and the faults that it has found.

use std::path::Path;
use std::time::Duration;

use super::monitor::{Monitor, with_timeout};

/// Period in which all metadata packs are scrubbed, unless the minimum interval between packs prevents it.
const PERIOD: Duration = Duration::from_secs(14 * 24 * 3600);
/// Minimum and maximum interval between the scrubs of two packs. The minimum also applies after a fault.
const INTERVAL_MIN: Duration = Duration::from_secs(60);
const INTERVAL_MAX: Duration = Duration::from_secs(6 * 3600);

const LOST: &str = "metadata pages are corrupt in every local copy";

/// The state of the scrubs of the packs and of the log. The times are monotonic.
pub(crate) struct MetadataScrub {
    pack_at: Duration,
    log_at: Duration,
    /// The last fault of any pack. It lasts until all packs have been found intact.
    pack_error: Option<String>,
    /// Whether the current pass has started after that fault. Compaction moves pages only to later packs.
    is_pass_intact: bool,
    /// The engine's count of damage in the last round. A read or an earlier process may have found it.
    damage_count: u64,
    log_error: Option<String>,
}

impl MetadataScrub {
    pub(crate) fn new(now: Duration, log_period: Duration) -> Self {
        Self {
            pack_at: now + INTERVAL_MIN,
            log_at: now + log_period,
            pack_error: None,
            is_pass_intact: false,
            damage_count: 0,
            log_error: None,
        }
    }

    /// Returns a fault that no later scrub has disproved.
    pub(super) fn error(&self) -> Option<&String> {
        self.pack_error.as_ref().or(self.log_error.as_ref())
    }

    fn note_pack_error(&mut self, now: Duration, error: String) {
        self.pack_error = Some(error);
        self.is_pass_intact = false;
        self.pack_at = now + INTERVAL_MIN;
    }

    fn note_damage_count(&mut self, now: Duration, count: u64) {
        if std::mem::replace(&mut self.damage_count, count) < count {
            // Failing reads must not postpone the scrub.
            let due = self.pack_at;
            self.note_pack_error(now, LOST.to_owned());
            self.pack_at = self.pack_at.min(due);
        }
    }

    fn note_intact_pack(&mut self, now: Duration, position: usize, pack_count: usize) {
        self.is_pass_intact |= position == 0;
        if self.is_pass_intact && position + 1 == pack_count {
            self.pack_error = None;
        }
        self.schedule_pack(now, pack_count);
    }

    fn schedule_pack(&mut self, now: Duration, pack_count: usize) {
        let longest = if self.pack_error.is_some() { INTERVAL_MIN } else { INTERVAL_MAX };
        let interval = PERIOD / u32::try_from(pack_count.max(1)).unwrap_or(u32::MAX);
        self.pack_at = now + interval.clamp(INTERVAL_MIN, longest);
    }
}

impl Monitor {
    /// Scrubs the next metadata pack if it is due. The scrubs are spread over the scrub period.
    pub(super) async fn scrub_pack(&mut self) {
        let now = self.env.clock.monotonic();
        let engine = self.consensus.raft().engine().clone();
        self.scrub.note_damage_count(now, engine.damage_count());
        if now < self.scrub.pack_at {
            return;
        }
        match self.probes.run(Path::new("metadata"), move || engine.scrub_next()).await {
            Some(Ok(Some(found))) => {
                if 0 < found.damaged {
                    tracing::warn!(found.damaged, found.lost, "metadata scrub found corruption");
                }
                match found.lost {
                    0 => self.scrub.note_intact_pack(now, found.position, found.pack_count),
                    _ => self.scrub.note_pack_error(now, LOST.to_owned()),
                }
            }
            Some(Ok(None)) | None => self.scrub.schedule_pack(now, 1),
            Some(Err(error)) => {
                tracing::error!(%error, "metadata scrub failed");
                self.scrub.note_pack_error(now, format!("metadata scrub failed: {error}"));
            }
        }
        self.scrub.note_damage_count(now, self.consensus.raft().engine().damage_count());
        // A member of a cluster keeps the record, so that its next start restores the state from a peer.
        if 0 < self.scrub.damage_count && self.scrub.pack_error.is_none() && self.config.node.is_none() {
            self.scrub.damage_count = 0;
            let engine = self.consensus.raft().engine().clone();
            if let Some(Err(error)) = self.probes.run(Path::new("metadata"), move || engine.forget_damage()).await {
                tracing::warn!(%error, "cannot record that the metadata is intact again");
            }
        }
    }

    /// Scrubs the metadata log if it is due, so that a corrupt copy is repaired before another copy is lost.
    pub(super) async fn scrub_log(&mut self) {
        let now = self.env.clock.monotonic();
        if now < self.scrub.log_at {
            return;
        }
        self.scrub.log_at = now + self.config.log_reread_period;
        if let Some(witnesses) = self.consensus.witnesses() {
            witnesses.renew().await;
        }
        match with_timeout(&self.env, self.consensus.raft().engine().reread_log()).await {
            Some(Ok(damaged)) => {
                self.scrub.log_error = None;
                if 0 < damaged {
                    tracing::warn!(damaged, "metadata log scrub found and repaired corruption");
                }
            }
            Some(Err(error)) => {
                tracing::error!(%error, "metadata log scrub failed: the log is not intact");
                self.scrub.log_error = Some(format!("the metadata log is not intact: {error}"));
            }
            None => tracing::warn!("metadata log scrub timed out"),
        }
        if self.scrub.log_error.is_some() {
            self.scrub.log_at = self.scrub.log_at.min(now + INTERVAL_MIN);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fault_lasts_until_all_packs_are_found_intact() {
        let now = Duration::ZERO;
        let mut scrub = MetadataScrub::new(now, PERIOD);
        // The fault is in the third of ten packs. Compaction then leaves three.
        scrub.note_pack_error(now, LOST.to_owned());
        (3..10).for_each(|position| scrub.note_intact_pack(now, position, 10));
        (0..2).for_each(|position| scrub.note_intact_pack(now, position, 3));
        assert_eq!((scrub.error().unwrap().as_str(), scrub.pack_at), (LOST, INTERVAL_MIN));
        scrub.note_intact_pack(now, 2, 3);
        assert_eq!((scrub.error(), scrub.pack_at), (None, INTERVAL_MAX));
    }

    #[test]
    fn damage_that_a_read_finds_during_a_pass_outlasts_it() {
        let now = Duration::ZERO;
        let mut scrub = MetadataScrub::new(now, PERIOD);
        for (position, damage_count) in [(0, 1), (1, 2)] {
            scrub.note_damage_count(now, damage_count);
            scrub.note_intact_pack(now, position, 2);
        }
        assert_eq!(scrub.error().unwrap(), LOST);
    }
}
