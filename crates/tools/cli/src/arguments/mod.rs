//! The flags and environment variables of the commands, their examples, and parsers for flag values.

mod access_keys;
mod admin;
mod bench;
mod classes;
mod client;
mod connection;
mod disks;
mod examples;
mod identities;
mod limits;
mod login;
mod mcp;
mod probe;
pub mod ranges;
pub(crate) mod settings;
mod shadow;
mod shell;
mod signing;
mod tables;
mod targets;

pub use admin::{AdminArguments, FreeArguments};
pub use client::ClientCommand;
pub(crate) use env::read_text;
pub use examples::EXAMPLES;
pub use login::LoginArguments;
pub use shell::ServiceArguments;

pub(crate) use access_keys::{AccessKeyAction, KeySettings};
pub(crate) use admin::{
    AccountAction, AdminCommand, ApplyArguments, BucketAction, HealAction, MetadataAction, RebalanceAction,
    ReclaimScope, ScrubAction, SpeedtestArguments, SpeedtestPart, TableAction, TraceArguments, UpgradeAction, Wait,
    Watch,
};
pub(crate) use bench::{BenchArguments, BenchOperation, BenchPayload};
pub(crate) use classes::{ClassAction, ClassChange, ClassSettings, Survive};
pub(crate) use client::Command;
pub(crate) use connection::AdminConnection;
pub(crate) use disks::{DiskAction, NodeAction};
pub(crate) use identities::{GroupAction, Holder, IdentityCommand, PolicyAction, PolicyDialect, UserAction};
pub(crate) use limits::{LimitAction, LimitRates, LimitSubject};
pub(crate) use mcp::McpArguments;
pub(crate) use probe::ProbeArguments;
pub(crate) use shadow::{ShadowAction, ShadowArguments};
pub(crate) use shell::{
    AgeArguments, CatArguments, CustomerKeyArguments, HeadArguments, MakeBucketArguments, PutArguments,
    RemoveBucketArguments, RevisionArguments, ShareArguments, WriteArguments, values,
};
pub(crate) use shell::{
    AliasAction, BackupCommand, Confirmed, CopyArguments, DiffArguments, DigestArguments, FilterArguments,
    FindArguments, FolderArguments, HistoryCommand, In, MirrorArguments, NewReplication, Openness, RemoveArguments,
    ReplicateArguments, ReplicateCommand, Repository, ShellCommand, SiteCommand, SnapshotCommand, SyncArguments, With,
};
pub(crate) use signing::{Signing, variable};
pub(crate) use tables::{MaintainAction, MaintainArguments, TableCommand};
pub(crate) use targets::NotifyAction;

/// The help heading for the endpoint and credential flags.
const CONNECTION: &str = "Connection";
