"""The report of a failed test: errors, nodes that are down, deletions, topics and groups."""

from collections import Counter
from contextlib import suppress
from functools import partial
from itertools import groupby
from typing import TYPE_CHECKING, Final

import trio

from kbroker.client.errors import ClientError
from kbroker.common.text import printable

from .activity import Activity, activity_of, blamed, client_name, rules_text
from .calls import Calls
from .errors import ControlError
from .operations.requests import find_entries
from .state_report import FEW_MAX, LINES_MAX, State, first_of, titled
from .targets import Filter

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from .hub import Hub
    from .journal import Entry

PATIENCE_S: Final = 5.0
JOURNAL_PATIENCE_S: Final = 3.0


async def report_lines(
    hub: Hub,
    *,
    has_failed: bool = True,
    began_s: float = 0,
    check_option: str = "",
    needs_use: bool = False,
) -> list[str]:
    """Describe a broker or cluster within PATIENCE_S and JOURNAL_PATIENCE_S.

    A part that cannot be read says why. The report is about the test that began at `began_s`, and
    `check_option` is how its user switches the checker on. Unless a test has failed, topics alone
    make no report: programs take an empty one for health. With `needs_use`, a broker that the test
    has not used has no report either.
    """
    entries: list[Entry] = []
    warnings = ["The requests of clients are not known: a node did not respond."]
    ends: dict[tuple[bytes, int], int] = {}
    with trio.move_on_after(JOURNAL_PATIENCE_S):
        ends = await _end_offsets(hub)
        # A node's response follows its earlier events, so the history is complete too.
        entries, warnings = await find_entries(hub, Filter(), since_s=began_s)
    test = await activity_of(entries, hub.history, began_s)
    if needs_use and not (test.has_used_broker or warnings):
        return []

    async def read(part: Callable[[State], Awaitable[list[str]]]) -> list[str]:
        await hub.check_majority()
        async with hub.client() as cluster:
            return await part(State(hub, cluster, test, ends, is_complete=not warnings))

    parts = {
        "nodes": partial(_nodes, hub, test),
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
        *titled(
            "Fault rules from before this test that are still active:", _earlier_rules(hub, test)
        ),
        *titled("Timeouts:", _events(hub, "timeout", test)),
        *titled("Retention:", _events(hub, "retention", test)),
        *found["topics"],
        *found["groups"],
        *titled("Earlier errors, not of this test:", _earlier_errors(test, entries)),
        *warnings,
        *(_hints(hub, test, check_option) if has_failed else ()),
    ]
    return list(map(printable, lines))


async def _end_offsets(hub: Hub) -> dict[tuple[bytes, int], int]:
    """Return where the logs end now. Clients may go on writing while the report is made."""
    ends: dict[tuple[bytes, int], int] = {}
    for node in hub.select(None):
        with suppress(ControlError):  # it does not run
            for where, end in (await node.ask(Calls.end_offsets)).items():
                ends[where] = max(end, ends.get(where, 0))
    return ends


async def absent_nodes(hub: Hub) -> dict[int, str]:
    """Return the state of each node that does not run normally."""
    return {
        node.id: "killed" if node.is_killed else each["state"]
        for node, each in (await hub.statuses()).items()
        if each["state"] != "running"
    }


async def _nodes(hub: Hub, test: Activity) -> list[str]:
    killed = "was killed" if test.is_shared else "was killed by the test"
    return [
        f"Node {node} {killed}." if state == "killed" else f"Node {node} is {state}."
        for node, state in (await absent_nodes(hub)).items()
    ]


def _earlier_rules(hub: Hub, test: Activity) -> list[str]:
    rules = [each for each in hub.rules.active() if each.id in test.earlier_rules]
    return first_of([f"{each.id}: {each.command()}" for each in rules], FEW_MAX)


def _last_of(lines: list[str], lines_max: int) -> list[str]:
    earlier = len(lines) - lines_max
    return [*lines[earlier:], f"and {earlier} before these"] if earlier > 0 else lines


def _errors(hub: Hub, test: Activity, failed: list[Entry]) -> list[str]:
    own = [each for each in failed if (each.ended_s or each.time_s) >= test.began_s]
    return [
        *titled("Last errors:", _last_of(_counted(test, own), LINES_MAX)),
        *titled("Refused batches:", _events(hub, "batch", test)),
        *titled("Closed connections:", _events(hub, "connection", test)),
        *titled("Refused by the schema registry:", _events(hub, "registry", test)),
    ]


def _earlier_errors(test: Activity, entries: list[Entry]) -> list[str]:
    """List the failed creations of topics that this test uses, as at an application's start."""
    failed = (e for e in entries if e.api == "CreateTopics" and 0 < e.ended_s < test.began_s)
    real = (e for e in failed if not e.faults and e.errors != ("TOPIC_ALREADY_EXISTS",))
    used = [e for e in real if any(name in test.topics for _, name, _, _ in e.failed_parts)]
    return _last_of(_counted(test, used), FEW_MAX)


def _counted(test: Activity, failed: list[Entry]) -> list[str]:
    def describe(entry: Entry) -> list[str]:
        way = f"from {client_name(entry)} to node {entry.node}"
        rules = rules_text(entry, test.earlier_rules)
        return [
            f"{' '.join([entry.api, *names])} {way}: {error}{rules}"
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
    if kind == "batch":  # a broker tells of equal refusals only once a minute
        return _last_of([*counts], FEW_MAX)
    return _last_of([f"{n} x {text}" if n > 1 else text for text, n in counts.items()], FEW_MAX)


def _hints(hub: Hub, test: Activity, check_option: str) -> list[str]:
    lines = []
    if check_option and not hub.modes.check:
        lines.append(f"To have the clients checked for mistakes, run again with {check_option}.")
    if hub.modes.check and test.is_shared:
        lines.append("The checker's findings may also come from earlier tests.")
    return lines
