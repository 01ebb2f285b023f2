//! Checks the values whose syntax the server's crates define, so that a malformed one is a usage error.

use admin_wire::class_change::{ANY_DISK, AUTO_ERASURE};
use anyhow::anyhow;

use crate::arguments::{AdminCommand, ClassAction, ClassSettings, DiskAction};
use crate::exit::UsageError;
use crate::hooks::{ServerHooks, SyntaxCheck};

/// Fails with a [`UsageError`] if an erasure code, a disk kind or a tier URL in `command` is malformed.
pub(super) fn check(hooks: &ServerHooks, command: &AdminCommand) -> anyhow::Result<()> {
    match command {
        AdminCommand::Class(ClassAction::Set { settings: ClassSettings { erasure, disks, tier, .. }, .. }) => {
            let code = erasure.as_ref().filter(|text| !text.eq_ignore_ascii_case(AUTO_ERASURE));
            check_value("invalid --erasure", code, hooks.check_erasure)?;
            check_value("invalid --disks", disks.as_ref().filter(|kind| *kind != ANY_DISK), hooks.check_disk_kind)?;
            check_value("invalid --tier", tier.as_ref(), hooks.check_tier_url)
        }
        AdminCommand::Class(ClassAction::Sweep { tier, .. }) => {
            check_value("invalid --tier", Some(tier), hooks.check_tier_url)
        }
        AdminCommand::Disk(DiskAction::Add { kind, .. }) => {
            check_value("invalid --kind", kind.as_ref(), hooks.check_disk_kind)
        }
        AdminCommand::Disk(DiskAction::Label { kind, .. }) => {
            check_value("invalid argument", Some(kind), hooks.check_disk_kind)
        }
        _ => Ok(()),
    }
}

fn check_value(complaint: &'static str, value: Option<&String>, check: SyntaxCheck) -> anyhow::Result<()> {
    value.map_or(Ok(()), |value| check(value)).map_err(|reason| anyhow!(reason).context(UsageError(complaint)))
}
