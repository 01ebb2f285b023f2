"""Static checks, and the installation of the tools that checks and tests need."""

import hashlib
import pathlib
import shlex
import shutil
import sys

from . import rust
from .changes import Package
from .run import ROOT, Run

# Later compilers add lints that unchanged code may fail. Only this version turns warnings into errors.
REFERENCE_COMPILER = "rustc 1.100."
TIDY = Package("tidy", ROOT / "tests/tidy")
# Files that predate the type check. Every other Python file below scripts/ is checked.
UNTYPED = {
    "benchmarks/cluster.py", "benchmarks/floor.py", "benchmarks/lifecycle.py", "benchmarks/listing.py", "benchmarks/memory.py",
    "benchmarks/operations.py",
    "faults/chaos", "faults/crash-loop", "faults/power-cut", "faults/sim-probes",
}  # fmt: skip


def is_reference_compiler(run: Run) -> bool:
    return run.execute(["rustc", "--version"]).output.startswith(REFERENCE_COMPILER)


def rust_format(run: Run) -> None:
    run.stage("format", "cargo", "fmt", "--all", "--check")


def tidy(run: Run) -> None:
    suites = rust.build(run, "build of tidy", "--workspace", *TIDY.test_targets())
    if suites:
        rust.run_tests(run, "tidy", rust.list_tests(run, suites))


def clippy(run: Run) -> None:
    levels = ["-D", "warnings"] if is_reference_compiler(run) else ["--cap-lints", "warn"]
    run.stage("clippy", "cargo", "clippy", "--workspace", "--all-targets", "--locked", "--quiet", "--", *levels)


def documentation(run: Run) -> None:
    flags = {"RUSTDOCFLAGS": "-D warnings"} if is_reference_compiler(run) else {}
    run.stage("documentation", "cargo", "doc", "--workspace", "--no-deps", "--locked", "--quiet", **flags)


def typed_files() -> list[pathlib.Path]:
    """Returns the Python modules and scripts below scripts/ that mypy checks."""
    folder = ROOT / "scripts"
    is_python = lambda path: path.suffix == ".py" or not path.suffix and b"python" in path.read_bytes().partition(b"\n")[0]
    files = [path for path in folder.rglob("*") if path.is_file() and not path.is_symlink() and is_python(path)]
    return sorted(path for path in files if path.relative_to(folder).as_posix() not in UNTYPED)


def python_lints(run: Run) -> None:
    run.stage("Python lints", ".venv/bin/ruff", "check")
    modules = [str(path) for path in typed_files() if path.suffix]
    packages = "tests/blackbox/support/minio_policies/*.py packaging/python/*/*.py"
    # Every script is the module `__main__`, so each needs its own invocation. mypy reports only the files that it is given.
    mypy = ".venv/bin/mypy --config-file tests/mypy.ini"
    commands = f'{mypy} {shlex.join(modules)} {packages} && for script; do {mypy} "$script" || exit 1; done'
    run.stage("Python types", "sh", "-c", commands, "sh", *(path for path in typed_files() if not path.suffix))


def install_python_tools(run: Run) -> bool:
    """Installs the pinned clients and linters into .venv, unless they are there."""
    wanted, installed = ROOT / "tests/blackbox/requirements.txt", ROOT / ".venv/requirements.txt"
    if installed.exists() and installed.read_bytes() == wanted.read_bytes():
        return True
    if not installed.exists() and any(installed.parent.glob("*")):
        sys.exit(f"{installed.parent} was not created by scripts/test: move it away")
    shutil.rmtree(installed.parent, ignore_errors=True)
    # The empty list marks an unfinished installation as this script's own.
    installed.parent.mkdir(exist_ok=True)
    installed.write_bytes(b"")
    if not run.stage("Python environment", sys.executable, "-m", "venv", ".venv").succeeded:
        return False
    pip = [".venv/bin/pip", "install", "--quiet", "--disable-pip-version-check", "--require-hashes", "--requirement", str(wanted)]
    # Compiling every module would take most of the time, and the tests import few of them.
    # The list is complete. Without `--no-deps`, older versions of pip resolve `name[extra]` to the newest release, which has no hash.
    if not run.stage("Python tools", *pip, "--no-compile", "--no-deps").succeeded:
        return False
    shutil.copy(wanted, installed)
    return True


def install_javascript_tools(run: Run) -> None:
    """Installs the pinned packages if npm exists. Without them, the tests that need them are skipped."""
    directory = ROOT / "tests/blackbox/javascript"
    wanted = hashlib.sha256((directory / "package-lock.json").read_bytes()).hexdigest()
    installed = directory / "node_modules/lock.sha256"
    if not shutil.which("npm") or (installed.exists() and installed.read_text() == wanted):
        return
    if run.stage("JavaScript tools", "npm", "ci", "--no-audit", "--no-fund", "--prefix", directory).succeeded:
        installed.write_text(wanted)
