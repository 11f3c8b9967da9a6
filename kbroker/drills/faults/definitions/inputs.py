"""The faults of unusual input, and of brokers that have only just started."""

from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Final

from kbroker.drills.faults.events import StrictModeRefused
from kbroker.drills.faults.fault import (
    INPUT_WAS_WRITTEN,
    Does,
    Exemption,
    Fault,
    Hints,
    InSuites,
    Need,
    Target,
    proof,
)
from kbroker.drills.faults.moments import IDLE, Phase, Site
from kbroker.drills.faults.sizes import Size, Unit

if TYPE_CHECKING:
    from kbroker.drills.faults.context import Context
    from kbroker.drills.faults.moments import CallMoment

GAP_OFFSETS: Final = Size("offsets", Unit.OFFSETS, 5, (1, 100, 10_000, 1_000_000))
BAD_RECORDS_MAX: Final = 1000  # in a backlog: more than most pools and queues have room for
UNREADABLE_BYTES: Final = b"\xff\xfe\x00\x80 kbroker-drill {"  # no UTF-8, JSON or framed Avro
FROM_A_TOPIC: Final = Need(
    "the input comes from --feed, or from another service",
    lambda _, profile: not (profile.is_fed or profile.is_downstream),
)
WITH_IDS: Final = Need(
    "not every result has an id: add {{id}} to the seed where it reaches them all",
    lambda _, profile: profile.separates_copies,
)
READS_COMMITTED: Final = Need(
    "the service also reads aborted records: isolation.level is read_uncommitted",
    # In a system, each service that takes the input must meet it.
    lambda _, p: p.services or p.is_downstream or p.reads_committed or p.lacks_read_committed,
    is_of_all=True,
)

# Stock frameworks stop at a record that they cannot read. Nothing is expected of that record, and
# nothing excuses the loss of another.
OF_BAD_RECORD: Final = Exemption.DUPLICATES | Exemption.STOPS | Exemption.SHIFTS
FROM_ANY_PRODUCER: Final = "another producer writes to the input"
_IN_TRANSACTIONS: Final = "the input's producer uses transactions"

# Defines a fault that changes the input.
unusual_input: Final = partial(
    Fault,
    target=Target.INPUT,
    at=(Site.IDLE,),
    phases=(Phase.WORKING,),
    needs=(FROM_A_TOPIC,),
    evidence=(INPUT_WAS_WRITTEN,),
    exemptions=Exemption.SHIFTS,
)


def with_unusual_input(moment: CallMoment, other: Fault) -> bool:
    return moment == IDLE and other.prepare is not None and bool(other.planned(moment))


def _bad_record(name: str, value: bytes | None, what: str, *needs: Need, noun: str = "") -> Fault:
    noun = noun or f"a record with {what}"
    clause = f"{noun} lies amid the input"
    return unusual_input(
        name=name,
        clause=clause,
        past=f"{noun} was put amid the input",
        manual=f"{clause[0].upper()}{clause[1:]}.",
        in_production=FROM_ANY_PRODUCER,
        bad_record=what,
        backlog_copies_max=BAD_RECORDS_MAX,
        needs=(FROM_A_TOPIC, *needs),
        prepare=lambda context: context.feed.insert_record(value),
        exemptions=OF_BAD_RECORD,
    )


async def _insert_gaps(context: Context) -> None:
    context.feed.insert_gaps(int(context.size(GAP_OFFSETS)))


async def _end_with_transaction(context: Context) -> None:
    context.feed.end_with_transaction()


async def _insert_aborted_copy(context: Context) -> None:
    context.feed.insert_aborted_copy()


EMPTY_VALUE: Final = _bad_record("empty-value", b"", "an empty value")
TOMBSTONE: Final = _bad_record("tombstone", None, "a tombstone", noun="a tombstone")
UNREADABLE: Final = replace(
    _bad_record("unreadable", UNREADABLE_BYTES, "unreadable bytes"), promise=2
)
EMPTY_OBJECT: Final = _bad_record(
    "empty-object",
    b"{}",
    "an empty JSON object",
    Need("the input is not made of JSON objects", lambda _, profile: profile.has_json_input),
)
# A start may read these with other code, and a handler that skips one may leak something each time.
LEADING_INPUTS: Final = (UNREADABLE, TOMBSTONE)
GAPS: Final = unusual_input(
    name="gaps",
    clause="the input has gaps in its offsets, as after compaction",
    past="gaps were put between the offsets of the input",
    manual="Offsets are left out. Each gap is a batch without records, as compaction can leave "
    "one.",
    in_production="the input is compacted",
    prepare=_insert_gaps,
    sizes=(GAP_OFFSETS,),
    is_absorbed=True,
)
TRANSACTIONS: Final = unusual_input(
    name="transactions",
    clause="the input ends with a transaction's marker",
    past="the input came in transactions, and ended with a marker",
    manual="The input ends with a transaction's marker.",
    in_production=_IN_TRANSACTIONS,
    prepare=_end_with_transaction,
    hints=Hints(
        why_stuck=(
            "waits-for-marker",
            "The service does not go on after input that ends with a transaction's marker, which "
            "takes an offset but is never delivered.",
            "compare the consumer's position with the end offset, and allow for gaps in offsets",
        )
    ),
    planned=lambda _: False,  # it matters only at a start, which its named drill has
)
ABORTED_INPUT: Final = unusual_input(
    name="aborted-input",
    clause="the input comes in transactions, and some are aborted",
    past="the input came in transactions, and some were aborted",
    manual="The input comes in transactions, and some are aborted.",
    in_production=_IN_TRANSACTIONS,
    prepare=_insert_aborted_copy,
    needs=(FROM_A_TOPIC, READS_COMMITTED),
    does=Does.ABORT_INPUT,
)
COLD: Final = unusual_input(
    name="cold",
    clause="new topics are unknown at first, and coordinators have yet to load",
    past="new topics were unknown at first, and coordinators had yet to load",
    manual="New topics are unknown at first, and coordinators have yet to load.",
    broker_settings={"kbroker.strict": "true"},
    in_suites=InSuites(evidence={Site.IDLE: "strict"}),
    evidence=(proof("no request needed a new topic or a coordinator", StrictModeRefused),),
    exemptions=Exemption.NOTHING,
    needs=(),
)
