"""The report of a failed test: errors, nodes that are down, deletions, topics and groups."""

from __future__ import annotations

from collections import Counter
from functools import partial
from itertools import groupby
from typing import TYPE_CHECKING, Final

import trio

from kbroker.client.errors import ClientError
from kbroker.common.text import printable
from kbroker.controller.topic_names import INTERNAL_TOPICS

from .activity import Activity, activity_of, blamed, rules_text
from .errors import ControlError
from .operations.requests import find_entries
from .state_report import FEW_MAX, LINES_MAX, State, titled
from .targets import Filter

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from .hub import Hub
    from .journal import Entry

PATIENCE_S: Final = 5.0
JOURNAL_PATIENCE_S: Final = 3.0


async def report_lines(
    hub: Hub, *, has_failed: bool = True, began_s: float = 0, check_option: str = ""
) -> list[str]:
    """Describe a broker or cluster within PATIENCE_S and JOURNAL_PATIENCE_S.

    A part that cannot be read says why. The report is about the test that began at `began_s`, and
    `check_option` is how its user switches the checker on. Unless a test has failed, topics alone
    make no report: programs take an empty one for health.
    """
    entries: list[Entry] = []
    warnings = ["The requests of clients are not known: a node did not respond."]
    with trio.move_on_after(JOURNAL_PATIENCE_S):
        # A node's response follows its earlier events, so the history is complete too.
        entries, warnings = await find_entries(hub, Filter(), since_s=began_s)
    test = await activity_of(entries, hub.history, began_s)

    async def read(part: Callable[[State], Awaitable[list[str]]]) -> list[str]:
        await hub.check_majority()
        async with hub.client() as cluster:
            return await part(State(hub, cluster, test, is_complete=not warnings))

    parts = {
        "nodes": partial(_nodes, hub),
        "topics": partial(read, State.topics),
        "groups": partial(read, State.groups),
    }
    late = f"The brokers did not respond in {PATIENCE_S:g} s."
    found = {name: [f"The state of the {name} is not known. {late}"] for name in parts}

    async def describe(name: str) -> None:
        try:
            found[name] = await parts[name]()
        except (ControlError, ClientError) as error:
            found[name] = [f"The state of the {name} is not known. {error}"]

    with trio.move_on_after(PATIENCE_S):
        async with trio.open_nursery() as nursery:
            for name in parts:
                nursery.start_soon(describe, name)
    errors = _errors(hub, test, [each for each in entries if each.has_failed])
    if not (has_failed or errors or found["groups"]):
        return []
    lines = [
        *found["nodes"],
        *errors,
        *titled("Timeouts:", _events(hub, "timeout", test)),
        *titled("Retention:", _events(hub, "retention", test)),
        *found["topics"],
        *found["groups"],
        *titled("Earlier errors, not of this test:", _earlier_errors(test, entries)),
        *warnings,
        *(_hints(hub, test, check_option) if has_failed else ()),
    ]
    return list(map(printable, lines))


async def absent_nodes(hub: Hub) -> dict[int, str]:
    """Return the state of each node that does not run normally."""
    return {
        node.id: "killed" if node.is_killed else each["state"]
        for node, each in (await hub.statuses()).items()
        if each["state"] != "running"
    }


async def _nodes(hub: Hub) -> list[str]:
    return [
        f"Node {node} was killed by the test." if state == "killed" else f"Node {node} is {state}."
        for node, state in (await absent_nodes(hub)).items()
    ]


def _errors(hub: Hub, test: Activity, failed: list[Entry]) -> list[str]:
    own = [each for each in failed if (each.ended_s or each.time_s) >= test.began_s]
    return [
        *titled("Last errors:", _counted(test, own)[-LINES_MAX:]),
        *titled("Refused batches:", _events(hub, "batch", test)),
        *titled("Closed connections:", _events(hub, "connection", test)),
        *titled("Refused by the schema registry:", _events(hub, "registry", test)),
    ]


def _earlier_errors(test: Activity, entries: list[Entry]) -> list[str]:
    """List the failed creations of topics that this test uses, as at an application's start."""
    failed = (e for e in entries if e.api == "CreateTopics" and 0 < e.ended_s < test.began_s)
    real = (e for e in failed if not e.faults and e.errors != ("TOPIC_ALREADY_EXISTS",))
    used = [e for e in real if any(name in test.topics for _, name, _, _ in e.failed_parts)]
    return _counted(test, used)[-FEW_MAX:]


def _counted(test: Activity, failed: list[Entry]) -> list[str]:
    def describe(entry: Entry) -> list[str]:
        way = f"from {entry.client_id} to node {entry.node}"
        return [
            f"{' '.join([entry.api, *names])} {way}: {error}{rules_text(entry)}"
            for error, names in blamed(entry).items()
            if (entry, error) not in test.resolved
        ]

    runs = ((texts, len(list(run))) for texts, run in groupby(filter(None, map(describe, failed))))
    return [f"{count} x {text}" for texts, count in runs for text in texts]


def _events(hub: Hub, kind: str, test: Activity) -> list[str]:
    events = (each for each in hub.history.of(kind) if each.time_s >= test.began_s)
    counts = Counter(
        (f"group {each.group}: " if each.group else "") + each.text
        for each in events
        if not hub.history.is_resolved(each)
    )
    lines = [text if count == 1 else f"{count} x {text}" for text, count in counts.items()]
    earlier = len(lines) - FEW_MAX
    return [*lines[earlier:], f"and {earlier} before these"] if earlier > 0 else lines


def _hints(hub: Hub, test: Activity, check_option: str) -> list[str]:
    lines = []
    created = [each.topic for each in hub.history.of("topic") if each.time_s >= test.began_s]
    created = [each for each in created if each not in INTERNAL_TOPICS]
    if created and not hub.modes.is_strict and hub.modes.chaos is None:
        lines.append(
            f"If the test expects {created[-1]} to be missing, set kbroker.strict=true: Kafka "
            "reports a topic as unknown while it creates it, and kbroker by default does not."
        )
    if check_option and not hub.modes.check:
        lines.append(f"To have the clients checked for mistakes, run again with {check_option}.")
    if hub.modes.check and test.is_shared:
        lines.append("The checker's findings may also come from earlier tests.")
    return lines
