"""The packages that a change touches."""

import dataclasses
import pathlib
import subprocess
import tomllib
from collections.abc import Iterable, Sequence


def git(root: pathlib.Path, *arguments: str) -> list[str]:
    output = subprocess.run(["git", *arguments], cwd=root, stdout=subprocess.PIPE, text=True, check=True).stdout
    return [path for path in output.split("\0") if path]


def changed_files(root: pathlib.Path, since: str | None) -> list[str]:
    """Lists the files that differ from `since`. The default is the uncommitted changes or, without any, the last commit."""
    # Without rename detection, a file that moves counts for both of its packages.
    names = ["--name-only", "--no-renames", "-z"]
    files = git(root, "diff", *names, since or "HEAD", "--") + git(root, "ls-files", "--others", "--exclude-standard", "-z")
    return files if files or since else git(root, "show", "--format=", "--first-parent", *names, "HEAD")


@dataclasses.dataclass(frozen=True)
class Package:
    """A member of the Cargo workspace."""

    name: str
    directory: pathlib.Path

    @property
    def has_library(self) -> bool:
        return (self.directory / "src/lib.rs").exists()

    def test_targets(self) -> list[str]:
        """Returns the options of `cargo test` that select the unit tests and the integration tests."""
        files, folders = self.directory.glob("tests/*.rs"), self.directory.glob("tests/*/main.rs")
        names = sorted([file.stem for file in files] + [file.parent.name for file in folders])
        binary = [f"--bin={self.name}"] * (self.directory / "src/main.rs").exists()
        return ["--lib"] * self.has_library + binary + [f"--test={name}" for name in names]


def workspace(root: pathlib.Path) -> list[Package]:
    members = tomllib.loads((root / "Cargo.toml").read_text())["workspace"]["members"]
    manifests = sorted(manifest for pattern in members for manifest in root.glob(f"{pattern}/Cargo.toml"))
    return [Package(tomllib.loads(path.read_text())["package"]["name"], path.parent) for path in manifests]


def packages_of(root: pathlib.Path, files: Iterable[str]) -> list[Package]:
    """Returns the packages that contain one of the files."""
    parents = {parent for file in files for parent in (root / file).parents}
    return [package for package in workspace(root) if package.directory in parents]


def cargo_selection(root: pathlib.Path, packages: Sequence[Package]) -> list[str]:
    """Returns the options of `cargo test` that compile the tests of `packages` with the features of the whole workspace.

    tests/features/tests/features.rs explains why the packages without a library are selected too.
    """
    selected = [package for package in workspace(root) if package in packages or not package.has_library]
    targets = dict.fromkeys(target for package in packages for target in package.test_targets())
    if any(package.name == "sdk-tests" for package in packages):
        # These tests run the server. Cargo builds a package's binary only for that package's own integration tests.
        targets["--test=front_door"] = None
    return [*(f"--package={package.name}" for package in selected), *targets]
