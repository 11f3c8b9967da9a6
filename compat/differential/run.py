"""Compare the outcome of each step on two sides: two brokers, or a recording and a broker."""

import secrets
import time
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING

from kbroker.compat.compare import UNHEARD, Difference, unequal
from kbroker.compat.raw import Connector
from kbroker.compat.served import unshared_fields
from kbroker.system.tuning import without_collection
from kbroker.wire.api_keys import API_TABLE

from .choices import choice_for
from .normal import normalised
from .scenario_runner import Side, askable, run_all, runnable

if TYPE_CHECKING:
    from collections.abc import Sequence

    from kbroker.compat.brokers import Broker
    from kbroker.compat.tree import Tree

    from .choices import Choice
    from .peer import Entry
    from .recording import Recording
    from .scenario_runner import Observations, Served
    from .scenarios import Scenario

AT_ONCE = 4
KEYS = {api.name: key for key, api in API_TABLE.items()}


@dataclass(frozen=True)
class Parting:
    """A step with different outcomes: its request to the right side, and the differences."""

    scenario: str
    step: str
    api: str
    version: int
    request: Tree
    fields: list[tuple[Difference, Choice | None]]


@dataclass
class Report:
    """The result of a comparison.

    `lacking` lists steps that are missing from the recording on the left. `left_out` lists recorded
    steps whose versions the broker on the right does not serve.
    """

    left: str
    right: str
    seconds: float = 0
    seed: str = ""
    scenarios: dict[str, int] = field(default_factory=dict)  # steps by name
    partings: list[Parting] = field(default_factory=list)
    only_left: list[str] = field(default_factory=list)  # APIs
    only_right: list[str] = field(default_factory=list)
    lacking: list[str] = field(default_factory=list)
    left_out: list[str] = field(default_factory=list)

    @property
    def steps(self) -> int:
        return sum(self.scenarios.values())

    @property
    def differences(self) -> list[Difference]:
        """Return the differences that no intended choice explains."""
        return [d for parting in self.partings for d, choice in parting.fields if choice is None]

    @property
    def chosen(self) -> list[tuple[Choice, Difference]]:
        """Return the intended differences, each with its choice."""
        return [(c, d) for parting in self.partings for d, c in parting.fields if c is not None]


@dataclass
class Run:
    """A report, and the transcripts of both sides."""

    report: Report
    left: dict[str, Observations]
    right: dict[str, Observations]


def compare_brokers(
    left: Broker,
    right: Broker,
    scenarios: Sequence[Scenario],
    *,
    at_once: int = AT_ONCE,
    seed: str = "",
) -> Run:
    """Run and compare the scenarios whose APIs both brokers serve.

    Raises OSError if a broker cannot be reached.
    """
    started = time.monotonic()
    sides = {"l": _side(left), "r": _side(right)}
    report = Report(left.bootstrap, right.bootstrap, seed=seed or new_seed())
    versions = _shared(report, sides["l"].served, sides["r"].served)
    chosen = runnable(scenarios, versions)
    run = Run(report, {}, {})
    observed = run_all(chosen, sides, versions, report.seed, at_once=at_once)
    for scenario, both in zip(chosen, observed, strict=True):
        run.left[scenario.name], run.right[scenario.name] = both["l"], both["r"]
    _compare(run, versions, recorded=False)
    report.seconds = time.monotonic() - started
    return run


def compare_with_recording(
    recording: Recording,
    right: Broker,
    scenarios: Sequence[Scenario],
    *,
    at_once: int = AT_ONCE,
    seed: str = "",
) -> Run:
    """Run the scenarios on a broker, and compare its responses with a recording."""
    started = time.monotonic()
    side = _side(right)
    versions, seed = askable(recording.served, side.served), seed or new_seed()
    chosen = runnable(scenarios, versions)
    observed = run_all(chosen, {"r": side}, versions, seed, at_once=at_once)
    right_observed = {s.name: one["r"] for s, one in zip(chosen, observed, strict=True)}
    run = compare_observed(recording, right.bootstrap, right_observed, side.served)
    run.report.seed, run.report.seconds = seed, time.monotonic() - started
    return run


def compare_observed(
    recording: Recording, name: str, observed: dict[str, Observations], served: Served | None = None
) -> Run:
    """Compare the transcripts of a broker with a recording, whose versions are the default."""
    report = Report(str(recording), name)
    run = Run(report, recording.scenarios, observed)
    _compare(run, _shared(report, recording.served, served or recording.served), recorded=True)
    return run


def new_seed() -> str:
    """Return a random text for the names of a run's topics and groups."""
    return secrets.token_hex(3)


