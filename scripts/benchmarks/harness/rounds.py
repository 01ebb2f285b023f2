"""Orders the alternatives of repeated rounds. The speed of a machine drifts, so no alternative may always be the first."""

from collections.abc import Callable, Sequence
from typing import TypeVar

T = TypeVar("T")


def in_turns(number: int, alternatives: Sequence[T]) -> Sequence[T]:
    """Reverses the order in odd rounds. A second call restores the original order, also that of the results."""
    return alternatives[:: -1 if number % 2 else 1]


def rotated(number: int, alternatives: Sequence[T]) -> list[T]:
    """Starts each round with the next alternative."""
    first = number % len(alternatives)
    return [*alternatives[first:], *alternatives[:first]]


def alternate(number: int, measured: Callable[[], T], reference: Callable[[], T]) -> tuple[T, T]:
    """Returns the results of both functions. The `number` of the round decides which of them runs first."""
    second, first = in_turns(number, [work() for work in in_turns(number, [reference, measured])])
    return first, second
