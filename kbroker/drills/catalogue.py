"""The drills that have a name: each is a list of cells, for services and for test suites.

A service meets each cell in a round of its own. In a test suite, the broker causes the same
troubles by itself, at the requests that the drill's `SuitePlan` chooses.
"""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Final, NamedTuple

from kbroker.harness.control.chaos.repertoire import REPERTOIRES
from kbroker.harness.control.triggers.steps import Drill, Trigger

from .troubles.cells import why_illegal
from .troubles.moments import SITE_OF_API
from .troubles.names import parse_cell
from .troubles.trouble import OUTAGE_S, SLOW_COMMIT_S, Target

if TYPE_CHECKING:
    from kbroker.harness.control.chaos.facts import Facts
    from kbroker.harness.control.triggers.steps import Need, Question

    from .troubles.cells import Cell
    from .troubles.trouble import Trouble

# The most hits in one series, for troubles that cost the application little time, and seconds.
OFTEN: Final = 100
SELDOM: Final = 20
LONG_GAP: Final = 20
_WARNS: Final = "Harm from it is only a warning."
_UNACKNOWLEDGED: Final = "no write waited for its acknowledgement"
_COMMITS: Final = ("OffsetCommit", "TxnOffsetCommit")
_WITH_COORDINATOR: Final = tuple(
    api for api in REPERTOIRES if api not in ("Produce", "Fetch", "ListOffsets")
)


class SuitePlan(NamedTuple):
    """When a test suite meets the troubles of a drill."""

    needs: tuple[Need, ...]
    unreached: str  # as `Drill.unreached`
    triggers: tuple[Trigger, ...] = ()  # without effects or steps, which the troubles add
    trouble: str = ""  # a sentence, if it differs from that for a service
    questions: tuple[Question, ...] = ()  # likewise


class NamedDrill(NamedTuple):
    """Cells that are reported together. Those that cannot happen to a service are left out."""

    name: str
    trouble: str  # a sentence
    questions: tuple[Question, ...]
    cells: tuple[Cell, ...]
    needs_transactions: bool = False
    at_links: tuple[Trouble, ...] = ()  # these also happen at a call to each link
    suite: SuitePlan | None = None  # None if it is only for services


def drill_of(cell: Cell) -> NamedDrill:
    """Return the drill of a cell that is reported alone."""
    last = (cell.parts[0] if cell.of(Target.LOAD) and cell.parts else cell).troubles[-1]
    questions = ("availability",) if cell.only_warns else last.hints.questions
    if cell.backlog_copies and not cell.only_warns:
        questions = tuple(dict.fromkeys([*questions, *cell.troubles[-1].hints.questions]))
    return NamedDrill(str(cell), cell.sentence, questions, (cell,))


def _named(
    name: str,
    cells: str,
    trouble: str,
    questions: tuple[Question, ...] = (),
    suite: SuitePlan | None = None,
) -> NamedDrill:
    parsed = tuple(filter(None, (parse_cell(each, ()) for each in cells.split())))
    assert len(parsed) == len(cells.split()), f"a cell of {name} is misspelled"
    assert not any(map(why_illegal, parsed)), f"a cell of {name} is illegal"
    questions = questions or drill_of(parsed[0]).questions
    return NamedDrill(name, trouble, questions, parsed, suite=suite)


def _also_at_links(drill: NamedDrill) -> NamedDrill:
    return drill._replace(at_links=drill.cells[0].troubles)


def _often(*apis: str) -> Trigger:
    return Trigger(apis=apis, per=REPERTOIRES[apis[0]].counted_by, times=OFTEN)


def _seldom(*apis: str, gap: int = LONG_GAP) -> Trigger:
    return replace(_often(*apis), times=SELDOM, gap=gap)


def _ending(trigger: Trigger) -> Trigger:
    return replace(trigger, when=lambda facts: facts.commits_transaction)


def _is_first_commit(facts: Facts) -> bool:
    return facts.committed == {} and any((facts.offered or {}).values())


def _armed(trigger: Trigger, cells: tuple[Cell, ...]) -> list[Trigger]:
    """Give a trigger the troubles of the cells at its request, or else those of the first cell."""
    site, found = SITE_OF_API.get(trigger.apis[0]), [trigger]
    for cell in [each for each in cells if each.moment.callee is site] or cells[:1]:
        for trouble in cell.troubles:
            assert trouble.in_suites is not None, f"{trouble} is only for services"
            found = [new for each in found for new in trouble.in_suites.arm(each, cell.moment)]
    return found


