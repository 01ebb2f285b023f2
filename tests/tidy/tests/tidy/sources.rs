//! Lints of the sources: dependencies between crates, file sizes and headers.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

/// The folders of `crates/`, lowest first. `server` and `sim` are crates themselves.
const LAYERS: [&str; 9] = ["base", "protocol", "storage", "auth", "services", "api", "tools", "server", "sim"];
/// The paths that may use `unsafe`. The simulator replaces functions of the C library.
const UNSAFE_FOLDERS: [&str; 4] = [
    "crates/storage/erasure/src/kernel/",
    "crates/storage/multibuffer/src/kernel/",
    "crates/base/env/src/system/",
    "crates/sim/src/entropy.rs",
];
/// The maximum length of a file. A longer one almost always has two responsibilities.
const LINES_MAX: usize = 800;
/// The maximum width of a comment. `rustfmt` applies the same limit to code.
const COLUMNS_MAX: usize = 120;

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").canonicalize().expect("the workspace exists")
}

fn files_below(folder: &Path, extension: &str) -> Vec<PathBuf> {
    let mut found = Vec::new();
    let mut folders = vec![folder.to_owned()];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(&folder).expect("folders of the repository can be read") {
            let path = entry.expect("entries of the repository can be read").path();
            if path.is_dir() && !path.ends_with("target") {
                folders.push(path);
            } else if path.extension().unwrap_or_default() == extension {
                found.push(path);
            }
        }
    }
    found.sort();
    found
}

fn sources() -> Vec<(String, String)> {
    let root = root();
    let folders = ["crates", "tests", "benches"];
    let paths = folders.iter().flat_map(|folder| files_below(&root.join(folder), "rs"));
    let name = |path: &Path| path.strip_prefix(&root).expect("below the root").to_string_lossy().into_owned();
    paths.map(|path| (name(&path), fs::read_to_string(&path).expect("sources are UTF-8"))).collect()
}

/// Returns each crate in the table of `ARCHITECTURE.md`, with its dependencies.
fn crates() -> Vec<(String, BTreeSet<String>)> {
    let page = fs::read_to_string(root().join("ARCHITECTURE.md")).expect("the page is there");
    let table = page.lines().skip_while(|line| !line.starts_with("| crate |")).skip(2);
    let names = |cell: &str| cell.split('`').skip(1).step_by(2).map(str::to_owned).collect::<Vec<_>>();
    let row = |line: &str| {
        let cells: Vec<&str> = line.trim_matches('|').split(" | ").collect();
        (names(cells[0]).remove(0), names(cells[2]).into_iter().collect())
    };
    table.take_while(|line| line.starts_with('|')).map(row).collect()
}

/// Returns the index in [`LAYERS`] and the folder of each crate.
fn crate_folders() -> BTreeMap<String, (usize, PathBuf)> {
    let crates = root().join("crates");
    let manifests = files_below(&crates, "toml").into_iter().filter(|path| path.ends_with("Cargo.toml"));
    let entry = |manifest: PathBuf| {
        let folder = manifest.parent().expect("a manifest is in a folder");
        let layer = LAYERS.iter().position(|layer| folder.starts_with(crates.join(layer)));
        let layer = layer.unwrap_or_else(|| panic!("{} is in no layer", folder.display()));
        (folder.file_name().expect("a crate has a name").to_string_lossy().into_owned(), (layer, folder.to_owned()))
    };
    manifests.map(entry).collect()
}

#[test]
fn crates_use_those_that_the_architecture_names_and_no_later_layer() {
    let (crates, folders) = (crates(), crate_folders());
    assert_eq!(crates.iter().map(|(name, _)| name).collect::<BTreeSet<_>>(), folders.keys().collect());
    let layers = crates.iter().map(|(name, _)| folders[name].0);
    assert!(layers.is_sorted(), "the table in ARCHITECTURE.md is not in the order of the layers");
    let mut above = BTreeSet::new();
    for (name, used) in &crates {
        let manifest = fs::read_to_string(folders[name].1.join("Cargo.toml")).unwrap();
        let manifest: toml::Table = manifest.parse().unwrap();
        let ours = |section: &str| {
            let table = manifest.get(section).and_then(toml::Value::as_table);
            let names = table.into_iter().flat_map(toml::Table::keys);
            names.filter(|name| folders.contains_key(*name)).cloned().collect::<BTreeSet<String>>()
        };
        assert_eq!(ours("dependencies"), *used, "the dependencies of {name} differ from its row in ARCHITECTURE.md");
        // The rule also applies to the dependencies of tests and build scripts.
        let all: BTreeSet<String> = used | &(&ours("dev-dependencies") | &ours("build-dependencies"));
        assert!(all.is_subset(&above), "{name} uses crates that follow it in the table: {:?}", all.difference(&above));
        above.insert(name.clone());
    }
}

