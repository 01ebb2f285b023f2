//! Flags of `stonecrop admin user`, `group`, `policy` and `key`.

use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum};

use super::AccessKeyAction;

/// The subcommands that manage the identities of the caller's account.
#[derive(Debug, Subcommand)]
pub(crate) enum IdentityCommand {
    /// Manage the IAM users of the caller's account.
    #[command(subcommand)]
    User(UserAction),
    /// Manage the IAM groups of the caller's account, and their members.
    #[command(subcommand)]
    Group(GroupAction),
    /// Manage the IAM policies of the caller's account, and attach them to users and groups.
    #[command(subcommand)]
    Policy(PolicyAction),
    /// Manage the access keys of users.
    #[command(subcommand)]
    Key(AccessKeyAction),
}

/// The subcommands of `stonecrop admin user`.
#[derive(Debug, Subcommand)]
pub(crate) enum UserAction {
    /// Create a user, without access keys. The user has no permissions until a policy grants them.
    ///
    /// To give an application a key for one bucket, pass --bucket, and then run `stonecrop admin key create NAME`.
    Create {
        /// User name.
        name: String,
        /// Allow the user to list, read, write and delete the objects of this bucket, by an inline policy.
        #[arg(long, value_name = "BUCKET")]
        bucket: Option<String>,
        /// With --bucket, allow only listing and reading.
        #[arg(long, requires = "bucket")]
        read_only: bool,
    },
    /// List the users of the caller's account.
    List,
    /// Show the groups, policies and access keys of a user.
    #[command(alias = "status")]
    Show {
        /// User name.
        name: String,
    },
    /// Disable a user. The user's access keys and sessions are rejected until the user is enabled.
    Disable {
        /// User name.
        name: String,
    },
    /// Enable a disabled user.
    Enable {
        /// User name.
        name: String,
    },
    /// Delete a user permanently, with their access keys, inline policies and group memberships.
    ///
    /// Attached policies are detached and kept.
    #[command(name = "delete", alias = "remove")]
    Remove {
        /// User name.
        name: String,
    },
}

/// The subcommands of `stonecrop admin group`.
#[derive(Debug, Subcommand)]
pub(crate) enum GroupAction {
    /// Create a group of users. The policies of a group apply to all its members.
    Create {
        /// Group name.
        name: String,
    },
    /// List the groups of the caller's account.
    List,
    /// Show the members and policies of a group.
    #[command(alias = "status")]
    Show {
        /// Group name.
        name: String,
    },
    /// Add a user to a group.
    AddUser {
        /// Group name.
        group: String,
        /// User name.
        user: String,
    },
    /// Remove a user from a group.
    RemoveUser {
        /// Group name.
        group: String,
        /// User name.
        user: String,
    },
    /// Disable a group. Its members have no permissions at all until it is enabled.
    Disable {
        /// Group name.
        name: String,
    },
    /// Enable a disabled group.
    Enable {
        /// Group name.
        name: String,
    },
    /// Delete a group that has no members, with its inline policies. Attached policies are detached and kept.
    #[command(name = "delete", alias = "remove")]
    Remove {
        /// Group name.
        name: String,
    },
}

/// The subcommands of `stonecrop admin policy`.
#[derive(Debug, Subcommand)]
pub(crate) enum PolicyAction {
    /// Create an IAM policy from a JSON file. The policy has no effect until it is attached.
    Create {
        /// Policy name.
        name: String,
        /// File that contains the policy document, in JSON.
        file: PathBuf,
        /// Evaluate the policy by these rules.
        #[arg(long, value_name = "NAME", default_value = "aws")]
        dialect: PolicyDialect,
    },
    /// Replace the document of a policy, for all identities to which it is attached.
    ///
    /// The four previous documents are kept as versions, and older versions are deleted.
    Update {
        /// Policy name.
        name: String,
        /// File that contains the new policy document, in JSON.
        file: PathBuf,
        /// Evaluate the policy by these rules. By default, the policy keeps its dialect.
        #[arg(long, value_name = "NAME")]
        dialect: Option<PolicyDialect>,
    },
    /// List the policies of the caller's account, and the built-in policies.
    List,
    /// Print the JSON document of a policy, in the version that is in effect.
    #[command(alias = "status")]
    Show {
        /// Policy name.
        name: String,
    },
    /// Attach a policy to a user or a group.
    #[command(override_usage = "stonecrop admin policy attach <NAME> <--user <NAME>|--group <NAME>>")]
    Attach {
        /// Policy name.
        name: String,
        #[command(flatten)]
        holder: Holder,
    },
    /// Detach a policy from a user or a group.
    #[command(override_usage = "stonecrop admin policy detach <NAME> <--user <NAME>|--group <NAME>>")]
    Detach {
        /// Policy name.
        name: String,
        #[command(flatten)]
        holder: Holder,
    },
    /// Delete a policy with all its versions. The policy must not be attached to any user, group or role.
    #[command(name = "delete", alias = "remove")]
    Remove {
        /// Policy name.
        name: String,
    },
}

/// The rules by which a policy is evaluated.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum PolicyDialect {
    /// The rules of AWS IAM.
    Aws,
    /// The rules of MinIO.
    Minio,
}

/// The user or group to which a policy is attached.
#[derive(Debug, Args)]
#[group(required = true, multiple = false)]
pub(crate) struct Holder {
    /// Attach the policy to this user, or detach it.
    #[arg(long, value_name = "NAME")]
    pub(crate) user: Option<String>,
    /// Attach the policy to this group, or detach it.
    #[arg(long, value_name = "NAME")]
    pub(crate) group: Option<String>,
}
