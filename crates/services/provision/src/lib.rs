//! What there should be from the beginning: buckets and identities that an operator has written down.
//!
//! [`Plan::read`] reads a file by way of a `tree`, whatever its format, and finds all of its faults before anything is
//! done; `short` reads `photos:public,versioned`. [`Plan::carry_out`] has `identity` make the identities, each together
//! with the note that it was made, and `buckets` the rest, by way of `once`.
//!
//! The rule. A plan consists of entries, such as a bucket, one of its settings, a user or a key, each with a value. The
//! store remembers the values that each entry was given ([`identity::Given`]).
//! 1. A value that an entry was given once is never given to it again, whatever became of it.
//! 2. A new value is set if the entry is as its last value left it or, the first time, if there is nothing. Else
//!    somebody has decided otherwise since, and it stays.
//! 3. What belongs to a bucket or user that is gone counts as given.
//! 4. An entry of a bucket is first noted as begun, with what tells whether it changes. Whoever goes on after a crash
//!    sets the value only if nothing has happened to it since.

mod buckets;
mod canned;
mod error;
mod faults;
mod once;
mod plan;
mod settings;
mod short;
mod tree;
mod xml;

pub use error::{Error, Result};
pub use faults::{Fault, Faults};
pub use plan::{Conventions, Format, Plan};
