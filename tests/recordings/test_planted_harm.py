"""Harm that is planted in a recorded round never counts as a promise that held."""

import random
from dataclasses import replace

import pytest

from kbroker.drills.accepting.suggesting import Error, entries_to_accept
from kbroker.drills.judge.account import promised_places
from kbroker.drills.judge.baseline.planting import planted
from kbroker.drills.judge.compare.outputs import fields_of, short_name
from kbroker.drills.judge.rounds import judge_start
from kbroker.drills.round_verdicts import HELD

from .replay import load, names, replay

PROMISES = {
    "loss": "at-least-once",
    "changed value": "at-least-once",
    "duplicate": "exactly-once",
    "swap": "ordered",
}
DRAWS = 1
WITH_ROUNDS = [each for each in names() if not each.startswith("baseline-")]


def with_drawn_options(recording, rng):
    """Return a recording with other legal options, which may accept all its own failures."""
    fields = sorted({short_name(e) for e in fields_of(recording.baseline.rounds[0].outputs[0])})
    changed = recording.with_options(
        expect=rng.choice(["at-least-once", "exactly-once", "exactly-once"]),
        fail_on=rng.choice(["error", "warning"]),
        is_ordered=rng.random() < 0.5,
        invariant=rng.choice([None, "true"]),
        identify=rng.choice([[], [], [rng.choice(fields)]]),
    )
    found = replay(changed)
    errors = [Error(each, each.observed, error) for each in found.verdicts for error in each.errors]
    return changed.with_options(accepted=entries_to_accept([], errors) * rng.randrange(2))


def with_right_results(recording, page):
    """Return a page as it would be if the service had done no harm to its copy of the seed."""
    baseline, ids = recording.baseline.rounds[0].page, recording.baseline.ids

    def translated(outputs):
        source, target = baseline.copy.number, page.copy.number
        return [each.changed(lambda text: ids.translate(text, source, target)) for each in outputs]

    right = replace(page, records=translated(baseline.records), lines=translated(baseline.lines))
    return replace(right, history={min(page.history): right.outputs})


def plantings(recording, reference, rng):
    """Plant each harm in a drawn page. Yield how often its promise held before and after.

    A changed value is planted once in each field, so there can be several counts after it.
    """
    options, (_, start) = recording.options, rng.choice(recording.starts)
    pages = start.ledger.pages
    number = rng.choice([n for n, each in pages.items() if each.is_judged and not each.is_aborted])
    right = with_right_results(recording, pages[number])

    def held(page, promise, place):
        pages[number] = page
        verdicts = judge_start(options, reference, start)
        return sum(each.account.get((promise, HELD, place), 0) for each in verdicts)

    for harm, promise in PROMISES.items():
        if places := sorted(promised_places(options, reference)[promise]):
            harmed = planted(harm, reference, right, place := rng.choice(places))
            if after := [held(each, promise, place) for each in harmed]:
                yield harm, place, held(right, promise, place), after


@pytest.mark.parametrize("name", WITH_ROUNDS)
def test_a_promise_does_not_count_as_held_for_a_record_with_planted_harm(name):
    rng, tried = random.Random(name), 0
    for recording in [load(name), *(with_drawn_options(load(name), rng) for _ in range(DRAWS))]:
        if (found := replay(recording)).baseline.errors:
            continue  # the run fails before any round, and so is not silent
        for harm, place, before, after in plantings(recording, found.reference, rng):
            tried += 1
            assert min(after) < before, (harm, place, recording.options)
    assert tried
