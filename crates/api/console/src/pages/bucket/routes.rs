//! The routes of the pages for buckets and their snapshots.

use super::{access, changes, document, forks, list, merge, restore, rules, run, settings, share, time};
use crate::pages::folder::emptying;
use crate::pages::{pages, tags};

pages! {
    "buckets" => list::show { "create" => list::create }
    "time" => time::show { "take" => time::take, "schedule" => time::schedule }
    "changes" => changes::show {
        "restore" => restore::run, "fork" => changes::fork, "lock" => changes::lock, "expiry" => changes::expire,
        "delete" => changes::delete,
    }
    "run" => run::show {}
    "access" => access::show {
        "explain" => access::show, "save" => access::save, "block" => access::block, "choose" => settings::choose,
    }
    "settings" => settings::show {
        "choose" => settings::choose, "quota" => settings::limit, "encryption" => settings::encrypt,
        "lock" => settings::lock, "tags" => tags::save_of_bucket, "delete-all" => emptying::run, "delete" => list::delete,
    }
    "document" => document::show { "save" => document::save, "delete" => document::delete }
    "lifecycle" => rules::show {
        "save" => rules::save, "toggle" => rules::toggle, "delete" => rules::delete, "import" => rules::import,
    }
    "cors" => rules::show { "save" => rules::save, "delete" => rules::delete, "import" => rules::import }
    "forks" => forks::show { "create" => forks::create, "delete" => forks::delete }
    "merge" => merge::show { "merge" => merge::run }
    "share-folder" => share::show { "share" => share::start, "add-page" => share::add_page, "stop" => share::stop }
}
