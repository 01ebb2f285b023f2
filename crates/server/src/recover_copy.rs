//! `stonecrop recover --from-copy`: makes a metadata node from the copy of a storage node.

use std::path::Path;

use anyhow::Context;
use cli::terminal;
use cluster::MetadataCopy;
use env::Env;
use serde_json::json;

use crate::arguments::RecoverArguments;
use crate::config::ranges;

/// Describes the copy in `path`, and restores it to the directories of `arguments`, if there are any.
pub(crate) async fn run(env: &Env, path: &Path, arguments: &RecoverArguments) -> anyhow::Result<()> {
    let disks = ranges::expand(arguments.disks.clone(), env.files.as_ref())?;
    let (copy, is_restored) = (MetadataCopy::open(env, path.to_owned()).await?, !disks.is_empty());
    if !arguments.json {
        terminal::print(&description(&copy));
    }
    let restored = if is_restored { copy.restore(env, disks).await } else { Ok(()) };
    let printed = match restored {
        Err(error @ (cluster::Error::NotEmpty { .. } | cluster::Error::MetadataNodeLeft { .. })) => Err(error.into()),
        Err(error) => Err(error).context("the recovery has failed: empty the new directories before the next attempt"),
        Ok(()) if arguments.json => terminal::print_json(&json!({
            "cluster": format!("{:032x}", copy.cluster_id),
            "generation": copy.position.0,
            "index": copy.position.1,
            "changed_at": copy.changed_at.map(|time| time.0),
            "objects": copy.object_count,
            "node": copy.node.0,
            "took_over": is_restored,
        })),
        Ok(()) => {
            terminal::print(&if is_restored { next_steps(&copy) } else { ADVICE.to_owned() });
            Ok(())
        }
    };
    copy.close().await;
    printed
}

const ADVICE: &str = "If all metadata nodes are permanently lost, choose the newest copy of all storage nodes.\n\
    Repeat the command with the empty storage directories of a new metadata node.\n";

fn description(copy: &MetadataCopy) -> String {
    let MetadataCopy { cluster_id, position: (generation, index), object_count, changed_at, .. } = copy;
    let time = changed_at.map_or_else(|| "unknown".to_owned(), terminal::format_time);
    format!(
        "copy of the metadata of cluster {cluster_id:032x}\n\
         generation {generation}, index {index}; last change: {time}; objects: {object_count}\n"
    )
}

fn next_steps(MetadataCopy { node, role, address, others, .. }: &MetadataCopy) -> String {
    let deletion = |other| format!("  stonecrop admin node delete {other}\n");
    format!(
        "The copy is verified. The directories now belong to node {}, which was at {address}, and is the only voter.\n\
         Copy your saved encryption-key.toml into one of them. Start the node with --role {role}, the root credentials \
         and the settings of a metadata node.\n\
         Let new machines join in place of the other lost ones. Then remove what is lost, and keep it off:\n\
         {}  stonecrop admin disk delete ID   (for each absent disk of this node)\n\
         Check the objects, and then run `stonecrop admin metadata confirm`.\n",
        node.0,
        String::from_iter(others.iter().map(|other| deletion(other.0))),
    )
}
