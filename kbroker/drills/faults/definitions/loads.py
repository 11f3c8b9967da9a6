"""Faults that vary the input load: a backlog, a trickle, large records, or a quiet topic.

Most can be combined with any other fault, whenever that is injected.
"""

from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Final

from kbroker.drills.faults.fault import (
    INPUT_WAS_WRITTEN,
    Exemption,
    Fault,
    HeldRequest,
    Hints,
    Load,
    Need,
    Pairing,
    Target,
    applied,
)
from kbroker.drills.faults.moments import ANY_PHASE, ANYWHERE, IDLE, Phase, Site
from kbroker.drills.faults.sizes import Size, Unit

from .inputs import BAD_RECORDS_MAX, FROM_A_TOPIC, LEADING_INPUTS, WITH_IDS, with_unusual_input
from .processes import EVICTION, SECOND_INSTANCE, SIGKILL, SIGTERM

if TYPE_CHECKING:
    from collections.abc import Sequence

    from kbroker.drills.faults.fault import ScenarioView
    from kbroker.drills.faults.profile import Profile

BACKLOG_COPIES: Final = 100
BACKLOG_RECORDS_MAX: Final = 100_000  # the drill keeps each of them, and its results


def _size(name: str, unit: Unit, field: str, usual: Load, values: Sequence[float]) -> Size:
    """Return a fault parameter that sets `field` of a `Load`. The default comes from `usual`."""
    default = getattr(usual, field)

    def apply(fault: Fault, value: float) -> Fault:
        return replace(fault, load=fault.load._replace(**{field: type(default)(value)}))

    return applied(Size(name, unit, default, values), apply)


_load: Final = partial(
    Fault,
    target=Target.LOAD,
    at=ANYWHERE,
    phases=ANY_PHASE,
    goes_with=lambda scenario: scenario.faults[1:] or scenario.moment == IDLE,
    held=HeldRequest(needs_acks=False),
    evidence=(INPUT_WAS_WRITTEN,),
    exemptions=Exemption.NOTHING,
    planned=lambda moment: moment == IDLE,
    promise=4,
)

_BURST: Final = Load(copies=BACKLOG_COPIES)
_COPIES: Final = _size(
    "copies", Unit.COPIES, "copies", _BURST, (3, 10, 30, 400, 1200, 3000, 10_000, 30_000)
)


def _fits_memory(scenario: ScenarioView, profile: Profile) -> bool:
    copies = scenario.size(_COPIES)
    return copies <= BACKLOG_COPIES or copies * profile.seed_records <= BACKLOG_RECORDS_MAX


BACKLOG: Final = _load(
    name="backlog",
    clause=f"{BACKLOG_COPIES} copies of the seed file come at once",
    past=f"{BACKLOG_COPIES} copies of the seed file came at once",
    manual=f"{BACKLOG_COPIES} copies of the seed file come at once, in batches of up to `batch` "
    f"bytes. A bad record comes in up to {BAD_RECORDS_MAX} of them too, and other unusual input in "
    "up to 10. Other faults follow them.",
    load=_BURST,
    sizes=(
        _COPIES,
        # The largest is just below the default of max.message.bytes.
        _size("batch", Unit.BYTES, "batch_bytes", _BURST, (1000, 16_384, 1_000_000)),
    ),
    needs=(
        FROM_A_TOPIC,
        Need(f"it would have more than {BACKLOG_RECORDS_MAX:,} records", _fits_memory),
        Need(
            WITH_IDS.missing,
            lambda scenario, profile: profile.separates_copies or scenario.begins_with_backlog,
        ),
    ),
    in_production="a producer catches up, or the service was stopped for a while",
    hints=Hints(questions=("backlog", "speed")),
    pairing=Pairing(with_unusual_input, leads_with=LEADING_INPUTS),
    promise=40,
)
_SLOW: Final = Load(gap_s=0.5)
TRICKLE: Final = _load(
    name="trickle",
    clause="records come one by one, 0.5 seconds apart",
    past="records began to come one by one, 0.5 seconds apart",
    manual="Records come one by one, `gap` apart, before and after any other fault, and during "
    "the outage of a call.",
    load=_SLOW,
    # Above the usual timeout of a poll, auto.commit.interval.ms and the two shortest sessions.
    sizes=(_size("gap", Unit.SECONDS, "gap_s", _SLOW, (0.02, 0.1, 2, 7, 12, 47)),),
    in_production="there is little traffic, as at night",
)
_PADDED: Final = Load(padding_bytes=100_000)
LARGE: Final = _load(
    name="large",
    clause="records have a header of 100000 bytes",
    past="records began to come with a header of 100000 bytes",
    manual="The records of the work get a header of `bytes` bytes.",
    load=_PADDED,
    # The largest leaves room for the record within the defaults of max.message.bytes and
    # max.request.size, also for a service that passes headers on.
    sizes=(_size("bytes", Unit.BYTES, "padding_bytes", _PADDED, (1000, 20_000, 300_000, 900_000)),),
    needs=(FROM_A_TOPIC,),
    in_production="a producer sends large records that are within the limits of the topic",
)

_QUIET: Final = Load(is_quiet=True)
# Only the topic with the first turn can be quiet from the first start on.
_SKIP: Final = _size("skip", Unit.TOPICS, "skipped_topics", _QUIET, range(1, 8))


def _is_alone_or_after_rebalance(scenario: ScenarioView) -> bool:
    others = [each.plain for each in scenario.faults[:-1]]
    rebalances = (SIGTERM, SIGKILL, EVICTION, SECOND_INSTANCE) if scenario.moment == IDLE else ()
    return all(each in rebalances for each in others)


QUIET_TOPIC: Final = _load(
    name="quiet-topic",
    clause="each input topic in turn gets no records while the others go on",
    past="each input topic in turn got no records while the others went on",
    manual="Each input topic in turn, except the first `skip`, gets no records while the others go "
    "on. It goes only with `sigterm`, `sigkill`, `eviction` and `second-instance`, which come "
    "before each turn.",
    at=(Site.IDLE,),
    phases=(Phase.WORKING, Phase.FIRST),
    goes_with=_is_alone_or_after_rebalance,
    load=_QUIET,
    sizes=(_SKIP,),
    needs=(
        FROM_A_TOPIC,
        Need("the seed has only one input topic", lambda _, profile: profile.input_topics > 1),
        Need(
            "it skips all input topics",
            lambda scenario, profile: scenario.size(_SKIP) < profile.input_topics,
        ),
        WITH_IDS,
    ),
    exemptions=Exemption.RESTARTS,  # a service may exit until a record that it needs has come
    in_production="one of several input topics has no traffic",
    hints=Hints(questions=("availability",)),
    promise=20,
)
