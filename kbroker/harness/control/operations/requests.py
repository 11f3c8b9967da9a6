"""Searches the client requests that all nodes have recorded in their journals."""

from contextlib import suppress
from operator import attrgetter
from typing import Annotated

from kbroker.harness.control.calls import Calls
from kbroker.harness.control.hub import Hub
from kbroker.harness.control.journal import BYTES_MAX, ENTRIES_MAX, Entry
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
    entries, warnings = await find_entries(hub, wanted, failed, last)
    result: Fields = {"requests": [each.fields() for each in entries]}
    return result | {"warnings": warnings} if warnings else result


async def find_entries(
    hub: Hub,
    wanted: Filter,
    failed: bool | None = None,
    last: int | None = None,
    since_s: float = 0,
) -> tuple[list[Entry], list[str]]:
    """Return all journals' entries, oldest first, and a warning if any after `since_s` is gone."""
    entries, dropped = hub.journal.find(wanted, failed, last), list(hub.journal.dropped.items())
    for each in hub.select(wanted.node):
        with suppress(LinkClosed):  # the hub has what it handed over
            found, gone = await each.ask(
                Calls.requests, wanted=tuple(wanted), failed=failed, last=last
            )
            entries += (Entry(*packed) for packed in found)
            dropped += gone.items()
    entries = sorted(entries, key=attrgetter("time_s"))[-(last or 0) :]
    since_s = entries[0].time_s if len(entries) == last else since_s
    incomplete = {
        name
        for (node_id, name), time_s in dropped
        if time_s > since_s and wanted.accepts(name, node_id, wanted.client_id)
    }
    if incomplete:
        return entries, [
            f"The journal has dropped older requests of {', '.join(sorted(incomplete))}. A node "
            f"keeps {ENTRIES_MAX:,} of each API, and {BYTES_MAX >> 20} MiB in total."
        ]
    return entries, []
