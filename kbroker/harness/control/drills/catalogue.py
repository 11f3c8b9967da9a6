"""The drills of test suites, which the broker carries out by itself.

Most take their effects from chaos's repertoire, which gives the sources in Apache Kafka.
"""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Final

from kbroker.harness.control.chaos.repertoire import REPERTOIRES, Kind, Provocation
from kbroker.harness.control.polling import SETTLE_S
from kbroker.harness.control.rules import MOVED_BY, Effect

from .steps import Do, Drill, Fence, Sleep, Trigger

if TYPE_CHECKING:
    from kbroker.harness.control.chaos.facts import Facts

OUTAGE_S: Final = 3.0
SLOW_COMMIT_S: Final = 1.5
# The most hits in one series, for troubles that cost the application little time, and seconds.
OFTEN: Final = 100
SELDOM: Final = 20
LONG_GAP: Final = 20
ABORTABLE_VERSION: Final = 11  # of Produce, from which it can return TRANSACTION_ABORTABLE
_COMMITS: Final = ("OffsetCommit", "TxnOffsetCommit")
_WITH_COORDINATOR: Final = tuple(
    api for api in REPERTOIRES if api not in ("Produce", "Fetch", "ListOffsets")
)


def _as_chaos(api: str, *kinds: Kind) -> Trigger:
    """Hit the requests of an API with chaos's provocations of these kinds."""
    repertoire = REPERTOIRES[api]
    provocations = tuple(each for each in repertoire.provocations if each.kind in kinds)
    return Trigger(apis=(api,), per=repertoire.counted_by, times=OFTEN, provocations=provocations)


def _costly(*apis: str, effects: tuple[Effect, ...], kind: Kind = Kind.HARSH) -> Trigger:
    provocations = tuple(Provocation(kind, each) for each in effects)
    per = REPERTOIRES[apis[0]].counted_by
    return Trigger(apis=apis, per=per, times=SELDOM, gap=LONG_GAP, provocations=provocations)


def _move(api: str, operation: str) -> Trigger:
    trigger = _costly(api, effects=(Effect(),), kind=Kind.MOVED)
    return replace(trigger, before=(Do(operation, of_request=MOVED_BY[api]),))


def _commits_transaction(facts: Facts) -> bool:
    return facts.commits_transaction


def _is_first_commit(facts: Facts) -> bool:
    return facts.committed == {} and any((facts.offered or {}).values())


def _abort(error: str, *, is_modern: bool) -> Trigger:
    """Refuse the first write of a transaction without offsets, which no eviction can make abort.

    A leader responds so if it cannot verify that its partition is in the transaction. The commit
    is left alone: Kafka's TransactionCoordinator has no abortable error for EndTxn.
    """

    def when(facts: Facts) -> bool:
        is_its_error = is_modern == (facts.version >= ABORTABLE_VERSION)
        return facts.begins_without_offsets and is_its_error

    return replace(_costly("Produce", effects=(Effect(error),)), when=when, per=None)


CALM: Final = Drill(name="calm", trouble="No fault is injected.", questions=(), unreached="")

