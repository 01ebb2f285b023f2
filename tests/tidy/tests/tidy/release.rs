//! Compares the places that state a version: the workspace, the chart, the changelog and the table of feature levels.

use std::fs;
use std::path::Path;

const LEVELS: &str = "crates/storage/meta/src/level.rs";
/// The changelog heading and the table cell for changes that belong to no release yet.
const UNRELEASED: &str = "unreleased";

/// Major, minor and patch number.
type Version = [u32; 3];

fn read(name: &str) -> String {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(name);
    fs::read_to_string(path).unwrap_or_else(|error| panic!("cannot read {name}: {error}"))
}

/// Parses `0.6.1`, or `0.6` as `0.6.0`.
fn version(text: &str) -> Version {
    match text.split('.').map(str::parse).collect::<Result<Vec<u32>, _>>().as_deref() {
        Ok(&[major, minor]) => [major, minor, 0],
        Ok(&[major, minor, patch]) => [major, minor, patch],
        _ => panic!("{text:?} is not a version"),
    }
}

/// The remainder of the first line of the file `name` that starts with `prefix`.
fn value(name: &str, prefix: &str) -> String {
    let found = read(name).lines().find_map(|line| line.strip_prefix(prefix).map(str::to_owned));
    found.unwrap_or_else(|| panic!("{name} has no line that starts with {prefix:?}"))
}

fn workspace_version() -> String {
    let manifest: toml::Table = read("Cargo.toml").parse().expect("the manifest is TOML");
    manifest["workspace"]["package"]["version"].as_str().expect("a version is a string").to_owned()
}

/// The releases in the changelog, in the order of their sections. Each section must list a change.
fn releases() -> Vec<Version> {
    let mut releases = Vec::new();
    for (index, section) in read("CHANGELOG.md").split("\n## ").skip(1).enumerate() {
        let heading = section.lines().next().unwrap_or_default();
        if index == 0 && heading.eq_ignore_ascii_case(UNRELEASED) {
            continue;
        }
        assert!(section.contains("\n- "), "section {heading} of CHANGELOG.md lists no change");
        releases.push(version(heading));
    }
    releases
}

/// The level and the release of each row of the table in `level.rs`.
fn levels() -> Vec<(usize, String)> {
    let row = |line: &str| {
        let mut cells = line.strip_prefix("//! | ")?.split(" | ");
        Some((cells.next()?.parse().ok()?, cells.next()?.to_owned()))
    };
    read(LEVELS).lines().filter_map(row).collect()
}

#[test]
fn chart_and_manual_have_the_workspace_version() {
    let version = workspace_version();
    for key in ["version: ", "appVersion: "] {
        assert_eq!(value("packaging/helm/stonecrop/Chart.yaml", key), version, "{key}in Chart.yaml");
    }
    let manual = read("docs/start/install.md");
    for package in [format!("stonecrop_{version}_amd64.deb"), format!("stonecrop-{version}-1.x86_64.rpm")] {
        assert!(manual.contains(&package), "docs/start/install.md does not name {package}");
    }
}

#[test]
fn fuzz_lock_file_has_the_workspace_version() {
    let lock: toml::Table = read("fuzz/Cargo.lock").parse().unwrap();
    let mut packages = lock["package"].as_array().unwrap().iter();
    let meta = packages.find(|package| package["name"].as_str() == Some("meta")).unwrap();
    assert_eq!(meta["version"].as_str().unwrap(), workspace_version(), "fuzz/Cargo.lock is out of date");
}

#[test]
fn workspace_has_the_version_of_the_next_release() {
    let (releases, workspace) = (releases(), version(&workspace_version()));
    let newest = releases[0];
    if value("CHANGELOG.md", "## ").eq_ignore_ascii_case(UNRELEASED) {
        assert!(newest < workspace, "CHANGELOG.md has unreleased changes, so the version must be above {newest:?}");
    } else {
        assert_eq!(newest, workspace, "the newest release in CHANGELOG.md");
    }
    if levels().last().is_some_and(|(_, release)| release == UNRELEASED) {
        assert!(newest[..2] < workspace[..2], "a new feature level needs a minor version above {newest:?}");
    }
    assert!(releases.is_sorted_by(|newer, older| older < newer), "CHANGELOG.md is out of order: {releases:?}");
}

#[test]
fn table_has_one_row_for_each_level() {
    let highest: usize = value(LEVELS, "pub const HIGHEST: FeatureLevel = ").trim_end_matches(';').parse().unwrap();
    let rows: Vec<usize> = levels().into_iter().map(|(level, _)| level).collect();
    assert_eq!(rows, (1..=highest).collect::<Vec<_>>(), "the rows in {LEVELS}");
}

#[test]
fn each_released_level_is_in_the_changelog_and_published() {
    let (levels, releases, published) = (levels(), releases(), read("tests/golden/published.txt"));
    let mut previous = [0; 3];
    for (level, release) in &levels {
        let is_published = published.contains(&format!("samples/level-{level}/"));
        if release == UNRELEASED {
            assert!(*level == levels.len() && !is_published, "level {level} needs a release in {LEVELS}");
            continue;
        }
        let first = version(release);
        assert!(releases.contains(&first), "level {level} names release {release}, which CHANGELOG.md lacks");
        assert!(previous <= first, "level {level} names an older release than the level below it");
        assert!(is_published, "level {level} is in release {release}: run `scripts/golden publish {level}`");
        previous = first;
    }
}
