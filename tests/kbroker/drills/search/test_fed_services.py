"""Drills real processes whose input comes from --feed."""

import sys
from pathlib import Path

import pytest

from kbroker.testing import drill
from tests.kbroker.drills.samples import POST

from .store import store

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("folder")]

FED = [sys.executable, str(Path(__file__).with_name("fed.py"))]
KEYED_POST = POST.replace('"/"', '"/" + sys.argv[1]') + ' "$KBROKER_RECORD_KEY"'
API = {"env": {"PORT": "{port}"}, "feed": KEYED_POST}
WITH_ROWS = API | {"setup": ": >rows", "results": "cat rows"}


def drilled(name, late_s, *scenarios, **options):
    command = [*FED, name, str(late_s)]
    return drill(command, service=True, seed="seed.jsonl", only=list(scenarios), **options).drills


def outcomes(results):
    return [(each.result, each.has_warning) for each in results]


@pytest.mark.full
def test_a_correct_api_keeps_the_order_while_input_keeps_coming():
    slow = API | {"feed": f"sleep 0.1; {KEYED_POST}"}
    results = drilled("api", 0, "busy+second-instance", ordered=True, **slow)
    assert outcomes(results) == [("ok", False)] * 2, results[-1].reason


@pytest.mark.full
def test_the_drills_wait_for_a_slow_start_while_the_feed_writes_to_the_database():
    with store(Path("rows")) as address:
        options = {"links": {"db": address}, "setup": ": >rows"}
        put = (
            f"{sys.executable} -S -c 'import socket, sys; "
            f'db = socket.create_connection(("127.0.0.1", {address.partition(":")[2]})); '
            'db.sendall(b"put " + sys.stdin.buffer.read() + b"\\n"); db.recv(9)\''
        )
        results = drilled("outbox", 25, "write+lost-response", feed=put, **options)
    assert outcomes(results) == [("ok", False)] * 2, results[-1].reason
    assert results[0].reason == "30 records gave 30 results in invoices"


@pytest.mark.full
def test_a_late_consumer_behind_an_api_is_awaited_and_can_be_evicted():
    baseline, eviction = drilled("late-consumer", 1, "eviction", **WITH_ROWS)
    assert "30 results of --results" in baseline.reason
    assert outcomes([baseline, eviction]) == [("ok", False)] * 2, eviction.reason
    assert "the members of shop were evicted" in eviction.faults


@pytest.mark.full
def test_a_consumer_that_skips_records_however_long_the_drills_wait_fails_the_baseline_run():
    (baseline,) = drilled("lazy-consumer", 0, "baseline", patience=5, **WITH_ROWS)
    assert baseline.result == "failed"
    assert "began to read orders at its end" in baseline.reason
