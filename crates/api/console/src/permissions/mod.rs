//! The pages and forms that the user's permissions make visible. The APIs enforce the permissions.
//!
//! For each page, the server evaluates which actions may be allowed on the page's subject. `rules` maps pages and forms
//! to actions. `folders` finds the buckets of a user who cannot list them.

pub(crate) mod folders;
mod rules;

use std::collections::BTreeMap;

use admin_wire::console::possible_actions;
use admin_wire::request;
use futures_util::future::try_join;
use iam::Action;

use crate::failure::Result;
use crate::page_request::PageRequest;
use rules::Needs;

/// The pages whose subject is the bucket in the parameter `bucket`, after the page that lists buckets.
pub(crate) const BUCKET_PAGES: &[&str] = &[
    "buckets",
    "objects",
    "object",
    "search",
    "unfinished",
    "share-folder",
    "tables",
    "table",
    "view",
    "table-maintenance",
    "table-restore",
    "time",
    "changes",
    "run",
    "forks",
    "merge",
    "bucket-replication",
    "events",
    "access",
    "settings",
    "document",
    "lifecycle",
    "cors",
];

impl PageRequest {
    /// Fetches the user's present permissions, unless the request only transfers objects or ends the session.
    pub(crate) async fn load_permissions(&mut self) -> Result<()> {
        let is_transfer = matches!(self.page(), "upload" | "download" | "zip");
        if self.session.is_some() && !is_transfer && self.field("do") != "log-out" {
            let (admin, others) = try_join(
                self.api().admin(request::own_permissions()),
                self.api().admin(possible_actions(&self.subject())),
            )
            .await?;
            self.permissions = admin;
            self.permissions.actions.extend(others);
        }
        Ok(())
    }

    /// Returns the resources of the page. An empty user name stands for the caller.
    fn subject(&self) -> BTreeMap<&str, &str> {
        let subject: &[(&str, &str)] = match self.page() {
            "keys" => return BTreeMap::from([("UserName", "")]),
            "key" if !self.query.has("user") => return BTreeMap::from([("UserName", "")]),
            "key" | "user" | "group" | "role" | "policy" => {
                &[("UserName", "user"), ("GroupName", "group"), ("RoleName", "role"), ("PolicyArn", "arn")]
            }
            "object" => &[("bucket", "bucket"), ("key", "key")],
            page if BUCKET_PAGES.contains(&page) => &[("bucket", "bucket"), ("prefix", "prefix")],
            _ => &[],
        };
        subject.iter().filter_map(|&(name, parameter)| Some((name, self.query.get_non_empty(parameter)?))).collect()
    }

    /// Returns whether `action` may be allowed on the subject of the page. The result is exact for admin actions.
    pub(crate) fn may(&self, action: Action) -> bool {
        self.permissions.actions.iter().any(|name| name == action.name())
    }

    /// Returns whether to show links to `page`. A bucket's page is taken to be about the current bucket.
    pub(crate) fn may_open(&self, page: &str) -> bool {
        self.meets(rules::of_page(page))
    }

    /// Returns whether to show a form of the current page.
    pub(crate) fn may_submit(&self, form: &str) -> bool {
        self.meets(rules::of_form(self, form))
    }

    fn meets(&self, needs: Needs) -> bool {
        match needs {
            Needs::All(actions) => actions.iter().all(|action| self.may(*action)),
            Needs::Any(actions) => actions.iter().any(|action| self.may(*action)),
            Needs::SnapshotsAnd(actions) => {
                self.permissions.actions.iter().any(|name| name == "ListSnapshots") && self.meets(Needs::All(actions))
            }
            Needs::Root => self.permissions.root,
            Needs::RootOr(actions) => self.permissions.root || self.meets(Needs::All(actions)),
        }
    }
}
