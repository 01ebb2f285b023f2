//! The routing table of all pages that require a login, and of their forms.

mod bucket;
mod cluster;
mod connect;
mod identity;
mod object;
mod overview;
mod policy;
mod tags;

use axum::response::Response;
use futures_util::future::BoxFuture;
use http::StatusCode;

use crate::failure::{Failure, Result};
use crate::login::{self, terminal};
use crate::page_request::PageRequest;
use bucket::{access, browse, changes, document, list, selection, settings, time};
use cluster::{accounts, certificates, class, classes, disk, nodes, trace, work};
use identity::{grants, groups, key, keys, policies, users};
pub(crate) use object::upload;
use object::{download, lock, metadata, share, storage, versions};

/// Declares each page with its render function and the handlers of its form actions.
macro_rules! pages {
    ($($page:literal => $show:path { $($action:pat => $act:path),* $(,)? })*) => {
        fn page(request: &PageRequest) -> Option<BoxFuture<'_, Result<Response>>> {
            match request.page() {
                $($page => Some(Box::pin($show(request))),)*
                _ => None,
            }
        }

        fn action(request: &PageRequest) -> Option<BoxFuture<'_, Result<Response>>> {
            match (request.page(), request.field("do")) {
                (_, "log-out") => Some(Box::pin(login::log_out(request))),
                $($(($page, $action) => Some(Box::pin($act(request))),)*)*
                _ => None,
            }
        }
    };
}

pages! {
    "" => overview::show { "create" => list::create, "order" => work::order }
    "connect" => connect::show { "create" => connect::create }
    "terminal" => terminal::show { "allow" => terminal::allow }

    "buckets" => list::show { "create" => list::create }
    "objects" => browse::show {
        "folder" => browse::create_folder, "delete" => selection::delete, "undelete" => selection::undelete,
    }
    "upload" => browse::show { "begin" => upload::begin, "complete" => upload::complete, "abort" => upload::abort }
    "download" => download::send {}
    "object" => object::show {
        "share" => share::create, "tags" => tags::save_of_object, "metadata" => metadata::save,
        "retention" => lock::retain, "hold" => lock::hold, "delete" => versions::delete_object,
        "undelete" => versions::undelete_object, "revert" => versions::revert, "delete-version" => versions::delete,
        "restore" => storage::restore,
    }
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
    "policies" => policies::list {}
    "policy" => policies::show { "explain" => policies::show, "save" => policies::save, "delete" => policies::delete }
    "key" => key::show { "explain" => key::show, "save" => key::save }
    "keys" => keys::show { "create-key" => keys::create, "switch-key" => keys::switch, "delete-key" => keys::delete }

    "nodes" => nodes::list { "join" => nodes::invite, "upgrade" => nodes::finish_upgrade }
    "node" => nodes::show { "add" => disk::add, "drain" | "undrain" => nodes::command, "delete" => nodes::remove }
    "disk" => disk::show {
        "drain" | "undrain" | "offline" | "online" => disk::command, "replace" => disk::replace,
        "label" => disk::label, "delete" => disk::remove,
    }
    "classes" => classes::list { "rate" => classes::limit_rate }
    "class" => class::show { "disks" => class::set_disks, "tier" => class::set_tier, "delete" => class::remove }
    "work" => work::show { "order" => work::order }
    "trace" => trace::show {}
    "certificates" => certificates::show {}
    "accounts" => accounts::list { "create" => accounts::create, "delete" => accounts::delete }
}

/// Handles a GET request for a console page that requires a login.
pub(crate) async fn show(request: &PageRequest) -> Result<Response> {
    request.session()?;
    page(request).ok_or_else(|| missing("page"))?.await
}

/// Handles a POST request whose origin and CSRF token have been checked.
pub(crate) async fn act(request: &PageRequest) -> Result<Response> {
    action(request).ok_or_else(|| missing("form"))?.await
}

fn missing(what: &str) -> Failure {
    Failure::new(StatusCode::NOT_FOUND, format!("There is no such {what}."))
}
