"""Restarts a script with the Python of .venv, and makes the package `support` of the black-box tests importable.

A script imports this module before any other that is not in the standard library. Each folder of scripts has a symbolic link to it.
"""

import os
import pathlib
import sys
import types

ROOT = pathlib.Path(__file__).resolve().parents[1]
PYTHON = ROOT / ".venv/bin/python"

if PYTHON.exists() and sys.prefix == sys.base_prefix:
    os.execv(PYTHON, [str(PYTHON), *sys.argv])
sys.path.insert(0, str(ROOT / "tests/blackbox"))
# The commands that a script starts would ask for confirmation on an inherited terminal.
if os.isatty(0):
    os.dup2(os.open(os.devnull, os.O_RDONLY), 0)


def advise(kind: type[BaseException], error: BaseException, trace: types.TracebackType | None) -> None:
    """Replaces the traceback of a missing package with the way to install it."""
    if isinstance(error, ModuleNotFoundError):
        print(f"the Python package `{error.name}` is missing: run scripts/test once, which creates .venv", file=sys.stderr)
    else:
        sys.__excepthook__(kind, error, trace)


if not PYTHON.exists():
    sys.excepthook = advise
