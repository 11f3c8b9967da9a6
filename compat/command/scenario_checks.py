"""Turn a scenario's recorded and replayed transcripts into checks, one for each API version."""

import re
from collections import Counter
from dataclasses import dataclass, replace
from itertools import compress, takewhile
from typing import TYPE_CHECKING

from kbroker.compat.compare import ABSENT, CLOSED, FRAMES, NOTE, SILENT
from kbroker.compat.differential.peer import Entry, NoAnswer, RepeatedStep
from kbroker.compat.differential.run import KEYS, by_name, paired
from kbroker.compat.fatal import FatalRequest
from kbroker.compat.kit.producers import BUMPING_END_VERSION
from kbroker.compat.reports.areas import area_of_api
from kbroker.compat.reports.circumstances import error_codes
from kbroker.compat.reports.history import READS, History
from kbroker.compat.reports.results import Check, Difference, Exchange, Field, Obstacle, Outcome
from kbroker.compat.served import IS_REFUSED, NotServed
from kbroker.wire.api_keys import API_TABLE
from kbroker.wire.errors import UnsupportedFieldError

from .fairness import differing_fields, names_a_broker, renumbered, stands_in

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Mapping, Sequence

    from kbroker.compat.differential.recording import Recording
    from kbroker.compat.differential.scenario_runner import Observations, Served
    from kbroker.compat.differential.scenarios import Scenario
    from kbroker.compat.tree import Tree

    Key = tuple[str, str, int]

# Scenarios that go through all APIs, and in which one API does not build on another.
INDEPENDENT = re.compile(r"(boundaries|twice|frames)\.")
OF_THE_LOG = re.compile(r"\.(\w+_watermark|(last_stable_|end_|log_start_)?offset)$")
TRANSACTIONS_V2_SINCE = {"Produce": 12, "TxnOffsetCommit": 5, "EndTxn": BUMPING_END_VERSION}
SECURED = ("acls.", "logins.", "rights.", "topic_ids.")  # these need a login
FATAL = str(FatalRequest())  # a transcript has this in place of the response


def planned_checks(name: str, recorded: Observations) -> list[Check]:
    """Return the checks of a recorded scenario, not yet judged, to list or select them."""
    apis = Counter(entry.api for entry in recorded.transcript if entry.api != NOTE)
    main = apis.most_common(1)[0][0] if apis else FRAMES
    checks: dict[str, Check] = {}
    for entry in recorded.transcript:
        api = FRAMES if name.startswith("frames.") else main if entry.api == NOTE else entry.api
        check_id = _id(name, entry)
        area = "security" if name.startswith(SECURED) else area_of_api(api)
        checks.setdefault(check_id, Check(check_id, area, steps=0)).steps += 1
    return list(checks.values())


def scenario_checks(
    scenario: Scenario,
    recording: Recording,
    served: Served,
    observed: Observations | None,
    *,
    reason: str = "",
    withheld: Callable[[Entry], bool] = lambda _: False,
) -> list[Check]:
    """Judge every check of a scenario. `served` has the versions that the broker advertises.

    `observed` is None if the scenario did not run, and `reason` then says why, unless the broker
    lacks one of its APIs. With `observed`, a `reason` says that the run cut the scenario short.
    `withheld` tells the recorded steps that were not sent because they need --disposable.
    """
    recorded = recording.scenarios[scenario.name]
    checks = {check.id: check for check in planned_checks(scenario.name, recorded)}
    offer = _Offer(recording.served, served)
    theirs, ours = by_name(recorded.transcript), by_name(observed.transcript if observed else [])
    compared = paired(recorded, observed) if observed else {}
    differences = dict(_differences(ours, compared))
    differences |= _explained(differences, observed) if observed and differences else ()
    stop = _why_not_reached(scenario, offer, observed, reason, list(differences.values()))
    is_other_node = observed is not None and observed.names.node_id != recorded.names.node_id
    # Why an earlier write took effect only on Kafka, through no fault of the broker.
    detours: dict[str, str] = {}
    is_independent = INDEPENDENT.match(scenario.name) or scenario.name.startswith(SECURED)
    replaced: dict[str, str] = {}  # remarks, by check
    for key, entry in theirs.items():
        check, difference = checks[_id(scenario.name, entry)], differences.get(key)
        scope = _builds_on(entry, difference) if is_independent else ""
        exemption = offer.lacks(entry.api, entry.version)
        step = ours.get(key)
        if step and step.sent_as is not None and stands_in(step, difference):
            exemption = ""
            replaced[check.id] = f"sent as v{step.sent_as}, since v{step.version} is not advertised"
        unsent = step.why_not_sent if step else ""
        exemption = exemption or unsent
        if exemption == FATAL:
            check.outcome, check.reason, check.obstacle = Outcome.NOT_JUDGED, FATAL, Obstacle.CRASH
        elif exemption:
            check.outcome, check.reason = Outcome.NOT_SUPPORTED, exemption
        elif key not in compared:
            if not withheld(entry):
                check.outcome, check.reason = stop.outcome, stop.reason
                check.obstacle = check.obstacle or stop.obstacle
                check.differences += [d for d in stop.differences if d not in check.differences]
        elif difference is None:
            continue
        elif is_other_node and names_a_broker(entry.request):
            exemption = check.reason = f"needs a broker with node id {recorded.names.node_id}"
        elif scope in detours:
            check.reason = f"may depend on an earlier step that was not judged: {detours[scope]}"
            check.obstacle = Obstacle.CRASH if detours[scope] == FATAL else check.obstacle
        else:
            check.differences.append(difference)
            continue
        check.not_compared.append(entry.step)
        check.is_excused |= difference is not None
        if exemption and _leaves_another_state(entry, step, difference):
            detours.setdefault(scope, exemption)
    for check in checks.values():
        if any(not difference.is_preparation for difference in check.differences):
            check.outcome, check.reason = Outcome.DIFFERENT, replaced.get(check.id, "")
        elif not check.reason and len(check.not_compared) == check.steps:
            check.reason = "needs --disposable"
        elif not check.reason:
            check.outcome, check.reason = Outcome.EQUAL, replaced.get(check.id, "")
        check.is_excused &= check.outcome is Outcome.NOT_JUDGED
    return list(checks.values())


