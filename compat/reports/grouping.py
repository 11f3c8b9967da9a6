"""Decides which differences come from one bug.

Each symptom gets a key, and those with the same key are one finding. The key is at first what the
symptom looks like. The passes of `grouped` then replace it where there is evidence of a common
bug. They read APIs, fields, error codes and marks, and never a title or a failure's text.
"""

import re
from collections import Counter, defaultdict
from dataclasses import dataclass, replace
from enum import IntEnum
from functools import cached_property
from typing import TYPE_CHECKING

from kbroker.compat.compare import GARBLED, SILENT
from kbroker.compat.marks import Rule, Unsent

from .circumstances import error_codes, errors_met, leaves
from .impact import WORDING, Cause, Severity, is_of_entries, leaf, outcome_of
from .results import BROKER_FAILS, NULL_OR_EMPTY, WORKLOAD
from .tables import table

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from .results import Check, Difference, Field

# Each of these codes stands for many rules.
VAGUE = ("INVALID_RECORD", "INVALID_REQUEST", "CORRUPT_MESSAGE", "UNKNOWN_SERVER_ERROR")
# Brokers check these rules in one place for all APIs.
SHARED_RULES = (
    *("INVALID_CONFIG", "INVALID_TOPIC_EXCEPTION"),
    *("INVALID_REPLICA_ASSIGNMENT", "OFFSET_METADATA_TOO_LARGE"),
)
# Codes that stand for the same rule as another.
ALIKE = {
    "TRANSACTION_ABORTABLE": "INVALID_TXN_STATE",
    "UNKNOWN_LEADER_EPOCH": "FENCED_LEADER_EPOCH",
}
# The codes that depend on earlier requests, and the fields that do not.
OF_STATE = re.compile(
    r"UNKNOWN_(?!SERVER)|EXISTS|SEQUENCE|GENERATION|REBALANCE|EPOCH|FENCED|STATE|RANGE|NOT_FOUND"
    r"|EMPTY|INVALID_PARTITIONS|UNSTABLE|CONCURRENT|SUBSCRIBED"
)
STATELESS = re.compile(
    r"_ms$|operations|host|port|_type$|crc|attributes|session_id|Produce.log_start"
)
OF_THE_LOG = re.compile(r"offset$|watermark|^records")  # any other write to the log moves these
SUCCESSES = {"NONE", "MEMBER_ID_REQUIRED"}
ALREADY_DONE = {"TOPIC_ALREADY_EXISTS", "INVALID_PARTITIONS"}
IN_ALL_APIS = (Unsent.TWICE.value, Unsent.EXTREME.value, Unsent.FRAME.value)
KAFKA_FAILS = "Requests on which Apache Kafka fails internally get another response"


class Evidence(IntEnum):
    """What a step has in common with a failed test, from the weakest to the strongest."""

    NONE = 0
    NULL = 1  # a null in an API that a failing stock client relies on
    SAME_API = 2
    DECLARED = 3  # a field or an error code that the test's marker `shows` names
    SAME_FIELD = 4
    SAME_ERROR = 5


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
    is_secondary: bool = False  # another symptom explains it

    def follow(self, root: Symptom) -> None:
        """Become a consequence of `root`, and so no graver than it."""
        self.key, self.is_secondary = root.key, True
        self.cause = replace(self.cause, severity=max(self.cause.severity, root.cause.severity))

    @property
    def field(self) -> Field | None:
        return None if self.difference.failure else self.fields[0]

    @property
    def scenario(self) -> str:
        return self.check.id.partition("/")[0]

    @property
    def test(self) -> str:
        """Return the id without a test's parameters. The workload's failures are all separate."""
        if self.check.id == WORKLOAD:
            return self.difference.place
        return self.check.id.partition("[")[0]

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

    @property
    def codes(self) -> tuple[str, ...]:
        return self.cause.codes

    @property
    def terms(self) -> set[str]:
        """Return the field and the error codes that the symptom is about."""
        codes = (f"{self.difference.api}.{code}" for code in self.codes if code != "NONE")
        return {self.cause.term, *codes} - {""}

    @property
    def is_null_or_empty(self) -> bool:
        if self.field:
            return not (self.field.expected or self.field.actual)
        return self.difference.mismatches == (NULL_OR_EMPTY,)

    @property
    def message(self) -> str:
        """Return Kafka's explanation of the error that was expected, to show it."""
        texts = (v for name, v in leaves(self.difference.expected) if name.endswith("_message"))
        return str(next(filter(None, texts), "")) if self.codes else ""

    @property
    def rule(self) -> str:
        """Return the rule behind a vague error code that the step expects, if it has that mark."""
        marks = self.difference.marks if set(self.codes[:1]) & set(VAGUE) else ()
        return next((one.value for one in Rule if one in marks), "")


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
    # An unreadable response has no field in common with the same step in another version.
    readable = (one for one in first if outcome_of(one.difference.actual) != GARBLED)
    _join_overlapping([one for one in readable if not one.heading])
    for follower, root in followers.items():
        follower.follow(root)
    tests = [one for one in symptoms if one.difference.failure and not one.is_secondary]
    # A test that shows a field or an error code can in turn explain the others.
    exact = [one for one in tests if one.difference.api and one.terms]
    _join_tests(exact, first)
    first += [one for one in exact if not one.is_secondary]
    _join_tests([one for one in tests if one not in exact], first)
    _join_nulls(symptoms)
    return list(_by_key(every).values())