_DRILLS: Final = (
    Drill(
        name="lost-response",
        trouble="A write is stored, but its response is lost or is an error.",
        questions=("duplicates", "loss"),
        needs=("writes",),
        unreached="no write waited for its acknowledgement",
        triggers=(_as_chaos("Produce", Kind.UNACKNOWLEDGED),),
        evidence=("unacknowledged",),
    ),
    Drill(
        name="refused-write",
        trouble="One write is refused, so that later ones can overtake its retry.",
        questions=("order", "loss"),
        needs=("writes", "refusable-writes"),
        unreached="it needs a producer that waits for acknowledgements and is not idempotent",
        triggers=(_as_chaos("Produce", Kind.REFUSED),),
    ),
    Drill(
        name="short-outage",
        trouble=f"All writes are refused for {OUTAGE_S:g} seconds.",
        questions=("availability", "loss", "order"),
        needs=("writes",),
        unreached="no write waited for its acknowledgement",
        triggers=(
            replace(
                _costly(
                    "Produce",
                    effects=(Effect("NOT_ENOUGH_REPLICAS"), Effect("NOT_LEADER_OR_FOLLOWER")),
                ),
                lasts_s=OUTAGE_S,
            ),
        ),
    ),
    Drill(
        name="slow-write",
        trouble=f"A write takes {OUTAGE_S:g} seconds.",
        questions=("speed", "loss", "duplicates"),
        needs=("writes",),
        unreached="no write waited for its acknowledgement",
        triggers=(_costly("Produce", effects=(Effect(delay=OUTAGE_S),)),),
    ),
    Drill(
        name="short-fetch",
        trouble="Each fetch returns only one batch, although there are more.",
        questions=("loss",),
        needs=("fetches",),
        unreached="no fetch had more than one batch to return",
        opening=(Do("faults.add", {"api": "Fetch", "max_bytes": 1}),),
        evidence=("short-fetch",),
    ),
    Drill(
        name="failed-fetch",
        trouble="A fetch gets an error, or loses its connection.",
        questions=("availability", "loss"),
        needs=("fetches",),
        unreached="no consumer sent a Fetch",
        triggers=(_as_chaos("Fetch", Kind.REFUSED, Kind.UNACKNOWLEDGED),),
    ),
    Drill(
        name="lost-commit",
        trouble="A commit is stored, but its response is lost or is an error.",
        questions=("duplicates", "availability"),
        needs=("commits",),
        unreached="nothing was committed",
        triggers=(
            *(_as_chaos(api, Kind.UNACKNOWLEDGED) for api in _COMMITS),
            replace(_as_chaos("EndTxn", Kind.UNACKNOWLEDGED), when=_commits_transaction),
        ),
    ),
    Drill(
        name="slow-commit",
        trouble=f"A commit takes {SLOW_COMMIT_S:g} seconds.",
        questions=("speed", "duplicates"),
        needs=("commits",),
        unreached="nothing was committed",
        triggers=(
            _costly(*_COMMITS, effects=(Effect(delay=SLOW_COMMIT_S),)),
            replace(
                _costly("EndTxn", effects=(Effect(delay=SLOW_COMMIT_S),)), when=_commits_transaction
            ),
        ),
    ),
    Drill(
        name="eviction",
        trouble="A consumer is evicted from its group, so that its records come again.",
        questions=("duplicates", "loss", "order"),
        needs=("commits",),
        unreached="it needs a consumer that commits in a group, which is no streams group",
        triggers=(
            *(replace(_as_chaos(api, Kind.EVICTED), times=SELDOM) for api in _COMMITS),
            replace(_as_chaos("Heartbeat", Kind.EVICTED), times=SELDOM, gap=LONG_GAP),
        ),
        evidence=("evicted",),
    ),
    Drill(
        name="early-eviction",
        trouble="A consumer is evicted before its group's first commit, and has no offset to "
        "resume at.",
        questions=("loss", "duplicates"),
        needs=("commits",),
        unreached="it needs a new group that commits, and is no streams group",
        triggers=(
            replace(
                _costly(*_COMMITS, effects=(Effect(evict=True),)), when=_is_first_commit, times=1
            ),
        ),
        evidence=("evicted",),
    ),
    Drill(
        name="busy-coordinator",
        trouble="The coordinator of a group or transaction is loading, or is elsewhere.",
        questions=("availability",),
        unreached="no group or transaction was used",
        triggers=tuple(
            replace(_as_chaos(api, Kind.REFUSED), times=SELDOM, gap=LONG_GAP)
            for api in _WITH_COORDINATOR
        ),
    ),
    Drill(
        name="cold-start",
        trouble="New topics are unknown at first, and coordinators have yet to load.",
        questions=("availability",),
        unreached="no request needed a new topic or a coordinator",
        settings={"kbroker.strict": "true"},
        evidence=("strict",),
    ),
    Drill(
        name="aborted",
        trouble="A transaction cannot commit, and must be aborted.",
        questions=("loss", "duplicates"),
        needs=("transactions",),
        unreached="no transaction could be made to abort; if the application also uses a group, "
        "a producer must make at least two",
        triggers=(
            # Its member's eviction is what aborts a transaction with offsets in production.
            replace(
                _costly("TxnOffsetCommit", effects=(Effect(evict=True),), kind=Kind.EVICTED), gap=3
            ),
            _abort("TRANSACTION_ABORTABLE", is_modern=True),
            _abort("INVALID_TXN_STATE", is_modern=False),
        ),
        evidence=("evicted", "refused"),
    ),
    Drill(
        name="fenced",
        trouble="A producer is fenced just before it commits, by another one with its id.",
        questions=("availability", "loss", "duplicates"),
        needs=("transactions",),
        unreached="no transaction was about to commit",
        triggers=(
            replace(
                _costly("EndTxn", effects=(Effect(),)), when=_commits_transaction, before=(Fence(),)
            ),
        ),
    ),
    Drill(
        name="moved-leader",
        trouble="A leader or coordinator moves to another node just before it serves a request.",
        questions=("availability", "order"),
        needs=("cluster",),
        unreached="no leader or coordinator could be moved; for a leader, writes need acks=all",
        triggers=(
            *(_move(api, "move_leader") for api in ("Produce", "Fetch")),
            *(_move(api, "move_coordinator") for api in (*_COMMITS, "EndTxn")),
        ),
    ),
    Drill(
        name="lost-node",
        trouble=f"A node crashes during a write or commit, and returns after {OUTAGE_S:g} seconds.",
        questions=("availability", "loss", "duplicates"),
        needs=("cluster",),
        unreached="nothing was written or committed, or something was written without acks=all",
        triggers=(
            replace(
                _costly("Produce", "OffsetCommit", effects=(Effect(),), kind=Kind.CRASHED),
                per=None,
                before=(Do("kill", of_request=("node",)),),
                # The next crash waits until the replicas have caught up.
                after=(
                    Sleep(OUTAGE_S),
                    Do("start", of_request=("node",)),
                    Do("wait.isr", {"timeout": SETTLE_S}),
                ),
            ),
        ),
    ),
)

DRILLS: Final = {each.name: each for each in _DRILLS}
