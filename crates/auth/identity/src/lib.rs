//! Identities: accounts, users, groups, roles, policies and access keys, stored as metadata documents.
//!
//! [`Directory::find`] resolves the access key of a request to its owner, its secret and the policies that apply
//! ([`Known`]), from the latest metadata. The result of this `lookup` is cached until one of its documents changes.
//! The directory also issues temporary credentials, which need no stored document (`session`), and tracks the last use
//! of each key.
//!
//! The other operations are grouped into [`Accounts`], [`Users`] (with groups and access keys), [`Roles`], [`Policies`]
//! and [`Providers`]. They read and write `record`s in the shared `documents`. Each operation is one `transaction`,
//! which commits atomically or is retried. `seal` encrypts secrets: "seal" and "open" mean authenticated encryption and
//! decryption. [`minio`] has the operations of MinIO's admin protocol on the same records.
//!
//! Invariants:
//!
//! * The next request on any node rejects a deleted or inactive key, and all credentials derived from it (`parent`).
//! * No secret is stored in plaintext.
//! * Documents are validated before they are written.
//!
//! This crate has no HTTP code and performs no authorization. Its callers must authorize each change.

mod access_key;
mod account;
mod arn;
mod cache;
mod compiled;
pub mod delegation;
mod dialect;
mod directory;
mod documents;
mod error;
mod external;
#[cfg(test)]
mod golden_tests;
mod grants;
mod group;
mod holder;
mod import;
mod import_changes;
mod key_change;
mod known;
mod last_use;
mod lookup;
mod lost_seal;
mod managed;
mod merge;
pub mod minio;
mod minio_session;
mod name;
mod name_grants;
pub mod name_owner;
mod parent;
mod plan_apply;
mod plan_claim;
mod plan_entry;
mod policy;
mod policy_use;
mod provider;
mod provision;
mod provision_grant;
mod provision_state;
mod record;
mod role;
mod root_secret;
mod seal;
mod session;
mod tag_conditions;
mod tags;
mod token_salt;
mod transaction;
mod transfer;
mod user;
mod version;

pub use access_key::{AccessKeyEntry, KeyHolder, NewAccessKey};
pub use account::{AccountEntry, Accounts, NewAccount, Summary};
pub use dialect::{Dialect, PolicyText};
pub use directory::{Directory, Found};
pub use error::{Error, LookUpError, Result};
pub use grants::{Attached, HolderKind};
pub use group::Group;
pub use holder::Status;
pub use import::ForeignIdentity;
pub use import_changes::{Copied, Dependencies};
pub use key_change::KeyChange;
pub use known::{EffectivePolicies, Known};
pub use last_use::LastUse;
pub use lost_seal::ReplacedSeal;
pub use name::Listing;
pub use parent::Parent;
pub use plan_claim::{Claim, PlanEffect, PlanRun};
pub use policy::{ManagedPolicy, Policies, PolicyFilter, PolicyScope, PolicyVersion};
pub use policy_use::{PolicyUse, PolicyUser};
pub use provider::{Provider, Providers};
pub use provision::{NewIdentity, PlannedIdentities};
pub use provision_grant::has_denial;
pub use provision_state::{Applier, Begun, ProvisionState, Verdict};
pub use role::{NewRole, Role, RoleChange, Roles};
pub use root_secret::{Renewal, rotation_proof};
pub use session::{SessionRequest, SessionSubject, TemporaryCredential};
pub use transaction::Page;
pub use transfer::Identities;
pub use user::{User, Users};