def _first_key(one: Symptom) -> str:
    api, cause = one.difference.api, one.cause
    if cause.habit:
        return cause.habit
    term = f"{api}.{one.codes[0]}" if one.codes[1:] == ("NONE",) else cause.term
    if feature := next((name for name, terms in table("features").items() if term in terms), ""):
        return feature
    if one.codes and api:
        expected, actual = (ALIKE.get(code, code) for code in one.codes)
        if expected in VAGUE and actual == "NONE":
            # Without a mark, a broker is taken to validate all of an API's requests in one place.
            place = api if expected == "INVALID_REQUEST" else one.odd or (api, one.scenario)
            return f"{one.codes} {one.rule or place}"
        is_shared = expected in SHARED_RULES or {"NONE", *VAGUE}.isdisjoint(one.codes)
        return f"{'' if is_shared else api} {expected, actual}"
    return cause.term or _key_of_failure(one)


def _key_of_failure(one: Symptom) -> str:
    api, difference = one.difference.api, one.difference
    if not api:
        return f"{one.codes or (difference.raised, difference.function or one.test)}"
    if not isinstance(difference.actual, dict):
        return f"{api} {difference.raised}"
    if difference.is_preparation:
        return f"{api} {('NONE', *sorted(errors_met(difference)))}"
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
            api = dry_run(first[0])
            title = f"{api}: a request with validate_only takes effect"
            term = f"{api}.validate_only"
            cause = Cause(Severity.CLIENTS, title, "A dry run changes the cluster.", term)
            for one in group:
                one.cause, one.key, one.heading = replace(cause, codes=one.codes), term, title


def _followers(symptoms: Sequence[Symptom]) -> dict[Symptom, Symptom]:
    """Return the symptoms that show only after a write with another effect, each with its write."""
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
    """Join all differences for one kind of request that no client sends."""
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
            one.key = one.heading = f"{which} with {one.odd} get another response than on Kafka"


def _fails_on_kafka(one: Symptom) -> bool:
    expected = one.difference.expected
    codes = set(one.codes[:1]) or error_codes(expected)
    return codes == {"UNKNOWN_SERVER_ERROR"} or (expected == SILENT and bool(one.odd))


def _is_of_entries(one: Symptom) -> bool:
    return one.field is not None and not one.codes and is_of_entries(one.field)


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
            is_of_data = ranks[other] is Severity.DATA and not STATELESS.search(groups[key][0].name)
            is_telling = is_of_data or 2 * common > len(places[other])
            if is_telling and 2 * common > len(places[key]) and not groups[other][0].cause.clients:
                for one in groups[key]:
                    one.key = other
                break
        else:
            kept.append(key)


