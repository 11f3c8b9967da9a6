"""The requests that show that a service has met a change, and the nodes that it can do without."""

import time

import pytest

from kbroker.client.connection import CLIENT_ID
from kbroker.drills.faults.context import Unreached
from kbroker.drills.run.context import brokers
from kbroker.drills.run.context.brokers import RoundBrokers
from tests.kbroker.drills.run.scripted import Scripted

LATE, BEFORE_CHANGE, BEFORE_ROUND = 300, 150, 50
REQUEST = {"time": LATE, "client_id": "app", "api": "Fetch", "errors": [], "failed": False}
REQUEST |= {"node": 1, "topic": "in", "partition": 0}
FAILED = {"errors": ["A"], "failed": True}


@pytest.mark.parametrize(
    ("apis", "wanted", "request_", "is_met"),
    [
        (["Produce", "Fetch"], {}, {}, True),
        (["Fetch"], {}, {"api": "ShareFetch"}, True),
        (["Produce"], {}, {}, False),
        (["Fetch"], {}, {"client_id": CLIENT_ID}, False),
        (["Fetch"], {}, {"time": BEFORE_CHANGE}, False),
        ([], {"node": 2}, {}, False),
        ([], {"where": ("in", 0)}, {"time": BEFORE_CHANGE}, True),
        ([], {"where": ("in", 1)}, {}, False),
        ([], {"has_failed": True}, {}, False),
        ([], {"errors": ["A", "B"]}, FAILED | {"time": BEFORE_CHANGE}, True),
        ([], {"errors": ["A"]}, FAILED | {"time": BEFORE_ROUND}, False),
        ([], {"errors": ["B"]}, FAILED, False),
    ],
)
async def test_only_such_a_request_of_the_service_meets_a_change(
    autojump_clock, monkeypatch, apis, wanted, request_, is_met
):
    async def journal(hub, operation, filters):
        found = REQUEST | request_
        return {"requests": [found] * all(e in (None, found[key]) for key, e in filters.items())}

    live = Scripted().live
    monkeypatch.setattr(brokers, "perform", journal)
    with monkeypatch.context() as patch:
        patch.setattr(time, "time", iter([100, 200]).__next__)
        own = RoundBrokers(live)
        own.note_change()
    assert await own.wait_met(*apis, **wanted, limit_s=0.1) == is_met


@pytest.mark.parametrize(
    ("address", "replicas", "reason"),
    [("{bootstrap.port}", 3, "only the address of that node"), ("{bootstrap}", 2, "3 replicas")],
)
async def test_no_node_is_taken_away_that_the_service_cannot_do_without(
    monkeypatch, address, replicas, reason
):
    async def fewest_replicas(_):
        return replicas

    monkeypatch.setattr(RoundBrokers, "nodes", [1, 2, 3])
    monkeypatch.setattr(brokers, "fewest_replicas", fewest_replicas)
    with pytest.raises(Unreached, match=reason):
        await RoundBrokers(Scripted(env={"KAFKA": address}).live).check_dispensable(1)