def first_unanswered(name: str, recorded: Observations, observed: Observations) -> list[Check]:
    """Return the check of the request from which on the broker did not respond, if there is one."""
    lost = list(takewhile(lambda e: e.answer in (CLOSED, SILENT), reversed(observed.history)))
    if not lost:
        return []
    also_on_kafka = {e.step for e in recorded.transcript if e.answer in (CLOSED, SILENT)}
    first = next((e for e in reversed(lost) if e.step not in also_on_kafka), lost[0])
    sent = Difference(
        step=first.step,
        api=first.api,
        version=first.sent_version,
        request=first.request,
        marks=frozenset(first.marks),
    )
    return [Check(_id(name, first), "", differences=[sent])]


@dataclass
class _Offer:
    """The versions that Apache Kafka and the broker advertise."""

    reference: Served
    served: Served

    def lacks(self, api: str, version: int) -> str:
        """Return a reason if only Apache Kafka advertises this version."""
        key = KEYS.get(api, -1)
        if version not in self.reference.get(key, ()) or version in self.served.get(key, ()):
            return ""
        return f"{api} v{version} is not advertised" if key in self.served else _unadvertised(api)

    def lacks_newest(self, api: str) -> str:
        versions = self.reference.get(KEYS.get(api, -1))
        return self.lacks(api, versions[-1]) if versions else ""


def _why_not_reached(
    scenario: Scenario,
    offer: _Offer,
    observed: Observations | None,
    reason: str,
    differences: Sequence[Difference],
) -> Check:
    """Return the outcome, reason and differences for the steps that a scenario did not reach."""

    def verdict(lack: str, otherwise: str, *found: Difference) -> Check:
        if lack:
            return Check("", "", Outcome.NOT_SUPPORTED, lack)
        return Check("", "", Outcome.NOT_JUDGED, otherwise, list(found))

    needed = [API_TABLE[request.API_KEY or 0].name for request in scenario.requests]
    absent = next((_unadvertised(api) for api in needed if KEYS[api] not in offer.served), "")
    older = next(filter(None, map(offer.lacks_newest, needed)), "")
    if observed is None:
        lack = absent or older or "a version that it needs is not advertised"
        return verdict("" if scenario.is_runnable(offer.served) else lack, reason or "not run")
    if reason or not observed.end:
        return verdict("" if reason else older, reason or "the scenario took another course")
    kind, _, text = observed.end.partition(": ")
    if kind == FatalRequest.__name__:
        return Check("", "", reason=FATAL, obstacle=Obstacle.CRASH)
    if kind == NotServed.__name__:
        return verdict(text.rpartition(" (")[0], "")
    if kind == RepeatedStep.__name__:
        return verdict("", f"the scenario took another course: {text}")
    if kind == UnsupportedFieldError.__name__:
        return verdict(f"needs a newer version of {text.partition('Request')[0]}", "")
    last = observed.latest or Entry("", "", 0, None, None)
    # A scenario is written for Kafka's newest versions, and may not understand older responses.
    misread = "" if kind == NoAnswer.__name__ else offer.lacks_newest(last.api)
    if lack := offer.lacks(last.api, last.sent_version) or misread:
        return verdict(lack, "")
    earlier = differences[-1] if differences else None
    stopped = f"{scenario.name} stopped after a difference in {earlier.api}" if earlier else ""
    if earlier and (earlier.step, earlier.api) == (last.step, last.api) and _fails(earlier):
        return verdict("", stopped)
    # The stop is a difference of its own, or a baseline with the earlier one would accept it.
    failed = Difference(
        step="",
        api=last.api,
        version=last.sent_version,
        request=last.request,
        actual=last.answer,
        failure=observed.end,
        place=f"{kind} in {observed.end.rpartition('(')[2].rstrip(')')}",
        is_preparation=True,
        after=earlier.label if earlier else "",
        during=last.during,
    )
    return verdict("", stopped or f"a preparation failed at {last.api or 'its start'}", failed)


