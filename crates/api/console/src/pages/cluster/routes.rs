//! The routes of the pages for the cluster.

use super::{accounts, certificates, class, classes, disk, jobs, limits, nodes, trace, work};
use crate::pages::bucket::list;
use crate::pages::{overview, pages};

pages! {
    "" => overview::show { "create" => list::create, "order" => work::order }
    "nodes" => nodes::list { "join" => nodes::invite, "upgrade" => nodes::finish_upgrade }
    "node" => nodes::show { "add" => disk::add, "drain" | "undrain" => nodes::command, "delete" => nodes::remove }
    "disk" => disk::show {
        "drain" | "undrain" | "offline" | "online" => disk::command, "replace" => disk::replace,
        "label" => disk::label, "delete" => disk::remove,
    }
    "classes" => classes::list { "rate" => classes::limit_rate }
    "class" => class::show { "disks" => class::set_disks, "tier" => class::set_tier, "delete" => class::remove }
    "work" => work::show { "order" => work::order }
    "jobs" => jobs::show {}
    "trace" => trace::show {}
    "limits" => limits::list { "add" => limits::save }
    "limit" => limits::show { "save" => limits::save, "delete" => limits::delete }
    "certificates" => certificates::show {}
    "accounts" => accounts::list { "create" => accounts::create, "delete" => accounts::delete }
}
