//! Builds the manifest of a write from its stored stripes.

use meta::record::{Coding, Hlc, Segment, StripeException, StripeSlot};

use crate::shards::WriteTicket;
use crate::write::stripe_writer::WrittenStripe;

/// Returns the manifest of a write of `size` bytes. `stripes` are all its stripes, in order. Each full stripe holds
/// `shard_size` bytes of the write per data shard.
pub(crate) fn manifest<'a>(
    ticket: &WriteTicket,
    size: u64,
    shard_size: u32,
    stripes: impl Iterator<Item = &'a WrittenStripe> + Clone,
) -> Segment {
    let irregular = stripes.clone().zip(0..).filter(|(stripe, _)| !stripe.is_regular());
    let exceptions = irregular.map(|(stripe, number)| {
        let (missing, overrides) = (stripe.missing.clone(), stripe.overrides.clone());
        (number, StripeException { missing, since: Hlc::ZERO, overrides })
    });
    let stored_sizes = stripes.clone().map(|stripe| stripe.stored_size);
    let has_shrunk = stored_sizes.clone().map(u64::from).sum::<u64>() < size;
    let count = |count: usize| u8::try_from(count).expect("a geometry has at most 256 shards");
    Segment {
        write_id: ticket.write_id,
        size,
        coding: if has_shrunk { Coding::Compressed { stored_sizes: stored_sizes.collect() } } else { Coding::Plain },
        data: count(ticket.geometry.data_count()),
        parity: count(ticket.geometry.parity_count()),
        shard_size,
        exceptions: exceptions.collect(),
        slots: stripes.map(|stripe| StripeSlot { group: stripe.group, epoch: stripe.epoch }).collect(),
    }
}
