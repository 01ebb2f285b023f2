//! The web console, with pages rendered on the server.
//!
//! [`Console::respond`] handles a request under `/console`. `guard` checks its origin. `login` and `session` identify
//! the user. `pages` has one function for each page and each form. These functions call the S3, IAM and admin APIs
//! through `api`, which uses `s3-client`, and render HTML with the components in `view`. A form is posted to the URL of
//! its page and names its action. Restores and merges continue in the background, as `runs`.
//!
//! Invariants:
//!
//! * Every API call is signed with the logged-in user's credentials, so this crate grants no permissions itself.
//! * A GET request changes nothing in the store.
//! * User-supplied text is always escaped, and user files are never served as documents of this origin.
//! * This crate does not depend on the server's internals.

mod api;
mod assets;
mod console;
mod failure;
mod guard;
mod login;
mod page_request;
mod pages;
mod permissions;
mod runs;
mod session;
mod view;

pub use console::{Browser, Config, Console};
