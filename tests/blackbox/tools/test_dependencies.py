"""The dependency check and the third-party notices, on this repository and on small workspaces with known faults."""

import os
import re
import shutil
import subprocess
import sys

import pytest

from support.stonecrop import ROOT

NOTICES = "share/licenses/stonecrop/THIRD-PARTY-NOTICES"
SKIPPED = 77


def run(*command, code=0, **options):
    """Returns both output streams of a command that must exit with `code`."""
    done = subprocess.run(command, capture_output=True, text=True, **options)
    assert done.returncode == code, done.stdout[-2000:] + done.stderr
    return done.stdout + done.stderr


def program(path, script):
    path.parent.mkdir(exist_ok=True)
    path.write_text(f"#!/bin/sh\n{script}\n")
    path.chmod(0o755)
    return path


def workspace(folder, expression):
    """Creates a repository with our scripts and policy. Its one dependency has the licence `expression` and no licence file."""
    root, library = folder / "repository", folder / "library"
    dependency = '[dependencies]\nlibrary = { path = "../library" }\n[workspace]'
    for path, name, license, rest in [(root, "stonecrop", "Apache-2.0", dependency), (library, "library", expression, "")]:
        (path / "src").mkdir(parents=True)
        (path / "src/lib.rs").write_text("// Copyright 2026 Example Authors\n")
        (path / "Cargo.toml").write_text(f'[package]\nname = "{name}"\nversion = "1.0.0"\nedition = "2024"\nlicense = "{license}"\n{rest}')
    (root / "scripts/release").mkdir(parents=True)
    for name in ("deny.toml", "LICENSE", "scripts/release/check-dependencies", "scripts/release/third-party-notices"):
        shutil.copy(ROOT / name, root / name)
    run("cargo", "generate-lockfile", "--offline", cwd=root)
    return root


@pytest.mark.parametrize("expression,code", [
    ("GPL-3.0-only OR MIT", 0),
    ("MIT OR GPL-3.0-only AND ISC", 0),
    ("MIT/Apache-2.0", 0),
    ("(MIT OR ISC) AND GPL-3.0-only", 1),
    ("MPL-2.0", 1),
    ("", 1),
])
def test_a_licence_must_be_allowed(tmp_path, expression, code):
    output = run(workspace(tmp_path, expression) / "scripts/release/check-dependencies", code=code)
    assert ("library 1.0.0: deny.toml does not allow the licence" if code else "licenses ok") in output


def test_a_git_dependency_is_refused(tmp_path):
    root = workspace(tmp_path, "MIT")
    with (root / "Cargo.lock").open("a") as lock:
        lock.write(f'\n[[package]]\nname = "forked"\nversion = "1.0.0"\nsource = "git+{tmp_path.as_uri()}/forked#0"\n')
    assert "forked 1.0.0: deny.toml does not allow the source git+" in run(root / "scripts/release/check-dependencies", code=1)


def test_advisories_that_cannot_be_checked_are_skipped_and_not_passed(tmp_path):
    command = [sys.executable, ROOT / "scripts/release/check-dependencies", "advisories"]
    assert "cargo-deny is not installed" in run(*command, code=SKIPPED, env={"PATH": str(tmp_path)})
    for name in ("cargo-deny", "git"):
        program(tmp_path / name, "echo failed to fetch database >&2; exit 1")
    assert "could not be fetched: failed to fetch" in run(*command, code=SKIPPED, env={"PATH": str(tmp_path)})
    program(tmp_path / "cargo-deny", "echo unexpected keys >&2; exit 1")
    assert "unexpected keys" in run(*command, code=1, env={"PATH": str(tmp_path)})


def test_a_crate_without_a_licence_text_stops_packaging(tmp_path):
    root = workspace(tmp_path, "MIT")
    assert "library 1.0.0 has no licence text" in run(root / "scripts/release/third-party-notices", code=1)
    (root / "packaging/licenses").mkdir(parents=True)
    (root / "packaging/licenses/library.txt").write_text("Permission is hereby granted, says the repository")
    notices = run(root / "scripts/release/third-party-notices")
    assert "says the repository" in notices and "Copyright 2026 Example Authors" in notices


