"""Keeps a simulation of whole brokers among the quick tests, with one of its seeds."""

import pytest


def slow_after_first(seeds):
    """Return the seeds as pytest's parameters, and mark all but the first as slow."""
    first, *others = seeds
    return [first, *(pytest.param(seed, marks=pytest.mark.slow) for seed in others)]
