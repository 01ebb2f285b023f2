"""The benchmarks of `scripts/bench-classes`."""