def _builds_on(entry: Entry, difference: Difference | None) -> str:
    """Return the API whose earlier steps can explain a difference in an INDEPENDENT scenario."""
    is_of_the_log = difference and all(OF_THE_LOG.search(one.path) for one in difference.fields)
    return "Produce" if is_of_the_log else entry.api


def _leaves_another_state(theirs: Entry, ours: Entry | None, difference: Difference | None) -> bool:
    """Return whether a step that is not judged may have had another effect than on Kafka."""
    if theirs.api == NOTE or READS.match(theirs.api):
        return False
    if ours and _is_of_older_transactions(ours):
        return True
    if ours and not ours.why_not_sent:
        return difference is not None and _has_other_effect(difference)
    if ours and ours.why_not_sent.endswith(IS_REFUSED):  # no other step sees that topic
        return False
    codes = error_codes(theirs.answer)
    return not codes or not codes.isdisjoint(("NONE", "MEMBER_ID_REQUIRED"))


def _is_of_older_transactions(step: Entry) -> bool:
    """Return whether a step for transaction.version 2 went out in a version before that."""
    is_older = step.sent_version < TRANSACTIONS_V2_SINCE.get(step.api, 0) <= step.version
    return (
        is_older and isinstance(step.request, dict) and bool(step.request.get("transactional_id"))
    )


def _has_other_effect(difference: Difference) -> bool:
    """Return whether a write may have left another state than on Kafka."""
    return any(not one.path or _parts_the_states(one) for one in difference.fields)


def _fails(difference: Difference) -> bool:
    """Return whether a step has another error code than on Kafka, or no response."""
    return any(not one.path or one.path.endswith("error_code") for one in difference.fields)


def _differences(
    entries: Mapping[Key, Entry], compared: Mapping[Key, tuple[Tree, Tree]]
) -> Iterator[tuple[Key, Difference]]:
    for key, (expected, answer) in zip(compared, renumbered(compared.values()), strict=True):
        actual, fields = differing_fields(expected, answer)
        if not fields:
            continue
        entry = entries[key]
        difference = Difference(
            step=entry.step,
            api=entry.api,
            version=entry.sent_version,
            request=entry.request,
            expected=expected,
            actual=actual,
            fields=fields,
            marks=frozenset(entry.marks),
            during=entry.during,
        )
        yield key, difference


def _explained(
    differences: Mapping[Key, Difference], observed: Observations
) -> Iterator[tuple[Key, Difference]]:
    """Give each difference its preparation, and the last of its writes with another effect."""
    history = History()
    parted: dict[str, set[str]] = {}  # what each such write changes, by its label
    previous: tuple[Exchange, ...] = ()
    for entry in observed.history or observed.transcript:  # all preparations have the same name
        key = entry.step, entry.api, entry.version
        if found := differences.get(key):
            # A derived value has no request, so the one that it comes from stands in.
            source = previous if entry.api == NOTE else ()
            request = source[0].request if source else entry.request
            *_, after = "", *compress(parted, history.seen_by(request, parted.values()))
            yield key, replace(found, after=after, before=history.before(request) + source)
            if _has_other_effect(found) and not READS.match(entry.api):
                parted[found.label] = history.changed_by(request)
        if entry.api != NOTE:
            previous = (Exchange(entry.api, entry.sent_version, entry.request, entry.answer),)
            history.add(*previous)


def _parts_the_states(field: Field) -> bool:
    """Return whether a field of a write's response shows that the brokers did different things."""
    is_offset = field.path.endswith("base_offset") and field.expected != -1
    return is_offset or any(one in ("NONE", ABSENT) for one in (field.expected, field.actual))


def _unadvertised(api: str) -> str:
    return f"{api} is not advertised"


def _id(scenario: str, entry: Entry) -> str:
    return f"{scenario}/{entry.api}" + (f"/v{entry.version}" if entry.api in KEYS else "")
