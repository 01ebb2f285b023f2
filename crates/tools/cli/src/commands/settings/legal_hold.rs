//! `stonecrop legal-hold`.

use serde_json::json;

use super::{report, select};
use crate::arguments::With;
use crate::arguments::settings::{Hold, LegalHoldCommand};
use crate::services::place::Remote;
use crate::settings::lock;
use crate::{Result, Shell};

pub(crate) async fn run(shell: &Shell, command: LegalHoldCommand) -> Result<()> {
    let print = |object: &Remote, hold: Option<Hold>| {
        let is_held = hold == Some(Hold::On);
        let text = if is_held { "legal hold is on" } else { "legal hold is off" };
        report(shell, object, json!({ "legalHold": is_held }), text)
    };
    match command {
        LegalHoldCommand::Status(With { own, .. }) => {
            select(shell, own)?.of_objects()?.for_each(shell, lock::read_hold, print).await
        }
        LegalHoldCommand::Set(With { own, .. }) => {
            let set = async |object: &Remote| lock::write_hold(object, own.state).await.map(|()| Some(own.state));
            select(shell, own.objects)?.of_objects()?.for_each(shell, set, print).await
        }
    }
}
