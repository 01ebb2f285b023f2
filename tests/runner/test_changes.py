"""The selection of packages for the quick tier."""

import subprocess

import pytest

from testing import changes


def git(root, *words):
    identity = ["-c", "user.name=test", "-c", "user.email=test@example.com", "-c", "commit.gpgsign=false"]
    subprocess.run(["git", *identity, *words], cwd=root, check=True, capture_output=True)


def commit(root, files):
    for name, text in files.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(text)
    git(root, "add", ".")
    git(root, "commit", "-m", "change")


@pytest.fixture
def root(tmp_path):
    git(tmp_path, "init")
    manifests = {f"crates/{name}/Cargo.toml": f'[package]\nname = "{name}"' for name in ("meta", "meta-engine", "server")}
    sources = ["meta/src/lib.rs", "meta/src/key.rs", "meta/tests/crash.rs", "meta-engine/src/lib.rs", "server/src/main.rs"]
    commit(tmp_path, {"Cargo.toml": '[workspace]\nmembers = ["crates/*"]', **manifests, **{f"crates/{it}": it for it in sources}})
    commit(tmp_path, {"crates/meta-engine/src/lib.rs": "changed"})
    return tmp_path


def changed(root, since=None):
    return [package.name for package in changes.packages_of(root, changes.changed_files(root, since))]


def test_a_clean_checkout_tests_its_last_commit(root):
    assert changed(root) == ["meta-engine"]
    assert changed(root, "HEAD") == []


def test_an_untracked_file_counts(root):
    (root / "crates/server/src/new file.rs").touch()
    assert changed(root) == ["server"]
    assert changed(root, "HEAD~") == ["meta-engine", "server"]


def test_a_moved_file_counts_for_both_packages(root):
    git(root, "mv", "crates/meta/src/key.rs", "crates/server/src/key.rs")
    assert changed(root) == ["meta", "server"]


def test_the_packages_without_a_library_are_selected_but_not_tested(root):
    selection = changes.cargo_selection(root, changes.packages_of(root, ["crates/meta/src/key.rs"]))
    assert selection == ["--package=meta", "--package=server", "--lib", "--test=crash"]