def _for_suites(drill: NamedDrill, plan: SuitePlan) -> Drill:
    ways = [(cell, t.in_suites) for cell in drill.cells for t in cell.troubles if t.in_suites]
    evidence = (way.evidence.get(cell.moment.callee) for cell, way in ways)
    return Drill(
        name=drill.name,
        trouble=plan.trouble or drill.trouble,
        questions=plan.questions or drill.questions,
        needs=plan.needs,
        unreached=plan.unreached,
        settings={key: text for each in drill.cells for key, text in each.broker_settings.items()},
        opening=tuple(step for _, way in ways for step in way.opening),
        triggers=tuple(armed for each in plan.triggers for armed in _armed(each, drill.cells)),
        evidence=tuple(dict.fromkeys(filter(None, evidence))),
    )


CALM: Final = Drill(name="calm", trouble="No fault is injected.", questions=(), unreached="")

_NAMED: Final = (
    _named(
        "lost-response",
        "write+lost-response write+timed-out",
        "A write is stored, but its response is lost or is an error.",
        ("duplicates", "loss"),
        SuitePlan(("writes",), _UNACKNOWLEDGED, (_often("Produce"),)),
    ),
    _named(
        "refused-write",
        "write+refused",
        "One write is refused, so that later ones can overtake its retry.",
        ("order", "loss"),
        SuitePlan(
            ("writes", "refusable-writes"),
            "it needs a producer that waits for acknowledgements and is not idempotent",
            (_often("Produce"),),
        ),
    ),
    _named(
        "short-outage",
        "write+down",
        f"All writes are refused for {OUTAGE_S:g} seconds.",
        ("availability", "loss", "order"),
        SuitePlan(("writes",), _UNACKNOWLEDGED, (_seldom("Produce"),)),
    ),
    _named(
        "slow-write",
        "write+delayed",
        f"A write takes {OUTAGE_S:g} seconds.",
        ("speed", "loss", "duplicates"),
        SuitePlan(("writes",), _UNACKNOWLEDGED, (_seldom("Produce"),)),
    ),
    _named(
        "short-fetch",
        "fetch+short",
        "Each fetch returns only one batch, although there are more.",
        ("loss",),
        SuitePlan(("fetches",), "no fetch had more than one batch to return"),
    ),
    _named(
        "failed-fetch",
        "fetch+refused fetch+lost-response",
        "A fetch gets an error, or loses its connection.",
        ("availability", "loss"),
        SuitePlan(("fetches",), "no consumer sent a Fetch", (_often("Fetch"),)),
    ),
    _named(
        "lost-commit",
        "commit+lost-response commit+timed-out end+lost-response end+timed-out",
        "A commit is stored, but its response is lost or is an error.",
        ("duplicates", "availability"),
        SuitePlan(
            ("commits",),
            "nothing was committed",
            (*map(_often, _COMMITS), _ending(_often("EndTxn"))),
        ),
    ),
    _named(
        "slow-commit",
        "commit+delayed end+delayed",
        f"A commit takes {OUTAGE_S:g} seconds.",
        suite=SuitePlan(
            ("commits",),
            "nothing was committed",
            (_seldom(*_COMMITS), _ending(_seldom("EndTxn"))),
            f"A commit takes {SLOW_COMMIT_S:g} seconds.",
            ("speed", "duplicates"),
        ),
    ),
    _named(
        "eviction",
        "commit+eviction",
        "A consumer is evicted from its group, so that its records come again.",
        ("duplicates", "loss", "order"),
        SuitePlan(
            ("commits",),
            "it needs a consumer that commits in a group, which is no streams group",
            (*(_seldom(api, gap=3) for api in _COMMITS), _seldom("Heartbeat")),
        ),
    ),
    _named(
        "early-eviction",
        "first.commit+eviction",
        "A consumer is evicted before its group's first commit, and has no offset to resume at.",
        ("loss", "duplicates"),
        SuitePlan(
            ("commits",),
            "it needs a new group that commits, and is no streams group",
            (replace(_seldom(*_COMMITS), when=_is_first_commit, times=1),),
        ),
    ),
    _named(
        "busy-coordinator",
        "commit+refused end+refused enlist+refused heartbeat+refused start.join+refused "
        "start.offsets+refused start.init+refused",
        "The coordinator of a group or transaction is loading, or is elsewhere.",
        ("availability",),
        SuitePlan((), "no group or transaction was used", tuple(map(_seldom, _WITH_COORDINATOR))),
    ),
    _named(
        "cold-start",
        "idle+cold",
        "New topics are unknown at first, and coordinators have yet to load.",
        ("availability",),
        SuitePlan((), "no request needed a new topic or a coordinator"),
    ),
    _named(
        "aborted",
        # Its member's eviction is what aborts a transaction with offsets in production.
        "commit+eviction write+abortable",
        "A transaction cannot commit, and must be aborted.",
        ("loss", "duplicates"),
        SuitePlan(
            ("transactions",),
            "no transaction could be made to abort; if the application also uses a group, "
            "a producer must make at least two",
            (_seldom("TxnOffsetCommit", gap=3), replace(_seldom("Produce"), per=None)),
        ),
    )._replace(needs_transactions=True),
    _named(
        "fenced",
        "end+fencing",
        "A producer is fenced just before it commits, by another one with its id.",
        ("availability", "loss", "duplicates"),
        SuitePlan(
            ("transactions",), "no transaction was about to commit", (_ending(_seldom("EndTxn")),)
        ),
    ),
    _named(
        "moved-leader",
        "commit+move write+move fetch+move end+move",
        "A leader or coordinator moves to another node just before it serves a request.",
        ("availability", "order"),
        SuitePlan(
            ("cluster",),
            "no leader or coordinator could be moved; for a leader, writes need acks=all",
            tuple(map(_seldom, ("Produce", "Fetch", *_COMMITS, "EndTxn"))),
        ),
    ),
    _named(
        "lost-node",
        "write+node-crash commit+node-crash",
        f"A node crashes during a write or commit, and returns after {OUTAGE_S:g} seconds.",
        ("availability", "loss", "duplicates"),
        SuitePlan(
            ("cluster",),
            "nothing was written or committed, or something was written without acks=all",
            (replace(_seldom("Produce", "OffsetCommit"), per=None),),
        ),
    ),
    _named(
        "rolling-restart", "idle+rolling-restart", "The brokers restart in turn while input comes."
    ),
    _named(
        "crash-after-commit",
        "commit+sigkill due-commit+sigkill end+sigkill",
        "The service is killed just after a commit is stored, and is restarted.",
    ),
    _named(
        "crash-before-commit",
        "commit+reset+sigkill end+reset+sigkill",
        "The service is killed just before a commit is stored, and is restarted.",
    ),
    _named(
        "crash-during-write",
        "write+delayed+sigkill",
        "The service is killed while its writes are unanswered, and is restarted.",
    ),
    _also_at_links(
        _named(
            "crash-at-work",
            "work.15+sigkill work.45+sigkill work.70+sigkill write+sigkill",
            "The service is killed at several moments within its work, and is restarted.",
        )
    ),
    _also_at_links(
        _named(
            "deployment",
            # One moment may fall on a batch's last record, where a stop leaves nothing unfinished.
            "work.30+sigterm work.50+sigterm work.70+sigterm write+sigterm commit+sigterm",
            "The service gets SIGTERM within its work, and is started again.",
        )
    ),
    _also_at_links(
        _named(
            "second-instance",
            "work.30+second-instance write+second-instance commit+second-instance",
            "A second instance joins within the work of the first, and leaves again.",
        )
    ),
    _also_at_links(
        _named(
            "zombie",
            "work.30+freeze write+freeze",
            "An instance is frozen until another has taken over, and then goes on.",
        )
    ),
    _named(
        "denied-fetch",
        "fetch+denied",
        f"A fetch is not authorized, as while ACLs are replaced. {_WARNS}",
    ),
    _named(
        "transactional-input",
        "idle+sigkill+transactions",
        f"The service is restarted on input that ends with a transaction's marker. {_WARNS}",
    ),
    _named(
        "aborted-input",
        "idle+aborted-input",
        f"The input comes in transactions, and some are aborted. {_WARNS}",
    ),
    _named(
        "empty-value",
        "idle+empty-value",
        f"A record with an empty value lies amid the input. {_WARNS}",
    ),
    _named(
        "tombstone", "idle+tombstone", f"A record with a null value lies amid the input. {_WARNS}"
    ),
    _named(
        "unreadable-record",
        "idle+unreadable",
        f"A record with unreadable bytes lies amid the input. {_WARNS}",
    ),
    _named("backlog", "idle+backlog", "A hundred copies of the seed file come at once."),
)

NAMED: Final = {each.name: each for each in _NAMED}
DRILLS: Final = {e.name: _for_suites(e, e.suite) for e in _NAMED if e.suite}  # of test suites
