//! Stops a pair that has lost its merge base, and continues it with the base that an operator chooses.
//!
//! Without a base, a version that only one side has may be new there, or deleted at the other side. No rule can tell.
//!
//! 1. A pair that has had a base never continues without one, unless the remote bucket no longer exists. Each round
//!    fails with [`Error::BaseLost`], and stores only that error. The pair continues if the right disks return.
//! 2. Repeating the pairing command resets nothing. A [new pair](super::start) of diverged copies stops too.
//! 3. A [`Recovery`] from one side fences both buckets, pins the other side, and copies that pin into a snapshot that
//!    does not expire. It then stores the pin as the base, by compare-and-swap. Until then the pair stays stopped.
//! 4. The next pass thus makes the other side equal to the chosen one. The snapshot has all that it removes, and later
//!    writes are merged as usual.
//! 5. A recovery from both sides starts with an empty base, which deletes nothing.

use replication_wire::SetDigest;
use replication_wire::protocol::{LASTING_UNDO_LEVEL, Receive, SnapshotPin};
use s3_wire::extension::replication::Recovery;

use super::buckets::{Buckets, Found};
use super::{Ended, Pair, Progress, Side, acls, holder};
use crate::error::{Error, Result};
use crate::stored::Stored;

/// Gives a pair a base that no side has, so that only a recovery continues it.
pub(super) fn stop(pair: &mut Pair) {
    pair.progress = based_on(Side::There, SnapshotPin::new(holder(pair.source), 0), 0);
}

/// Gives a stopped pair the base of `recovery`. The caller saves the pair, which completes the recovery.
pub(super) async fn recover(
    buckets: &Buckets<'_>,
    pair: &mut Stored<Pair>,
    found: &Found,
    recovery: Recovery,
) -> Result<()> {
    let Buckets { sites, there, connection, .. } = buckets;
    let replaced = match recovery {
        Recovery::Local => Some(Side::There),
        Recovery::Remote => Some(Side::Here),
        Recovery::Both => None,
    };
    if replaced.is_some() {
        // A leader of release 0.8 would rely on the digest of the base, which is not computed here.
        sites.store.require_level(LASTING_UNDO_LEVEL)?;
    }
    if replaced == Some(Side::There) && !there.has_level(LASTING_UNDO_LEVEL).await? {
        return Err(Error::Invalid(
            "the site cannot keep the replaced versions yet: upgrade it and finish the upgrade",
        ));
    }
    // The compare-and-swap confirms that the pair is stopped. Concurrent rounds have the same error, and save nothing.
    pair.value.error = Some(Error::BaseLost.to_string());
    pair.save(&sites.store).await?;
    let (source, sse_c) = (pair.value.source, sites.sse_c_with(there).await?);
    let follows_acls = acls::are_followed(buckets, sse_c).await?;
    let site_round = buckets.fence(found, source).await?;
    let (pin, taken) = (SnapshotPin::new(holder(source), sites.env.random_u128()), sites.env.clock.now().0);
    buckets.pin(replaced.unwrap_or(Side::Here), pin, connection.site.options.hold_seconds).await?;
    match replaced {
        Some(Side::Here) => sites.store.records().preserve(buckets.here, pin).await?,
        Some(Side::There) => there.order(&Receive::Preserve(pin)).await?,
        None => {}
    }
    // An open pass keeps the next round from comparing the buckets again.
    let union = || Progress { open: Some((pin, taken)), ..Progress::default() };
    pair.value.progress = Progress { site_round, ..replaced.map_or_else(union, |side| based_on(side, pin, taken)) };
    (pair.value.sse_c, pair.value.follows_acls) = (sse_c, follows_acls);
    pair.value.is_made = true;
    pair.value.error = None;
    Ok(())
}

/// Returns the progress whose base is this snapshot of `side`. It has [no digest](Ended::has_digest), because a request
/// cannot wait for the digest of a large bucket.
fn based_on(side: Side, snapshot: SnapshotPin, taken: u64) -> Progress {
    let mut progress = Progress { turn: side.other(), ..Progress::default() };
    progress.last[side] =
        Some(Ended { snapshot, taken, ended: 0, set_digest: SetDigest::default(), failed: Vec::new() });
    progress
}