def _shared(report: Report, left: Served, right: Served) -> Served:
    """Return the versions to send, and note in the report which side serves which APIs."""
    for key in sorted({*left, *right}):
        name = API_TABLE[key].name if key in API_TABLE else str(key)
        if key not in left or key not in right:
            (report.only_left if key in left else report.only_right).append(name)
    return askable(left, right)


@without_collection()
def _compare(run: Run, versions: Served, *, recorded: bool) -> None:
    report = run.report
    by_api = {API_TABLE[key].name: served for key, served in versions.items()}
    for name, right in run.right.items():
        left = run.left.get(name)
        if left is None:
            report.lacking += [f"{name}: {entry.step}" for entry in right.transcript]
            continue
        _compare_scenario(report, name, left, right, by_api, recorded=recorded)


def _compare_scenario(
    report: Report,
    name: str,
    left: Observations,
    right: Observations,
    versions: dict[str, range],
    *,
    recorded: bool,
) -> None:
    """Compare two transcripts. Steps are matched by name, since a recording may lack some."""
    named_left, named_right = by_name(left.transcript), by_name(right.transcript)
    common = paired(left, right)
    rights = [named_right[key] for key in common]
    report.scenarios[name] = len(common)
    compared: dict[tuple[int, int], list[tuple[str, Tree, Tree]]] = {}  # most pairs recur
    for key, (first, second) in common.items():
        one, other = named_left[key], named_right[key]
        if (fields := compared.get((id(first), id(second)))) is None:
            fields = compared[id(first), id(second)] = list(unequal(first, second))
        if not fields and one.unheard and other.unheard:
            # The outcomes are equal only because both timed out, so nothing was compared.
            fields = [(UNHEARD, first, second)]
        if fields:
            report.partings.append(_parting(name, other, other.request, fields))
    missed = [entry for key, entry in named_left.items() if key not in named_right]
    added = [entry for key, entry in named_right.items() if key not in named_left]
    if recorded:
        report.lacking += [f"{name}: {entry.step}" for entry in added]
        absent = [e for e in missed if e.version not in versions.get(e.api, ())]
        report.left_out += [f"{name}: {entry.step}" for entry in absent]
        missed, added = [entry for entry in missed if entry not in absent], []
    if missed or added or left.end or right.end:
        # A scenario that ends early on both sides has a mistake in it.
        said = tuple(
            f"{len(steps)} steps the other has not{', from ' + steps[0].step if steps else ''}"
            f"{'; ended by ' + observed.end if observed.end else ''}"
            for steps, observed in ((missed, left), (added, right))
        )
        last = rights[-1] if rights else right.transcript[0] if right.transcript else None
        step = last or (left.transcript[0] if left.transcript else None)
        if step is not None:
            ending = [("(end)", said[0], said[1])]
            report.partings.append(_parting(name, step, "", ending))


def paired(
    left: Observations, right: Observations
) -> dict[tuple[str, str, int], tuple[Tree, Tree]]:
    """Return both normalised responses of each step that both sides took, by its `by_name` key."""
    lefts, rights = by_name(left.transcript), by_name(right.transcript)
    common = [key for key in rights if key in lefts]
    pairs = [_comparable(lefts[key], rights[key]) for key in common]
    firsts = normalised([one for one, _ in pairs], left.names)
    seconds = normalised([other for _, other in pairs], right.names)
    return dict(zip(common, zip(firsts, seconds, strict=True), strict=True))


def _comparable(one: Entry, other: Entry) -> tuple[Entry, Entry]:
    """Return two outcomes of a step with only the fields that all their versions have."""
    versions = {one.version, one.sent_version, other.sent_version}
    if len(versions) == 1:
        return one, other
    missing = unshared_fields(KEYS[one.api], versions)

    def kept(tree: Tree) -> Tree:
        if isinstance(tree, dict):
            return {name: kept(one) for name, one in tree.items() if name not in missing}
        return [kept(one) for one in tree] if isinstance(tree, list) else tree

    return replace(one, answer=kept(one.answer)), replace(other, answer=kept(other.answer))


def by_name(transcript: Sequence[Entry]) -> dict[tuple[str, str, int], Entry]:
    """Index steps by name, API and version. In an old recording, the first of a name counts."""
    found: dict[tuple[str, str, int], Entry] = {}
    for entry in transcript:
        found.setdefault((entry.step, entry.api, entry.version), entry)
    return found


def _parting(
    scenario: str, entry: Entry, request: Tree, fields: Sequence[tuple[str, Tree, Tree]]
) -> Parting:
    where = scenario, entry.step, entry.api, entry.version
    differences = [Difference(*where, *one) for one in fields]
    found = [(d, choice_for(d)) for d in differences]
    return Parting(*where, request, found)


def _side(broker: Broker) -> Side:
    """Return a broker without a guard, since only `kbroker compat` is for clusters in use."""
    return Side.of(broker.host, broker.port, Connector(guard=None))
