"""Faults in which other producers write the service's input in transactions (KIP-98).

The transactions are real, so the broker itself provides the markers, the last stable offset and the
list of aborted transactions in a Fetch response.
"""

from dataclasses import replace
from typing import TYPE_CHECKING, Final

from kbroker.drills.faults.context import Extra
from kbroker.drills.faults.fault import OUTAGE_S, Does, Fault, Nodes, Pairing
from kbroker.drills.faults.moments import Site
from kbroker.drills.faults.sizes import Size, Unit, around, lasting
from kbroker.harness.control.entries import Transaction

from . import calls
from .inputs import READS_COMMITTED
from .logs import at_fetches, pieces, shaped

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kbroker.client.record_json.forms import GivenRecord
    from kbroker.drills.faults.context import Context, Run
    from kbroker.harness.control.entries import Entry

    from .logs import Shape

MARKERS: Final = Size("repeated", Unit.TIMES, 2, (1, 20))
ABORTED: Final = Size("records", Unit.RECORDS, 10, (1, 1000, 20_000))


def _part(name: str, records: list[GivenRecord], *, is_committed: bool = True) -> Transaction:
    return Transaction(is_committed, records, 0, f"drill-{name}", stays_open=True)


def _end(name: str, *, is_committed: bool = True) -> Transaction:
    return Transaction(is_committed, [], 0, f"drill-{name}")


def _of_transactions(
    name: str, clause: str, in_production: str, shape: Shape, *sizes: Size, does: Does
) -> Fault:
    fault = shaped(name, clause, in_production, shape, *sizes)
    return replace(
        fault,
        does=does,
        needs=(*fault.needs, READS_COMMITTED) if Does.ABORT_INPUT in does else fault.needs,
        # A restart aborts all open transactions before the input comes. The loss of a node could
        # come after it.
        goes_with=lambda scenario: (
            fault.goes_with(scenario) and all(each.nodes is Nodes.ANY for each in scenario.faults)
        ),
        backlog_copies_max=3,  # each takes many requests
        pairing=Pairing(at_fetches(calls.SHORT)),  # so that a marker comes in a later fetch
        promise=2,
    )


def _with_lone_markers(context: Context, run: Run) -> Iterator[Entry]:
    for at, piece in enumerate(pieces(run.records)):
        yield from [Transaction(True, piece, 0)] if at == 1 else piece
        for number in range(int(context.size(MARKERS))):
            yield from (Transaction(number % 2 == 1, [], each) for each in run.partitions)


# A partition gets a marker once it was added to a transaction, whether or not a write followed.
LONE_MARKERS: Final = _of_transactions(
    "lone-markers",
    "fetches return nothing but the markers of transactions",
    "a producer's transaction ends before its records reach a partition",
    _with_lone_markers,
    MARKERS,
    does=Does.NOTHING,
)


def _interleaved(_: Context, run: Run) -> Iterator[Entry]:
    names = []
    for name, piece in zip("aba", pieces(run.records), strict=False):
        names.append(name)
        yield _part(name, piece)
    yield from (_end(each) for each in sorted({*names}, reverse=True))


INTERLEAVED: Final = _of_transactions(
    "interleaved-transactions",
    "the input comes in interleaved transactions of two producers",
    "several instances of a transactional producer write to a partition",
    _interleaved,
    does=Does.KEEP_TRANSACTION_OPEN,
)


def _interleaved_with_aborts(_: Context, run: Run) -> Iterator[Entry]:
    """Yield overlapping transactions of two producers, which take turns to commit and abort."""
    aborted = run.aborted()
    for aborting, committing, piece in zip("aba", "bab", pieces(run.records), strict=False):
        yield _part(aborting, aborted, is_committed=False)
        yield _part(committing, piece)
        yield _part(aborting, aborted, is_committed=False)
        yield from (_end(committing), _end(aborting, is_committed=False))


INTERLEAVED_ABORTS: Final = _of_transactions(
    "interleaved-aborts",
    "two producers commit and abort interleaved transactions in turn",
    "one of several transactional producers fails, and then goes on",
    _interleaved_with_aborts,
    does=Does.KEEP_TRANSACTION_OPEN | Does.ABORT_INPUT,
)


def _between_aborted(context: Context, run: Run) -> Iterator[Entry]:
    aborted = run.aborted()
    many = [aborted[at % len(aborted)] for at in range(int(context.size(ABORTED)))]
    for piece in pieces(run.records):
        yield from piece
        yield Transaction(False, many, 0)


ONLY_ABORTED: Final = _of_transactions(
    "only-aborted",
    "fetches return nothing but aborted records",
    "a transactional producer crashes, or is fenced",
    _between_aborted,
    ABORTED,
    does=Does.ABORT_INPUT,
)


def _behind_open(_: Context, run: Run) -> Iterator[Entry | Extra]:
    first, *others = pieces(run.records)
    yield _part("open", first)
    yield from (each for piece in others for each in piece)
    yield Extra(_end("open"), is_late=True)


OPEN_TRANSACTION: Final = replace(
    _of_transactions(
        "open-transaction",
        "an open transaction holds back the last stable offset for a while",
        "a transactional producer is slow, or pauses within a transaction",
        _behind_open,
        lasting(OUTAGE_S, (1, *around(5, 10, 30, 45))),  # it would time out after a minute
        does=Does.KEEP_TRANSACTION_OPEN,
    ),
    manual=f"An open transaction holds back the last stable offset for {OUTAGE_S:g} s.",
    at=(Site.IDLE,),
)
