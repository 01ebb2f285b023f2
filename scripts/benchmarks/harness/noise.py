"""Decides whether two builds differ by more than the noise, with a paired t-test on the logarithms of their ratios."""

import dataclasses
import math
import statistics

# The 97.5% quantile of Student's t-distribution, by the number of rounds. Other numbers use the next lower entry.
QUANTILES = {3: 4.30, 4: 3.18, 5: 2.78, 6: 2.57, 7: 2.45, 8: 2.36, 10: 2.26, 15: 2.14, 30: 2.05}
ROUNDS_MIN = min(QUANTILES)


@dataclasses.dataclass(frozen=True)
class Change:
    """The geometric mean of a ratio, and its 95% confidence interval. Above 1 is better."""

    ratio: float
    low: float
    high: float

    @property
    def verdict(self) -> str:
        return "worse" if self.high < 1 else "better" if 1 < self.low else "within noise"


def change(ratios: list[float]) -> Change:
    """Takes one ratio for each of at least `ROUNDS_MIN` rounds."""
    quantile = QUANTILES[max(rounds for rounds in QUANTILES if rounds <= len(ratios))]
    factor = math.exp(quantile * statistics.stdev(map(math.log, ratios)) / math.sqrt(len(ratios)))
    mean = statistics.geometric_mean(ratios)
    return Change(mean, mean / factor, mean * factor)
