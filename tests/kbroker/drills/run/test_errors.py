import time

from kbroker.client.connection import CLIENT_ID
from kbroker.drills.run.errors import errors_since
from tests.kbroker.drills.run.sandboxes import empty_sandbox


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
        entry = {"time": time.time() - ago_s, "node": 1, "api": api, "client_id": client_id}
        hub.journal.add(entry | {"errors": [error], "targets": [(None, None, None, None)]})
    assert await errors_since(hub, time.monotonic() - 600) == [
        ("OffsetFetch", "NOT_COORDINATOR"),
        ("Fetch", "OFFSET_OUT_OF_RANGE"),
    ]
