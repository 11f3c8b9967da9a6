"""Stores what the judge was given in a real drill, and judges that again without any process."""

import gzip
import json
from dataclasses import replace
from functools import cache
from pathlib import Path
from typing import NamedTuple

from kbroker.drills.accepting.suggesting import with_advice
from kbroker.drills.bug_grouping import bugs_in
from kbroker.drills.catalogue import drill_of
from kbroker.drills.judge.calm.run import judge_calm
from kbroker.drills.judge.inputs import CalmRun, Reference
from kbroker.drills.judge.rounds import judge_start
from kbroker.drills.options import Options
from kbroker.drills.plan.planning import Planned
from kbroker.drills.report_building.bugs import with_bugs
from kbroker.drills.report_building.coverage import promise_results, promised_by, service_results
from kbroker.drills.report_building.drills import calm_result, drill_result
from kbroker.drills.report_types import DrillReport
from kbroker.drills.round_verdicts import FinalVerdicts, Verdict

from .encoding import decode, encode

FOLDER = Path(__file__).with_name("recorded")
SUFFIX = ".json.gz"


class Recording(NamedTuple):
    options: Options
    calm: CalmRun
    # Each start follows the pages of the further calm rounds that were run just before it.
    starts: list

    def with_options(self, **changes):
        return self._replace(options=replace(self.options, **changes))


class Replay(NamedTuple):
    """The verdicts on a recording. No error is confirmed, since that would take further rounds."""

    options: Options
    calm: Verdict
    reference: Reference | None
    verdicts: list[Verdict]

    def report(self):
        """Return the report of a run in which each error counts as confirmed."""
        options, reference = self.options, self.reference
        calm = with_advice(calm_result(options, reference, self.calm))
        report = DrillReport(
            command=options.command, is_service=True, drills=[calm], promised=promised_by(options)
        )
        if self.calm.errors:
            return replace(report, bugs=bugs_in([calm]))
        final = FinalVerdicts()
        for each in self.verdicts:
            final.add(
                each.observed.scenario,
                each.observed.earlier,
                each,
                each.observed.transcript.seconds,
            )
        drills = [
            drill_result(options, reference, Planned(drill_of(scenario)), final, self.calm.findings)
            for scenario in final
        ]
        report = replace(
            report,
            drills=[calm, *drills],
            services=service_results(options, reference.profile),
            promises=promise_results(final),
        )
        return with_bugs(report, options, final)


def names():
    return sorted(each.name.removesuffix(SUFFIX) for each in FOLDER.glob(f"*{SUFFIX}"))


def save(name, recording, scrub=lambda text: text):
    text = json.dumps(encode(recording._asdict(), scrub), separators=(",", ":"))
    (FOLDER / f"{name}{SUFFIX}").write_bytes(gzip.compress(text.encode(), mtime=0))


@cache
def _encoded(name):
    return json.loads(gzip.decompress((FOLDER / f"{name}{SUFFIX}").read_bytes()))


def load(name):
    """Return a new copy of a recording, which a test may change."""
    return Recording(**decode(_encoded(name)))


def replay(recording):
    options = recording.options
    calm, reference = judge_calm(options, recording.calm)
    verdicts = []
    for pages, start in [] if calm.errors else recording.starts:
        for page in pages:
            reference.expected_results.learn(page)
        verdicts += judge_start(options, reference, start)
    return Replay(options, calm, reference, verdicts)


def report_of(name, **options):
    return replay(load(name).with_options(**options)).report()
