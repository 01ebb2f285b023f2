"""Whether what was sampled grows, and when it would reach its limit."""

import dataclasses
import itertools

BLOCKS = 12
# Two-sided, of the normal distribution: one in forty series that do not grow is taken for one that does.
CONFIDENCE = 1.96


@dataclasses.dataclass(frozen=True)
class Growth:
    """By how much something grows at least, and where it was last."""

    per_second: float
    last: float

    def seconds_until(self, limit: float) -> float:
        """How long it takes to reach `limit`; infinite for what does not grow."""
        return (limit - self.last) / self.per_second if 0 < self.per_second else float("inf")


def growth(samples: list[tuple[float, float]]) -> Growth:
    """The growth of what was `samples` (seconds, value), as far as chance does not explain it.

    What is taken and given back all the time, as memory is, counts by its lowest level in each of a dozen spans. The slope is
    Theil and Sen's, of which this is the lower end of the confidence interval (Sen 1968): a single jump is no growth.
    """
    begin, end = samples[0][0], samples[-1][0]
    span = (end - begin) / BLOCKS or 1
    blocks: dict[int, float] = {}
    for at, value in samples:
        block = min(int((at - begin) / span), BLOCKS - 1)
        blocks[block] = min(value, blocks.get(block, value))
    pairs = itertools.combinations(sorted(blocks.items()), 2)
    slopes = sorted((later - earlier) / ((two - one) * span) for (one, earlier), (two, later) in pairs)
    count = len(blocks)
    spread = CONFIDENCE * (count * (count - 1) * (2 * count + 5) / 18) ** 0.5
    rank = int((len(slopes) - spread) / 2)
    last = blocks[max(blocks)]
    return Growth(slopes[rank] if 0 <= rank < len(slopes) else 0.0, last)
