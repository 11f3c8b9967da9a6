"""Lists the essential faults: those that every production service meets, so they always run.

They were chosen by how many known bugs they find per unit of run time, as measured by
tests/interop/essential_faults.py. Long outages and a backlog find some more, but each takes as long
as several of these.
"""

from typing import TYPE_CHECKING, Final, NamedTuple

from .moments import Link
from .names import parse_scenario
from .scenarios import Scenario, why_illegal

if TYPE_CHECKING:
    from collections.abc import Callable

    from .profile import Profile

EACH_LINK: Final = Link("db")  # a scenario at this link stands for one at each link of a service


class Essential(NamedTuple):
    """A fault that every run must try, with alternative lists of scenarios that inject it.

    The drill takes the first list in `choices` with any scenario that applies to the service, and
    runs those that apply.
    """

    name: str  # a noun
    choices: tuple[tuple[Scenario, ...], ...]
    preposition: str  # before the name of a system's service
    # A setting that makes the fault essential, since it would break the service's promise.
    setting: str = ""  # a clause for the reference
    has_setting: Callable[[Profile], bool] = lambda _: True

    def name_for(self, service: str) -> str:
        return f"{self.name} {self.preposition} {service}" if service else self.name


def _essential(name: str, *choices: str, preposition: str = "of") -> Essential:
    return Essential(
        name, tuple(tuple(map(_scenario, each.split())) for each in choices), preposition
    )


def _scenario(name: str) -> Scenario:
    scenario = parse_scenario(name, [EACH_LINK.name])
    assert scenario is not None, f"{name} is misspelled"
    assert why_illegal(scenario) is None, f"{name} is illegal"
    return scenario


# They run in this order. The first needs a new broker and the last a cluster, so that one start of
# the service is enough for all but the last. In a system, each runs for all services in turn.
ESSENTIALS: Final = (
    _essential("an eviction before the first commit", "first.commit+eviction"),
    _essential("a crash after a commit", "end+sigkill", "commit+sigkill due-commit+sigkill"),
    _essential("a crash before a commit", "end+reset+sigkill", "commit+reset+sigkill"),
    _essential("a crash within the work", "write+delayed+sigkill db+sigkill", "work.45+sigkill"),
    # One timed moment may fall on a batch's last record, where a stop leaves nothing unfinished.
    _essential(
        "a deployment",
        "write+sigterm db+sigterm",
        "work.30+sigterm work.50+sigterm work.70+sigterm",
    ),
    _essential(
        "a lost response",
        "write+lost-response end+lost-response db+lost-response",
        "commit+lost-response",
        "fetch+lost-response",
        preposition="to",
    ),
    _essential("an outage of each link", "db+down"),
    _essential("an outage of Kafka", "write+down", "commit+down", "fetch+down", preposition="for"),
    _essential("a write that fails for good", "write+rejection", preposition="in"),
    _essential("an eviction", "commit+eviction"),
    _essential("a fenced producer", "end+fencing"),
    _essential("an aborted transaction in the input", "idle+aborted-input")._replace(
        setting="if the service promises exactly-once, commits offsets in transactions, and lacks "
        "`read_committed`",
        has_setting=lambda profile: profile.lacks_read_committed,
    ),
    _essential(
        "a rebalance", "write+second-instance", "db+second-instance", "work.30+second-instance"
    ),
    # The former owner wakes, and may overwrite what its successor has stored.
    _essential("a takeover during a freeze", "db+freeze"),
    _essential("a rolling restart", "idle+rolling-restart"),
)
