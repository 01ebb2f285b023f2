//! Checks that the packages without a library enable every Cargo feature that the whole workspace enables.
//!
//! Cargo resolves features for the selected packages only. `cargo test -p meta --lib` therefore compiles its own
//! copy of most dependencies. `scripts/test quick` also selects the packages without a library: `--lib` compiles
//! nothing for them, but their features apply, so the dependencies that `scripts/test` has compiled are reused.

use std::collections::BTreeSet;
use std::process::Command;

const WITHOUT_LIBRARY: [&str; 6] = ["benches", "features", "models", "sdk-tests", "stonecrop", "tidy"];

/// Lists each package that `selection` needs, with its features.
fn resolved(selection: impl IntoIterator<Item = String>) -> BTreeSet<String> {
    let arguments = ["tree", "--locked", "--prefix=none", "--format={p} {f}"];
    let output = Command::new(env!("CARGO")).args(arguments).args(selection).output().expect("cargo runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).lines().map(|line| line.trim_end_matches(" (*)").to_owned()).collect()
}

#[test]
fn the_packages_without_a_library_enable_all_features_of_the_workspace() {
    let workspace = resolved(["--workspace".to_owned()]);
    let selected = resolved(WITHOUT_LIBRARY.map(|name| format!("--package={name}")));
    let missing: Vec<_> = workspace.difference(&selected).collect();
    assert!(missing.is_empty(), "enable these features in tests/features/Cargo.toml: {missing:#?}");
}
