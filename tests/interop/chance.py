"""Random generators whose seed can be repeated."""

import random
import time

from tests.kit.seeds import read_seed


def seeded() -> random.Random:
    """Return a generator seeded from COMPAT_SEED or else the time, and print the seed."""
    return random.Random(read_seed("COMPAT_SEED", time.time_ns() % 1_000_000))
