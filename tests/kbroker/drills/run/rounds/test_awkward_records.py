"""The rounds with awkward records, on a scripted service that changes each record's text."""

import json
import re
import unicodedata
from dataclasses import replace

import pytest

from kbroker.drills.events.observations import Violation
from kbroker.drills.judge.compare.expected_results import ExpectedResults
from kbroker.drills.judge.compare.ledger import Page
from kbroker.drills.judge.compare.outputs import LINES
from kbroker.drills.plan.planning import plan
from kbroker.drills.plan.ranking import in_order
from kbroker.drills.run.rounds import round_runner
from kbroker.harness.control.batches import Batch, encode
from tests.kbroker.drills.run.scripted import judged
from tests.kbroker.drills.run.worlds import CONFIGS, World
from tests.kbroker.drills.samples import given, profile, record, scenario

TEXT, KEY, SIZE = (scenario(f"idle+{e}") for e in ("awkward-text", "binary-key", "largest-record"))


def serializing(change):
    return lambda name, order: json.dumps([change(name), order])


def joining(change):
    return lambda name, order: f'["{change(name)}", {order}]'


def without_accents(name):
    return "".join(e for e in unicodedata.normalize("NFKD", name) if not unicodedata.combining(e))


def validating(name, order):
    return json.dumps([name, order] if name.isascii() else {"error": f"bad {name}", "of": order})


def serving(monkeypatch, handle, place="out", key_of=lambda key: key):
    """Return a world whose service makes a result with `handle`, or none if that returns None."""

    def result_of(output):
        value = handle(*json.loads(output.value))
        return value and output._replace(source=place, key=key_of(output.key), value=value.encode())

    world = World(monkeypatch)
    live, add = world.live, world.live.ledger.add
    copy = live.expected_results.copy
    made = (result_of(record(each.value.decode())) for each in copy.records)
    baseline = Page(copy, records=[*filter(None, made)])
    live.system = replace(
        live.system, expected_results=ExpectedResults(baseline, live.system.template.ids, (), ())
    )
    live.ledger.add = lambda output: (made := result_of(output)) and add(made)
    return world


def levels(verdict):
    return [f"{each.level} {each.id}" for each in verdict.findings]


AS_ASCII = serializing(lambda name: name.encode("ascii", "replace").decode())
AS_LATIN_1 = serializing(lambda name: name.encode().decode("latin-1"))
FROM_ASCII = serializing(lambda name: name.encode().decode("ascii", "replace"))
THROUGH_ASCII = serializing(lambda name: re.sub(rb"[^ -~]", b"?", name.encode()).decode())
ESCAPES_QUOTES = joining(lambda name: name.replace('"', '\\"'))
TRANSLITERATION = str.maketrans({"é": "e", "ü": "ue", "東": "?", "京": "?"})


@pytest.mark.parametrize(
    ("handle", "in_topic", "in_lines"),
    [
        *(
            (serializing(each), None, None)
            for each in (
                str,
                str.lower,
                without_accents,
                lambda e: unicodedata.normalize("NFKC", e),
            )
        ),
        (validating, None, None),
        (lambda name, order: f"{order}|{name}", None, None),
        (FROM_ASCII, "error text-garbled", "error text-garbled"),
        (AS_ASCII, *["warning text-garbled"] * 2),
        (THROUGH_ASCII, "error text-garbled", "warning text-garbled"),
        (AS_LATIN_1, "error text-garbled", "warning text-garbled"),
        (joining(str), "error text-unescaped", "error text-unescaped"),
        (ESCAPES_QUOTES, "error text-unescaped", "warning text-unescaped"),
        (serializing(lambda e: e.translate(TRANSLITERATION)), *["warning text-garbled"] * 2),
        (serializing(lambda e: re.sub("[^\0-\uffff]", "\ufffd", e)), *["warning text-garbled"] * 2),
        (serializing(lambda e: re.sub("[^a-z]", "-", e)), *["warning text-merged"] * 2),
    ],
)
async def test_only_damage_that_nobody_intends_is_an_error(
    autojump_clock, monkeypatch, handle, in_topic, in_lines
):
    for place, wanted in (("out", in_topic), (LINES, in_lines)):
        verdict = await serving(monkeypatch, handle, place).verdict_on(TEXT)
        assert (verdict.observed.unreached, levels(verdict)) == (None, [*filter(None, [wanted])])
        states = {state for _, state, _ in verdict.account}
        assert ("broken" in states) == bool(verdict.errors)


@pytest.mark.parametrize(
    ("change", "reason"),
    [(lambda name: str(len(name)), "no result shows"), (lambda name: name[:3], "a change of")],
)
@pytest.mark.parametrize("tried", [TEXT, KEY, SIZE], ids=str)
async def test_a_round_says_so_if_no_text_is_passed_on(
    autojump_clock, monkeypatch, change, reason, tried
):
    key_of = (lambda _: None) if reason == "no result shows" else lambda key: key[:1]
    verdict = await serving(monkeypatch, serializing(change), key_of=key_of).verdict_on(tried)
    assert verdict.observed.unreached.startswith(reason)
    assert (": add " in verdict.observed.unreached, levels(verdict)) == (True, [])


