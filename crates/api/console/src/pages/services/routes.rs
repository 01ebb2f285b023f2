//! The routes of the pages for replication, notifications, backups and shadows.

use super::{backups, events, link_forms, links, notifications, promotion, replication, shadow_forms, shadows, site};
use crate::pages::pages;

pages! {
    "replication" => replication::show { "add-site" => site::add, "start" => link_forms::start }
    "site" => site::show { "save" => site::save, "delete" => site::delete }
    "bucket-replication" => links::show {
        "add-site" => site::add, "start" => link_forms::start, "pause" => link_forms::pause,
        "resume" => link_forms::resume, "stop" => link_forms::stop, "promote" => promotion::promote,
    }
    "notifications" => notifications::show { "test" => notifications::test, "discard" => notifications::discard }
    "events" => events::show { "save" => events::save, "delete" => events::delete }
    "backups" => backups::show {}
    "shadows" => shadows::show {
        "start" => shadow_forms::start, "pause" => shadow_forms::pause, "resume" => shadow_forms::resume,
        "rate" => shadow_forms::limit, "abandon" => shadow_forms::abandon,
    }
}