def test_the_archive_and_the_image_have_the_notices_of_all_linked_crates(tmp_path):
    # A program that ignores its arguments replaces the binary, which takes long to strip and compress.
    stand_in = shutil.which("true")
    # This replacement of podman keeps the build context, which is its last argument.
    program(tmp_path / "bin/podman", f'for context; do :; done; cp -rT "$context" "{tmp_path}/context"; echo "$*" >> "{tmp_path}/builds"')
    environment = os.environ | {"PATH": f"{tmp_path}/bin:{os.environ['PATH']}"}
    run(ROOT / "scripts/package", "--binary", stand_in, "--output", tmp_path, "archive", "image", env=environment)
    [archive] = tmp_path.glob("*.tar.gz")
    assert "ok: " in run(ROOT / "scripts/release/check-packages", "notices", archive)
    notices = run("tar", "--extract", "--to-stdout", "--file", archive, "--wildcards", f"*/{NOTICES}")

    copies = re.findall(r"(?m)^COPY (\S+) (\S+)$", (tmp_path / "context/Dockerfile").read_text())
    assert all((tmp_path / "context" / source).exists() for source, _ in copies)
    assert ("THIRD-PARTY-NOTICES", f"/usr/{os.path.dirname(NOTICES)}/") in copies
    assert (tmp_path / "context/THIRD-PARTY-NOTICES").read_text() == notices
    assert re.findall(r"(?m)^FROM .*", (tmp_path / "context/Dockerfile").read_text()) == ["FROM $BASE"]
    default, as_root = (tmp_path / "builds").read_text().splitlines()
    assert re.sub(r"--tag \S+", "--build-arg USER_ID=0 --tag stonecrop:minio", default) == as_root

    run("tar", "--extract", "--file", archive, cwd=tmp_path)
    pages = tmp_path.glob("stonecrop-*/share/doc/**/*.md")
    links = [page.parent / link for page in pages for link in re.findall(r"]\(([^)#:\s]+)[)#]", page.read_text())]
    assert links and [link for link in links if not link.exists()] == [], "the packaged manual has broken links"

    components, *parts = re.split(r"(?m)^=+\nText \d+\n=+$", notices)
    entries = {entry.split("\n")[0]: entry for entry in components.split("\n\n")}
    tree = run("cargo", "tree", "--locked", "--package=stonecrop", "--edges=normal,no-proc-macro", "--prefix=none", cwd=ROOT)
    # Our own crates have their path after the version.
    linked = set(re.findall(r"(?m)^(\S+) v(\S+)$", tree))
    assert {"ring", "tikv-jemalloc-sys", "tokio"} <= {name for name, _ in linked}
    grant = re.compile(r"permission (is hereby granted|to use)|redistribution and use|TERMS AND CONDITIONS|Mozilla Public", re.IGNORECASE)
    for name, version in linked:
        texts = [parts[int(number) - 1] for number in re.findall(r"Text (\d+):", entries[f"{name} {version}"])]
        assert any(grant.search(text) or "Permission is granted to anyone" in text for text in texts), name


def test_the_cached_layer_of_the_dockerfile_has_the_dependencies_of_the_binary(tmp_path):
    for folder in ("crates", "benches", *(manifest.parent.relative_to(ROOT) for manifest in ROOT.glob("tests/*/Cargo.toml"))):
        shutil.copytree(ROOT / folder, tmp_path / folder)
    for name in ("Cargo.toml", "Cargo.lock"):
        shutil.copy(ROOT / name, tmp_path)
    tree = ["cargo", "tree", "--quiet", "--locked", "--package=stonecrop", "--edges=normal,build", "--format={p} {f}"]
    whole = run(*tree, cwd=tmp_path)
    run("sh", "-c", re.search(r"(?s)AS skeleton\n.*?RUN (.*?)\n\n", (ROOT / "Dockerfile").read_text())[1], cwd=tmp_path)
    assert run(*tree, cwd=tmp_path) == whole
    assert {path.read_text() for path in tmp_path.rglob("*.rs")} == {"", "fn main() {}\n"}


def test_a_package_without_notices_fails_the_check(tmp_path):
    (tmp_path / "stonecrop" / NOTICES).parent.mkdir(parents=True)
    (tmp_path / "stonecrop" / NOTICES).write_text("Tokio Contributors")
    run("tar", "--create", "--gzip", "--file", "incomplete.tar.gz", "stonecrop", cwd=tmp_path)
    assert "Jason Evans" in run(ROOT / "scripts/release/check-packages", "notices", tmp_path / "incomplete.tar.gz", code=1)
