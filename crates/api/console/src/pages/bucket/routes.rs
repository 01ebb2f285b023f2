//! The routes of the pages for buckets and their snapshots.

use super::{access, changes, document, list, settings, time};
use crate::pages::{pages, tags};

pages! {
    "buckets" => list::show { "create" => list::create }
    "time" => time::show { "take" => time::take, "schedule" => time::schedule }
    "changes" => changes::show {
        "restore" => changes::restore, "fork" => changes::fork, "lock" => changes::lock, "expiry" => changes::expire,
        "delete" => changes::delete,
    }
    "access" => access::show {
        "explain" => access::show, "save" => access::save, "block" => access::block, "choose" => settings::choose,
    }
    "settings" => settings::show {
        "choose" => settings::choose, "quota" => settings::limit, "encryption" => settings::encrypt,
        "lock" => settings::lock, "tags" => tags::save_of_bucket, "delete" => list::delete,
    }
    "document" => document::show {
        "save" => document::save, "delete" => document::delete, "rule" => document::add_rule
    }
}
