"""Stores what the judge was given in a real drill, and judges that again without any process."""

import gzip
import json
from dataclasses import replace
from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

from kbroker.drills.accepting.suggesting import with_advice
from kbroker.drills.bug_grouping import bugs_in
from kbroker.drills.catalogue import drill_of
from kbroker.drills.judge.baseline.run import judge_baseline
from kbroker.drills.judge.rounds import judge_start
from kbroker.drills.plan.planning import Planned
from kbroker.drills.report_building.bugs import with_bugs
from kbroker.drills.report_building.coverage import promise_results, promised_by, service_results
from kbroker.drills.report_building.drills import baseline_result, drill_result
from kbroker.drills.report_types import DrillReport
from kbroker.drills.round_verdicts import FinalVerdicts, Verdict

from .encoding import decode, encode

if TYPE_CHECKING:
    from kbroker.drills.judge.inputs import BaselineRun, Reference
    from kbroker.drills.options import Options

FOLDER = Path(__file__).with_name("recorded")
SUFFIX = ".json.gz"


class Recording(NamedTuple):
    options: Options
    baseline: BaselineRun
    # Each start follows the pages of the further baseline rounds that were run just before it.
    starts: list

    def with_options(self, **changes):
        return self._replace(options=replace(self.options, **changes))


class Replay(NamedTuple):
    """The verdicts on a recording. No error is confirmed, since that would take further rounds."""

    options: Options
    baseline: Verdict
    reference: Reference | None
    verdicts: list[Verdict]

    def report(self):
        """Return the report of a run in which each error counts as confirmed."""
        options, reference = self.options, self.reference
        baseline = with_advice(baseline_result(options, reference, self.baseline))
        report = DrillReport(
            command=options.command,
            is_service=True,
            drills=[baseline],
            promised=promised_by(options),
        )
        if self.baseline.errors:
            return replace(report, bugs=bugs_in([baseline]))
        final = FinalVerdicts()
        for each in self.verdicts:
            final.add(
                each.observed.scenario,
                each.observed.earlier,
                each,
                each.observed.transcript.seconds,
            )
        drills = [
            drill_result(
                options, reference, Planned(drill_of(scenario)), final, self.baseline.findings
            )
            for scenario in final
        ]
        report = replace(
            report,
            drills=[baseline, *drills],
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
    baseline, reference = judge_baseline(options, recording.baseline)
    verdicts = []
    for pages, start in [] if baseline.errors else recording.starts:
        for page in pages:
            reference.expected_results.learn(page)
        verdicts += judge_start(options, reference, start)
    return Replay(options, baseline, reference, verdicts)


def report_of(name, **options):
    return replay(load(name).with_options(**options)).report()
