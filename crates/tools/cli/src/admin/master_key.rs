//! `stonecrop admin master-key` and `stonecrop admin rotate-master-key`.

use std::io;
use std::path::Path;
use std::process::ExitCode;

use admin_wire::master_key::{ListedMasterKey, MasterKeyStatus, NewMasterKey, NodeMasterKey};
use admin_wire::request;
use anyhow::{Context, ensure};
use env::UnixMillis;

use super::exposure;
use super::session::Session;
use super::text;
use crate::arguments::{AdminArguments, read_text};
use crate::terminal;

/// Makes the key in `file` the master key. Fails unless every node encrypts with it.
pub(super) async fn rotate(session: &Session, arguments: &AdminArguments, file: &Path) -> anyhow::Result<ExitCode> {
    let Session { env, hooks, .. } = session;
    let warnings = exposure::of_master_key(session).await?;
    // The operator's copy of the key is durable before any data depends on it.
    let is_generated = match env.create_secret_file(file, (hooks.generate_master_key)(env).trim_end()) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => false,
        generated => generated.map(|()| true).with_context(|| format!("cannot write {file:?}"))?,
    };
    let decoded = (hooks.decode_master_key)(read_text(env.files.as_ref(), file)?.as_bytes());
    let (master_key, fingerprint) = decoded.with_context(|| {
        format!(
            "{file:?} holds no master key: name a file that does not exist yet. To replace a key of --key-file, add \
             another with `stonecrop key create`, and restart each node with its name in --sse-s3-key"
        )
    })?;
    if !https::is_confidential(&session.url) {
        eprintln!("stonecrop: the key is sent without TLS: on an untrusted network, rotate again on a node's machine");
    }
    let response = session.request(request::rotate_master_key(&NewMasterKey { master_key })).await;
    let mut response = response
        .with_context(|| format!("cannot rotate to the key {fingerprint} (keep {file:?} and the former key's file)"))?;
    let status: MasterKeyStatus = text::read(&terminal::plain_response(&response))?;
    if arguments.json {
        response["generated"] = is_generated.into();
        response["fingerprint"] = fingerprint.as_str().into();
        response["warnings"] = warnings.clone().into();
        terminal::print_json(&response)?;
    } else {
        terminal::print(&if is_generated {
            format!("The key {fingerprint} was generated in {file:?}.\n")
        } else {
            format!(
                "No key was generated, because {file:?} exists. If a disk has left since the first use of this file, \
                 repeat the command with a new file.\n"
            )
        });
        terminal::print(&describe(&status));
    }
    ensure!(
        status.keys.last().is_some_and(|newest| newest.fingerprint == fingerprint),
        "another rotation has added a newer key: back up the file of that rotation"
    );
    ensure!(
        status.nodes.iter().all(|node| node.active.as_ref() == Some(&fingerprint)),
        "the rotation is unfinished, and continues when all nodes are running: back up {file:?} now, and repeat the \
         command with it to confirm the result"
    );
    ensure!(
        !status.keys.iter().any(|key| key.needs_own_backup),
        "{file:?} does not open a lost key that has returned: repeat the command with a new file"
    );
    if !arguments.json {
        terminal::print(&format!(
            "Back up {file:?}: earlier copies of encryption-key.toml can no longer start this store.\n"
        ));
        exposure::print(&warnings);
    }
    Ok(ExitCode::SUCCESS)
}

/// Formats one line for each key and each node.
pub(super) fn describe(MasterKeyStatus { keys, active, nodes }: &MasterKeyStatus) -> String {
    let describe_key = |(position, key): (usize, &ListedMasterKey)| {
        let ListedMasterKey { fingerprint, added, is_missing, needs_own_backup } = key;
        let state = if *is_missing {
            "missing"
        } else if fingerprint == active {
            "active"
        } else if position + 1 == keys.len() {
            "pending"
        } else {
            "former"
        };
        let added = added.map(|time| format!("added {}", terminal::text::format_time(UnixMillis(time))));
        let note = if *needs_own_backup { "; no later key opens it, so keep its file" } else { "" };
        format!("{fingerprint}  {state:7}  {}{note}\n", added.as_deref().unwrap_or("first key"))
    };
    keys.iter().enumerate().map(describe_key).chain(nodes.iter().map(describe_node)).collect()
}

fn describe_node(NodeMasterKey { node, active, sse_s3_key, error, .. }: &NodeMasterKey) -> String {
    match (active, sse_s3_key) {
        (None, _) => format!("node {node} has not confirmed its key: {}\n", error.as_deref().unwrap_or_default()),
        (Some(active), None) => format!("node {node} encrypts with {active}\n"),
        (Some(active), Some(name)) => format!(
            "node {node} encrypts with {active} only for tiers. Objects use the key {name}: rotate that key in Vault, \
             or restart with another --sse-s3-key\n"
        ),
    }
}
