//! `mc admin info`.

use clap::Args;
use minio_wire::Operation;
use s3_client::count;
use serde_json::{Value, json};

use super::server::Target;
use super::{entries, items, report, text};
use crate::mc::text::size;
use crate::terminal::quantity::span;
use crate::{Result, Shell};

#[derive(Debug, Args)]
pub(in crate::mc) struct Status {
    #[command(flatten)]
    target: Target,
    /// List only the nodes that are offline.
    #[arg(long)]
    offline: bool,
}

impl Status {
    pub(super) async fn run(self, shell: &Shell) -> Result<()> {
        let cluster = self.target.read(shell, Operation::ServerInfo, &[]).await?;
        let shown = items(&cluster["servers"]).iter().filter(|server| !self.offline || server["state"] != "online");
        let mut lines: Vec<String> = shown.map(node).collect();
        let number = |part: &str, field: &str| cluster[part][field].as_u64().unwrap_or(0);
        if 0 < number("buckets", "count") {
            let (buckets, objects) =
                (count(number("buckets", "count"), "Bucket"), count(number("objects", "count"), "Object"));
            lines.push(format!("{} Used, {buckets}, {objects}", size(number("usage", "size"))));
        }
        let [online, offline] = ["onlineDisks", "offlineDisks"].map(|field| count(number("backend", field), "drive"));
        lines.push(format!("{online} online, {offline} offline, EC:{}", number("backend", "standardSCParity")));
        report(shell, json!({ "info": cluster }), &lines.join("\n"))
    }
}

fn node(server: &Value) -> String {
    let share = |states: Vec<&Value>| {
        let working = states.iter().filter(|state| matches!(text(state), "ok" | "online")).count();
        (!states.is_empty()).then(|| format!("{working}/{} OK", states.len()))
    };
    let facts = [
        ("Uptime", Some(server["uptime"].as_u64().map_or_else(|| text(&server["state"]).to_owned(), span))),
        ("Version", server["version"].as_str().map(str::to_owned)),
        ("Network", share(entries(&server["network"]).map(|(_, state)| state).collect())),
        ("Drives", share(items(&server["drives"]).iter().map(|drive| &drive["state"]).collect())),
    ];
    let lines = facts.into_iter().filter_map(|(label, value)| Some(format!("   {label}: {}\n", value?)));
    format!("●  {}\n{}", text(&server["endpoint"]), lines.collect::<String>())
}
