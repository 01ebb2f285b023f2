"""Tests of scripts/test itself. They use small programs in place of the real suites."""

import pathlib
import sys

import pytest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "scripts"))

from testing.report import Report  # noqa: E402
from testing.run import Run  # noqa: E402


@pytest.fixture
def run(tmp_path):
    (tmp_path / "work").mkdir()
    return Run(tmp_path / "work", tmp_path / "target", Report(None), seconds_max=600)
