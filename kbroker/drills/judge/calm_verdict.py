"""Judges the calm rounds: whether they can be the baseline, and what they cannot show. No I/O."""

from __future__ import annotations

import re
from collections import Counter
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Final

from kbroker.common.text import count_text, suggestion
from kbroker.drills.judging import own_finding
from kbroker.drills.seed.inputs import is_compacted
from kbroker.drills.troubles.moments import Link, Phase, Site
from kbroker.drills.troubles.profile import Profile

from .baseline import Harm
from .calm_services import absent_service, exit_finding, failed_start, slowest
from .findings import RESULTS_MAX, results_failed, stuck
from .outputs import fields_of, is_named, is_of_lines, lines_of, short_name
from .round import Round
from .varying import field_text, find_varying
from .violations import violation_finding

if TYPE_CHECKING:
    from collections.abc import Collection, Sequence

    from kbroker.drills.events.played import Played
    from kbroker.drills.options import Options
    from kbroker.drills.results import DrillFinding

    from .baseline import Baseline
    from .comparison import Expected
    from .ledger import Page
    from .outputs import Output

TIMED: Final = (
    "The service makes no call that kbroker can hold while it works. So moments within the work "
    "are timed, and can miss work that takes only milliseconds. If the service uses a database or "
    "another server, name that with --link."
)
SHARE_START: Final = (
    "Where the share group begins in production. Unless the service or --setup sets "
    "share.auto.offset.reset, the drills use earliest. Kafka's default can skip records."
)
FEW_ACKS: Final = (
    "The crash of a leader. Something is written without acks=all, so Kafka may lose it then."
)
_SHOWN_WITH_ACKS_1: Final = " The cell write+isolated-node shows such a loss."
JOINS_LATE: Final = "A consumer starts at the latest offset, and joins after the input has begun."
_SETUP_FIX: Final = "give a --setup that removes the results and the state of the run before"
# How a shell and the usual interpreters say that a command has not run at all.
_NOT_RUN: Final = re.compile(
    r"^exited with status 12[67]\b|No module named|can't open file|Cannot find module"
    r"|ClassNotFoundException|Unable to access jarfile"
)


@dataclass(frozen=True, slots=True, kw_only=True)
class CalmRound:
    played: Played
    page: Page
    has_read: bool = True  # the service has asked for the input
    fetched_topics: Sequence[str] = ()
    skipped_topics: Sequence[str] = ()  # read from their end, which skipped records of the round
    lines_before: int = 0  # that --results printed before the start
    has_state: bool = False  # the service keeps a changelog, as Kafka Streams does
    is_committed: bool = False  # all its input
    is_writing: bool = False  # results still came at the end
    have_left: Collection[str] = ()  # the services whose group had a member, and has none now
    silent: Sequence[str] = ()  # the services of a system that have shown no sign of work
    unstarted: Collection[str] = ()  # the services that have never worked, on this start or before

    @property
    def outputs(self) -> list[Output]:
        return self.page.outputs


def calm_failure(options: Options, outcome: CalmRound, topic: str) -> DrillFinding | None:
    """Return why a calm round on the input `topic` cannot serve as the baseline, or None."""
    symptom = f"never read {topic}" if options.feed is None else "never took its input"
    if failed := failed_start(outcome.played, outcome.unstarted, symptom):
        return failed
    if absent := absent_service(outcome.played, outcome.silent):
        return absent
    played = slowest(outcome.played)
    found = _own_failure(options, replace(outcome, played=played), topic)
    if found is None and played.violation is not None:
        if _NOT_RUN.search(played.violation.failure):
            message = f"The command of --invariant {played.violation.failure}"
            return replace(_failure(message, "", "correct that command"), is_of_setup=True)
        return replace(
            violation_finding(played.violation),
            cause="It does not hold even without any trouble.",
            fix="make its command exit with status 0 if all is well",
        )
    is_own = found is not None and not (found.service or played.is_consumed)
    return replace(found, service=played.service) if found and is_own else found