async def test_a_key_that_only_the_results_lack_is_asked_of_them(autojump_clock, monkeypatch):
    world = serving(monkeypatch, lambda _, order: str(order), LINES, key_of=lambda _: None)
    reason = (await world.verdict_on(KEY)).observed.unreached
    assert reason == "no result shows the key of its record: add that to --results"


async def test_a_text_is_left_alone_if_its_control_is_only_logged(autojump_clock, monkeypatch):
    def add(output):
        real(output._replace(source="log"))
        if b"qz" not in output.key + output.value:
            real(output)

    world = World(monkeypatch)
    live, copy = world.live, world.live.expected_results.copy
    baseline = [record(e.value.decode(), topic=t) for e in copy.records for t in ("log", "out")]
    expected_results = ExpectedResults(
        Page(copy, records=baseline), live.system.template.ids, (), ()
    )
    live.system = replace(live.system, expected_results=expected_results)
    real, live.ledger.add = live.ledger.add, add
    assert (await world.verdict_on(TEXT)).observed.unreached.startswith("a change of")


async def test_rejected_records_pass_and_are_listed_as_not_checked(autojump_clock, monkeypatch):
    def handle(name, order):
        return json.dumps([name, order]) if name.isascii() else None

    verdict = await serving(monkeypatch, handle).verdict_on(TEXT)
    (sentence,) = verdict.observed.transcript.unchecked
    assert (levels(verdict), sentence.endswith("rejected 6 of 18 records.")) == ([], True)


@pytest.mark.parametrize("tried", [TEXT, KEY, SIZE], ids=str)
@pytest.mark.parametrize("size", [2, 5])
async def test_a_service_whose_batches_are_shifted_by_the_records_is_not_blamed(
    autojump_clock, monkeypatch, tried, size
):
    def handle(*order):
        orders.append(order)
        return None if len(orders) % size else json.dumps([orders[-size], order])

    orders = []
    verdict = await serving(monkeypatch, handle).verdict_on(tried)
    assert (levels(verdict), verdict.is_reached) == ([], False)


async def test_keys_that_become_equal_are_only_a_warning(autojump_clock, monkeypatch):
    def key_of(key):
        return key.decode(errors="replace").encode()

    verdict = await serving(monkeypatch, serializing(str), key_of=key_of).verdict_on(KEY)
    assert levels(verdict) == ["warning text-merged"]


@pytest.mark.parametrize(
    ("tried", "fatal", "level"),
    [
        (TEXT, "é", "error"),
        (SIZE, r"\w{100}", "error"),
        *((each, "qzxzq", "warning") for each in (TEXT, SIZE)),
    ],
)
async def test_a_stall_is_an_error_unless_the_control_has_caused_it(
    autojump_clock, monkeypatch, tried, fatal, level
):
    world = World(monkeypatch)
    world.works = lambda: not any(re.search(fatal, each) for each in world.orders)
    verdict = await world.verdict_on(tried)
    assert [(each.rule, each.level) for each in verdict.findings] == [("stuck", level)]


@pytest.mark.parametrize(
    ("value_of", "is_warned"),
    [
        (lambda whole, _: whole, True),
        (lambda whole, attempt: b"%d %s" % (attempt, whole), True),
        (lambda whole, _: whole[-30:], True),
        (lambda whole, chunk: b"%d %s" % (chunk, whole[-30:]), False),
    ],
)
async def test_endless_retries_are_a_warning_but_numbered_chunks_are_not(
    autojump_clock, monkeypatch, value_of, is_warned
):
    def add(output):
        many = (output._replace(source="more", value=value_of(output.value, n)) for n in range(60))
        for each in many if len(output.value) > 99 else [output]:
            real(each)

    world = World(monkeypatch)
    real, world.live.ledger.add = world.live.ledger.add, add
    assert levels(await world.verdict_on(SIZE)) == ["warning retried-without-end"] * is_warned


async def test_the_largest_record_has_exactly_the_limit_of_its_topic(autojump_clock, monkeypatch):
    world = World(monkeypatch)
    await world.verdict_on(SIZE)
    largest = given(value=max(world.orders, key=len).encode())
    assert len(encode(Batch([largest]), 0)) == int(CONFIGS["max.message.bytes"])


async def test_a_command_that_chokes_on_an_awkward_record_fails_no_service(
    autojump_clock, monkeypatch
):
    live = World(monkeypatch).live
    observed = await round_runner.run_round(live, KEY)
    unread = judged(live, replace(observed, results_failures={LINES: "exited with status 1"}))
    assert (levels(unread), "--results failed" in unread.observed.unreached) == ([], True)
    violated = judged(live, replace(observed, violation=Violation("exited with status 1", [])))
    assert [each.level for each in violated.findings] == ["warning"]


@pytest.mark.parametrize("order", range(3))
def test_a_default_search_begins_with_the_awkward_records(order):
    scenarios = {
        scenario
        for e in plan(profile(), [], [], has_cluster=True)
        for scenario in e.drill.scenarios
    }
    assert {TEXT, KEY, SIZE} <= {*in_order(scenarios, profile(), order)[:15]}
