//! Repository lints that no compiler checks.

#![expect(clippy::disallowed_methods, reason = "reads the repository itself, not stored data")]

mod links;
mod release;
mod sources;
