//! Builds the admin API request for each command.

use std::os::unix::ffi::OsStrExt;

use admin_wire::accounts::NewAccount;
use admin_wire::buckets::NewQuota;
use admin_wire::disks::{Directory, DiskLabel, NewDisk};
use bytes::Bytes;
use http::Method;
use s3_wire::uri::encode;
use serde::Serialize;

use super::limits;
use crate::arguments::{
    AccountAction, AdminCommand, BucketAction, DiskAction, HealAction, MetadataAction, NodeAction, RebalanceAction,
    ReclaimScope, ScrubAction, TableAction, UpgradeAction,
};

/// A request of the admin API.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Request {
    pub(super) method: Method,
    pub(super) path: String,
    pub(super) body: Bytes,
}

impl Request {
    /// Starts a request. Each name in `path` must be escaped with [`encode`], so that it stays one segment.
    pub(super) fn new(method: Method, path: &str) -> Self {
        Self { method, path: format!("/admin/v2/{path}"), body: Bytes::new() }
    }

    pub(super) fn get(path: &str) -> Self {
        Self::new(Method::GET, path)
    }

    pub(super) fn post(path: &str) -> Self {
        Self::new(Method::POST, path)
    }

    /// Appends `query`, which must already be escaped.
    pub(super) fn with_query(self, query: &str) -> Self {
        Self { path: format!("{}?{query}", self.path), ..self }
    }

    pub(super) fn with(self, body: &impl Serialize) -> Self {
        let body = serde_json::to_vec(body).expect("requests are plain values, which always encode");
        Self { body: body.into(), ..self }
    }

    /// Builds the request for `command`.
    pub(super) fn of(command: &AdminCommand) -> Self {
        match command {
            AdminCommand::Info(_) => Self::get("cluster"),
            AdminCommand::Token => Self::post("join-tokens"),
            AdminCommand::MasterKey => Self::get("master-key"),
            AdminCommand::Activity => Self::get("activity"),
            AdminCommand::Jobs(_) => Self::get("jobs"),
            AdminCommand::Certificates => Self::get("certificates"),
            AdminCommand::MetricsToken => Self::post("metrics-tokens"),
            AdminCommand::Account(action) => account(action),
            AdminCommand::Limit(action) => limits::request(action),
            AdminCommand::Class(_) => Self::get("classes"),
            AdminCommand::Disk(action) => disk(action),
            AdminCommand::Node(action) => node(action),
            AdminCommand::Heal(HealAction::Status(_)) => Self::get("heal"),
            AdminCommand::Heal(HealAction::Lost) => Self::get("heal/lost"),
            AdminCommand::Heal(HealAction::Start(_)) => Self::post("heal/start"),
            AdminCommand::Heal(HealAction::Stop) => Self::post("heal/stop"),
            AdminCommand::Rebalance(RebalanceAction::Status(_)) => Self::get("rebalance"),
            AdminCommand::Rebalance(RebalanceAction::Pause) => Self::post("rebalance/pause"),
            AdminCommand::Rebalance(RebalanceAction::Resume(_)) => Self::post("rebalance/resume"),
            AdminCommand::Scrub(ScrubAction::Status(_)) => Self::get("scrub"),
            AdminCommand::Scrub(ScrubAction::Start) => Self::post("scrub/start"),
            AdminCommand::Metadata(MetadataAction::Claim) => Self::post("metadata/claim"),
            AdminCommand::Metadata(_) => Self::get("metadata/doubts"),
            AdminCommand::Held => Self::get("held"),
            AdminCommand::Reclaim(ReclaimScope { all: false }) => Self::post("reclaim"),
            AdminCommand::Reclaim(ReclaimScope { all: true }) => {
                Self::post("reclaim").with_query("all=true&detach=true")
            }
            AdminCommand::Bundle => Self::post("bundle"),
            AdminCommand::Upgrade(UpgradeAction::Status) => Self::get("upgrade"),
            AdminCommand::Upgrade(UpgradeAction::Finish) => Self::post("upgrade/finish"),
            AdminCommand::Trace(_) => Self::get("trace"),
            AdminCommand::Speedtest(_)
            | AdminCommand::Probe(_)
            | AdminCommand::RotateMasterKey { .. }
            | AdminCommand::Apply(_)
            | AdminCommand::FreeMinioVolume(_)
            | AdminCommand::Notify(_)
            | AdminCommand::Identity(_)
            | AdminCommand::RotateCa { .. }
            | AdminCommand::RotateRootSecret { .. } => {
                unreachable!("these commands build their own requests")
            }
            AdminCommand::SafeToStop { node: None } => Self::get("node"),
            AdminCommand::Table(TableAction::Show) => Self::get("table"),
            AdminCommand::Bucket(action) => bucket(action),
            AdminCommand::SafeToStop { node: Some(node) } => Self::get(&format!("nodes/{node}/safe-to-stop")),
        }
    }
}

fn account(action: &AccountAction) -> Request {
    match action {
        AccountAction::List => Request::get("accounts"),
        AccountAction::Create { name, email, .. } => {
            Request::post("accounts").with(&NewAccount { name: name.clone(), email: email.clone() })
        }
        AccountAction::Remove { name } => Request::new(Method::DELETE, &format!("accounts/{}", encode(name))),
    }
}

fn disk(action: &DiskAction) -> Request {
    let order = |disk: &str, order: &str| Request::post(&format!("disks/{}/{order}", encode(disk)));
    match action {
        DiskAction::List => Request::get("cluster"),
        DiskAction::Add { node, path, kind, .. } => {
            let directory = Directory::from_bytes(path.as_os_str().as_bytes().to_vec());
            Request::post(&format!("nodes/{node}/disks")).with(&NewDisk { directory, kind: kind.clone() })
        }
        DiskAction::Label { disk, kind } => {
            Request::new(Method::PUT, &format!("disks/{}/kind", encode(disk))).with(&DiskLabel { kind: kind.clone() })
        }
        DiskAction::Drain { disk, .. } => order(disk, "drain"),
        DiskAction::Undrain { disk, .. } => order(disk, "undrain"),
        DiskAction::Offline { disk } => order(disk, "offline"),
        DiskAction::Online { disk } => order(disk, "online"),
        DiskAction::Remove { disk } => Request::new(Method::DELETE, &format!("disks/{}", encode(disk))),
    }
}

fn node(action: &NodeAction) -> Request {
    match action {
        NodeAction::List => Request::get("cluster"),
        NodeAction::Drain { node, .. } => Request::post(&format!("nodes/{node}/drain")),
        NodeAction::Undrain { node, .. } => Request::post(&format!("nodes/{node}/undrain")),
        NodeAction::Remove { node, .. } => Request::new(Method::DELETE, &format!("nodes/{node}")),
    }
}

/// Builds a bucket request. Both quota limits are set together, and an omitted limit means unlimited.
fn bucket(action: &BucketAction) -> Request {
    let BucketAction::Quota { name, bytes, objects, none } = action else { return Request::get("buckets") };
    let path = format!("buckets/{}/quota", encode(name));
    if bytes.is_none() && objects.is_none() && !none {
        return Request::get(&path);
    }
    Request::new(Method::PUT, &path).with(&NewQuota { bytes: *bytes, objects: *objects })
}
