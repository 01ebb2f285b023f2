"""Commands whose standard input is a terminal."""

import contextlib
import os
import pty
import subprocess

from stonecrop import binary


@contextlib.contextmanager
def terminal_with(answer):
    """A terminal at which `answer` has been typed, as a file descriptor."""
    keyboard, terminal = pty.openpty()
    os.write(keyboard, answer)
    try:
        yield terminal
    finally:
        os.close(keyboard)
        os.close(terminal)


def typed(run, answer, *words):
    """Runs a command on a terminal at which `answer` is typed."""
    with terminal_with(answer) as terminal:
        return subprocess.run([binary(), *words], env=run.environment, stdin=terminal, capture_output=True, text=True, timeout=120)
