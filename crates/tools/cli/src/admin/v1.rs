//! Builds requests for a server of release 0.1, which supports only version 1 of the admin API.
//!
//! Such nodes exist during a rolling upgrade. Their responses use the types of [`admin_wire`]. All arguments of a
//! command are in the path.

use std::os::unix::ffi::OsStrExt;

use bytes::Bytes;
use http::Method;
use s3_wire::uri::encode;

use super::request::Request;
use crate::arguments::{
    AccountAction, AdminCommand, BucketAction, DiskAction, HealAction, NodeAction, RebalanceAction, ScrubAction,
    TableAction, UpgradeAction,
};

/// Builds the request for `command` in version 1 of the admin API, which release 0.1 serves.
pub(super) fn of(command: &AdminCommand) -> Request {
    let (method, path) = match command {
        AdminCommand::Info(_) | AdminCommand::Disk(DiskAction::List) | AdminCommand::Node(NodeAction::List) => {
            (Method::GET, "info".to_owned())
        }
        AdminCommand::Token => (Method::POST, "token".to_owned()),
        // Release 0.1 lacks the routes of the following commands, and responds to them with an error.
        AdminCommand::Class(_) => (Method::GET, "classes".to_owned()),
        AdminCommand::Limit(_) | AdminCommand::Metadata(_) => return Request::of(command),
        AdminCommand::MasterKey => (Method::GET, "master-key".to_owned()),
        AdminCommand::Activity => (Method::GET, "activity".to_owned()),
        AdminCommand::Jobs(_) => (Method::GET, "jobs".to_owned()),
        AdminCommand::Certificates => (Method::GET, "certificates".to_owned()),
        AdminCommand::MetricsToken => (Method::POST, "metrics-token".to_owned()),
        AdminCommand::Trace(_) => (Method::GET, "trace".to_owned()),
        AdminCommand::SafeToStop { node: None } => (Method::GET, "node".to_owned()),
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
        AdminCommand::Account(action) => account(action),
        AdminCommand::Disk(action) => (Method::POST, disk(action)),
        AdminCommand::Node(action) => (Method::POST, node(action)),
        AdminCommand::Heal(action) => heal(action),
        AdminCommand::Rebalance(action) => rebalance(action),
        AdminCommand::Scrub(ScrubAction::Status(_)) => (Method::GET, "scrub".to_owned()),
        AdminCommand::Scrub(ScrubAction::Start) => (Method::POST, "scrub/start".to_owned()),
        AdminCommand::Held => (Method::GET, "held".to_owned()),
        AdminCommand::Reclaim(_) => (Method::POST, "reclaim".to_owned()),
        AdminCommand::Bundle => (Method::POST, "bundle".to_owned()),
        AdminCommand::Upgrade(UpgradeAction::Status) => (Method::GET, "upgrade".to_owned()),
        AdminCommand::Upgrade(UpgradeAction::Finish) => (Method::POST, "upgrade/finish".to_owned()),
        AdminCommand::Table(TableAction::Show) => (Method::GET, "table".to_owned()),
        AdminCommand::Bucket(action) => bucket(action),
        AdminCommand::SafeToStop { node: Some(node) } => (Method::GET, format!("node/{node}/safe-to-stop")),
    };
    Request { method, path: format!("/admin/v1/{path}"), body: Bytes::new() }
}

fn account(action: &AccountAction) -> (Method, String) {
    match action {
        AccountAction::List => (Method::GET, "accounts".to_owned()),
        AccountAction::Create { name, email: None, .. } => (Method::POST, format!("account/{}/create", encode(name))),
        AccountAction::Create { name, email: Some(email), .. } => {
            (Method::POST, format!("account/{}/create/{}", encode(name), hex::encode(email)))
        }
        AccountAction::Remove { name } => (Method::POST, format!("account/{}/remove", encode(name))),
    }
}

fn disk(action: &DiskAction) -> String {
    match action {
        // Release 0.1 has no disk kinds, and responds to these two paths with an error.
        DiskAction::Add { node, kind: Some(_), .. } => format!("node/{node}/add-labelled-disk"),
        DiskAction::Label { disk, .. } => format!("disk/{}/label", encode(disk)),
        DiskAction::Add { node, path, kind: None, .. } => {
            format!("node/{node}/add-disk/{}", hex::encode(path.as_os_str().as_bytes()))
        }
        DiskAction::List => unreachable!("the caller handles the list"),
        DiskAction::Drain { disk, .. } => format!("disk/{}/drain", encode(disk)),
        DiskAction::Undrain { disk, .. } => format!("disk/{}/undrain", encode(disk)),
        DiskAction::Offline { disk } => format!("disk/{}/offline", encode(disk)),
        DiskAction::Online { disk } => format!("disk/{}/online", encode(disk)),
        DiskAction::Remove { disk } => format!("disk/{}/remove", encode(disk)),
    }
}

/// Builds a bucket request. Both quota limits are set together, and an omitted limit means unlimited.
fn bucket(action: &BucketAction) -> (Method, String) {
    let BucketAction::Quota { name, bytes, objects, none } = action else {
        return (Method::GET, "buckets".to_owned());
    };
    if bytes.is_none() && objects.is_none() && !none {
        return (Method::GET, format!("bucket/{}/quota", encode(name)));
    }
    let limit = |limit: &Option<u64>| limit.map_or_else(|| "none".to_owned(), |limit| limit.to_string());
    (Method::POST, format!("bucket/{}/quota/{}/{}", encode(name), limit(bytes), limit(objects)))
}

fn heal(action: &HealAction) -> (Method, String) {
    match action {
        HealAction::Status(_) => (Method::GET, "heal".to_owned()),
        HealAction::Lost => (Method::GET, "heal/lost".to_owned()),
        HealAction::Start(_) => (Method::POST, "heal/start".to_owned()),
        HealAction::Stop => (Method::POST, "heal/stop".to_owned()),
    }
}

fn rebalance(action: &RebalanceAction) -> (Method, String) {
    match action {
        RebalanceAction::Status(_) => (Method::GET, "rebalance".to_owned()),
        RebalanceAction::Pause => (Method::POST, "rebalance/pause".to_owned()),
        RebalanceAction::Resume(_) => (Method::POST, "rebalance/resume".to_owned()),
    }
}

fn node(action: &NodeAction) -> String {
    match action {
        NodeAction::List => unreachable!("the caller handles the list"),
        NodeAction::Drain { node, .. } => format!("node/{node}/drain"),
        NodeAction::Undrain { node, .. } => format!("node/{node}/undrain"),
        NodeAction::Remove { node, .. } => format!("node/{node}/remove"),
    }
}
