//! `stonecrop admin`: sends requests to a node's admin address and prints the responses.
//!
//! [`session`] sends the requests, which [`request`] builds, or [`v1`] for a server of release 0.1. [`text`] formats
//! the responses. [`wait`] polls until a command has completed.

mod access_keys;
mod activity;
mod apply;
mod authority;
mod buckets;
mod bundles;
mod class_text;
mod classes;
mod clock;
mod confirmation;
mod connection;
mod drain;
mod exposure;
mod iam;
mod identities;
mod inventory;
mod jobs;
mod limits;
mod lost;
mod master_key;
mod metadata;
mod minio_volume;
mod overview;
mod parity;
mod preview;
mod probe;
mod reclaim;
mod root_secret;
mod routing;
mod session;
mod shadow;
mod speedtest;
mod start_command;
mod syntax;
mod table;
mod targets;
mod text;
mod trace;
mod upgrade;
mod wait;
mod work;

use std::process::ExitCode;
use std::time::Duration;

use admin_wire::cluster::Safety;
use admin_wire::speed::OwnNode;
use anyhow::Context;
use serde_json::Value;

use crate::arguments::{
    AdminArguments, AdminCommand, BucketAction, DiskAction, HealAction, LimitAction, MetadataAction, RebalanceAction,
    ReclaimScope, ScrubAction, Watch,
};
use crate::hooks::ServerHooks;
use crate::{exit, terminal};
use session::Session;

/// ANSI escape sequences that move the cursor to the top left, clear the rest of the line, and clear the rest of the
/// screen.
const HOME: &str = "\x1b[H";
const CLEAR_LINE: &str = "\x1b[K";
const CLEAR_BELOW: &str = "\x1b[J";

/// Runs a subcommand of `stonecrop admin`.
///
/// # Errors
///
/// Fails if credentials are missing, the node is unreachable, or it rejects the request.
pub fn run(hooks: &'static ServerHooks, mut arguments: AdminArguments) -> anyhow::Result<ExitCode> {
    connection::extract_alias(&mut arguments)?;
    probe::default_endpoint(&mut arguments);
    let arguments = &arguments;
    syntax::check(hooks, &arguments.command)?;
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().build().context("cannot start the runtime")?;
    runtime.block_on(async {
        let session = Session::open(hooks, arguments).await?;
        if let Some((request, true)) = preview::request_of(&arguments.command) {
            return preview::show(&session, arguments, request).await.map(|()| ExitCode::SUCCESS);
        }
        confirmation::ask(&session, arguments).await?;
        if let AdminCommand::Trace(wanted) = &arguments.command {
            return trace::run(session, arguments, wanted).await.map(|()| ExitCode::SUCCESS);
        }
        if let AdminCommand::Probe(wanted) = &arguments.command {
            return probe::run(&session, arguments, wanted).await;
        }
        if let AdminCommand::Speedtest(wanted) = &arguments.command {
            return speedtest::run(&session, arguments, wanted).await;
        }
        if let AdminCommand::Identity(command) = &arguments.command {
            return identities::run(&session, arguments, command).await.map(|()| ExitCode::SUCCESS);
        }
        if let AdminCommand::Bucket(BucketAction::Shadow(wanted)) = &arguments.command {
            return shadow::run(&session, arguments, wanted).await;
        }
        if let AdminCommand::RotateRootSecret { file, delete_other_keys, end_sessions } = &arguments.command {
            let others = if *delete_other_keys { root_secret::OtherKeys::Delete } else { root_secret::OtherKeys::Keep };
            return root_secret::rotate(session, arguments, file, others, *end_sessions).await;
        }
        if let AdminCommand::Apply(wanted) = &arguments.command {
            return apply::run(&session, arguments, wanted).await;
        }
        if let AdminCommand::Notify(action) = &arguments.command {
            return targets::run(&session, arguments, action).await;
        }
        if let AdminCommand::RotateMasterKey { file } = &arguments.command {
            return master_key::rotate(&session, arguments, file).await;
        }
        if let AdminCommand::FreeMinioVolume(wanted) = arguments.command {
            return minio_volume::free(&session, arguments, wanted).await;
        }
        if let AdminCommand::RotateCa { keep_cluster_secret, timeout } = arguments.command {
            let wanted = admin_wire::authority::NewCaRotation { keep_cluster_secret };
            return authority::rotate(&session, arguments, wanted, timeout).await;
        }
        if let AdminCommand::Class(action) = &arguments.command {
            return classes::run(&session, arguments, action).await;
        }
        if let AdminCommand::Heal(HealAction::Lost) = &arguments.command {
            return lost::run(&session, arguments).await;
        }
        if let AdminCommand::Metadata(MetadataAction::Confirm) = &arguments.command {
            return metadata::confirm(&session, arguments).await.map(|()| ExitCode::SUCCESS);
        }
        if let AdminCommand::Metadata(MetadataAction::Claim) = &arguments.command {
            metadata::confirm_claim(arguments)?;
        }
        if let AdminCommand::Clock(_) = &arguments.command {
            clock::ask(&session, arguments).await?;
        }
        if let AdminCommand::Bundle = &arguments.command {
            return bundles::convert(&session, arguments).await;
        }
        if let AdminCommand::Reclaim(ReclaimScope { all: true }) = &arguments.command {
            return reclaim::run(&session, arguments).await;
        }
        match watch(&arguments.command).and_then(Watch::period) {
            Some(period) => follow(&session, arguments, period).await,
            None => once(&session, arguments).await,
        }
    })
}

