//! Checks the dependencies and the features that Cargo resolves.
//!
//! The packages without a library must enable every feature that the whole workspace enables.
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

#[test]
fn the_binary_links_the_packages_on_which_it_is_designed() {
    let named = ["aws-sigv4", "axum", "blake3", "clap", "jumphash", "quick-xml", "reed-solomon-erasure", "tokio"];
    let linked = resolved(["--package=stonecrop", "--no-default-features", "--edges=normal"].map(str::to_owned));
    for name in named {
        assert!(linked.iter().any(|line| line.split(' ').next() == Some(name)), "the binary does not depend on {name}");
    }
}
