//! [`Transfers`]: the parts of multipart objects that this node has received, kept so that a transfer can resume.
//!
//! * A part is an uncommitted write. Exactly one [`Transfer`] owns it, and discards it when it is dropped.
//! * The request that receives the object shares the transfer with the list of this node.
//! * A request that resumes takes the transfer away. An earlier request that is still running then fails.
//! * A transfer resumes only for the same body of the same version, at exactly the size that it has received.
//! * The list is bounded, and forgets transfers without progress. Their senders start again.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use meta::BucketId;
use parking_lot::Mutex;
use replication_wire::{Name, Record};

use super::Records;
use crate::active::ActiveWrite;
use crate::body_store::BodyStore;
use crate::bucket::Bucket;
use crate::write::body_writer::Content;
use crate::write::encrypt::ObjectEncryptor;

const TRANSFERS_MAX: usize = 64;
/// The time for which a transfer is kept after its last part.
const IDLE_MAX: Duration = Duration::from_secs(3600);
/// How often a transfer is offered to a sender that does not resume it. A load balancer may send that request to
/// another node.
const OFFERS_MAX: u32 = 3;

/// A transfer, or `None` once a request has taken it.
pub(super) type Slot = Arc<Mutex<Option<Transfer>>>;

/// The resumable transfers to this node, oldest first.
#[derive(Default)]
pub(crate) struct Transfers(Mutex<VecDeque<Slot>>);

/// The first parts of the body of one version.
pub(super) struct Transfer {
    bodies: Arc<BodyStore>,
    bucket: BucketId,
    record: Record,
    pub(super) encryptor: Option<Arc<ObjectEncryptor>>,
    pub(super) parts: Vec<(ActiveWrite, Content)>,
    /// The total size that `parts` had in the payload.
    size: u64,
    /// The monotonic time at which the last part arrived.
    active_at: Duration,
    offers: u32,
}

impl Transfer {
    pub(super) fn new(
        bodies: Arc<BodyStore>,
        bucket: BucketId,
        record: Record,
        encryptor: Option<ObjectEncryptor>,
    ) -> Self {
        let (encryptor, active_at) = (encryptor.map(Arc::new), bodies.env().clock.monotonic());
        Self { bodies, bucket, record, encryptor, parts: Vec::new(), size: 0, active_at, offers: 0 }
    }

    pub(super) fn add(&mut self, part: (ActiveWrite, Content), size: u64) {
        self.parts.push(part);
        self.size += size;
        self.active_at = self.bodies.env().clock.monotonic();
    }

    fn has_body_of(&self, record: &Record) -> bool {
        self.record.has_same_body(record) && self.record.envelope().is_some() == record.envelope().is_some()
    }

    fn is_of(&self, bucket: BucketId, name: &Name) -> bool {
        self.bucket == bucket && self.record.name == *name
    }
}

impl Drop for Transfer {
    fn drop(&mut self) {
        for (write, _) in self.parts.drain(..) {
            let write_id = write.write_id();
            drop(write);
            self.bodies.discard(write_id);
        }
    }
}

impl Transfers {
    /// Lists `transfer` in place of any other one of its version.
    pub(super) fn share(&self, mut transfer: Transfer) -> Slot {
        transfer.offers = 0;
        let mut slots = self.0.lock();
        slots.retain(|slot| slot.lock().as_ref().is_some_and(|it| !it.is_of(transfer.bucket, &transfer.record.name)));
        if TRANSFERS_MAX <= slots.len() {
            slots.pop_front();
        }
        let slot = Arc::new(Mutex::new(Some(transfer)));
        slots.push_back(slot.clone());
        slot
    }

    /// Takes the transfer that has received exactly `size` bytes of the body of `record`.
    pub(super) fn take(&self, bucket: BucketId, record: &Record, size: u64) -> Option<Transfer> {
        let fits = |it: &mut Transfer| it.is_of(bucket, &record.name) && it.has_body_of(record) && it.size == size;
        self.0.lock().iter().find_map(|slot| slot.lock().take_if(fits))
    }

    /// Forgets the transfers that have been idle for too long at the monotonic time `now`.
    pub(crate) fn expire(&self, now: Duration) {
        self.0.lock().retain(|slot| slot.lock().as_ref().is_some_and(|it| now < it.active_at + IDLE_MAX));
    }
}

impl Records<'_> {
    /// Returns the number of bytes that a sender may omit from the body of the version `name` with the date `modified`,
    /// because this node has kept them from an interrupted transfer.
    pub fn received_size(self, bucket: &Bucket, name: &Name, modified: u64) -> u64 {
        let offer = |slot: &Slot| {
            let mut slot = slot.lock();
            let transfer = slot.as_mut().filter(|it| it.is_of(bucket.id, name) && it.record.modified == modified)?;
            transfer.offers = transfer.offers.saturating_add(1);
            (transfer.offers <= OFFERS_MAX).then_some(transfer.size)
        };
        self.store.transfers().0.lock().iter().find_map(offer).unwrap_or(0)
    }
}
