//! The list of published golden files, which must never change or be removed.

use std::collections::BTreeSet;

use sha2::{Digest, Sha256};

use crate::{ADVICE, read};

const LIST: &str = "published.txt";

/// Returns the hashes and paths in the list, which has the `sha256sum` format.
fn listed() -> Vec<(String, String)> {
    let list = String::from_utf8(read(LIST)).expect("the list is text");
    let entry = |line: &str| line.split_once("  ").map(|(hash, path)| (hash.to_owned(), path.to_owned()));
    list.lines().map(|line| entry(line).expect("a hash and a path")).collect()
}

/// Whether a file belongs to a released level.
pub(crate) fn is_listed(path: &str) -> bool {
    listed().iter().any(|(_, listed)| listed == path)
}

/// Checks that every published file is unchanged.
///
/// # Panics
///
/// Panics if a file has changed or is missing.
pub fn check_published() {
    let listed = listed();
    for (hash, path) in &listed {
        let same = hex::encode(Sha256::digest(read(path))) == *hash;
        assert!(same, "{path} is published, and was changed. {ADVICE}");
    }
    let paths: BTreeSet<_> = listed.iter().map(|(_, path)| path).collect();
    assert_eq!(paths.len(), listed.len(), "{LIST} names a file twice");
}
