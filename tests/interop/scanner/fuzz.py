"""Compares the compiled scanner in the working directory with Python, on damaged records."""

import random
import sys

import compiled_scanner

from tests.storage.record.damage import PIECES, edited
from tests.storage.record.scanners import EDGES, SAMPLE, compare, payload_of


def damaged(rng):
    def field():
        return None if rng.random() < 0.2 else rng.randbytes(rng.choice([0, 1, 3, 63, 64, 300]))

    records = [
        (rng.choice([0, 1, rng.choice(EDGES)]), field(), field(), rng.choice(SAMPLE)[3])
        for _ in range(rng.randint(1, 5))
    ]
    edits = []
    for _ in range(rng.randint(0, 3)):
        # Most sizes stand near the start of a record.
        near = len(payload_of(records[: rng.randint(0, len(records))])) + rng.randint(-8, 8)
        new = rng.choice([rng.choice(PIECES), rng.randbytes(1)])
        edits.append((near, rng.choice([0, 1, len(new), len(new), 10_000]), new))
    count = rng.choice([len(records)] * 8 + [1, len(records) + 1, 2**31 - 1])
    return edited(payload_of(records), edits), count, rng.choice(EDGES), rng.choice([0, *EDGES])


if __name__ == "__main__":
    seed, cases = map(int, sys.argv[1:])
    rng = random.Random(seed)
    for _ in range(cases):
        case = damaged(rng)
        try:
            compare(compiled_scanner, *case)
        except AssertionError as error:
            error.add_note(f"the case is {case}")
            raise
    print(f"{cases} cases agree")
