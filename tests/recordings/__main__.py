"""Records what the judge is given in real drills: `python -m tests.recordings`."""

import argparse
import contextlib
import re
import sys
import tempfile
from dataclasses import replace
from itertools import chain
from pathlib import Path

import pytest

from kbroker.drills.judge.compare.expected_results import ExpectedResults
from kbroker.drills.judge.compare.ledger import Ledger
from kbroker.drills.options import Options
from kbroker.drills.search import baseline_run, drilled, rounds
from kbroker.drills.search.confirmer import Confirmer
from kbroker.testing import drill

from .recorded_drills import RECIPES
from .replay import Recording, save

# The options that the judge and the reports read. Others name files or hold functions.
KEPT_OPTIONS = (
    *("command", "is_service", "results", "links", "feed", "only", "accepted", "kept"),
    *("fail_on", "expect", "is_ordered", "exactly_once", "invariant", "identify"),
)
_FOLDERS = re.compile(r"(?<![\w/.])(?:/[\w.@+-]+)+/(?=[\w.@+-])")


def without_folders(text):
    """Leave only the last name of each absolute path, so that a recording names no machine."""
    return _FOLDERS.sub("", text)


def recording_of(options, run, starts):
    """Return a recording without the parts of the input that only the running drill needs."""
    services = [replace(each, templates={}) for each in options.named_services]
    kept = Options(named_services=services, **{e: getattr(options, e) for e in KEPT_OPTIONS})

    def bare(start):
        ledger = Ledger(run.ids if start.ledger.separates_copies else None)
        ledger.pages = start.ledger.pages
        return replace(start, ledger=ledger)

    return Recording(kept, run, [(pages, bare(start)) for pages, start in starts])


def record(arguments):
    """Run a drill without confirming its failures, and return what its judge was given."""
    baseline_runs, starts, learned = [], [], []

    def spy(owner, name, note):
        real = getattr(owner, name)

        def noting(*given):
            note(*given)
            return real(*given)

        patch.setattr(owner, name, noting)

    def note_start(_options, _reference, start):
        baseline_pages = [each.page for each in baseline_runs[-1][1].rounds]
        # A start is judged several times, and the last time counts.
        earlier = [pages for pages, each in starts if each.ledger is start.ledger]
        starts[:] = [each for each in starts if each[1].ledger is not start.ledger]
        new = [each for each in learned if each not in baseline_pages]
        starts.append(([*dict.fromkeys(chain(*earlier, new))], start))
        learned.clear()

    def note_baseline(options, run):
        baseline_runs.append((options, run))
        learned.clear()

    async def no_further_rounds(*_):
        return None

    with pytest.MonkeyPatch.context() as patch:
        spy(baseline_run, "failed_round", note_baseline)
        spy(baseline_run, "judge_baseline", note_baseline)
        spy(ExpectedResults, "learn", lambda _, page: learned.append(page))
        spy(rounds, "judge_start", note_start)
        patch.setattr(Confirmer, "time_s", lambda *_: 0.0)
        patch.setattr(drilled, "try_without_fault", no_further_rounds)
        drill(**arguments)
    return recording_of(*baseline_runs[-1], starts)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("names", nargs="*", metavar="NAME", help="a recipe (default: all)")
    names = parser.parse_args().names
    if unknown := set(names) - RECIPES.keys():
        parser.error(f"there is no recipe {min(unknown)}")
    for name in names or RECIPES:
        with (
            tempfile.TemporaryDirectory() as folder,
            contextlib.chdir(folder),
            RECIPES[name](Path(folder)) as arguments,
        ):
            save(name, record(arguments), without_folders)
        print(name, file=sys.stderr)


if __name__ == "__main__":
    main()