def _join_tests(tests: Sequence[Symptom], steps: Sequence[Symptom]) -> None:
    """Join each failed test or preparation with the step that explains it best, if one does."""
    distinct = {(s.key, s.difference.api, s.cause, s.odd): s for s in steps[::-1]}.values()
    known = Counter(one.key for one in steps)
    for test in (one for one in tests if not one.heading):
        scored = {s: (_evidence(test, s), -s.cause.severity, known[s.key]) for s in distinct}
        step = max(scored, key=scored.__getitem__, default=None)
        if step is None or not scored[step][0]:
            continue
        if test.codes or step.cause.is_lowered:
            test.key = step.key
            continue
        if test.check.id.startswith("clients.") and step.cause.severity > Severity.CLIENTS:
            why = f"{step.cause.why} A stock client fails, and nothing graver explains that."
            step.cause = replace(step.cause, severity=Severity.CLIENTS, why=why)
        test.follow(step)  # a field has a more exact rank than the worst of the test's module
    # The variants of one test that expect the same error, or none, stay together.
    variants = defaultdict(list)
    for test in tests:
        variants[test.test, test.codes[:1]].append(test)
    for alike in variants.values():
        keys = Counter(one.key for one in alike if one.key in known) or Counter([alike[0].key])
        for test in (one for one in alike if one.key not in known):
            test.key = keys.most_common(1)[0][0]


def _evidence(test: Symptom, step: Symptom) -> Evidence:
    """Return how well a step explains a failed test."""
    failed, api = test.difference, step.difference.api
    is_of_api = failed.api in (api, "")  # the suite does not see a stock client's requests
    if step.odd not in ("", test.odd) and not (step.codes and step.codes == test.codes):
        return Evidence.NONE
    if step.is_null_or_empty and test.is_null_or_empty:
        return Evidence.SAME_FIELD if api in (failed.api, *failed.shows) else Evidence.NONE
    if step.is_null_or_empty:  # that explains no other value, but a client may fail to read it
        stops_a_client = not (failed.api or failed.mismatches) and api in failed.shows
        is_null = step.field is not None and step.field.actual is None
        return Evidence.NULL if stops_a_client and is_null else Evidence.NONE
    if is_of_api and _has_same_error(test, step):
        return Evidence.SAME_ERROR
    if WORDING.search(step.name) and step.name not in failed.sources:
        return Evidence.NONE
    if step.cause.term in {f"{failed.api}.{name}" for name in failed.sources}:
        # A value beside an error does not explain one in a success.
        is_apart = step.cause.habit and not errors_met(failed)
        return Evidence.NONE if is_apart else Evidence.SAME_FIELD
    if not step.cause.habit and step.terms & failed.shows:
        return Evidence.DECLARED
    # The API alone says too little to make a test less grave.
    is_grave = step.cause.severity <= min(test.cause.severity, Severity.CLIENTS)
    if failed.api:  # it would have seen an error or a wrong value, but an entry may be missing
        is_related = is_of_api and not (failed.mismatches or failed.codes) and _is_of_entries(step)
    else:
        is_related = api in failed.shows and (step.cause.term or api).startswith(api)
    return Evidence.SAME_API if is_grave and is_related else Evidence.NONE


def _has_same_error(test: Symptom, step: Symptom) -> bool:
    """Return whether both get the same error or no response, or miss the same error."""
    if not step.codes:
        is_unanswered = test.difference.api and not isinstance(test.difference.actual, dict)
        return bool(is_unanswered and step.field and not step.field.path)
    expected, actual = step.codes
    if expected == "NONE":
        return actual in (test.codes[1:] or errors_met(test.difference))
    if not test.codes:
        return False
    if expected in VAGUE:
        return step.codes == test.codes and step.odd == test.odd
    is_missed = expected == test.codes[0] and bool(SUCCESSES & {actual, test.codes[1]})
    return step.codes == test.codes or is_missed


def _join_nulls(symptoms: Sequence[Symptom]) -> None:
    """Join a null in place of an empty value with the graver symptoms of its field."""
    grave = {one.cause.term: one.key for one in symptoms if one.cause.severity < Severity.DETAIL}
    for one in symptoms:
        if one.is_null_or_empty and one.cause.term and one.cause.term in grave:
            one.key, one.heading = grave[one.cause.term], ""


def _by_key(symptoms: Iterable[Symptom]) -> dict[str, list[Symptom]]:
    groups = defaultdict(list)
    for one in symptoms:
        groups[one.key or one.cause.title].append(one)
    return groups
