"""Measure how many cells a correct service gets through, or what many rounds cost.

python -m tests.interop.drills spring_kafka          # a default search
python -m tests.interop.drills kafkajs --rounds 500  # one cheap cell again and again, on one start
"""

from __future__ import annotations

import argparse
import resource
import statistics
import tempfile
import time
from contextlib import chdir
from dataclasses import replace
from itertools import pairwise
from pathlib import Path

from kbroker.drills.reports import text
from kbroker.drills.search import calm, drilled
from kbroker.drills.search.jobs.choosing import choose
from kbroker.drills.search.search import Search
from kbroker.testing import drill

from . import services

NAMES = ("spring_kafka", "kafka_streams", "kafkajs", "franz_go", "confluent_kafka", "kafka_python")
CHEAP_CELL = "fetch+lost-response"


def search(arguments):
    def telling(*given):
        choice = choose(*given)
        print(choice.sentence, flush=True)
        return choice

    calm.choose, began_s = telling, time.monotonic()
    report = drill(**arguments)
    print(*map(text.line, report.drills), sep="\n")
    singles = [each for each in report.untried if each.count("+") == 1]
    print(text.details(report))
    tried = {e.name for each in report.drills for e in each.cells if e.result != "untried"}
    print(f"{len(tried)} cells in {time.monotonic() - began_s:.0f} s.")
    print(f"Single troubles left untried: {singles}")
    return report.has_failed


def repeat(arguments, count):
    """Print the median time of a round, and the peak of memory, after each tenth of the rounds."""
    times = [time.monotonic()]

    def on_verdict(_):
        times.append(time.monotonic())
        if (done := len(times) - 1) % (count // 10) == 0 and done <= count:
            last = times[-count // 10 - 1 :]
            round_s = statistics.median(b - a for a, b in pairwise(last))
            peak_mb = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss / 1024
            print(f"{done} rounds: {round_s:.3f} s each, {peak_mb:.0f} MB", flush=True)

    def repeating(service, schedule, *_):
        repeated = replace(schedule, cells=[*schedule.cells] * (count + 1))
        return Search(service, repeated, (), on_verdict)

    drilled.Search = repeating
    drill(**arguments, only=[CHEAP_CELL])


def main():
    parser = argparse.ArgumentParser(prog=f"python -m {__package__}", description=__doc__)
    parser.add_argument("service", choices=NAMES)
    parser.add_argument("--rounds", type=int, metavar="N", help="at least 10")
    parser.add_argument("--budget", type=float, metavar="SECONDS")
    parser.add_argument("--jobs", type=int, metavar="N")
    parser.add_argument("--only", type=lambda text: text.split(","), metavar="DRILL,...")
    options = parser.parse_args()
    chosen = {name: vars(options)[name] for name in ("budget", "jobs", "only")}
    with (
        tempfile.TemporaryDirectory() as folder,
        chdir(folder),
        getattr(services, options.service)() as given,
    ):
        arguments = given | {
            "service": True,
            "seed": services.write_seed(Path(folder), has_ids=True),
        }
        if options.rounds:
            repeat(arguments, options.rounds)
        elif search(arguments | {name: e for name, e in chosen.items() if e is not None}):
            raise SystemExit("A drill has failed.")


if __name__ == "__main__":
    main()
