//! The pages and buttons that the user's admin permissions make visible. The admin API enforces the permissions.

use iam::Action;

use crate::failure::Result;
use crate::page_request::PageRequest;

impl PageRequest {
    /// Fetches the user's present admin permissions, unless the request only transfers an object or ends the session.
    pub(crate) async fn load_permissions(&mut self) -> Result<()> {
        if self.session.is_some() && !matches!(self.page(), "upload" | "download") && self.field("do") != "log-out" {
            self.permissions = self.api().status("permissions").await?;
        }
        Ok(())
    }

    /// Returns whether the user has the admin permission `action`.
    pub(crate) fn may(&self, action: Action) -> bool {
        self.permissions.actions.iter().any(|name| name == action.name())
    }

    /// Returns whether the user has the admin permissions that `page` needs, if it needs any.
    pub(crate) fn may_open(&self, page: &str) -> bool {
        let sufficient: &[Action] = match page {
            "nodes" | "certificates" => &[Action::AdminServerInfo],
            "classes" => &[Action::AdminServerInfo, Action::AdminListTier, Action::AdminConfigUpdate],
            "class" => return self.may(Action::AdminServerInfo) && self.may(Action::AdminConfigUpdate),
            "work" => &[Action::AdminServerInfo, Action::AdminHeal, Action::AdminRebalance],
            "trace" => &[Action::AdminServerTrace],
            "accounts" => &[Action::AdminConfigUpdate],
            _ => return true,
        };
        sufficient.iter().any(|action| self.may(*action))
    }

    /// Returns whether the user has the admin permissions that a form of the current page needs, if it needs any.
    pub(crate) fn may_submit(&self, form: &str) -> bool {
        let needed: &[Action] = match (self.page(), form) {
            ("nodes", "join") => return self.permissions.root,
            ("nodes", "upgrade") => &[Action::AdminServerUpdate],
            ("disk", "replace") => &[Action::AdminConfigUpdate, Action::AdminDecommission],
            ("class", "tier") => &[Action::AdminConfigUpdate, Action::AdminSetTier],
            ("node", "add") | ("disk", "label") | ("classes" | "class" | "accounts", _) => &[Action::AdminConfigUpdate],
            ("node" | "disk", _) => &[Action::AdminDecommission],
            ("settings", "quota") => &[Action::AdminSetBucketQuota],
            _ => &[],
        };
        needed.iter().all(|action| self.may(*action))
    }
}
