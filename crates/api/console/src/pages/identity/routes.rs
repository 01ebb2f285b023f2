//! The routes of the pages for identities.

use super::{grants, groups, key, keys, policies, roles, users};
use crate::login::terminal;
use crate::pages::{connect, pages};

pages! {
    "connect" => connect::show { "create" => connect::create }
    "terminal" => terminal::show { "allow" => terminal::allow }
    "users" => users::list { "create" => users::create }
    "user" => users::show {
        "delete" => users::delete, "switch" => users::switch, "join" => groups::join, "leave" => groups::leave,
        "attach" => grants::attach, "detach" => grants::detach, "delete-inline" => grants::delete_inline,
        "create-key" => keys::create, "switch-key" => keys::switch, "delete-key" => keys::delete,
    }
    "groups" => groups::list { "create" => groups::create }
    "group" => groups::show {
        "delete" => groups::delete, "switch" => groups::switch, "join" => groups::join, "leave" => groups::leave,
        "attach" => grants::attach, "detach" => grants::detach, "delete-inline" => grants::delete_inline,
    }
    "roles" => roles::list { "create" => roles::create }
    "role" => roles::show {
        "explain" => roles::show, "trust" => roles::save_trust, "save" => roles::save, "delete" => roles::delete,
        "attach" => grants::attach, "detach" => grants::detach, "delete-inline" => grants::delete_inline,
    }
    "policies" => policies::list {}
    "policy" => policies::show { "explain" => policies::show, "save" => policies::save, "delete" => policies::delete }
    "key" => key::show { "explain" => key::show, "save" => key::save }
    "keys" => keys::show { "create-key" => keys::create, "switch-key" => keys::switch, "delete-key" => keys::delete }
}
