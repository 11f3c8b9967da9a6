"""Drills a real service with awkward records: in each faulty form, and in the correct ones."""

import json
import sys
from pathlib import Path

import pytest

from kbroker.testing import drill

pytest.importorskip("confluent_kafka")
pytestmark = pytest.mark.full

GREETER = [sys.executable, str(Path(__file__).with_name("greeter.py"))]
ORDER = '{"topic": "orders", "key": "%d-{{round}}", "value": {"id": {{id}}, %s}}'


@pytest.mark.parametrize(
    ("habit", "name", "outcome", "found"),
    [
        *(("keeps", each, "ok", "") for each in ("awkward-text", "binary-key", "largest-record")),
        *((each, "awkward-text", "ok", "") for each in ("validates", "dead-letters", "hashes")),
        ("joins-json", "awkward-text", "failed", "text-unescaped"),
        ("reads-ascii", "awkward-text", "failed", "text-garbled"),
        ("exits-at-apostrophes", "awkward-text", "failed", "bad-record-exits:awkward-text"),
        ("knows-its-plans", "awkward-text", "warning", "bad-record-exits:awkward-text"),
        ("decodes-keys", "binary-key", "warning", "text-merged"),
        ("retries-for-ever", "largest-record", "failed", "bad-record-blocks:largest-record"),
        ("exits-at-errors", "largest-record", "warning", "bad-record-exits:largest-record"),
    ],
)
def test_a_service_fails_only_if_it_garbles_or_blocks_a_valid_record(
    tmp_path, habit, name, outcome, found
):
    orders = [ORDER % (number % 3, '"name": "ada", "plan": "gold"') for number in range(9)]
    topic = json.dumps({"topic": "orders", "partitions": 2})
    (seed := tmp_path / "seed.jsonl").write_text("\n".join([topic, *orders]))
    _, result = drill([*GREETER, habit], service=True, seed=seed, only=[name], patience=5).drills
    first = next((each.id for each in result.findings if each.level != "note"), "")
    assert (result.outcome, first) == (outcome, found)
