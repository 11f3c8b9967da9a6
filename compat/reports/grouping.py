"""Decides which differences come from one bug.

Each symptom gets a key, and those with the same key are one finding. The key is at first what the
symptom looks like. The passes of `grouped` then replace it where there is evidence of a common
bug. Nothing here knows a particular broker.
"""

from __future__ import annotations

import re
from collections import Counter, defaultdict
from dataclasses import dataclass, replace
from functools import cached_property
from typing import TYPE_CHECKING

from kbroker.compat.compare import ABSENT, SILENT

from .circumstances import error_codes, leaves
from .impact import Cause, Severity, is_error, leaf
from .results import BROKER_FAILS, NULL_OR_EMPTY
from .tables import lookup

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

    from .results import Check, Difference, Field

# Each of these codes stands for many rules.
VAGUE = ("INVALID_RECORD", "INVALID_REQUEST", "CORRUPT_MESSAGE", "UNKNOWN_SERVER_ERROR")
# Brokers check these rules in one place for all APIs.
SHARED_RULES = ("INVALID_CONFIG", "INVALID_TOPIC_EXCEPTION", "OFFSET_METADATA_TOO_LARGE")
OLDER_CODES = {"TRANSACTION_ABORTABLE": "INVALID_TXN_STATE"}  # of earlier versions, for one rule
# The codes that depend on earlier requests, and the fields that do not.
OF_STATE = re.compile(
    r"UNKNOWN_(?!SERVER)|EXISTS|SEQUENCE|GENERATION|REBALANCE|EPOCH|FENCED|STATE|RANGE|NOT_FOUND"
    r"|EMPTY|INVALID_PARTITIONS|UNSTABLE|CONCURRENT|SUBSCRIBED"
)
STATELESS = re.compile(r"_ms$|operations|host|port|_type$|crc|attributes|Produce.log_start")
OF_THE_LOG = re.compile(r"offset$|watermark|^records")  # any other write to the log moves these
UNSPECIFIC = re.compile(r"(?i)assert|time[ d_]*out|^Failed|IndexError")
SUCCESSES = {"NONE", "MEMBER_ID_REQUIRED"}
ALREADY_DONE = {"TOPIC_ALREADY_EXISTS", "INVALID_PARTITIONS"}
IN_ALL_APIS = ("an entry named twice", "extreme values", "a malformed frame")
KAFKA_FAILS = "Requests on which Apache Kafka fails internally get another response"


@dataclass(eq=False)
class Symptom:
    """One way in which a step or a test differs. `odd` is what no stock client would send."""

    cause: Cause
    check: Check
    difference: Difference
    number: int  # of the difference in the run
    fields: tuple[Field, ...]
    odd: str
    reasons: set[str]
    key: str = ""
    heading: str = ""  # the title of a finding that has this symptom and others
    is_secondary: bool = False  # another symptom explains it, and decides the rank

    @property
    def field(self) -> Field | None:
        return None if self.difference.failure else self.fields[0]

    @property
    def scenario(self) -> str:
        return self.check.id.partition("/")[0]

    @cached_property
    def place(self) -> tuple[str, str, str]:
        """Name the step without its version."""
        step = re.sub(r"\bv\d+\b", "", self.difference.step).strip()
        return self.scenario, self.difference.api, step

    @cached_property
    def name(self) -> str:
        if self.field:
            return leaf(self.difference.api, self.field.path)
        return self.difference.sources[0] if len(self.difference.sources) == 1 else ""

    @cached_property
    def codes(self) -> tuple[str, ...]:
        """Return the expected and the actual error code, if the symptom is such a pair."""
        if self.field and is_error(self.difference.api, self.field):
            return str(self.field.expected), str(self.field.actual)
        return next((tuple(m.split(" -> ")) for m in self.difference.mismatches if " -> " in m), ())

    @property
    def summary(self) -> str:
        return (
            self.cause.title if self.field else f"{self.difference.api}: {self.name} {self.codes}"
        )

    @property
    def message(self) -> str:
        """Return Kafka's explanation of the error that was expected."""
        texts = (v for name, v in leaves(self.difference.expected) if name.endswith("_message"))
        return str(next(filter(None, texts), "")) if self.codes else ""