#[test]
fn a_module_of_s3_uses_only_those_that_are_declared_before_it() {
    let root_file = fs::read_to_string(root().join("crates/api/s3/src/lib.rs")).unwrap();
    let declared = root_file.lines().filter_map(|line| line.trim_start_matches("pub ").strip_prefix("mod "));
    let modules: Vec<&str> = declared.map(|rest| rest.trim_end_matches(';')).collect();
    for (name, text) in sources() {
        let Some(path) = name.strip_prefix("crates/api/s3/src/").filter(|path| *path != "lib.rs") else { continue };
        let parts: Vec<&str> = path.trim_end_matches(".rs").trim_end_matches("/mod").split('/').collect();
        let allowed = &modules[..=modules.iter().position(|module| *module == parts[0]).unwrap()];
        let code = text.lines().filter(|line| !line.trim_start().starts_with("//"));
        // A re-export of `lib.rs` and a group in braces would hide their module, so both are refused.
        for rest in code.flat_map(|line| line.split("crate::").skip(1)) {
            let used = rest.split(|letter: char| !letter.is_alphanumeric() && letter != '_').next().unwrap();
            assert!(allowed.contains(&used), "{name} uses crate::{rest}, but may use only {allowed:?}");
        }
        let product = text.split("\nmod tests {").next().unwrap();
        assert!(!product.contains(&"super::".repeat(parts.len())), "{name} leaves its module through `super`");
    }
}

#[test]
fn a_crate_whose_unit_tests_are_not_built_has_none() {
    for (name, text) in sources() {
        let Some((folder, _)) = name.split_once("/src/") else { continue };
        let manifest = fs::read_to_string(root().join(folder).join("Cargo.toml")).unwrap();
        let is_off = manifest.lines().any(|line| line == "test = false");
        let has_tests = text.contains("#[test]") || text.contains("#[tokio::test");
        assert!(!is_off || !has_tests, "{name} has tests: remove `test = false` from its Cargo.toml");
    }
}

#[test]
fn every_file_says_what_it_is() {
    for (name, text) in sources() {
        assert!(text.starts_with("//!"), "{name} does not start with `//!`");
    }
}

#[test]
fn unsafe_stays_in_its_folders() {
    let word = concat!("unsafe", " ");
    for (name, text) in sources() {
        let allowed = UNSAFE_FOLDERS.iter().any(|folder| name.starts_with(folder));
        let used = text.lines().any(|line| line.trim_start().starts_with(word) || line.contains(&format!(" {word}{{")));
        assert!(allowed || !used, "{name} uses unsafe code");
    }
}

#[test]
fn only_the_system_module_reads_the_kernel_files_of_linux() {
    for (name, text) in sources() {
        if is_product(&name) && !name.starts_with("crates/base/env/src/system/") {
            let code = text.split("\nmod tests {").next().unwrap_or_default();
            for word in ["\"/proc/", "\"/sys/", "os::linux"] {
                assert!(!code.contains(word), "{name} uses {word}, which belongs in env/src/system");
            }
        }
    }
}

/// Whether a file is part of the product, and not of its tests.
fn is_product(name: &str) -> bool {
    name.starts_with("crates/") && name.contains("/src/") && !name.contains("test")
}

#[test]
fn no_file_grows_past_one_idea() {
    for (name, text) in sources() {
        let lines = text.lines().count();
        assert!(lines <= LINES_MAX, "{name} has {lines} lines: split it");
    }
}

#[test]
fn comments_are_no_wider_than_code() {
    for (name, text) in sources() {
        for (line, number) in text.lines().zip(1..) {
            let comment = line.trim_start().strip_prefix("//").map(|rest| rest.trim_start_matches(['/', '!', ' ']));
            let is_text = comment.is_some_and(|comment| !comment.starts_with('|'));
            let is_wide = is_text && COLUMNS_MAX < line.chars().count();
            assert!(!is_wide, "{name}:{number} is wider than {COLUMNS_MAX} columns");
        }
    }
}

