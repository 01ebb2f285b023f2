//! Golden samples: the exact bytes that each release writes, which every later release must write and read identically.
//!
//! A test collects the samples of one kind in [`Samples`] and calls [`Samples::check`]. They are stored in
//! `samples/level-N/KIND.txt`, where N is the feature level that introduced them. Each line has a name and the bytes,
//! in hexadecimal or as text. [`variants!`] lists the samples of an enum, and fails to compile if a variant has none.
//! `logs` contains command logs and their results. `published.txt` has the hash of each file of a released level.
//!
//! `scripts/golden` writes the files. `docs/formats/compatibility.md` explains what to do when a test fails.
//!
//! [`manual`] compares the generated pages of the manual in the same way.

#![expect(clippy::disallowed_methods, reason = "reads and writes the repository itself, not stored data")]

pub mod manual;
mod published;
mod samples;

use std::path::{Path, PathBuf};

pub use published::check_published;
pub use samples::Samples;

/// Instructions for a developer whose change fails a golden test.
pub const ADVICE: &str = "
Data that exists, and nodes of earlier releases, have it as it was. Keep that as it is, and add:
* a command, an answer, a value of any enum: append a variant, and use it from its level on.
* a field of a command: append a variant that contains the old struct and the field.
* what apply decides: `if draft.view().level() >= N`; the old branch stays.
* a field of a record: take the next free number, and write it from its level on.
* a document with a version byte, a file on a disk: take the next version, write it from its level on, and read all.
* a document in JSON: add a member with a default. Names in use never change.
* a call between nodes: add a method, and go on answering the old one.
The whole table: docs/formats/compatibility.md. Only unreleased samples may be rewritten: `scripts/golden record`.";

/// Returns whether a golden file should be written instead of compared. `scripts/golden record` requests this for all
/// unpublished files.
pub fn is_recorded_now(path: &str) -> bool {
    std::env::var_os("STONECROP_GOLDEN_RECORD").is_some() && !published::is_listed(path)
}

/// Reads a golden file. `path` is relative to the directory of this crate.
///
/// # Panics
///
/// Panics if the file cannot be read.
pub fn read(path: &str) -> Vec<u8> {
    std::fs::read(absolute(path)).unwrap_or_else(|error| panic!("{path}: {error}. {ADVICE}"))
}

/// Writes a golden file that belongs to no release yet.
///
/// # Panics
///
/// Panics if it is published, or cannot be written.
pub fn write(path: &str, content: &[u8]) {
    assert!(!published::is_listed(path), "{path} is published");
    let absolute = absolute(path);
    std::fs::create_dir_all(absolute.parent().expect("it is in a folder")).expect("the repository can be written");
    std::fs::write(absolute, content).expect("the repository can be written");
}

fn absolute(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(path)
}
