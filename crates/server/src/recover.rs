//! `stonecrop recover`: restarts a cluster from one node after the permanent loss of quorum.

use std::fmt::Write;
use std::process::ExitCode;

use anyhow::Context;
use cli::terminal;
use cluster::{ClusterConfig, LogState, Proof, StoppedNode};
use serde_json::{Value, json};

use crate::arguments::RecoverArguments;
use crate::config::ranges;
use crate::config::state::store_record;
use crate::minio_volume::disks::locate;

/// Prints the Raft state of the stopped node. With `--take-over`, also makes it the only voter.
pub(crate) fn run(arguments: &RecoverArguments) -> anyhow::Result<ExitCode> {
    crate::logging::start(None, "error")?;
    let runtime =
        tokio::runtime::Builder::new_multi_thread().enable_all().build().context("cannot start the runtime")?;
    let env = env::Env::real().with_disk_deadlines();
    if let Some(copy) = &arguments.from_copy {
        let recovered = runtime.block_on(crate::recover_copy::run(&env, copy, arguments));
        runtime.shutdown_background();
        return recovered.map(|()| ExitCode::SUCCESS);
    }
    let recovered = runtime.block_on(recover(&env, arguments));
    // Dropping the runtime would wait for a thread that opens a hung disk.
    runtime.shutdown_background();
    let (log_state, proof) = recovered?;
    if arguments.json {
        let mut json = json_of(&log_state, arguments.take_over);
        json["is_metadata_current"] = proof.is_current().into();
        terminal::print_json(&json)?;
    } else {
        terminal::print(&crate::fsck::proof_text(&proof));
        terminal::print(&text_of(&log_state, arguments.take_over)?);
    }
    Ok(ExitCode::SUCCESS)
}

/// Makes the node the only voter with `--take-over`, and returns its Raft log state from before that.
async fn recover(env: &env::Env, arguments: &RecoverArguments) -> anyhow::Result<(LogState, Proof)> {
    let named = ranges::expand(arguments.disks.clone(), env.files.as_ref())?;
    let located = locate(env.files.as_ref(), &named);
    let record = store_record(env.files.as_ref(), &named, &located.drives);
    let mut config = ClusterConfig { record, ..ClusterConfig::new(located.disks) };
    config.follow_record(env).await;
    let disks = config.disks;
    let node = StoppedNode::open(env, disks.clone()).await?;
    let (log_state, proof) = (node.log_state(), node.proof().clone());
    node.close().await;
    let log_state = log_state?;
    let proof = if log_state.voters.iter().any(|voter| *voter != log_state.node.0) { proof.of_voter() } else { proof };
    if arguments.take_over {
        let uncommitted = log_state.newest.1.saturating_sub(log_state.committed);
        if 0 < uncommitted {
            eprintln!(
                "warning: a take-over commits up to {uncommitted} log entries that may be uncommitted. If the cluster \
                 ran on without this node, the objects that they upload or rewrite can be lost. Afterwards, `stonecrop \
                 admin heal lost` lists them."
            );
        }
        if !arguments.yes {
            let (id, (term, index)) = (log_state.node.0, log_state.newest);
            terminal::confirm_on_terminal(&format!(
                "Make node {id} the only voter, and lose all writes after Raft term {term}, index {index}?"
            ))?;
        }
        StoppedNode::take_over(env, disks, arguments.accept_metadata.clone()).await?;
    }
    Ok((log_state, proof))
}

fn json_of(log_state: &LogState, took_over: bool) -> Value {
    let LogState { node, cluster_id, newest: (term, index), committed, voters, members } = log_state;
    let member =
        |(id, address): (&u64, &String)| json!({ "node": id, "address": address, "votes": voters.contains(id) });
    json!({
        "node": node.0,
        "cluster": format!("{cluster_id:032x}"),
        "newest": { "term": term, "index": index },
        "decided": committed,
        "members": members.iter().map(member).collect::<Vec<_>>(),
        "took_over": took_over,
    })
}

fn text_of(log_state: &LogState, took_over: bool) -> Result<String, std::fmt::Error> {
    let LogState { node, cluster_id, newest: (term, index), committed, voters, members } = log_state;
    let mut text = String::new();
    writeln!(text, "node {} of cluster {cluster_id:032x}", node.0)?;
    writeln!(text, "last Raft log entry: term {term}, index {index}; last known committed index: {committed}")?;
    for (id, address) in members {
        let votes = if voters.contains(id) { "voter" } else { "non-voter" };
        let itself = if *id == node.0 { ", this node" } else { "" };
        writeln!(text, "  node {id}, {address}: {votes}{itself}")?;
    }
    if took_over {
        writeln!(
            text,
            "Node {} is the only voter from its next start. Start it first, and then the other remaining nodes.\n\
             Remove the lost nodes with `stonecrop admin node delete`, and never start them again.",
            node.0
        )?;
    } else {
        writeln!(
            text,
            "If a majority of the voters is permanently lost, stop the remaining nodes and run `recover` on each.\n\
             Use --take-over on the node with the highest term. Among equal terms, choose the highest index.\n\
             Log entries that the chosen node lacks are lost."
        )?;
    }
    Ok(text)
}
