"""The cells that have a drill's name. A test suite has drills with the first of these names too."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple

from kbroker.harness.control.drills.catalogue import DRILLS

from .cells import CallFault, Incident, Oddity, parse_cell

if TYPE_CHECKING:
    from kbroker.harness.control.drills.steps import Question

    from .cells import Cell

_WARNS: Final = "Harm from it is only a warning."


class ServiceDrill(NamedTuple):
    """Cells that are reported together. Those that cannot happen to a service are left out."""

    name: str
    trouble: str  # a sentence
    questions: tuple[Question, ...]
    cells: tuple[Cell, ...]
    needs_transactions: bool = False
    at_links: Incident = Incident.NONE  # this also happens at a call to each link


def drill_of(cell: Cell) -> ServiceDrill:
    """Return the drill of a cell that is reported alone."""
    questions: tuple[Question, ...] = ("availability", "loss", "duplicates", "order")
    if cell.oddity is Oddity.BACKLOG:
        questions = ("backlog", "speed")
    elif cell.only_warns:
        questions = ("availability",)
    elif cell.fault is CallFault.DELAYED and cell.incident is Incident.NONE:
        questions = (*questions, "speed")
    return ServiceDrill(str(cell), cell.sentence, questions, (cell,))


def _named(name: str, cells: str, trouble: str = "") -> ServiceDrill:
    """Define a drill. Without `trouble`, it is described like that of a test suite."""
    parsed = tuple(filter(None, (parse_cell(each, ()) for each in cells.split())))
    assert len(parsed) == len(cells.split()), f"a cell of {name} is misspelled"
    if not trouble:
        return ServiceDrill(name, DRILLS[name].trouble, DRILLS[name].questions, parsed)
    return ServiceDrill(name, trouble, drill_of(parsed[0]).questions, parsed)


_NAMED: Final = (
    _named("lost-response", "write+lost-response write+timed-out"),
    _named("refused-write", "write+refused"),
    _named("short-outage", "write+down"),
    _named("slow-write", "write+delayed"),
    _named("short-fetch", "fetch+short"),
    _named("failed-fetch", "fetch+refused fetch+lost-response"),
    _named("lost-commit", "commit+lost-response commit+timed-out end+lost-response end+timed-out"),
    _named("slow-commit", "commit+delayed end+delayed", "A commit takes 3 seconds."),
    _named("eviction", "commit+eviction"),
    _named("early-eviction", "first.commit+eviction"),
    _named(
        "busy-coordinator",
        "commit+refused end+refused enlist+refused heartbeat+refused start.join+refused "
        "start.offsets+refused start.init+refused",
    ),
    _named("cold-start", "idle+cold"),
    _named("aborted", "commit+eviction write+abortable")._replace(needs_transactions=True),
    _named("fenced", "end+fencing"),
    _named("moved-leader", "commit+move write+move fetch+move end+move"),
    _named("lost-node", "write+node-crash commit+node-crash"),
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
    _named(
        "crash-at-work",
        "work.15+sigkill work.45+sigkill work.70+sigkill write+sigkill",
        "The service is killed at several moments within its work, and is restarted.",
    )._replace(at_links=Incident.SIGKILL),
    _named(
        "deployment",
        # One moment may fall on the last record of a batch, where a stop leaves nothing unfinished.
        "work.30+sigterm work.50+sigterm write+sigterm commit+sigterm",
        "The service gets SIGTERM within its work, and is started again.",
    )._replace(at_links=Incident.SIGTERM),
    _named(
        "second-instance",
        "work.30+second-instance write+second-instance commit+second-instance",
        "A second instance joins within the work of the first, and leaves again.",
    )._replace(at_links=Incident.SECOND_INSTANCE),
    _named(
        "zombie",
        "work.30+freeze write+freeze",
        "An instance is frozen until another has taken over, and then goes on.",
    )._replace(at_links=Incident.FREEZE),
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
