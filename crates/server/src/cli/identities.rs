//! Flags of `stonecrop admin user`, `group`, `policy` and `key`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

/// What is done with the identities of the caller's account.
#[derive(Debug, Subcommand)]
pub(crate) enum IdentityCommand {
    /// Make, list and remove users.
    #[command(subcommand)]
    User(UserAction),
    /// Make groups of users, and change who is in them.
    #[command(subcommand)]
    Group(GroupAction),
    /// Make policies, and give them to users and groups.
    #[command(subcommand)]
    Policy(PolicyAction),
    /// Make, switch off and remove access keys of users.
    #[command(subcommand)]
    Key(AccessKeyAction),
}

/// What to do with users.
#[derive(Debug, Subcommand)]
pub(crate) enum UserAction {
    /// Make a user, who may do nothing until a policy allows it.
    Create {
        /// Its name.
        name: String,
    },
    /// All users.
    List,
    /// The groups, policies and keys of a user.
    Show {
        /// Its name.
        name: String,
    },
    /// Remove a user with their keys, inline policies and memberships.
    Remove {
        /// Its name.
        name: String,
    },
}

/// What to do with groups.
#[derive(Debug, Subcommand)]
pub(crate) enum GroupAction {
    /// Make a group.
    Create {
        /// Its name.
        name: String,
    },
    /// All groups.
    List,
    /// The members and policies of a group.
    Show {
        /// Its name.
        name: String,
    },
    /// Put a user into a group.
    AddUser {
        /// The group.
        group: String,
        /// The user.
        user: String,
    },
    /// Take a user out of a group.
    RemoveUser {
        /// The group.
        group: String,
        /// The user.
        user: String,
    },
    /// Remove a group that has no members.
    Remove {
        /// Its name.
        name: String,
    },
}

/// What to do with policies.
#[derive(Debug, Subcommand)]
pub(crate) enum PolicyAction {
    /// Make a policy.
    Create {
        /// Its name.
        name: String,
        /// Its document, in JSON.
        file: PathBuf,
    },
    /// Give a policy another document. The four before it are kept as versions.
    Update {
        /// Its name.
        name: String,
        /// The document, in JSON.
        file: PathBuf,
    },
    /// All policies, built-in ones too.
    List,
    /// Print the document of a policy.
    Show {
        /// Its name.
        name: String,
    },
    /// Give a policy to a user or a group.
    #[command(override_usage = "stonecrop admin policy attach <NAME> <--user <NAME>|--group <NAME>>")]
    Attach {
        /// Its name.
        name: String,
        #[command(flatten)]
        holder: Holder,
    },
    /// Take a policy from a user or a group.
    #[command(override_usage = "stonecrop admin policy detach <NAME> <--user <NAME>|--group <NAME>>")]
    Detach {
        /// Its name.
        name: String,
        #[command(flatten)]
        holder: Holder,
    },
    /// Remove a policy that nobody has.
    Remove {
        /// Its name.
        name: String,
    },
}

/// What to do with access keys.
#[derive(Debug, Subcommand)]
pub(crate) enum AccessKeyAction {
    /// Make a key and print it; its secret is shown only now.
    Create {
        /// The user.
        user: String,
    },
    /// The keys of a user.
    List {
        /// The user.
        user: String,
    },
    /// Refuse requests with a key for now.
    Disable {
        /// The user.
        user: String,
        /// The access key.
        key: String,
    },
    /// Accept them again.
    Enable {
        /// The user.
        user: String,
        /// The access key.
        key: String,
    },
    /// Remove a key for good.
    Remove {
        /// The user.
        user: String,
        /// The access key.
        key: String,
    },
}

/// Who has a policy.
#[derive(Debug, Args)]
#[group(required = true, multiple = false)]
pub(crate) struct Holder {
    /// A user.
    #[arg(long, value_name = "NAME")]
    pub(crate) user: Option<String>,
    /// A group.
    #[arg(long, value_name = "NAME")]
    pub(crate) group: Option<String>,
}
