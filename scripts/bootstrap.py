"""Restarts a script with the Python of .venv, and makes the package `support` of the black-box tests importable.

A script imports this module before any other that is not in the standard library. Each folder of scripts has a symbolic link to it.
"""

import os
import pathlib
import sys

ROOT = pathlib.Path(__file__).resolve().parents[1]
PYTHON = ROOT / ".venv/bin/python"

if PYTHON.exists() and sys.prefix == sys.base_prefix:
    os.execv(PYTHON, [str(PYTHON), *sys.argv])
sys.path.insert(0, str(ROOT / "tests/blackbox"))
