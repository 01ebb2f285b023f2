"""The command line of a scenario. `main` adds --directory and --binary to it."""

import argparse
from collections.abc import Callable

Options = argparse.Namespace


def positive(kind: Callable[[str], float]) -> Callable[[str], float]:
    def number(text: str) -> float:
        if not 0 < kind(text):
            raise argparse.ArgumentTypeError(f"must be positive, not {text}")
        return kind(text)

    return number


class Parser(argparse.ArgumentParser):
    def add_number(self, flag: str, default: float, help: str) -> None:
        """Adds an option that takes a positive number of the type of `default`."""
        self.add_argument(flag, type=positive(type(default)), default=default, help=f"{help} (%(default)s)")

    def add_flag(self, flag: str, help: str) -> None:
        self.add_argument(flag, action="store_true", help=help)
