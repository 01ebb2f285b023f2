//! The commands of `mc admin policy` that change and list attachments.

use std::collections::BTreeSet;

use clap::Args;
use minio_wire::Operation;
use serde_json::{Value, json};

use super::server::Target;
use super::{items, report, text, texts};
use crate::mc::success;
use crate::{Error, Result, Shell};

#[derive(Debug, Args)]
pub(in crate::mc) struct Association {
    #[command(flatten)]
    target: Target,
    /// Specify the policies.
    #[arg(required = true, value_delimiter = ',')]
    policies: Vec<String>,
    /// Change the policies of this user.
    #[arg(long, short, required_unless_present = "group", conflicts_with = "group")]
    user: Option<String>,
    /// Change the policies of this group.
    #[arg(long, short)]
    group: Option<String>,
}

/// The arguments that `mc` took before 2023, which scripts for older images still use.
#[derive(Debug, Args)]
pub(in crate::mc) struct OlderAssociation {
    #[command(flatten)]
    target: Target,
    /// Specify the policies, separated by commas.
    policies: String,
    /// Specify user=NAME or group=NAME.
    holder: String,
}

#[derive(Debug, Args)]
pub(in crate::mc) struct Entities {
    #[command(flatten)]
    target: Target,
    /// List the policies of this user.
    #[arg(long, short)]
    user: Vec<String>,
    /// List the policies of this group.
    #[arg(long, short)]
    group: Vec<String>,
    /// List the users and groups that have this policy.
    #[arg(long, short)]
    policy: Vec<String>,
}

#[derive(Clone, Copy)]
pub(super) enum Change {
    Attach,
    Detach,
}

impl Association {
    pub(super) async fn apply(self, shell: &Shell, change: Change) -> Result<()> {
        let (operation, verb, preposition) = match change {
            Change::Attach => (Operation::AttachPolicy, "Attached", "To"),
            Change::Detach => (Operation::DetachPolicy, "Detached", "From"),
        };
        let (Self { target, policies, user, group }, field) = (&self, format!("policies{verb}"));
        let body = json!({ "policies": policies, "user": user, "group": group }).to_string();
        let changed = match target.send(shell, operation, &[], &body).await {
            Err(error) if error.has_code(&["XMinioAdminPolicyChangeAlreadyApplied"]) => json!(policies),
            response => response?[&field].clone(),
        };
        let (kind, name) = self.holder();
        let lines = format!("{verb} Policies: [{}]\n{preposition} {kind}: {name}", texts(&changed).join(" "));
        report(shell, json!({ field: changed, "user": user, "group": group }), &lines)
    }

    fn holder(&self) -> (&'static str, &str) {
        self.user.as_deref().map_or(("Group", self.group.as_deref().unwrap_or_default()), |user| ("User", user))
    }
}

impl OlderAssociation {
    pub(super) fn parse(self) -> Result<Association> {
        let (user, group) = match self.holder.split_once('=') {
            Some(("user", name)) => (Some(name.to_owned()), None),
            Some(("group", name)) => (None, Some(name.to_owned())),
            _ => return Err(Error::Usage("the last argument must be user=NAME or group=NAME")),
        };
        let policies = self.policies.split(',').map(|name| name.trim().to_owned()).collect();
        Ok(Association { target: self.target, policies, user, group })
    }

    /// Replaces all attachments of the user or group.
    pub(super) async fn replace(self, shell: &Shell) -> Result<()> {
        let parsed = self.parse()?;
        let ((kind, name), policies, is_group) = (parsed.holder(), parsed.policies.join(","), parsed.group.is_some());
        let query = [("userOrGroup", name), ("policyName", &policies), ("isGroup", &is_group.to_string())];
        parsed.target.send(shell, Operation::SetPolicies, &query, "").await?;
        let line = format!("Policy `{policies}` is set on {} `{name}`", kind.to_lowercase());
        success(shell, json!({ "policy": policies, "userOrGroup": name, "isGroup": is_group }), &line)
    }
}

impl Entities {
    pub(super) async fn run(self, shell: &Shell) -> Result<()> {
        let filters = [("user", &self.user), ("group", &self.group), ("policy", &self.policy)];
        let query = filters.into_iter().flat_map(|(kind, names)| names.iter().map(move |name| (kind, name.as_str())));
        let result = self.target.read(shell, Operation::ListPolicyEntities, &Vec::from_iter(query)).await?;
        let mut lines = vec![format!("Query time: {}", text(&result["timestamp"]))];
        for (kind, other) in [("User", "Policy"), ("Group", "Policy"), ("Policy", "Entity")] {
            let mappings = items(&result[format!("{}Mappings", kind.to_lowercase())]);
            lines.extend(mappings.first().map(|_| format!("{kind} -> {other} Mappings:")));
            for mapping in mappings {
                lines.push(format!("  {kind}: {}", text(&mapping[kind.to_lowercase()])));
                lines.extend(sections(mapping));
            }
        }
        report(shell, json!({ "result": result }), &lines.join("\n"))
    }
}

/// Formats the non-empty lists of one user, group or policy.
fn sections(mapping: &Value) -> impl Iterator<Item = String> {
    let groups = items(&mapping["memberOfMappings"]);
    let holders = groups.iter().chain(groups.first().map(|_| mapping));
    let effective: BTreeSet<&str> = holders.flat_map(|holder| texts(&holder["policies"])).collect();
    let lists = [
        ("Policies", texts(&mapping["policies"]).join(", ")),
        ("Group Memberships", Vec::from_iter(groups.iter().map(|group| text(&group["group"]))).join(", ")),
        ("Effective Policies", Vec::from_iter(effective).join(", ")),
        ("User Mappings", texts(&mapping["users"]).join("\n      ")),
        ("Group Mappings", texts(&mapping["groups"]).join("\n      ")),
    ];
    lists.into_iter().filter(|(_, list)| !list.is_empty()).map(|(title, list)| format!("    {title}:\n      {list}"))
}
