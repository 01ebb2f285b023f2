//! Builds the admin API request for each command.

use std::os::unix::ffi::OsStrExt;

use admin_wire::accounts::NewAccount;
use admin_wire::buckets::NewQuota;
use admin_wire::disks::{Directory, DiskLabel, NewDisk};
use admin_wire::query::ReclaimScope;
use admin_wire::{Request, request};

use super::limits;
use crate::arguments::{
    AccountAction, AdminCommand, BucketAction, DiskAction, HealAction, MetadataAction, NodeAction, RebalanceAction,
    ScrubAction, TableAction, UpgradeAction,
};

/// Builds the request for `command`.
pub(super) fn request_of(command: &AdminCommand) -> Request {
    match command {
        AdminCommand::Info(_) => request::overview().untyped(),
        AdminCommand::Token => request::create_join_token().untyped(),
        AdminCommand::MasterKey => request::master_key_status().untyped(),
        AdminCommand::Activity => request::activity().untyped(),
        AdminCommand::Jobs(_) => request::list_jobs().untyped(),
        AdminCommand::Certificates => request::certificates().untyped(),
        AdminCommand::MetricsToken => request::create_metrics_token().untyped(),
        AdminCommand::Account(action) => account(action),
        AdminCommand::Limit(action) => limits::request(action),
        AdminCommand::Class(_) => request::list_classes().untyped(),
        AdminCommand::Disk(action) => disk(action),
        AdminCommand::Node(action) => node(action),
        AdminCommand::Heal(HealAction::Status(_)) => request::heal_status().untyped(),
        AdminCommand::Heal(HealAction::Lost) => request::lost_versions(&Default::default()).untyped(),
        AdminCommand::Heal(HealAction::Start(_)) => request::start_heal().untyped(),
        AdminCommand::Heal(HealAction::Stop) => request::stop_heal().untyped(),
        AdminCommand::Rebalance(RebalanceAction::Status(_)) => request::rebalance_status().untyped(),
        AdminCommand::Rebalance(RebalanceAction::Pause) => request::pause_rebalance().untyped(),
        AdminCommand::Rebalance(RebalanceAction::Resume(_)) => request::resume_rebalance().untyped(),
        AdminCommand::Scrub(ScrubAction::Status(_)) => request::scrub_status().untyped(),
        AdminCommand::Scrub(ScrubAction::Start) => request::start_scrub().untyped(),
        AdminCommand::Metadata(MetadataAction::Claim) => request::claim_store().untyped(),
        AdminCommand::Metadata(_) => request::list_doubts().untyped(),
        AdminCommand::Clock(_) => request::confirm_clock(&super::clock::now()).untyped(),
        AdminCommand::Held => request::held().untyped(),
        AdminCommand::Reclaim(scope) => request::reclaim(&ReclaimScope { all: scope.all, detach: scope.all }).untyped(),
        AdminCommand::Bundle => request::convert(&Default::default()).untyped(),
        AdminCommand::Upgrade(UpgradeAction::Status) => request::upgrade().untyped(),
        AdminCommand::Upgrade(UpgradeAction::Finish) => request::finish_upgrade().untyped(),
        AdminCommand::Trace(_) => request::trace(&Default::default()).untyped(),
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
        AdminCommand::SafeToStop { node: None } => request::own_node().untyped(),
        AdminCommand::Table(TableAction::Show) => request::table().untyped(),
        AdminCommand::Bucket(action) => bucket(action),
        AdminCommand::SafeToStop { node: Some(node) } => request::safe_to_stop(node).untyped(),
    }
}

fn account(action: &AccountAction) -> Request {
    match action {
        AccountAction::List => request::list_accounts().untyped(),
        AccountAction::Create { name, email, .. } => {
            request::create_account(&NewAccount { name: name.clone(), email: email.clone() }).untyped()
        }
        AccountAction::CreateKey { name } => request::create_account_key(name).untyped(),
        AccountAction::Remove { name } => request::remove_account(name).untyped(),
    }
}

fn disk(action: &DiskAction) -> Request {
    let change = match action {
        DiskAction::List => return request::overview().untyped(),
        DiskAction::Add { node, path, kind, loss, .. } => {
            let directory = Directory::from_bytes(path.as_os_str().as_bytes().to_vec());
            request::add_disk(node, &loss.consent(), &NewDisk { directory, kind: kind.clone() })
        }
        DiskAction::Label { disk, kind, .. } => request::label_disk(disk, &DiskLabel { kind: kind.clone() }),
        DiskAction::Drain { disk, .. } => request::drain_disk(disk),
        DiskAction::Undrain { disk, .. } => request::undrain_disk(disk),
        DiskAction::Offline { disk } => request::take_disk_offline(disk),
        DiskAction::Online { disk } => request::take_disk_online(disk),
        DiskAction::Remove { disk, loss, .. } => request::remove_disk(disk, &loss.consent()),
    };
    change.untyped()
}

fn node(action: &NodeAction) -> Request {
    match action {
        NodeAction::List => request::overview().untyped(),
        NodeAction::Drain { node, .. } => request::drain_node(node).untyped(),
        NodeAction::Undrain { node, .. } => request::undrain_node(node).untyped(),
        NodeAction::Remove { node, loss, .. } => request::remove_node(node, &loss.consent()).untyped(),
    }
}

/// Builds a bucket request. Both quota limits are set together, and an omitted limit means unlimited.
fn bucket(action: &BucketAction) -> Request {
    let BucketAction::Quota { name, bytes, objects, none } = action else {
        return request::list_buckets(&Default::default()).untyped();
    };
    if bytes.is_none() && objects.is_none() && !none {
        return request::bucket_quota(name).untyped();
    }
    request::set_bucket_quota(name, &NewQuota { bytes: *bytes, objects: *objects }).untyped()
}
