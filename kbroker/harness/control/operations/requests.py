"""Searches the client requests that all nodes have recorded in their journals."""

from contextlib import suppress
from operator import itemgetter
from typing import Annotated

from kbroker.harness.control.calls import Calls
from kbroker.harness.control.hub import Hub
from kbroker.harness.control.link import LinkClosed
from kbroker.harness.control.messages import Fields
from kbroker.harness.control.signatures import About
from kbroker.harness.control.targets import Filter

from .parameters import (
    OnlyApi,
    OnlyClient,
    OnlyGroup,
    OnlyNode,
    OnlyPartition,
    OnlyTopic,
    OnlyTransaction,
    check_filter,
)


async def find(
    hub: Hub,
    api: OnlyApi = None,
    node: OnlyNode = None,
    topic: OnlyTopic = None,
    partition: OnlyPartition = None,
    group: OnlyGroup = None,
    client_id: OnlyClient = None,
    transactional_id: OnlyTransaction = None,
    failed: Annotated[bool | None, About("only requests that failed, or only the others")] = None,
    last: Annotated[int | None, About("only so many of the newest", minimum=1)] = None,
) -> Fields:
    """List the recent requests of clients as `requests`, oldest first."""
    wanted = Filter(api, node, topic, partition, group, client_id, transactional_id)
    check_filter(hub, wanted)
    entries = hub.journal.find(wanted, failed)
    for each in hub.select(node):
        with suppress(LinkClosed):  # the hub has what it handed over
            entries += await each.ask(Calls.requests, wanted=tuple(wanted), failed=failed)
    entries.sort(key=itemgetter("time"))
    return {"requests": [_shown(entry) for entry in entries[-(last or 0) :]]}


def _shown(entry: Fields) -> Fields:
    shown = dict(entry)
    targets = shown.pop("targets")
    return shown | {
        "groups": sorted({group for group, *_ in targets if group is not None}),
        "topics": sorted({topic for _, topic, *_ in targets if topic is not None}),
    }
