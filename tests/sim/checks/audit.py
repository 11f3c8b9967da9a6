"""Check that every invariant had something to compare in a set of simulations.

A check that never has anything to compare cannot fail. So each counts its comparisons by kind of
topic (`Model.count`), and each kind of simulation lists those that its seeds must make. Faults and
limits are counted in the same way.
"""

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from .model import Counts

KINDS = ("ordinary", "retention", "compacted", "internal", "")  # "" is for no topic
EVENTS = ("fault:", "limit:", "operator:", "removal:")  # are listed after the invariants
Expected = frozenset[tuple[str, str]]


def expected(*invariants: str, kinds: tuple[str, ...] = ("",)) -> Expected:
    """Return each of these invariants for each of these kinds of topics, or "" for any."""
    return frozenset((invariant, kind) for invariant in invariants for kind in kinds)


def of_leaders(*kinds: str) -> Expected:
    """Return the invariants that even a single replica has."""
    return expected(
        "an epoch has one leader",
        "a leader has all committed records",
        "an offset keeps its epoch",
        "a segment stays within segment.bytes",
        "replicas have the same committed records",
        kinds=kinds,
    )


def of_replicas(*kinds: str) -> Expected:
    """Return the invariants of `history` that any replicated partition has."""
    return of_leaders(*kinds) | expected(
        "the ISR has all committed records",
        "replicas are equal in the end",
        "replicas have the same transactions",
        kinds=kinds,
    )


OF_RECORDS = expected(
    "a record stays at its offset, once",
    "an end offset never goes back",
    "a reader skips no record",
    "all acknowledged records are read",
    kinds=("ordinary",),
) | expected("a created topic is listed")
OF_AUTHORIZER = expected("a broker needs only ClusterAction")
OF_FEATURES = expected(
    "idle offsets, producers and transactional ids expire",
    "a live group keeps its offsets",
    "a broker reports the operator's changes",
    "a search finds the highest timestamp",
    "deleted records stay deleted",
    "fault: power loss of all nodes",
    "operator: adds a partition",
    "operator: changes a topic's config",
    "operator: describes all groups",
    "operator: creates a deleted topic again",
    "operator: deletes a group",
    "operator: looks up an offset by time",
    "operator: reads a group's offset",
    "removal: a preallocated segment is trimmed",
    "removal: an old metadata snapshot is deleted",
    "removal: a cancelled move's copy is deleted",
    "removal: a deleted topic's log is deleted",
    "removal: a move replaces the log",
    "removal: a start removes what a crash has left",
    "removal: compaction replaces segments",
    "removal: deleted files are removed after the delay",
    "removal: retention deletes a segment",
    "removal: the metadata before a snapshot are deleted",
) | expected("a committed record is removed only for a reason", kinds=("internal",))
OF_REPLICATED_FEATURES = expected(
    "fault: a topic changes during a start",
    "removal: a fetched snapshot replaces the metadata log",
    "removal: a follower starts over at its leader's start",
    "removal: a follower truncates",
    "removal: a reassigned replica is deleted",
)
OF_TRANSACTIONS = expected(
    "a new producer gets a higher epoch",
    "a fenced producer is refused",
    "an open transaction is not read",
    "a marker ends each transaction",
    "a transaction is read as a whole or not at all: committed",
    "a transaction is read as a whole or not at all: aborted",
    "offsets are committed with their transaction",
) | expected(
    "transaction indexes list the aborted transactions",
    "the ISR agrees on what read_committed sees",
    kinds=("ordinary",),
)


def uncompared(wanted: Expected, counts: Counts) -> str:
    """Name the wanted comparisons that were never made, or return ""."""
    made = {(name, each) for (name, kind), count in counts.items() if count for each in (kind, "")}
    missing = sorted(wanted - made)
    return "; ".join(f"{invariant} ({kind})" if kind else invariant for invariant, kind in missing)


def table(counts: Counts) -> str:
    """Return the counts as text, with a row for each invariant and a column for each kind."""
    names = sorted({name for name, _ in counts}, key=lambda name: (name.startswith(EVENTS), name))
    width = max(map(len, names), default=0)
    rows = [("", *(kind or "no topic" for kind in KINDS))]
    rows += [(name, *(counts.get((name, kind), "") for kind in KINDS)) for name in names]
    return "\n".join(
        f"{name:{width}}{''.join(f'{cell:>11}' for cell in cells)}".rstrip()
        for name, *cells in rows
    )
