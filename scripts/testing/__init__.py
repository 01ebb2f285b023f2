"""The implementation of `scripts/test`. docs/internals/testing.md describes its behaviour.

`tiers` orders the stages. `checks`, `rust`, `clients` and `nightly` define them. `run` executes their processes, and `report`
collects the results. `changes` selects the crates for the quick tier.
"""
