"""The results of `kbroker compat`: a run, its checks, and their differences. All can be pickled.

A check is the workload, a test, or the steps of one scenario that use one version of one API:

    behaviour.fetch/test_every_fetch_version_returns_the_records[6]
    clients.commits/test_the_last_committed_offset_and_metadata_are_returned[aiokafka]
    fetch.offsets/Fetch/v12

`scenario_checks.py` and `pytest_checks.py` make checks, `areas.py` has the areas, and
`reports.conclude` prints and writes a finished run and returns the exit status.
"""

from dataclasses import dataclass, field, replace
from enum import StrEnum
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterable

    from kbroker.compat.marks import Mark
    from kbroker.compat.tree import Tree

ORDER = " (order)"  # ends the path of a list that has Kafka's entries in another order
# The mismatches of a test's comparison, besides "EXPECTED -> ACTUAL" for two error codes.
NULL_OR_EMPTY, OTHER_VALUES = "null or empty", "other values"
BROKER_FAILS = "the broker crashes or hangs"  # the `place` of such a difference
WHOLE_RUN = "run"  # the id under which a crash is reported that no single check causes
WORKLOAD = "workload"  # the id of the workload's one check, and its area


class Outcome(StrEnum):
    EQUAL = "equal"
    DIFFERENT = "different"
    NOT_SUPPORTED = "not supported"  # the broker does not advertise what the check needs
    NOT_JUDGED = "not judged"


class Obstacle(StrEnum):
    """What kept a check from being judged in this run, and may not in the next."""

    UNFINISHED = "the run ended early"
    NEEDS_START = "needs --start"
    TOO_SLOW = "too slow to judge"
    CRASH = "the broker failed"
    CLIENT_CRASH = "its process crashed in a client library"


@dataclass(frozen=True, slots=True)
class Field:
    """A value that differs. `path` is empty if it is the whole outcome, such as a disconnect."""

    path: str
    expected: Tree
    actual: Tree


@dataclass(frozen=True, slots=True)
class Exchange:
    """A request and the broker's response, neither of them normalised."""

    api: str
    version: int
    request: Tree
    response: Tree


@dataclass(frozen=True, slots=True, kw_only=True)
class Difference:
    """A step with another outcome than on Apache Kafka, or a failed test.

    `expected` and `actual` are normalised responses. A test has a `failure`, and no recorded
    response: its `request` and `actual` are its last exchange, if it had one. The same goes for
    a failed preparation, which leaves its check not judged. `place` names a failure in words
    that are the same in every run, and `mismatches` does so for the values that it compared.

    A term is an API, "API.field" or "API.ERROR_CODE". Differences are joined by their terms.
    """

    step: str
    api: str = ""
    version: int = 0
    request: Tree = None
    expected: Tree = None
    actual: Tree = None
    fields: tuple[Field, ...] = ()
    failure: str = ""
    place: str = ""
    mismatches: tuple[str, ...] = ()
    wrong_values: tuple[str, ...] = ()  # the parts of a test's result that it did not expect
    sources: tuple[str, ...] = ()  # the fields of a test's last response that have its wrong value
    codes: tuple[str, ...] = ()  # the error code that a test expected, and the one that it got
    raised: str = ""  # the class of a test's exception
    function: str = ""  # the test or helper in which it failed
    shows: frozenset[str] = frozenset()  # the terms that a test relies on
    marks: frozenset[Mark] = frozenset()
    is_preparation: bool = False
    after: str = ""  # an earlier write of the scenario after which the brokers' states differ
    before: tuple[Exchange, ...] = ()  # the earlier requests that explain it
    first_crash: str = ""  # the id of the first check during which the broker failed in this way
    during: tuple[float, float] | None = field(default=None, compare=False)  # monotonic times
    output: tuple[str, ...] = ()  # lines that a started broker printed meanwhile

    @property
    def is_unanswered(self) -> bool:
        return isinstance(self.request, dict) and not isinstance(self.actual, dict)

    @property
    def label(self) -> str:
        return f"{self.api} at “{self.step}”"


@dataclass(slots=True)
class Check:
    """A check and its outcome. `reason` says why it is not supported or not judged."""

    id: str
    area: str
    outcome: Outcome = Outcome.NOT_JUDGED
    reason: str = ""
    differences: list[Difference] = field(default_factory=list)
    steps: int = 1
    not_compared: list[str] = field(default_factory=list)  # names of steps
    obstacle: Obstacle | None = None
    is_excused: bool = False  # whether it has no verdict although it differs
    note: str = ""  # a sentence for the report's notes
    # The rows of a test in the matrix.
    items: frozenset[int] = frozenset()
    client: str | None = None
    asked: frozenset[tuple[str, int]] = frozenset()  # APIs and versions of its raw requests

    def excused(self, reason: str) -> Check:
        """Return this check as not judged, because the broker may not be to blame."""
        return replace(self, outcome=Outcome.NOT_JUDGED, reason=reason, is_excused=True)

    def unjudged(self, obstacle: Obstacle, detail: str = "") -> Check:
        """Return this check without a verdict."""
        reason = f"{obstacle}{detail}"
        return Check(self.id, self.area, reason=reason, steps=self.steps, obstacle=obstacle)


@dataclass(slots=True, kw_only=True)
class Run:
    """A finished run. `checks` has every selected check, also those that were never started.

    `command` is the start of a command line that repeats a check: the program and the options
    that choose the broker, the release, the login and the safety, without any selection.
    `ended` says why the run stopped early, if it did. `notes` are sentences for the reader.
    """

    target: str
    reference: str  # such as "Apache Kafka 4.4.0"
    command: list[str]
    disposable: bool = False
    seconds: float = 0
    checks: list[Check] = field(default_factory=list)
    ended: str | None = None
    is_out_of_time: bool = False  # whether --timeout is what ended it
    left_behind: list[str] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)
    served: dict[int, range] = field(default_factory=dict)  # the broker's versions, by API key
    has_matrix: bool = False  # whether the report also counts by item, client and API version

    def update(self, checks: Iterable[Check]) -> None:
        """Add checks, and replace those with the same ids."""
        self.checks = list({check.id: check for check in (*self.checks, *checks)}.values())


def selects(word: str, check_id: str) -> bool:
    """Return whether `word` is the id, or its start up to a dot, slash or opening bracket."""
    return check_id == word or check_id.startswith((f"{word}.", f"{word}/", f"{word}["))