def _own_failure(options: Options, outcome: CalmRound, topic: str) -> DrillFinding | None:
    played = outcome.played
    if not outcome.has_read:
        return _never_read(outcome, topic)
    if played.results_failures:
        return replace(results_failed(played.results_failures), is_of_setup=True)
    if outcome.skipped_topics:
        return _failure(
            f"The service began to read {', '.join(outcome.skipped_topics)} at its end, and so "
            "skipped records that were written before.",
            JOINS_LATE,
            "start that consumer before the service takes input or at the earliest offset, or "
            "raise --patience",
        )
    is_done = played.end == "finished" or (played.end == "exits" and played.is_consumed)
    if not is_done and played.is_consumed and outcome.is_writing:
        return _failure(
            f"The service was still writing results after {played.limit_s:.0f} s, although it had "
            "consumed the seed.",
            "It writes by a timer, or reads its own output in a circle.",
            "turn that off for the drills, or leave that topic out with --ignore",
        )
    if not is_done and (stopped := _stopped_fetching(outcome)):
        return stopped
    if not is_done and (outcome.outputs or not played.is_consumed):
        finding = stuck(Round(played, Profile(), Harm()))
        return replace(
            finding,
            cause="The service cannot work through the seed, even without any trouble.",
            fix="see its output, check that the seed has the format that it reads, or raise "
            "--patience",
        )
    sources = {each.source for each in outcome.outputs}
    for each in options.services:
        if each.results is not None and lines_of(each.name) not in sources:
            return replace(_no_result(options, outcome, topic, has_command=True), service=each.name)
    if not sources:
        return _no_result(options, outcome, topic, has_command=False)
    return _unknown_field(options.identify, outcome.outputs)


def _stopped_fetching(outcome: CalmRound) -> DrillFinding | None:
    """Return the finding on a process that lives on without its consumer's loop, or None."""
    played = outcome.played
    if played.end != "stuck" or played.exit is not None:
        return None
    if played.service in outcome.have_left:
        sign = "its consumer is no longer in its group"
    elif outcome.fetched_topics and not played.is_polling:
        sign = "it sends no more requests for records"
    elif played.number > 1 and played.is_consumed and not (outcome.outputs or outcome.is_committed):
        sign = "it had results at first, and now only its client library still fetches"
    else:
        return None
    return own_finding(
        "stuck",
        f"The service has stopped fetching: {sign}. It made no progress for "
        f"{played.limit_s:.0f} s.",
        cause="Its consumer's loop has ended or hangs without any trouble, and the process lives "
        "on.",
        fix="see its output, keep polling, and exit the process if the loop ends; if it is only "
        "slow, raise --patience",
    )


def unverifiable_order(options: Options, baseline: Baseline) -> DrillFinding | None:
    """Return an error if the service promises an order that no drill could check."""
    is_promised = options.is_ordered or any(each.is_ordered for each in options.services)
    if not is_promised or baseline.ordering.has_order:
        return None
    return _failure(
        "--ordered cannot be checked: no two results in one partition, or lines of --results, "
        "belong to the same key of the seed.",
        "",
        "give the seed several records of one key, and show that key in their results; --results "
        "must print its lines in the order in which they were stored. Or leave out --ordered",
    )


def lost_after_start(first: CalmRound, second: CalmRound) -> DrillFinding | None:
    """Return the loss of a first round, if only the next one on its start has results."""
    if first.outputs or not second.outputs:
        return None
    count = len(first.page.copy.records)
    return own_finding(
        "lost",
        f"The service committed its first {count_text(count, 'record')} without any result. The "
        f"next copy of the seed had {count_text(len(second.outputs), 'result')}.",
        cause="The service skips the records that it gets first after a start.",
        fix="handle the records of every poll, even of one that only waits for the assignment",
        count=count,
    )


def tables_of(options: Options, first: CalmRound) -> set[str]:
    """Return the topics in which only the last record of each key counts."""
    tables = {each.name for each in options.seed.topics if is_compacted(each.configs)}
    if first.has_state:
        # Kafka Streams' cache merges the updates of a key between two commits.
        counts = Counter(each.source for each in first.outputs)
        tables |= {source for source, n in counts.items() if n < len(first.page.copy.records)}
    return {each for each in tables if not is_of_lines(each)}


def unchecked_by(baseline: Baseline, profile: Profile) -> list[str]:
    """Return what the drills cannot show of this service."""
    expected = baseline.expected
    few_acks = FEW_ACKS + (_SHOWN_WITH_ACKS_1 if 1 in profile.acks else "")
    found = [few_acks] * (not profile.acks <= {-1})
    found += [
        f"Repeats and order in {each}, where only the last record of each key counts."
        for each in sorted(baseline.sources.intersection(expected.tables))
    ]
    masks = expected.identify.masks.items()
    if masked := [field_text(source, name) for source, names in masks for name in sorted(names)]:
        found.append(f"What differs between calm rounds: {', '.join(masked)}.")
    found += alike(expected)
    at_work = (callee for phase, callee in profile.calls if phase is Phase.WORKING)
    if not profile.services and not any(
        each is Site.WRITE or isinstance(each, Link) for each in at_work
    ):
        found.append(TIMED)
    if any(each.has_share_group for each in (profile, *profile.services.values())):
        found.append(SHARE_START)
    return found


