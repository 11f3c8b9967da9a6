"""Drills a service whose records have schemas."""

import re
import subprocess
import sys
from pathlib import Path

import pytest

from kbroker.drills.events.reading import Reading
from kbroker.drills.events.readings import Readings
from kbroker.drills.judge.compare.ledger import Ledger, Page
from kbroker.drills.judge.compare.outputs import Identifier, fields_of
from kbroker.drills.run.results.results_command import Lines
from kbroker.drills.run.results.topic_watch import Watch
from kbroker.drills.sandbox import open_sandbox
from kbroker.drills.seed.inputs import Copy
from kbroker.harness.control.operations import perform
from kbroker.harness.control.seed import read_seed
from kbroker.services.registry import encode_seed
from kbroker.testing import drill
from kbroker.testing.serving import start_registry
from tests.kbroker.drills.samples import options
from tests.kbroker.services.registry.shop import ORDERS, SCHEMA_LINES, write_seed

SERVICE = [sys.executable, str(Path(__file__).with_name("avro_billing.py"))]
SUBJECTS = {"key_subject": "avro-item", "value_subject": "avro-value"}


@pytest.fixture
def seed(tmp_path):
    orders = [
        {"topic": "orders", "key": {"name": f"c{n % 3}"}, "value": ORDERS["avro"] | {"id": n}}
        for n in range(9)
    ]
    topic = {"topic": "orders", "partitions": 2, **SUBJECTS}
    return write_seed(tmp_path, [*SCHEMA_LINES[:2], topic, *orders])


async def test_results_with_schemas_have_the_fields_of_their_json(seed):
    async with open_sandbox(options(), seed=read_seed(seed, encode_seed)) as sandbox:
        await start_registry(sandbox.hub, {})
        ledger = Ledger(None)
        page = ledger.open_page(Page(Copy(0, [])))
        watch = Watch(
            sandbox.hub, Readings({"": Reading({"orders": 2})}), ledger, Lines(ledger, {})
        )
        await perform(sandbox.hub, "produce", {"topic": "z", "records": [b"\0\0\0\0\x63"]})
        for _ in range(2):
            assert await watch.look()
    *orders, unknown = sorted(page.outputs, key=lambda each: each.source)
    identify = Identifier(["key.name", "id"])
    assert sorted(identify(each)[1] for each in orders) == sorted(
        (("key.name", f'"c{n % 3}"'), ("value.id", str(n))) for n in range(9)
    )
    assert str(orders[0]).startswith('orders: {"name":"c')
    assert fields_of(unknown) == {"value": "\0\0\0\0c"}


@pytest.mark.full
def test_a_correct_service_passes_bad_records_a_crash_and_a_backlog(seed):
    names = ["tombstone", "unreadable-record", "crash-at-work", "backlog"]
    report = drill(SERVICE, service=True, seed=seed, registry=True, only=names, identify=["order"])
    assert {each.name: each.result for each in report.drills} == dict.fromkeys(
        ["baseline", *names], "ok"
    )


@pytest.mark.full
def test_the_command_masks_and_names_the_decoded_field_that_differs_between_runs(seed):
    command = [sys.executable, "-m", "kbroker", "drill", "--service", "--only=baseline"]
    command += ["--registry=0", f"--seed={seed}", "--", *SERVICE]
    done = subprocess.run(command, capture_output=True, text=True, timeout=280)
    assert "the field at of invoices" in " ".join(done.stdout.split()), done
    assert done.returncode == 0


@pytest.mark.full
def test_fresh_ids_are_numbers_in_records_with_a_schema(seed):
    Path(seed).write_text(re.sub(r'"id": \d+', '"id": {{id}}', Path(seed).read_text()))
    report = drill(
        SERVICE, service=True, seed=seed, registry=True, only=["lost-commit", "eviction"]
    )
    assert {each.result for each in report.drills} == {"ok"}
    assert not [each for each in report.drills[0].unchecked if "new start" in each]
