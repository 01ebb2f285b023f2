//! Tokens of other identity providers (OpenID Connect Core 1.0; RFC 7519): whether the issuer that an account trusts
//! has really signed one.
//!
//! [`Token::parse`] reads a token without believing it; [`Issuers::verify`] asks for the issuer's keys (`key_set` reads
//! them) and checks the signature. What the claims mean is the caller's. [`RelyingParty`] gets a token for a browser.
//!
//! Invariants: a key verifies with its own algorithm alone, whatever the token says; nothing is fetched from addresses
//! that are not of the public internet, unless the operator has allowed it, and no redirection is followed.

mod error;
mod issuers;
mod key_set;
mod relying_party;
mod token;

pub use error::Error;
pub use issuers::Issuers;
pub use relying_party::{Attempt, Registration, RelyingParty};
pub use token::{Claims, Token};
