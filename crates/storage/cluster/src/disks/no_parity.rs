//! Asks for confirmation at startup before a store without parity is spread over more disks.

use env::Env;
use placement::Profile;

use super::reconcile::Step;
use crate::config::ClusterConfig;
use crate::error::{Error, Result};

/// The warning that is shown before a disk is added to a store without parity.
pub const NO_PARITY_WARNING: &str = "This store has no parity. Objects are spread over all disks, so the loss of any \
    one disk loses objects. After adding disks, add parity with `stonecrop admin class set STANDARD --erasure K+M`.";

/// Warns if `steps` add a disk to a store whose `profile` has no parity. Also asks for confirmation, unless the profile
/// was given explicitly.
///
/// Replacing a lost disk does not count as adding one. A joining node does not ask: it is already a member, and the
/// operator confirmed when creating the token.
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
