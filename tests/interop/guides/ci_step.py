"""Run the CI step of docs/first-bug.md many times beside busy processes, with and without its bug.

Exits with status 1 unless each run with the bug fails, and each run with the fix passes.
"""

import argparse
import os
import re
import subprocess
import sys
import tempfile
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path

from kbroker.drills.example import FOLDER, write_example
from tests.interop.mistakes.runs import CHECK_FAILED_STATUS
from tests.tutorial import first_bug, shell, with_fix

STATUSES = {"bug": CHECK_FAILED_STATUS, "fix": 0}
RUN_S = 1200
# Linux may divide the CPU among sessions, and each service has its own. In one session, all busy
# processes and all runs of kbroker together would get no more than a single service.
AS_EQUALS = {"start_new_session": True}
# It ends with its parent, even if that is killed.
SPIN = "import os, sys\nwhile os.getppid() == int(sys.argv[1]): sum(range(10**6))"


@contextmanager
def busy_processes(count):
    with ExitStack() as stack:
        for _ in range(count):
            command = [sys.executable, "-c", SPIN, str(os.getpid())]
            process = subprocess.Popen(command, **AS_EQUALS)
            stack.callback(stack.enter_context(process).kill)
        yield


def run(top, number, variant):
    """Run the step in a new folder, and return its row of the table."""
    (parent := top / f"{number}-{variant}").mkdir()
    write_example(folder := parent / FOLDER)
    if variant == "fix":
        (folder / "billing.py").write_text(with_fix((folder / "billing.py").read_text()))
    began_s = time.monotonic()
    done = shell(first_bug()[0]["essential"], parent, RUN_S, **AS_EQUALS)
    (parent / "output.txt").write_text(output := done.stdout + done.stderr)
    forecast = re.search(r"essential scenarios, for about (\d+) s", output)
    times = (f"{time.monotonic() - began_s:.0f}", forecast and forecast[1])
    return number, variant, done.returncode, *times, f"{os.getloadavg()[0]:.1f}"


def main():
    parser = argparse.ArgumentParser(prog=f"python -m {__spec__.name}", description=__doc__)
    parser.add_argument("--runs", type=int, default=10, metavar="N", help="of each variant")
    parser.add_argument("--busy", type=int, default=4, metavar="N", help="processes")
    parser.add_argument("--at-once", type=int, default=3, metavar="N", help="runs")
    options = parser.parse_args()
    top, variants = Path(tempfile.mkdtemp(prefix="ci-step-")), [*STATUSES] * options.runs
    print(f"The output and the reports of each run are in {top}.\n")
    print("| run | variant | status | seconds | forecast | load |\n|---|---|---|---|---|---|")
    right = Counter()
    with busy_processes(options.busy), ThreadPoolExecutor(options.at_once) as pool:
        for row in pool.map(partial(run, top), range(1, len(variants) + 1), variants):
            print("|", " | ".join(map(str, row)), "|", flush=True)
            right[row[1]] += row[2] == STATUSES[row[1]]
    print(f"\nOf {options.runs} runs each, {right['bug']} failed with the bug", end=", ")
    print(f"and {right['fix']} passed with the fix.")
    return int(right.total() < len(variants))


if __name__ == "__main__":
    sys.exit(main())
