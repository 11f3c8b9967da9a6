import marshal
import time
from contextlib import nullcontext

import trio

from kbroker.client.connection import CLIENT_ID
from kbroker.drills.run.results.kafka_errors import errors_since, missing_topics
from kbroker.harness.control.journal import Entry
from tests.kbroker.drills.run.sandboxes import empty_sandbox


def failed(ago_s, client_id, api, error, topics):
    request = marshal.dumps((marshal.dumps({}), [(None, each, None, None) for each in topics]))
    return Entry(time.time() - ago_s, 1, api, 0, client_id, "", "", "", request, 1, (error,))


async def test_only_the_services_unusual_errors_of_the_round_are_named_and_each_once():
    hub = empty_sandbox().hub
    for ago_s, client_id, api, error in [
        (900, "app", "Produce", "NOT_ENOUGH_REPLICAS"),
        (5, "app", "OffsetFetch", "NOT_COORDINATOR"),
        (4, CLIENT_ID, "Metadata", "LEADER_NOT_AVAILABLE"),
        (3, "app", "JoinGroup", "MEMBER_ID_REQUIRED"),
        (2, "app", "Fetch", "OFFSET_OUT_OF_RANGE"),
        (1, "app", "OffsetFetch", "NOT_COORDINATOR"),
    ]:
        hub.journal.add(failed(ago_s, client_id, api, error, [None]))
    assert await errors_since(hub, trio.current_time() - 600) == [
        ("OffsetFetch", "NOT_COORDINATOR"),
        ("Fetch", "OFFSET_OUT_OF_RANGE"),
    ]


async def test_a_topic_is_missing_if_it_does_not_exist_and_the_service_has_not_worked_without_it():
    class Cluster:
        async def has_topic(self, name):
            return name == "orders"

    hub, error = empty_sandbox().hub, "UNKNOWN_TOPIC_OR_PARTITION"
    hub.client = lambda: nullcontext(Cluster())
    for ago_s, topics in [(900, ["optional"]), (700, ["old"]), (5, ["dlq", "orders", "optional"])]:
        hub.journal.add(failed(ago_s, "app", "Metadata", error, topics))
    now_s = trio.current_time()
    assert await missing_topics(hub, [("Metadata", error)], now_s - 600, now_s - 800) == ["dlq"]
