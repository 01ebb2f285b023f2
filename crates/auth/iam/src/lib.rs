//! Authorization: credentials, accounts, policies, access control lists and the policy evaluator.
//!
//! The access key of a request identifies a [`Credential`], whose secret authenticates the caller. A policy document is
//! compiled into a [`Policy`] once, when it is stored or loaded. [`evaluate()`] authorizes each request from the
//! policies of the caller ([`IdentityPolicies`]) and of the resource ([`ResourcePolicies`]), and returns the reason. It
//! reads the values of condition keys from a [`condition::Context`].
//!
//! The APIs call [`authorize`], which returns the [`Permit`] that opens [`Guarded`] state. A [`Trail`] collects the
//! authorized effects for the audit event.
//!
//! Invariants:
//!
//! * An explicit deny takes precedence over any allow.
//! * Evaluation does no I/O, and its time is bounded by the sizes of the policies and the request.
//! * A secret is never formatted, and is zeroized when dropped.
//! * This crate has no HTTP or signature code.

mod account;
pub mod acl;
mod action;
mod administrator;
pub mod condition;
mod credential;
mod error;
mod evaluate;
#[cfg(any(test, feature = "fuzzing"))]
pub mod fuzzing;
mod network;
mod ownership;
mod permit;
mod policy;
mod principal;
pub mod revision;
mod trail;

pub use account::Account;
pub use action::{Action, ActionResource};
pub use administrator::{AdminRule, Administrator, Target};
pub use credential::{AccessKey, Credential, SecretKey};
pub use error::{Error, Result};
pub use evaluate::{
    AccessRequest, Allowed, Decision, Denied, IdentityPolicies, OriginPolicy, PolicySource, ResourcePolicies,
    allows_prefix, evaluate, may_exclude_objects, partial,
};
pub use network::Network;
pub use ownership::{ObjectOwnership, PublicAccessBlock};
pub use permit::{Effect, Grant, Guarded, Permit, Refusal, authorize, authorize_exempt};
pub use policy::{Policy, PolicyError, PolicyLimit, Resource};
pub use principal::{Principal, Session};
pub use trail::{AuditRecord, AuditedEffect, Trail};
