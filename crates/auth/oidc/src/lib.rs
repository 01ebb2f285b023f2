//! Verifies that ID tokens were signed by a trusted identity provider (OpenID Connect Core 1.0; RFC 7519).
//!
//! [`Token::parse`] parses a token without verifying it. [`Issuers::verify`] fetches the issuer's keys (`key_set`
//! parses them) and checks the signature. The caller must validate the claims. [`RelyingParty`] obtains a token for a
//! browser login.
//!
//! Invariants:
//!
//! * A key is used only with its own algorithm, or with one of its type if it names none.
//! * Only public internet addresses are contacted, unless the operator has allowed others.
//! * Redirects are not followed.

mod error;
mod issuers;
mod key_set;
mod relying_party;
mod token;

pub use error::Error;
pub use issuers::Issuers;
pub use relying_party::{Attempt, Policies, Registration, RelyingParty, Tokens};
pub use token::{Claims, Token};
