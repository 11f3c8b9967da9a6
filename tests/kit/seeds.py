"""The seeds of randomized tests: fixed ones as parameters, and new ones from `.ci/full`."""

import os

import pytest


def read_seed(variable, default):
    """Return the seed in an environment variable, and print it. `.ci/full` sets a new one."""
    seed = int(os.environ.get(variable, default))
    print(f"{variable}={seed}")
    return seed


def slow_after_first(seeds):
    """Return the seeds as pytest's parameters, and mark all but the first as slow."""
    first, *others = seeds
    return [first, *(pytest.param(seed, marks=pytest.mark.slow) for seed in others)]


def full_after_first(seeds):
    """Return the seeds of a costly test as parameters. Only `.ci/full` runs the later ones."""
    first, *others = seeds
    return [first, *(pytest.param(seed, marks=pytest.mark.full) for seed in others)]