#[test]
fn nothing_is_left_unfinished_or_switched_off() {
    let words = [concat!("todo", "!("), concat!("unimplemented", "!("), concat!("#[", "ignore"), concat!("dbg", "!(")];
    for (name, text) in sources() {
        for word in words {
            assert!(!text.contains(word), "{name} contains {word}");
        }
    }
}

#[test]
fn what_the_documents_point_to_exists() {
    for name in ["README.md", "ARCHITECTURE.md", "CONTRIBUTING.md", "docs/internals/design.md"] {
        let text = fs::read_to_string(root().join(name)).unwrap();
        for start in ["`scripts/", "\nscripts/", " scripts/", "`crates/", "`tests/", "`docs/"] {
            for (at, _) in text.match_indices(start) {
                let path = text[at + 1..].split([' ', '`', '\n']).next().unwrap();
                assert!(path.contains('*') || root().join(path).exists(), "{name} names {path}");
            }
        }
    }
}

/// Returns the name and the labels of the metric that is recorded by the call whose first string starts at `start`.
fn recorded_metric(text: &str, start: usize) -> (String, Vec<String>) {
    let (name, rest) = text[start..].split_once('"').expect("the name ends");
    let arguments = rest.split(')').next().expect("the call ends");
    // Labels are either arguments of the call, or pairs in an array that was declared before it.
    let labels = arguments.strip_prefix(", &").map_or(arguments, |array| {
        let (_, declaration) = text[..start].rsplit_once(&format!("let {array} = ")).expect("the array is declared");
        declaration.split(';').next().expect("the declaration ends")
    });
    let pieces: Vec<&str> = labels.split('"').skip(1).collect();
    let keys = pieces.as_chunks::<2>().0.iter().filter(|pair| pair[1].starts_with(" =>") || pair[1].starts_with(','));
    (name.to_owned(), keys.map(|pair| pair[0].to_owned()).collect())
}

/// A test in `admin` generates the page from the catalogue, so this compares the catalogue with the code.
#[test]
fn recorded_metrics_and_their_labels_are_those_of_the_manual() {
    let mut recorded = BTreeSet::new();
    for (_, text) in sources().iter().filter(|(name, _)| is_product(name)) {
        let text = text.split("\nmod tests {").next().unwrap();
        for call in ["counter!(\"", "gauge!(\"", "histogram!(\"", " set(\""] {
            recorded.extend(text.match_indices(call).map(|(at, _)| recorded_metric(text, at + call.len())));
        }
    }
    let is_own = |name: &str| name.starts_with("stonecrop_") || name.starts_with("process_");
    recorded.retain(|(name, _)| is_own(name));
    let page = fs::read_to_string(root().join("docs/reference/metrics.md")).unwrap();
    let row = |line: &str| {
        let cells: Vec<&str> = line.strip_prefix("| `")?.split('|').collect();
        let name = cells[0].split('`').next().filter(|name| is_own(name))?;
        Some((name.to_owned(), cells[2].split('`').skip(1).step_by(2).map(str::to_owned).collect::<Vec<_>>()))
    };
    let documented: BTreeSet<_> = page.lines().filter_map(row).collect();
    assert!(50 < documented.len(), "the tables are found");
    let different: Vec<_> = recorded.symmetric_difference(&documented).collect();
    assert!(different.is_empty(), "correct the catalogue of metrics, then run `scripts/golden pages`: {different:?}");
}

#[test]
fn black_box_tests_share_code_only_through_support() {
    let is_test_import =
        |line: &str| ["from test_", "import test_"].iter().any(|start| line.trim_start().starts_with(start));
    let mut found = files_below(&root().join("tests/blackbox"), "py");
    assert!(100 < found.len(), "the tests are found");
    found.extend(["py", ""].into_iter().flat_map(|extension| files_below(&root().join("scripts"), extension)));
    found.retain(|path| fs::read_to_string(path).unwrap().lines().any(is_test_import));
    assert!(found.is_empty(), "move what these files import from test modules to tests/blackbox/support: {found:?}");
}

#[test]
fn only_the_gate_permits_deletions() {
    let is_test = |name: &str| !name.starts_with("crates/") || name.contains("/tests/") || name.ends_with("tests.rs");
    let issues = |text: &str| text.split("\n#[cfg(test)]\nmod tests {").next().unwrap().contains("Permit::issue");
    let issuers = sources().into_iter().filter(|(name, text)| !is_test(name) && issues(text));
    let issuers = Vec::from_iter(issuers.map(|(name, _)| name));
    assert_eq!(issuers, ["crates/storage/cluster/src/shards/serve.rs", "crates/storage/store/src/gate.rs"]);
}