def grouped(every: Sequence[Symptom]) -> list[list[Symptom]]:
    # No step of a scenario explains a crash, or what a restart does.
    symptoms = [
        s for s in every if s.difference.place != BROKER_FAILS and s.check.area != "restarts"
    ]
    steps = [one for one in symptoms if not one.difference.failure]
    for one in symptoms:
        one.key = _first_key(one)
        one.heading = one.cause.habit if one.key == one.cause.habit else ""
    _join_dry_runs(symptoms)
    followers = _followers(symptoms) | _without_a_session(steps)
    first = [one for one in steps if one not in followers]
    _join_odd_requests([one for one in symptoms if one not in followers])
    _join_early_refusals(first)
    _join_overlapping([one for one in first if not one.heading])
    for follower, root in followers.items():
        follower.key, follower.is_secondary = root.key, True
    tests = [one for one in symptoms if one.difference.failure and not one.is_secondary]
    # A test that shows a field or an error code can in turn explain the others.
    exact = [one for one in tests if one.difference.api and (one.name or one.codes)]
    _join_tests(exact, first)
    first += [one for one in exact if not one.is_secondary]
    _join_tests([one for one in tests if one not in exact], first)
    return list(_by_key(every).values())


def _first_key(one: Symptom) -> str:
    api, difference = one.difference.api, one.difference
    subject = lookup("together", one.cause.title)
    subject = subject or lookup("together", f"{api}: {' instead of '.join(one.codes[::-1])}")
    is_general = one.cause.habit and NULL_OR_EMPTY not in one.cause.habit
    if subject and not is_general:
        return str(subject).format(api)
    if one.cause.habit or one.cause.clients:
        return one.cause.habit or one.cause.title
    if one.codes:
        expected, actual = (OLDER_CODES.get(code, code) for code in one.codes)
        if expected in VAGUE and actual == "NONE":  # Kafka's message tells the rules apart
            words = re.findall(r"\b[A-Za-z]+\b", one.message)[:3]
            if expected == "INVALID_REQUEST" and not words:
                return f"{api} {one.codes}"
            return f"{one.codes} {one.odd or words or (api, one.scenario)}"
        is_shared = expected in SHARED_RULES or {"NONE", *VAGUE}.isdisjoint(one.codes)
        return f"{'' if is_shared else api} {expected, actual}"
    return _key_of_failure(one) if difference.failure else one.cause.title


def _key_of_failure(one: Symptom) -> str:
    api, difference = one.difference.api, one.difference
    said = difference.failure.partition("\n")[0]
    if not api:  # a stock client's own exception says more than an assertion or a timeout
        return one.cause.title if UNSPECIFIC.search(said) else re.sub(r"[\w-]*\d[\w-]*", "", said)
    if not isinstance(difference.actual, dict):
        return f"{api} {said.partition(':')[0]}"
    if difference.is_preparation:
        return f"{api} {('NONE', *sorted(error_codes(difference.actual) - {'NONE'}))}"
    if one.name:
        return f"{api} {one.name}"
    return f"{one.scenario} {api} {difference.mismatches} {one.cause.severity}"


def _join_dry_runs(symptoms: Sequence[Symptom]) -> None:
    """Blame validate_only for the effects that show only after a request that has it."""

    def dry_run(one: Symptom) -> str:
        for last in one.difference.before[-1:]:
            sent = list(leaves(last.request))
            is_stored = one.field and one.name == "value" and ("value", one.field.actual) in sent
            is_there = one.codes == ("UNKNOWN_TOPIC_OR_PARTITION", "NONE")
            is_done = is_there or ALREADY_DONE.intersection(one.codes[1:])
            if ("validate_only", True) in sent and (is_done or is_stored):
                return last.api
        return ""

    for group in _by_key(symptoms).values():
        first = [one for one in group if not one.difference.after] or group
        if all(map(dry_run, first)):
            title = f"{dry_run(first[0])}: a request with validate_only takes effect"
            cause = Cause(Severity.CLIENTS, title, "A dry run changes the cluster.")
            for one in group:
                one.cause, one.key, one.heading = cause, title, title


def _followers(symptoms: Sequence[Symptom]) -> dict[Symptom, Symptom]:
    """Return the symptoms that show only after a write that went otherwise, each with its write."""
    writes: dict[tuple[str, str], Symptom] = {}
    for one in (one for one in symptoms if not one.cause.habit):
        writes.setdefault((one.scenario, one.difference.label), one)
    alone = {one.key for one in symptoms if not (one.difference.after or one.odd)}
    earlier = {
        one: write
        for one in symptoms
        if (write := writes.get((one.scenario, one.difference.after)))
        and (one.key not in alone or OF_THE_LOG.search(one.name))
        and one.odd in ("", write.odd)
        and _depends_on_state(one)
    }
    roots = {}
    for one, write in earlier.items():
        seen = {one}
        while write in earlier and write not in seen:
            seen.add(write)
            write = earlier[write]
        if write not in seen:
            roots[one] = write
    return roots


