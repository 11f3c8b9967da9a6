"""Defines the named drills, such as `eviction`. Each is a list of scenarios.

For a service, each scenario runs in a round of its own. For a test suite, the broker injects the
same faults by itself, at the requests that `suite/plans.py` chooses.
"""

from typing import TYPE_CHECKING, Final, NamedTuple

from .faults.fault import OUTAGE_S, Target
from .faults.names import parse_scenario, split_service
from .faults.scenarios import naming, why_illegal

if TYPE_CHECKING:
    from .faults.fault import Fault
    from .faults.scenarios import Scenario
    from .report_types import Question

_WARNS: Final = "A service that stops gets only a warning."


class NamedDrill(NamedTuple):
    """A named set of fault scenarios, such as `eviction`, that are reported together."""

    name: str
    fault: str  # a sentence
    questions: tuple[Question, ...]
    scenarios: tuple[Scenario, ...]
    needs_transactions: bool = False
    at_links: tuple[Fault, ...] = ()  # these also happen at a call to each link
    service: str = ""  # of a system, if its name restricts it to one


def drill_of(scenario: Scenario) -> NamedDrill:
    """Wrap a single scenario in a `NamedDrill`, so that it can be reported alone."""
    last = (scenario.parts[0] if scenario.of(Target.LOAD) and scenario.parts else scenario).faults[
        -1
    ]
    questions = last.hints.questions
    if scenario.backlog_copies:
        questions = tuple(dict.fromkeys([*questions, *scenario.faults[-1].hints.questions]))
    return NamedDrill(str(scenario), scenario.sentence, questions, (scenario,))


def _named(
    name: str, scenarios: str, fault: str, questions: tuple[Question, ...] = ()
) -> NamedDrill:
    parsed = tuple(filter(None, (parse_scenario(each, ()) for each in scenarios.split())))
    assert len(parsed) == len(scenarios.split()), f"a scenario of {name} is misspelled"
    assert not any(map(why_illegal, parsed)), f"a scenario of {name} is illegal"
    questions = questions or drill_of(parsed[0]).questions
    return NamedDrill(name, fault, questions, parsed)


def _also_at_links(drill: NamedDrill) -> NamedDrill:
    return drill._replace(at_links=drill.scenarios[0].faults)


BASELINE: Final = NamedDrill("baseline", "No fault is injected.", (), ())

_NAMED: Final = (
    _named(
        "lost-response",
        "write+lost-response write+timed-out",
        "A write is stored, but its response is lost or is an error.",
        ("duplicates", "loss"),
    ),
    _named(
        "refused-write",
        "write+refused",
        "One write is refused, so that later ones can overtake its retry.",
        ("order", "loss"),
    ),
    _named(
        "short-outage",
        "write+down",
        f"All writes are refused for {OUTAGE_S:g} seconds.",
        ("availability", "loss", "order"),
    ),
    _named(
        "slow-write",
        "write+delayed",
        f"A write takes {OUTAGE_S:g} seconds.",
        ("speed", "loss", "duplicates"),
    ),
    _named(
        "short-fetch",
        "fetch+short",
        "Each fetch returns only one batch, although there are more.",
        ("loss",),
    ),
    _named(
        "failed-fetch",
        "fetch+refused fetch+lost-response",
        "A fetch gets an error, or loses its connection.",
        ("availability", "loss"),
    ),
    _named(
        "lost-commit",
        "commit+lost-response commit+timed-out end+lost-response end+timed-out",
        "A commit is stored, but its response is lost or is an error.",
        ("duplicates", "availability"),
    ),
    _named(
        "slow-commit",
        "commit+delayed end+delayed",
        f"A commit takes {OUTAGE_S:g} seconds.",
    ),
    _named(
        "eviction",
        "commit+eviction",
        "A consumer is evicted from its group, so that its records come again.",
        ("duplicates", "loss", "order"),
    ),
    _named(
        "early-eviction",
        "first.commit+eviction",
        "A consumer is evicted before its group's first commit, and has no offset to resume at.",
        ("loss", "duplicates"),
    ),
    _named(
        "busy-coordinator",
        "commit+refused end+refused enlist+refused heartbeat+refused start.join+refused "
        "start.offsets+refused start.init+refused",
        "The coordinator of a group or transaction is loading, or is elsewhere.",
        ("availability",),
    ),
    _named(
        "cold-start",
        "idle+cold",
        "New topics are unknown at first, and coordinators have yet to load.",
        ("availability",),
    ),
    _named(
        "aborted",
        # Its member's eviction is what aborts a transaction with offsets in production.
        "commit+eviction write+abortable",
        "A transaction cannot commit, and must be aborted.",
        ("loss", "duplicates"),
    )._replace(needs_transactions=True),
    _named(
        "fenced",
        "end+fencing",
        "A producer is fenced just before it commits, by another one with its id.",
        ("availability", "loss", "duplicates"),
    ),
    _named(
        "moved-leader",
        "commit+move write+move fetch+move end+move",
        "A leader or coordinator moves to another node just before it serves a request.",
        ("availability", "order"),
    ),
    _named(
        "lost-node",
        "write+node-crash commit+node-crash",
        f"A node crashes during a write or commit, and returns after {OUTAGE_S:g} seconds.",
        ("availability", "loss", "duplicates"),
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
        "The service is restarted on input that ends with a transaction's marker.",
    ),
    _named(
        "aborted-input",
        "idle+aborted-input",
        "The input comes in transactions, and some are aborted.",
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
    _named(
        "awkward-text",
        "idle+awkward-text",
        "Valid records have letters beyond ASCII, quotes and a backslash in a text.",
    ),
    _named("binary-key", "idle+binary-key", f"Records have keys that are not UTF-8. {_WARNS}"),
    _named(
        "largest-record",
        "idle+largest-record",
        "A valid record just fits its topic. A service that keeps exiting gets only a warning.",
    ),
    _named("backlog", "idle+backlog", "A hundred copies of the seed file come at once."),
    _named(
        "quiet-topic",
        "idle+quiet-topic first.idle+quiet-topic first.idle+quiet-topic:skip=1 "
        "idle+sigterm+quiet-topic idle+second-instance+quiet-topic",
        "Each input topic in turn gets no records while the others go on.",
    ),
)

NAMED: Final = {each.name: each for each in _NAMED}


def own_faults(drill: NamedDrill) -> set[Fault]:
    """Return the faults that are characteristic of a drill.

    Such a fault is in all the drill's scenarios, and either has the drill's name or is not in all
    scenarios of another drill. Faults that hit a single request or call are left out.
    """
    others = (each for each in _NAMED if each.scenarios != drill.scenarios)
    shared = {fault for each in others for fault in common_faults(each)}
    name = split_service(drill.name)[1]
    own = (each for each in common_faults(drill) if each.target is not Target.CALL)
    return {each for each in own if each.name == name or each not in shared}


def common_faults(drill: NamedDrill) -> set[Fault]:
    """Return the faults that all scenarios of a drill have."""
    return set.intersection(*({*each.plain.faults} for each in drill.scenarios))


def drill_named(name: str) -> NamedDrill | None:
    """Return the drill with a name such as `eviction`, or `payments:eviction` for one service."""
    service, rest = split_service(name)
    if (drill := NAMED.get(rest)) is None:
        return None
    return drill._replace(name=name, fault=naming(service, drill.fault), service=service)
