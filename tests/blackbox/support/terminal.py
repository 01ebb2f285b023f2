"""Commands on a pseudo-terminal."""

import contextlib
import os
import pty
import select
import shlex
import signal
import subprocess
import threading

from support.stonecrop import binary, wait_until

INTERACTIVE_SHELL = ["bash", "--norc", "--noediting", "-i"]


class Session:
    """A program that leads a session on a new terminal, as under `ssh -t` and `docker exec -it`.

    `keys` are typed at once, and `answer` when a question appears.
    """

    def __init__(self, command, answer="n", keys="", **options):
        self.keyboard, terminal = pty.openpty()
        self.answer, self.shown = answer, b""
        os.write(self.keyboard, keys.encode())
        # The first terminal that the leader of a session opens becomes its controlling terminal.
        attach = ["sh", "-c", 'exec "$@" <>"$0" >&0 2>&0', os.ttyname(terminal)]
        self.process = subprocess.Popen([*attach, *map(str, command)], stdin=terminal, start_new_session=True, **options)
        os.close(terminal)
        self.reader = threading.Thread(target=self.read, daemon=True)
        self.reader.start()

    @classmethod
    def interactive(cls, command, answer, name="stonecrop", **options):
        """Types `command` into an interactive shell. The shell exits with the command's code."""
        line = f"HISTFILE=; (exec -a {name} {shlex.join(map(str, command))}); exit\n"
        return cls(INTERACTIVE_SHELL, answer, line, **options)

    def read(self):
        with contextlib.suppress(OSError):
            while chunk := os.read(self.keyboard, 65536):
                self.shown += chunk
                if self.answer is not None and b"[y/N] " in self.shown:
                    os.write(self.keyboard, f"{self.answer}\n".encode())
                    self.answer = None

    def finish(self, code):
        """Waits for the exit code `code`, and returns the screen."""
        with self:
            self.process.wait(120)
        assert self.process.returncode == code, self.shown
        return self.shown.decode()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        if self.process.poll() is None:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(os.tcgetpgrp(self.keyboard) or self.process.pid, signal.SIGKILL)
            self.process.kill()
            self.process.wait()
        self.reader.join(60)
        os.close(self.keyboard)


def typed(run, answer, *words):
    """Runs a command whose standard input alone is a terminal, and types `answer` when a question appears there."""
    keyboard, terminal = pty.openpty()
    try:
        pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "text": True}
        with subprocess.Popen([binary(), *words], env=run.environment, stdin=terminal, **pipes) as process:
            wait_until(lambda: process.poll() is not None or select.select([keyboard], [], [], 0)[0], 120)
            os.write(keyboard, answer)
            output = process.communicate(timeout=120)
        return subprocess.CompletedProcess(words, process.returncode, *output)
    finally:
        os.close(keyboard)
        os.close(terminal)