def _without_a_session(steps: Sequence[Symptom]) -> dict[Symptom, Symptom]:
    """Return the fetches that go on with a session, each with the response that declined it."""
    declined = {
        one.scenario: one
        for one in steps
        if one.name == "session_id" and one.fields[0].actual == 0 and not _is_incremental(one)
    }
    return {s: declined[s.scenario] for s in steps if s.scenario in declined and _is_incremental(s)}


def _is_incremental(one: Symptom) -> bool:
    request = one.difference.request
    return isinstance(request, dict) and request.get("session_epoch", -1) not in (0, -1)


def _depends_on_state(one: Symptom) -> bool:
    if one.heading or one.cause.clients or one.cause.severity is Severity.DATA:
        return False
    if one.codes:
        return any(map(OF_STATE.search, one.codes))
    return not STATELESS.search(f"{one.difference.api}.{one.name}")


def _join_odd_requests(symptoms: Sequence[Symptom]) -> None:
    """Join all that goes otherwise for one kind of request that no client sends."""
    failing = set(filter(_fails_on_kafka, symptoms))
    ordinary = Counter(one.key for one in symptoms if not (one.odd or one in failing))
    odd = Counter(one.key for one in symptoms if one.odd)
    for one in symptoms:
        if one.heading or one.cause.severity < Severity.DETAIL:
            continue
        if one in failing:
            one.key = one.heading = KAFKA_FAILS
        elif one.odd and ordinary[one.key] < (odd[one.key] if _is_of_entries(one) else 1):
            is_general = one.odd in IN_ALL_APIS or not one.difference.api
            which = "Requests" if is_general else f"{one.difference.api}: requests"
            one.key = one.heading = f"{which} with {one.odd} are handled otherwise"


def _fails_on_kafka(one: Symptom) -> bool:
    expected = one.difference.expected
    codes = set(one.codes[:1]) or error_codes(expected)
    return codes == {"UNKNOWN_SERVER_ERROR"} or (expected == SILENT and bool(one.odd))


def _is_of_entries(one: Symptom) -> bool:
    values = (one.field.expected, one.field.actual) if one.field else ()
    return any(value == ABSENT or isinstance(value, list) for value in values)


def _join_early_refusals(steps: Sequence[Symptom]) -> None:
    """Join an error that replaces another with the same error where it replaces a success."""

    def reach(one: Symptom) -> tuple[str, ...]:
        is_unimplemented = one.codes[1] in ("UNKNOWN_SERVER_ERROR", "UNSUPPORTED_VERSION")
        return "" if is_unimplemented else one.scenario, one.difference.api, one.codes[1]

    errors = [(one, reach(one)) for one in steps if one.codes]
    refusals = {at: one.key for one, at in errors if one.codes[0] == "NONE" and not one.odd}
    moved = {one.key: refusals[at] for one, at in errors if at in refusals and not one.heading}
    for one in steps:
        one.key = moved.get(one.key, one.key)
        if _is_of_entries(one) and not one.heading:  # the error may be in the entry that differs
            for code in sorted(error_codes(one.fields[0].actual)):
                one.key = refusals.get((one.scenario, one.difference.api, code), one.key)


def _join_overlapping(steps: Sequence[Symptom]) -> None:
    """Join a symptom with a graver or more frequent one that has most of its steps."""
    groups = _by_key(steps)
    places = {key: {one.place for one in group} for key, group in groups.items()}
    ranks = {key: min(one.cause.severity for one in group) for key, group in groups.items()}
    kept: list[str] = []
    for key in sorted(groups, key=lambda key: (ranks[key], -len(places[key]), key)):
        for other in kept:
            common = len(places[key] & places[other])
            # A field that is wrong in every response shares steps with all others by chance.
            is_telling = ranks[other] is Severity.DATA or 2 * common > len(places[other])
            if is_telling and 2 * common > len(places[key]) and not groups[other][0].cause.clients:
                for one in groups[key]:
                    one.key = other
                break
        else:
            kept.append(key)


def _join_tests(tests: Sequence[Symptom], steps: Sequence[Symptom]) -> None:
    """Join each failed test or preparation with the steps that show why, if some do."""
    kinds = {(s.key, s.cause.title, s.odd, bool(s.message)): s for s in steps[::-1]}
    distinct = list(kinds.values())
    known = Counter(one.key for one in steps)
    for test in tests:
        found = [] if test.heading else next(filter(None, _suspects(test, distinct)), [])
        if found:
            test.key = max(found, key=lambda one: known[one.key]).key
            # A field's rank is more exact than a test's, unless a real client has failed.
            test.is_secondary = not (test.codes or test.check.area == "clients")
            if not test.codes:
                test.cause = replace(
                    test.cause, severity=max(test.cause.severity, Severity.CLIENTS)
                )
    # The variants of one test that expect the same error, or none, stay together.
    variants = defaultdict(list)
    for test in tests:
        variants[test.cause.title, test.codes[:1]].append(test)
    for alike in variants.values():
        keys = Counter(one.key for one in alike if one.key in known) or Counter([alike[0].key])
        for test in (one for one in alike if one.key not in known):
            test.key = keys.most_common(1)[0][0]


