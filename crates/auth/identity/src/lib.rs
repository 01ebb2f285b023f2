//! Who there is: accounts, users, groups, roles, policies and access keys, as documents of the metadata.
//!
//! A request names an access key. [`Directory::find`] returns whom it belongs to with the secret that proves it and the
//! policies that apply ([`Known`]), from the newest metadata; what was found is kept as long as no identity changes
//! (`cache`). It also makes temporary keys that need no document at all (`session`), and knows when a key was last
//! used.
//!
//! Everything else is done by one of its parts: [`Accounts`]; [`Users`] with their groups and access keys; [`Roles`];
//! [`Policies`]; [`Providers`]. They read and write `record`s of the `documents` that all share, each time within one
//! `transaction`, which takes effect as a whole or is asked again. `seal` encrypts secrets.
//!
//! Invariants: a removed or inactive key is refused by the next request on any node; no secret is stored in the clear;
//! what a document says was checked before it was written. This crate knows nothing of HTTP, and does not ask who may
//! change what: its caller has.

mod access_key;
mod account;
mod arn;
mod cache;
mod directory;
mod documents;
mod error;
mod external;
mod given;
#[cfg(test)]
mod golden_tests;
mod grants;
mod group;
mod holder;
mod import;
mod known;
mod last_use;
mod lost_seal;
mod managed;
mod name;
mod policy;
mod policy_use;
mod provider;
mod provision;
mod record;
mod role;
mod root_secret;
mod seal;
mod session;
mod tags;
mod transaction;
mod transfer;
mod user;

pub use access_key::{AccessKeyEntry, KeyHolder, NewAccessKey};
pub use account::{AccountEntry, Accounts, NewAccount, Summary};
pub use directory::{Directory, Found};
pub use error::{Error, LookUpError, Result};
pub use given::{Begun, Given};
pub use grants::{Attached, HolderKind};
pub use group::Group;
pub use import::ForeignIdentity;
pub use known::{EffectivePolicies, Known};
pub use last_use::LastUse;
pub use lost_seal::ReplacedSeal;
pub use name::Listing;
pub use policy::{ManagedPolicy, Policies, PolicyFilter, PolicyScope, PolicyVersion};
pub use policy_use::{PolicyUse, PolicyUser};
pub use provider::{Provider, Providers};
pub use provision::NewIdentity;
pub use role::{NewRole, Role, RoleChange, Roles};
pub use root_secret::rotation_proof;
pub use session::{SessionOrder, SessionSubject, TemporaryCredential};
pub use transaction::Page;
pub use transfer::Identities;
pub use user::{User, Users};
