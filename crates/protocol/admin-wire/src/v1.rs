//! Version 1 of the admin API, which is the only one that release 0.1 serves.
//!
//! A client falls back to it during a rolling upgrade. The responses are those of version 2. All arguments are in the
//! path, and every change is a POST.

use crate::Request;
use crate::accounts::NewAccount;
use crate::buckets::NewQuota;
use crate::disks::NewDisk;

impl Request {
    /// Returns the same request in version 1, or `None` if release 0.1 lacks it.
    pub fn in_version_1(&self) -> Option<Self> {
        let route = self.path.strip_prefix("/admin/v2/")?.split('?').next()?;
        let path = match (self.method, &Vec::from_iter(route.split('/'))[..]) {
            (_, ["cluster"]) => "info".to_owned(),
            (_, ["join-tokens"]) => "token".to_owned(),
            ("POST", ["accounts"]) => {
                let NewAccount { name, email } = serde_json::from_slice(&self.body).ok()?;
                let email = email.map(|email| format!("/{}", hex::encode(email))).unwrap_or_default();
                format!("account/{}/create{email}", crate::request::escape(&name))
            }
            ("POST", ["nodes", node, "disks"]) => {
                let NewDisk { directory, kind: None } = serde_json::from_slice(&self.body).ok()? else { return None };
                format!("node/{node}/add-disk/{}", hex::encode(directory.into_bytes()))
            }
            ("PUT", ["buckets", name, "quota"]) => {
                let NewQuota { bytes, objects } = serde_json::from_slice(&self.body).ok()?;
                let [bytes, objects] =
                    [bytes, objects].map(|limit| limit.map_or("none".to_owned(), |it| it.to_string()));
                format!("bucket/{name}/quota/{bytes}/{objects}")
            }
            ("DELETE", [kinds @ ("accounts" | "disks" | "nodes"), name]) => {
                format!("{}/{name}/remove", kinds.trim_end_matches('s'))
            }
            ("GET" | "POST", [kinds @ ("buckets" | "disks" | "nodes"), name, command]) => {
                format!("{}/{name}/{command}", kinds.trim_end_matches('s'))
            }
            (_, ["accounts" | "buckets" | "held" | "reclaim" | "table"])
            | (_, ["heal" | "rebalance" | "scrub" | "upgrade", ..]) => route.to_owned(),
            _ => return None,
        };
        Some(Self::new(if self.method == "GET" { "GET" } else { "POST" }, &format!("/admin/v1/{path}"), &[]))
    }
}