def _suspects(test: Symptom, steps: Sequence[Symptom]) -> Iterator[list[Symptom]]:
    """Yield lists of the symptoms that may explain a test, for the best evidence first."""
    failed = test.difference
    of_api = [one for one in steps if one.difference.api == failed.api]
    if test.codes:
        alike = [one for one in of_api if one.codes == test.codes]
        yield [one for one in alike if one.odd == test.odd and test.odd]
        yield [one for one in alike if len(_words(one.message) & _words(test.check.id)) > 1]
        yield alike if test.codes[0] not in VAGUE else []
        if test.codes[0] not in ("NONE", *VAGUE) and len(failed.mismatches) == 1:
            missed = [one for one in of_api if one.codes[:1] == test.codes[:1] and not one.odd]
            yield [one for one in missed if SUCCESSES & {one.codes[1], test.codes[1]}]
        return
    ordinary = [one for one in steps if not one.odd]
    of_api = [one for one in of_api if not one.odd]
    if not isinstance(failed.actual, dict):
        yield [one for one in of_api if one.field and not one.field.path]
    errors = error_codes(failed.actual) - {"NONE"}
    statement = _words(failed.failure.rpartition("\n")[2])
    of_area = [one for one in of_api if one.check.area == test.check.area]
    named = [one for one in of_api if one.name and _words(one.name) <= statement]
    named = [one for one in named if "_" in one.name or one in of_area]
    lacks_placeholder = any(one.expected == "-1" for one in failed.fields)
    if failed.mismatches == (NULL_OR_EMPTY,):
        yield [one for one in of_api if NULL_OR_EMPTY in one.cause.habit]
    awaited = re.findall(r"expected .*?ErrorCode\.(\w+)", failed.failure.partition("\n")[0])
    yield [one for one in of_api if one.codes and one.codes[0] in awaited]
    yield [one for one in named if errors and one.cause.habit and lacks_placeholder]
    yield [one for one in of_api if one.codes[:1] == ("NONE",) and one.codes[1] in errors]
    yield [one for one in named if not (one.codes or one.cause.habit or _is_of_entries(one))]
    yield [one for one in of_api if one.name in failed.sources and not one.codes]
    read = re.findall(r"\.(\w+_\w+)", failed.failure.rpartition("\n")[2])
    in_area = [one for one in ordinary if one.check.area == test.check.area and one.field]
    yield [one for one in in_area if one.name in read and not (one.codes or one.cause.habit)]
    if "code" in statement and not (errors or test.odd):  # it expects any error
        yield [one for one in of_api if one.codes[1:] == ("NONE",)]
    is_client = test.check.area == "clients"
    if is_client:
        said = failed.failure.partition("\n")[0].replace("_", "").lower()
        terms = [(one, term) for one in ordinary for term in one.codes or [one.name] if "_" in term]
        yield [one for one, term in terms if re.sub("_(EXCEPTION)?", "", term).lower() in said]
    awaits_a_value = "last result" in failed.failure
    if subject := lookup("shows", f"{test.check.id}: {failed.place}"):
        yield [one for one in ordinary if re.search(subject, one.summary)]
    if not test.name and (subject := lookup("relies", test.check.id)):
        found = [one for one in ordinary if re.search(subject, one.summary)]
        grave = [one for one in found if one.cause.severity < Severity.DETAIL]
        may_see_errors = is_client and not awaits_a_value
        yield [one for one in grave if may_see_errors or one.heading or not one.codes]
    values = [one for one in of_api if not (one.codes or one.cause.habit or test.name)]
    if failed.mismatches:
        yield [one for one in values if one in of_area and one.cause.severity is Severity.DATA]
    elif "Describe" in failed.api:  # it missed an entry, or waited for a value in vain
        yield [one for one in values if _is_of_entries(one) != awaits_a_value]
        yield values


def _words(text: str) -> set[str]:
    found = {word.lower() for word in re.findall(r"[A-Z]?[a-z]{3,}|[A-Z]{3,}", text)}
    return found - {"the", "for", "error", "exception"}


def _by_key(symptoms: Iterable[Symptom]) -> dict[str, list[Symptom]]:
    groups = defaultdict(list)
    for one in symptoms:
        groups[one.key or one.cause.title].append(one)
    return groups
