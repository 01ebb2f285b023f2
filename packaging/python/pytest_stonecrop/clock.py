"""Keeps signatures valid in a test that freezes or moves Python's clock."""

import os
import tempfile
import time
from typing import Any

import pytest


class RealClock:
    """Reads the time from a file's timestamp, because libraries such as time-machine replace every clock function."""

    def __init__(self) -> None:
        self._file = tempfile.TemporaryFile()

    def apply_to_signatures(self, patch: pytest.MonkeyPatch) -> None:
        """Dates the Authorization headers of botocore. Presigned URLs keep the test's clock, so that it can test their expiry."""
        from botocore.auth import SIGV4_TIMESTAMP, SigV4Auth

        # No public hook runs between reading the clock and signing. Without this method, only frozen clocks fail.
        name = "_modify_request_before_signing"
        if (prepare := getattr(SigV4Auth, name, None)) is None:
            return

        def prepare_now(signer: Any, request: Any) -> None:
            os.utime(self._file.fileno())
            request.context["timestamp"] = time.strftime(SIGV4_TIMESTAMP, time.gmtime(os.fstat(self._file.fileno()).st_mtime))
            prepare(signer, request)

        patch.setattr(SigV4Auth, name, prepare_now)

    def close(self) -> None:
        self._file.close()
