"""Searches the client requests that all nodes have recorded in their journals."""

from contextlib import suppress
from operator import itemgetter
from typing import Annotated

from kbroker.harness.control.calls import Calls
from kbroker.harness.control.hub import Hub
from kbroker.harness.control.journal import BYTES_MAX, ENTRIES_MAX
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
    entries, dropped = hub.journal.find(wanted, failed, last), list(hub.journal.dropped.items())
    for each in hub.select(node):
        with suppress(LinkClosed):  # the hub has what it handed over
            found, gone = await each.ask(
                Calls.requests, wanted=tuple(wanted), failed=failed, last=last
            )
            entries += found
            dropped += gone.items()
    entries = sorted(entries, key=itemgetter("time"))[-(last or 0) :]
    result: Fields = {"requests": list(map(_shown, entries))}
    since_s = entries[0]["time"] if len(entries) == last else 0
    incomplete = {
        name
        for (node_id, name), time_s in dropped
        if time_s > since_s and wanted.accepts(name, node_id, client_id)
    }
    if incomplete:
        result["warnings"] = [
            f"The journal has dropped older requests of {', '.join(sorted(incomplete))}. A node "
            f"keeps {ENTRIES_MAX:,} of each API, and {BYTES_MAX >> 20} MiB in total."
        ]
    return result


def _shown(entry: Fields) -> Fields:
    shown = dict(entry)
    targets = shown.pop("targets")
    return shown | {
        "groups": sorted({group for group, *_ in targets if group is not None}),
        "topics": sorted({topic for _, topic, *_ in targets if topic is not None}),
    }
