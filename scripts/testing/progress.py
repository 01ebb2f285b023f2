"""A periodic line about the stages that are running, so that a long stage does not look like a hang."""

import contextlib
import threading
import time
from collections.abc import Callable, Iterator


class Progress:
    """The running stages, each with a function that describes its state. Any thread may add one."""

    def __init__(self) -> None:
        self.started = time.monotonic()
        self.stages: dict[str, Callable[[], str]] = {}

    @contextlib.contextmanager
    def stage(self, name: str, describe: Callable[[], str] = lambda: "running") -> Iterator[None]:
        self.stages[name] = describe
        try:
            yield
        finally:
            del self.stages[name]

    def line(self) -> str:
        """Returns the elapsed time and the state of each running stage, or nothing if no stage runs."""
        minutes, seconds = divmod(int(time.monotonic() - self.started), 60)
        states = "; ".join(f"{name}: {describe()}" for name, describe in self.stages.copy().items())
        return states and f"   {minutes}:{seconds:02} {states}"

    @contextlib.contextmanager
    def printed(self, write: Callable[[str], None], interval: float) -> Iterator[None]:
        """Writes a line every `interval` seconds."""
        has_ended = threading.Event()

        def repeat() -> None:
            while not has_ended.wait(interval):
                if line := self.line():
                    write(line)

        thread = threading.Thread(target=repeat)
        thread.start()
        try:
            yield
        finally:
            has_ended.set()
            thread.join()
