//! Node authentication: the cluster's certificate authority (CA), node certificates and join tokens.
//!
//! Each cluster has its own [`CertificateAuthority`], whose key is stored in the replicated metadata. Every member can
//! therefore renew its own certificate and admit new nodes. A certificate has the cluster and node IDs in its subject
//! alternative name, which both ends of a connection verify. A [`JoinToken`] contains the CA's fingerprint, so that a
//! joining node authenticates the cluster before it sends the token's secret.
//!
//! [`Authorities`] has the rules for replacing the CA.
//!
//! Machines that share a [`ClusterSecret`] need no token. That secret is used only for admission.
//!
//! Invariants: Clusters share no secret, and there is no default secret. Debug output never contains a secret.

mod announcement;
mod authorities;
mod certificate_authority;
mod identity;
mod node_file;
mod shared_secret;
mod token;

pub(crate) use announcement::Announcement;
pub(crate) use authorities::{AUTHORITY, Authorities, CA_ROTATION, Stage, Step};
pub(crate) use certificate_authority::{CertificateAuthority, LIFETIME, PublicKey};
pub(crate) use identity::{NodeCredentials, NodeKey, Trust, node_of_certificate, server_name};
pub use node_file::is_of_cluster;
pub(crate) use node_file::{NodeFile, read_node_file, write_node_file};
pub use shared_secret::ClusterSecret;
pub(crate) use token::{JoinToken, TokenRecord, fingerprint};
