"""Lists what the drills cannot check, with an error if that is a guarantee the user demands."""

from collections import Counter
from typing import TYPE_CHECKING, Final

from kbroker.common.text import count_text, printable, suggestion
from kbroker.drills.faults.moments import Link, Phase, Site
from kbroker.drills.judge.compare.outputs import fields_of, lines_of, short_name
from kbroker.drills.judge.compare.varying import field_text
from kbroker.drills.own_findings import setup_error
from kbroker.drills.wording import NAMES_MAX, names_text

if TYPE_CHECKING:
    from collections.abc import Sequence

    from kbroker.drills.judge.compare.counting import ExpectedCounts
    from kbroker.drills.judge.inputs import Reference
    from kbroker.drills.options import Options
    from kbroker.drills.report_types import DrillFinding

MASKED_NAMES_MAX: Final = 6
TIMED: Final = (
    "A crash in the middle of work that takes only milliseconds. If the service uses a database "
    "or another server, add --link NAME=HOST:PORT, so that kbroker can time a crash by its calls."
)
SHARE_START: Final = (
    "Where the share group begins in production. Unless the service or --setup sets "
    "share.auto.offset.reset, the drills use earliest. Kafka's default can skip records, so "
    "set it as in production."
)
FEW_ACKS: Final = (
    "The crash of a leader. Something is written without acks=all, so Kafka may lose it then. "
    "Set acks=all if that matters."
)
_SHOWN_WITH_ACKS_1: Final = " --only write+isolated-node shows such a loss."
BAD_INPUT_BETWEEN: Final = (
    "Bad input in {}. Unusual records are put only into the topics of the seed, and never into "
    "those between services. To test that, drill the reading service alone."
)


def promise_without_results(options: Options, reference: Reference) -> DrillFinding | None:
    """Return an error if the user demands a guarantee of a topic or service without results."""
    topology, sources = reference.topology, reference.expected_results.sources
    for topic in (each for each in options.exactly_once if each not in sources):
        message = f"--exactly-once {topic}: the baseline run wrote no result there."
        return setup_error(
            message + suggestion(topic, sources), "name a topic that a service writes"
        )
    if not topology.is_system:
        return None
    fix = "give the last service a command for its results"
    for each in options.services:
        if (each.expect or each.is_ordered) and not topology.sources_of(each.name, sources):
            message = f"The promise of {each.name} cannot be checked, since it has no results."
            return setup_error(message, fix, each.name)
    return None


def unchecked_by(reference: Reference) -> list[str]:
    """Return the sentences with which the report lists what the drills cannot check."""
    expected_results, profile = reference.expected_results, reference.profile
    expected = expected_results.expected
    few_acks = FEW_ACKS + (_SHOWN_WITH_ACKS_1 if 1 in profile.acks else "")
    found = [few_acks] * (not profile.acks <= {-1})
    if omitted := _omitted_fields(expected):
        found.append(f"What --identify leaves out: {_fields_text(omitted)}. Add any that matter.")
    found += alike(expected)
    at_work = (callee for phase, callee in profile.calls if phase is Phase.WORKING)
    if not profile.services and not any(
        each is Site.WRITE or isinstance(each, Link) for each in at_work
    ):
        found.append(TIMED)
    if any(each.has_share_group for each in (profile, *profile.services.values())):
        found.append(SHARE_START)
    return found + _unchecked_services(reference)


def masked_fields(expected: ExpectedCounts) -> list[tuple[str, str]]:
    """Return (output name, field name) for each field ignored because it varies between runs."""
    masks = expected.identify.masks.items()
    return [(source, name) for source, names in masks for name in sorted(names)]


def _omitted_fields(expected: ExpectedCounts) -> list[tuple[str, str]]:
    """Return (output name, field name) for each field that --identify leaves uncompared."""
    identify, found = expected.identify, set[tuple[str, str]]()
    for each in expected.outputs if identify.names else ():
        names = fields_of(each).keys() - dict(identify(each)[1]).keys()
        found.update((each.source, name) for name in names)
    return sorted(found.difference(masked_fields(expected)))


def masked_text(masked: Sequence[tuple[str, str]]) -> str:
    advice = "No action is needed for times and random ids."
    return f"What differs even when nothing fails: {_fields_text(masked)}. {advice}"


def _fields_text(masked: Sequence[tuple[str, str]]) -> str:
    """Describe ignored fields for the report: each with its output if few, else by name only."""
    if len(masked) <= NAMES_MAX:
        return ", ".join(field_text(*each) for each in masked)
    counts = Counter(short_name(name) for _, name in masked)
    shown = [f"column {name}" if name.isdigit() else name for name, _ in counts.most_common()]
    names = names_text(shown, MASKED_NAMES_MAX)
    places = count_text(len({source for source, _ in masked}), "place")
    return f"{len(masked):,} fields in {places}, namely {printable(names)}"


def alike(expected: ExpectedCounts) -> list[str]:
    """Return a sentence for the report if two expected results are indistinguishable.

    A duplicate of one of them would then hide the loss of the other.
    """
    outputs = expected.judged(expected.outputs)
    counts = Counter(map(expected.identify, outputs))
    for each in outputs:
        if (count := counts[expected.identify(each)]) > 1:
            return [
                f"A loss that a duplicate hides: {count} results have the same identity as {each}. "
                "If that is intended, tell them apart by a field, and name it in any --identify."
            ]
    return []


def _unchecked_services(reference: Reference) -> list[str]:
    """Return the report's sentences on what cannot be checked in a multi-service drill."""
    topology, sources, found = reference.topology, reference.expected_results.sources, []
    passed_on = (e for e in sources for by in topology.writers_of(e) if topology.is_between(e, by))
    if between := sorted({*passed_on}):
        found.append(BAD_INPUT_BETWEEN.format(names_text(between)))
    for name, profile in reference.profile.services.items():
        is_idle = profile.reads and not profile.inputs and profile.is_downstream
        if (
            lines_of(name) not in sources
            and not profile.writes
            and not topology.services[name].callees
        ):
            found.append(f"The work of {name}, since it has no results. Give it a results command.")
        elif is_idle and not profile.writes:
            topics = names_text(sorted(profile.reads))
            found.append(
                f"The work of {name}, since the baseline run wrote nothing to {topics}. Add "
                "records to the seed that reach it."
            )
    return found