def alike(expected: Expected) -> list[str]:
    """Return what cannot be checked because results of the calm run have the same identity."""
    outputs = expected.judged(expected.outputs)
    counts = Counter(map(expected.identify, outputs))
    for each in outputs:
        if (count := counts[expected.identify(each)]) > 1:
            return [
                f"A loss that a repeat hides: {count} results have the same identity as {each}. "
                "Give each result an id, and name it if you use --identify."
            ]
    return []


def calm_difference(baseline: Baseline, second: CalmRound) -> DrillFinding | None:
    """Return how the second calm round differs from the first in spite of the masks, or None."""
    expected, outputs = baseline.expected, baseline.translated(second.page, second.outputs)
    difference = expected.compare(outputs)
    odd = [*difference.missing, *difference.unexpected, *difference.repeated]
    if not odd or (baseline.may_differ and not _has_harm(baseline, second.page)):
        return None
    sources = {each.source for each in odd}
    ones, others = (
        [each for each in expected.judged(of_round) if each.source in sources]
        for of_round in (expected.outputs, outputs)
    )
    listed = [str(each) for each in odd[:RESULTS_MAX]]
    varying = next(find_varying(ones, others, expected.identify), None)
    if second.lines_before and any(map(is_of_lines, sources)) and varying is None:
        message = f"Two calm runs had different results, and {_lines_before(second)}."
        found = _failure(message, "The second run saw what the first had left.", _SETUP_FIX)
    elif varying is not None:
        found = _failure(
            f"Two calm runs had different results: {varying}.",
            "All that could identify a result is a time, a random id or a counter.",
            "put {{id}} into the seed where it reaches the results, or name another field with "
            "--identify",
        )
    else:
        found = _failure(
            f"Two calm runs had different results: {len(ones)} with the seed written at once, and "
            f"{len(others)} with it written in portions.",
            "The results depend on timing or on the run before, or the service loses or repeats "
            "records without any trouble.",
            f"{_SETUP_FIX}. If only the last record of each key counts, give its topic "
            "cleanup.policy=compact in the seed",
        )
    return replace(found, results=listed, count=len(odd))


def _has_harm(baseline: Baseline, page: Page) -> bool:
    harm = baseline.harm_in(page, page.outputs)
    return bool(harm.missing or harm.repeated)


def _never_read(outcome: CalmRound, topic: str) -> DrillFinding:
    if outcome.played.exit is not None:
        return exit_finding(f"The service never read {topic}.", outcome.played, has_started=True)
    message = (
        f"The service did not read all partitions of {topic} within {outcome.played.limit_s:.0f} s."
    )
    if others := [each for each in outcome.fetched_topics if each != topic]:
        return _failure(
            f"{message} It read {', '.join(others)}.",
            "The topic with the most records in the seed is taken for the service's input.",
            "name its input with --input",
        )
    return _failure(
        message,
        "It uses another broker or topic, or takes longer to start.",
        "make it connect to KAFKA_BOOTSTRAP_SERVERS and read that topic, or raise --patience",
    )


def _no_result(
    options: Options, outcome: CalmRound, topic: str, *, has_command: bool
) -> DrillFinding:
    took = f"read {topic}" if options.feed is None else "acknowledged its input"
    message = f"The service {took} but had no result: it wrote no committed record"
    if not has_command:
        return _failure(
            f"{message}.",
            "Its results are elsewhere, or it ignores the records of the seed.",
            "give --results a command that prints them, such as a query of its database",
        )
    opening = "The service wrote records, but" if outcome.outputs else f"{message}, and"
    if outcome.lines_before:
        return _failure(
            f"{opening} {_lines_before(outcome)} and no others after.",
            "Results of an earlier run are still there.",
            _SETUP_FIX,
        )
    return _failure(
        f"{opening} --results printed nothing.",
        "The command looks in another place, or the service ignores the records of the seed.",
        "check --results, and that the seed has the format that the service reads",
    )


def _unknown_field(names: Sequence[str], outputs: Sequence[Output]) -> DrillFinding | None:
    fields = dict.fromkeys(field for each in outputs for field in fields_of(each)) if names else {}
    for name in names:
        if not any(is_named(field, name) for field in fields):
            hint = suggestion(name, [short_name(each) for each in fields])
            return _failure(
                f"No result has the field {name!r} of --identify.{hint}",
                "",
                "name a member of the JSON value, the number of a column, key or value",
            )
    return None


def _lines_before(outcome: CalmRound) -> str:
    return (
        f"--results printed {count_text(outcome.lines_before, 'line')} before the service started"
    )


def _failure(message: str, cause: str, fix: str) -> DrillFinding:
    return own_finding("command-failed", message, cause=cause, fix=fix)
