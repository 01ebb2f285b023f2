//! Confirmation before a start spreads a store without parity over more disks.

use env::Env;
use placement::Profile;

use super::reconcile::Step;
use crate::config::ClusterConfig;
use crate::error::{Error, Result};

/// What an operator is told before a store without parity takes another disk.
pub const NO_PARITY_WARNING: &str = "This store has no parity, and another disk does not add any. Objects are spread \
                                     over all disks, so the loss of any one disk loses objects.";

/// Warns if `steps` add a disk to a store of `profile` without parity, and asks unless the start names that profile.
///
/// A replacement of a lost disk adds none. A node that joins is not asked: it is a member already, and the operator
/// has confirmed when the token was made.
///
/// # Errors
///
/// [`Error::DisksDeclined`].
pub(crate) async fn confirm_new_disks(
    env: &Env,
    config: &ClusterConfig,
    profile: Profile,
    steps: &[Step],
) -> Result<()> {
    if 0 < profile.parity() || !steps.iter().any(|step| matches!(step, Step::Admit { replaces: None, .. })) {
        return Ok(());
    }
    tracing::warn!("{NO_PARITY_WARNING}");
    let has_disks = steps.iter().any(|step| matches!(step, Step::Keep { .. }));
    match config.confirm_disks_without_parity {
        Some(confirm) if has_disks && config.profile.is_none() && !env.blocking(confirm).await => {
            Err(Error::DisksDeclined { profile })
        }
        _ => Ok(()),
    }
}
