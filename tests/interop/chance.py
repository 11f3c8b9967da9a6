"""Random generators whose seed can be repeated."""

from __future__ import annotations

import os
import random
import time


def seeded() -> random.Random:
    """Return a generator seeded from COMPAT_SEED or else the time, and print the seed."""
    seed = int(os.environ.get("COMPAT_SEED", time.time_ns() % 1_000_000))
    print(f"COMPAT_SEED={seed}")
    return random.Random(seed)
