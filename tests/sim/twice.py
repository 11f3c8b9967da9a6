"""Check that a seed gives the same run in two processes, whose hashes and addresses differ.

    python -m tests.sim.twice SEED [--nodes=N | --quorum]

This prints the first step at which the runs differ.
"""

import os
import subprocess
import sys
import tempfile
from collections import deque
from itertools import zip_longest
from pathlib import Path

MALLOCS = "pymalloc", "malloc"
BEFORE = 10  # steps to show before the one that differs


def difference(seed: int, storm: str = "--nodes=1") -> str | None:
    """Return the first difference of two runs, or None. `storm` is a `tests.sim.storm` option."""
    with tempfile.TemporaryDirectory() as directory:
        paths = [f"{directory}/{each}" for each in ("1", "2")]
        command = [sys.executable, "-m", "tests.sim.storm", "--seeds=1", f"--from={seed}"]
        command.append(storm)
        runs = [
            subprocess.Popen(
                [*command, f"--trace={path}"],
                env={**os.environ, "PYTHONHASHSEED": str(i + 1), "PYTHONMALLOC": MALLOCS[i]},
                cwd=Path(__file__).parent.parent.parent,
                stdout=subprocess.DEVNULL,
            )
            for i, path in enumerate(paths)
        ]
        for each in runs:
            each.wait()
        last: deque[str] = deque(maxlen=BEFORE)
        with open(paths[0]) as one, open(paths[1]) as other:
            for left, right in zip_longest(one, other, fillvalue="nothing more\n"):
                if left != right:
                    return f"{''.join(last)}1: {left}2: {right}"
                last.append(left)
        assert last, "the runs left no trace"
    return None


if __name__ == "__main__":
    found = difference(int(sys.argv[1]), *sys.argv[2:])
    print(found or "the same")
    sys.exit(found is not None)
