//! The console: the store in a browser, as pages that the server renders.
//!
//! [`Console::answer`] takes a request below `/console`. `guard` checks where it comes from, `login` and `session` find
//! out whose it is, and `pages` has one function a page and one a form. These ask the S3, IAM and admin APIs through
//! `api`, and write HTML with the parts in `view`. A form is posted to the address of its page, and names what it does.
//!
//! Invariants: every call is signed with the credentials of whoever is logged in, so this crate permits nothing itself;
//! a GET changes nothing in the store; no text of users is written unescaped, and none of their files is a document of
//! this origin. This crate knows nothing of the server's insides.

mod api;
mod assets;
mod console;
mod failure;
mod guard;
mod login;
mod pages;
mod session;
mod view;
mod visit;

pub use console::{Browser, Config, Console};
pub use login::terminal::{Grant, TerminalLogin};
