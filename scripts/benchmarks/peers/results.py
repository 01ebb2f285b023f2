"""The raw figures of a run. `--json` writes them as they are."""

import dataclasses
import statistics

OURS = "Stonecrop"


@dataclasses.dataclass(frozen=True)
class Sample:
    """The figures of one row on one server in one round."""

    operations: int
    seconds: float
    cpu_seconds: float
    p99_ms: float
    written_bytes: int = 0
    peak_mib: float = 0


@dataclasses.dataclass
class Series:
    """All rounds of one row on one server. It is empty if the server lacks the feature. The means need a sample."""

    samples: list[Sample] = dataclasses.field(default_factory=list)
    failures: list[str] = dataclasses.field(default_factory=list)

    @property
    def rate(self) -> float:
        return statistics.mean(sample.operations / sample.seconds for sample in self.samples)

    @property
    def cpu_us(self) -> float:
        return statistics.mean(sample.cpu_seconds * 1e6 / sample.operations for sample in self.samples)

    @property
    def p99_ms(self) -> float:
        return statistics.mean(sample.p99_ms for sample in self.samples)


@dataclasses.dataclass
class Results:
    conditions: str
    nodes: int
    is_tmpfs: bool
    # The version and settings by server name.
    servers: dict[str, str]
    # By row id, then by server name.
    rows: dict[str, dict[str, Series]]
    # MiB/s by resource, for each round.
    hardware: list[dict[str, float]] = dataclasses.field(default_factory=list)
    # The names of the servers that are other builds of Stonecrop.
    builds: list[str] = dataclasses.field(default_factory=list)
