//! The routes that describe nodes and disks. The cluster appears as one pool with one erasure set.

use cluster::{DiskOverview, NodeOverview, Overview};
use iam::{Action, Permit};
use serde_json::{Value, json};

use crate::api::Reply;
use crate::call::{Call, without_empty};
use crate::error::{Error, Result};
use crate::usage;

/// The number by which the protocol identifies an erasure-coded backend.
const ERASURE_BACKEND: u8 = 2;

/// The nodes and disks of the cluster at one time.
struct Survey<'a> {
    call: &'a Call<'a>,
    overview: Overview,
    /// The description of each disk, with the number of its node.
    drives: Vec<(u64, Value)>,
}

/// Describes the cluster. The response names no edition or licence, because clients then expect MinIO's paid features.
pub(crate) async fn describe(call: &Call<'_>) -> Result<Reply> {
    let permit = call.require(Action::AdminServerInfo)?.on_cluster()?;
    let survey = Survey::take(call, &permit).await?;
    let (all, online) = (survey.drives.len(), survey.drives.iter().filter(|(_, drive)| drive["state"] == "ok").count());
    let has_quorum = call.api.cluster.open(&permit).health().can_commit;
    let mut document = json!({
        "mode": if has_quorum { "online" } else { "offline" },
        "region": call.api.region,
        "sqsARN": call.api.targets.iter().map(|target| format!("arn:minio:sqs::{target}")).collect::<Value>(),
        "deploymentID": survey.overview.cluster,
        "backend": {
            "backendType": "Erasure",
            "onlineDisks": online,
            "offlineDisks": all - online,
            "standardSCParity": backend(call, &permit)["StandardSCParity"],
            "totalSets": [1],
            "totalDrivesPerSet": [all],
        },
        "servers": survey.overview.nodes.iter().map(|node| survey.server(node)).collect::<Value>(),
    });
    if has_quorum {
        let buckets = call.api.store.open(&permit).buckets().all_with_usage().await?;
        let total = usage::total(&buckets);
        document["buckets"] = json!({ "count": buckets.len() });
        document["objects"] = json!({ "count": total.objects });
        document["usage"] = json!({ "size": total.bytes });
    }
    Ok(document.into())
}

pub(crate) async fn describe_storage(call: &Call<'_>) -> Result<Reply> {
    let permit = call.require(Action::AdminStorageInfo)?.on_cluster()?;
    let drives: Vec<Value> = Survey::take(call, &permit).await?.drives.into_iter().map(|(_, drive)| drive).collect();
    let mut backend = backend(call, &permit);
    backend["DrivesPerSet"] = json!([drives.len()]);
    Ok(json!({ "Disks": drives, "Backend": backend }).into())
}

/// Describes the erasure code of the storage class `STANDARD`.
pub(crate) fn backend(call: &Call<'_>, permit: &Permit) -> Value {
    let profile = call.api.cluster.open(permit).topology().standard_table().profile();
    json!({
        "Type": ERASURE_BACKEND,
        "StandardSCData": [profile.data()],
        "StandardSCParities": [profile.parity()],
        "StandardSCParity": profile.parity(),
        "TotalSets": [1],
    })
}

impl<'a> Survey<'a> {
    async fn take(call: &'a Call<'a>, permit: &Permit) -> Result<Self> {
        let overview = call.api.cluster.open(permit).overview().await.map_err(Error::unavailable)?;
        let drive = |(index, disk): (usize, &DiskOverview)| {
            let space = disk.space;
            let is_online = space.is_some() && matches!(disk.state, "in" | "draining" | "empty");
            let drive = json!({
                "endpoint": disk.path,
                "path": disk.path,
                "uuid": disk.id,
                "state": if is_online { "ok" } else { "offline" },
                "totalspace": space.map(|space| space.used + space.free),
                "usedspace": space.map(|space| space.used),
                "availspace": space.map(|space| space.free),
                "pool_index": 0,
                "set_index": 0,
                "disk_index": index,
            });
            (disk.node, without_empty(drive))
        };
        // Clients sum the drives to a capacity, so those that hold only metadata are omitted.
        let stores_shards = |id| overview.nodes.iter().any(|node| node.id == id && node.role.stores_shards());
        let drives = overview.disks.iter().filter(|disk| disk.state != "removed" && stores_shards(disk.node));
        let drives = drives.enumerate().map(drive).collect();
        Ok(Self { call, overview, drives })
    }

    fn server(&self, node: &NodeOverview) -> Value {
        let drives = self.drives.iter().filter(|(own, _)| *own == node.id).map(|(_, drive)| drive.clone());
        let mut server = json!({
            "state": state(node),
            "endpoint": self.endpoint(node),
            "drives": drives.collect::<Value>(),
            "poolNumber": 1,
            "poolNumbers": [1],
            "is_leader": self.overview.leader == Some(node.id),
        });
        // Only the responding node knows these facts about itself.
        if node.id == self.overview.answered_by {
            let api = self.call.api;
            server["uptime"] = api.env.clock.monotonic().saturating_sub(api.started).as_secs().into();
            server["version"] = concat!("Stonecrop ", env!("CARGO_PKG_VERSION")).into();
            server["network"] = self.overview.nodes.iter().map(|peer| (self.endpoint(peer), state(peer))).collect();
        }
        server
    }

    /// Returns the node address of `node`. A single node may have none, and is then named as the client addresses it.
    fn endpoint<'b>(&'b self, node: &'b NodeOverview) -> &'b str {
        if self.overview.nodes.len() == 1 { self.call.request.host } else { &node.address }
    }
}

fn state(node: &NodeOverview) -> &'static str {
    if node.state == "down" { "offline" } else { "online" }
}
