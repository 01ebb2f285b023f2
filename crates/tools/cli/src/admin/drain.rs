//! Sends a command that drains disks, and asks before it narrows the erasure code or stops uploads.

use admin_wire::query::DrainConsent;
use serde_json::Value;

use super::classes::needs_confirmation;
use super::routing::request_of;
use super::session::{Rejected, Session};
use crate::arguments::{AdminArguments, AdminCommand, DiskAction, NodeAction};
use crate::dispatch::shell::consent;
use crate::terminal::Consent;

/// Returns whether `command` drains disks.
pub(super) fn is_drain(command: &AdminCommand) -> bool {
    matches!(
        command,
        AdminCommand::Disk(DiskAction::Drain { .. })
            | AdminCommand::Node(NodeAction::Drain { .. } | NodeAction::Remove { .. })
    )
}

/// Sends the command, and repeats it after a confirmation if the server needs one.
pub(super) async fn send(session: &Session, arguments: &AdminArguments) -> anyhow::Result<Value> {
    let send = |is_given| {
        session.request_scan(request_of(&arguments.command).with_query(&DrainConsent { narrow_code: Some(is_given) }))
    };
    // A person is also asked before a return to a recent code.
    let is_asked = Consent::on_terminal(arguments.yes) == Consent::Ask;
    match if is_asked { send(false).await } else { session.send_command(&arguments.command).await } {
        Err(error) if needs_confirmation(&error) => eprintln!("{}", error.downcast::<Rejected>()?.reason),
        response => return response,
    }
    consent(arguments.yes).confirm("Drain anyway?")?;
    send(true).await
}

/// Describes the new erasure code in the response to a drain, if it has one.
pub(super) fn new_code(response: &Value) -> String {
    let code = response["new_code"].as_str();
    code.map(|code| format!("the erasure code is now {code}, and the data is being rewritten\n")).unwrap_or_default()
}