async fn once(session: &Session, arguments: &AdminArguments) -> anyhow::Result<ExitCode> {
    let AdminArguments { command, json, .. } = arguments;
    if let AdminCommand::Disk(DiskAction::Add { yes, .. }) = command {
        parity::confirm_another_disk(session, command, *yes, "Add the disk?").await?;
    }
    if let AdminCommand::Token = command {
        parity::confirm_another_disk(session, command, arguments.yes, "Create a join token for more nodes?").await?;
    }
    let mut response = if drain::is_drain(command) {
        drain::send(session, arguments).await?
    } else {
        session.send_command(command).await?
    };
    if let AdminCommand::SafeToStop { node: None } = command {
        let OwnNode { node, .. } = text::read(&response)?;
        response = session.send_command(&AdminCommand::SafeToStop { node: Some(node) }).await?;
    }
    report(arguments, &response)?;
    if matches!(command, AdminCommand::Token) && !json && terminal::is_watched() {
        inventory::print_join_command(session, &response).await?;
    }
    if matches!(command, AdminCommand::Disk(DiskAction::Add { .. })) && !json {
        classes::print_suggestion(session).await;
    }
    if let Some(goal) = wait::Goal::of(command, &response)? {
        goal.reach(session).await?;
        if !json {
            eprintln!("done");
        }
    }
    let is_no = match command {
        AdminCommand::SafeToStop { .. } => !text::read::<Safety>(&response)?.safe,
        AdminCommand::Reclaim(_) => bundles::has_failed(&text::read(&response)?),
        _ => false,
    };
    Ok(exit::of_check(!is_no))
}

/// Prints the response to the command, as text or JSON.
fn report(arguments: &AdminArguments, response: &Value) -> anyhow::Result<()> {
    if arguments.json {
        return terminal::print_json(&inventory::select(&arguments.command, response));
    }
    terminal::print(&shown(&arguments.command, response)?);
    Ok(())
}

/// Repeats an admin request every `period` for `--watch`. A terminal is redrawn in place, and JSON output has one line
/// per response.
async fn follow(session: &Session, arguments: &AdminArguments, period: Duration) -> anyhow::Result<ExitCode> {
    let AdminArguments { command, json, .. } = arguments;
    if terminal::is_watched() && !json {
        terminal::print(&format!("{HOME}{CLEAR_BELOW}"));
    }
    loop {
        let response = session.send_command(command).await?;
        if *json {
            terminal::print_json_line(&response)?;
        } else {
            let text = shown(command, &response)?;
            terminal::print(&if terminal::is_watched() { in_place(&text) } else { text + "\n" });
        }
        session.env.clock.sleep(period).await;
    }
}

/// Returns `text` with the escape sequences that overwrite the previous screen.
fn in_place(text: &str) -> String {
    format!("{HOME}{}{CLEAR_BELOW}", text.replace('\n', &format!("{CLEAR_LINE}\n")))
}

/// Formats a response as text, with unprintable characters escaped.
fn shown(command: &AdminCommand, response: &Value) -> anyhow::Result<String> {
    text::of(command, &terminal::plain_response(response))
}

/// Returns the `--watch` setting, or `None` if the command does not support it.
fn watch(command: &AdminCommand) -> Option<Watch> {
    match command {
        AdminCommand::Info(watch)
        | AdminCommand::Jobs(watch)
        | AdminCommand::Bucket(BucketAction::List(watch))
        | AdminCommand::Heal(HealAction::Status(watch))
        | AdminCommand::Limit(LimitAction::Status(watch))
        | AdminCommand::Rebalance(RebalanceAction::Status(watch))
        | AdminCommand::Scrub(ScrubAction::Status(watch)) => Some(*watch),
        _ => None,
    }
}
