"""Name the cause of a difference, rank it, and say why a client cares.

The sentences are in `impact.toml`. Titles and sentences are only printed: nothing decides by them.
"""

import re
from dataclasses import dataclass, replace
from enum import IntEnum
from functools import cache
from typing import TYPE_CHECKING

from kbroker.compat.compare import (
    ABSENT,
    ANSWERED,
    CLOSED,
    GARBLED,
    NOT_REFUSED,
    NOTE,
    SILENT,
    path_below,
)
from kbroker.compat.marks import Access, Harmless, Invariant, Unsent
from kbroker.storage.record.batch import CODEC_MASK
from kbroker.wire.errors import ErrorCode
from kbroker.wire.schema import tagged, untagged

from .circumstances import (
    CATCHES_UP,
    DENIALS,
    REPEATS,
    REVOKES,
    error_codes,
    errors_of_entries,
    has_failed_as_a_whole,
    is_unread_timestamp,
    leaves,
    unasked_assignment,
)
from .results import BROKER_FAILS, NULL_OR_EMPTY, ORDER, OTHER_VALUES, WHOLE_RUN
from .stock_clients import APIS, by_request, oddity, shut_out
from .tables import lookup, table

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kbroker.compat.tree import Tree
    from kbroker.wire.message import Struct

    from .results import Difference, Field

WRITES = re.compile(r"Produce$|Commit|EndTxn|ToTxn|InitProducerId|ShareAcknowledge|DeleteRecords")
SECURED = ("acls.", "rights.", "topic_ids.", "behaviour.logins/")  # the checks with a login
FORBIDDEN = {*DENIALS, "SASL_AUTHENTICATION_FAILED"}
TRAILING_BYTES = " bytes follow "  # in the decoder's message, which is all that a transcript keeps
WORDING = re.compile(r"error_message$|^documentation$|^status_detail$")
BATCH_FIELDS = """size_bytes base_offset leader_epoch magic crc attributes last_offset_delta
    base_timestamp max_timestamp producer_id producer_epoch base_sequence record_count offset
    timestamp key value headers cut_off_bytes"""
# A config whose name ends like a field.
CONFIG_NAME = re.compile(r"configs\.[a-z.]+\.name$")
FOLLOWS = "It may only follow from the difference in {}."
NULL_AND_EMPTY = "Only code that tells null from empty is affected."
NEVER_NULL = "Kafka never sends null here, so a client may fail to decode it or to use it."
INSTEAD = {CLOSED: "a closed connection", SILENT: "silence", GARBLED: "an unreadable response"}


class Severity(IntEnum):
    DATA = 0
    CLIENTS = 1
    DETAIL = 2
    WORDING = 3

    @property
    def label(self) -> str:
        return ("risks data", "breaks clients", "detail", "wording")[self]


@dataclass(frozen=True, slots=True)
class Cause:
    severity: Severity
    title: str
    why: str
    term: str = ""  # the field that differs, as "API.field", or what else identifies the cause
    codes: tuple[str, ...] = ()  # the expected and the actual error code
    clients: tuple[str, ...] = ()  # those that it is known to break
    habit: str = ""  # a common title for the ways to fill a response that no state explains
    is_lowered: bool = False  # in other circumstances, the same difference would be grave

    def lowered(self, why: str) -> Cause:
        """Return the cause as a detail at most, with a new explanation."""
        if self.severity >= Severity.DETAIL:
            return replace(self, why=why)
        return replace(self, severity=Severity.DETAIL, why=why, is_lowered=True)


SERVED_WITHOUT_A_LOGIN = Cause(
    Severity.DATA,
    "Requests are served without a valid login",
    "A client without a valid login can read or change data.",
    "no login",
)


def causes(check_id: str, difference: Difference) -> list[tuple[Cause, Field | None]]:
    """Return a difference's causes, each with its field. Beside another error, no field counts."""
    if difference.place == BROKER_FAILS:
        first = difference.first_crash or check_id
        where = "under several checks at once" if check_id == WHOLE_RUN else f"in {first}"
        why = "Every client loses the broker, whichever of them sends the request."
        crash = Cause(Severity.CLIENTS, f"The broker crashes or hangs {where}", why)
        odd = oddity(check_id, difference)
        return [(_of_odd_request(crash, odd) if odd else crash, None)]
    if Access.NO_LOGIN in difference.marks and difference.fields:
        return [(_before_the_login(difference), field) for field in difference.fields]
    if Access.KEEPS_OUT in difference.marks and difference.raised == "AssertionError":
        return [(SERVED_WITHOUT_A_LOGIN, None)]
    if broken := next((one for one in Invariant if one in difference.marks), None):
        return [(_of_invariant(broken, difference), None)]
    found = _causes(check_id, difference)
    served = [field for cause, field in found if _lets_in(cause)]
    if served and check_id.startswith(SECURED):
        why = "A client without the right, or without a valid login, can read or change data."
        title = f"{difference.api}: a request is served that Kafka forbids"
        term = difference.api if difference.api.startswith("Sasl") else "access control"
        return [(Cause(Severity.DATA, title, why, term), field) for field in served]
    if odd := oddity(check_id, difference):
        return [(_of_odd_request(cause, odd), field) for cause, field in found]
    if difference.api == "ApiVersions" and (lacking := shut_out(difference.actual)):
        title = f"ApiVersions: only new versions of {', '.join(lacking)} are offered"
        why = "A client that knows only older versions cannot use the API at all."
        clients = tuple(sorted(set().union(*lacking.values())))
        grave = Cause(Severity.CLIENTS, title, why, "oldest versions", clients=clients)
        return [(grave if not f or f.path.endswith("min_version") else c, f) for c, f in found]
    return found


def _of_invariant(broken: Invariant, difference: Difference) -> Cause:
    rank, why = table("invariants")[broken.name]
    how = " ".join([difference.api, *difference.codes[1:]]).strip()
    title = f"The workload breaks “{broken.value}”{f' ({how})' if how else ''}"
    why = " ".join([why, *map(_reaction, difference.codes[1:])])
    return Cause(Severity[rank.upper()], title, why, difference.place, difference.codes)


def _before_the_login(difference: Difference) -> Cause:
    """Return the same cause for every API, since a broker checks the login in one place."""
    if error_codes(difference.actual) == {"NONE"}:
        return SERVED_WITHOUT_A_LOGIN
    why = "Stock clients do not send them. Make sure that the broker does not process them."
    title = "Requests before the login get an unrelated response"
    return Cause(Severity.DETAIL, title, why, "refusals before the login")


def _lets_in(cause: Cause) -> bool:
    return cause.codes[1:] == ("NONE",) and cause.codes[0] in FORBIDDEN


def _of_odd_request(cause: Cause, odd: str) -> Cause:
    """Lower a cause to a detail, unless a stored batch can harm the clients that read it."""
    if cause.severity is Severity.DATA and cause.codes and odd == Unsent.BATCH.value:
        return cause
    return cause.lowered(f"Stock clients do not send a request with {odd}. {cause.why}")


def _causes(check_id: str, difference: Difference) -> list[tuple[Cause, Field | None]]:
    if difference.is_preparation:
        return [(_of_preparation(difference), None)]
    if difference.failure:
        return [(_of_test(check_id, difference), None)]
    errors = [one for one in difference.fields if is_error(difference.api, one)]
    found: list[tuple[Cause, Field | None]] = []
    for field in errors or difference.fields:
        cause = _of_step(check_id, difference, field)
        if lesser := _exemption(difference, field, cause):
            cause = cause.lowered(f"{cause.why} {lesser}")
        elif difference.after and cause.codes and cause.severity < Severity.DETAIL:
            cause = replace(cause, why=f"{cause.why} {FOLLOWS.format(difference.after)}")
        found.append((cause, field))
    return found


def _of_step(check_id: str, difference: Difference, field: Field) -> Cause:
    api, scenario = difference.api, check_id.partition("/")[0]
    if errors := topic_errors(difference, field) or [field] * is_error(api, field):
        found = (_of_error(difference, str(one.expected), str(one.actual)) for one in errors)
        return min(found, key=lambda one: one.severity)
    if api == NOTE:
        source = difference.before[-1].api if difference.before else "responses"
        title = f"{scenario}: a value derived from {source} differs"
        return Cause(Severity.DETAIL, title, "A client sees another state than on Kafka.", scenario)
    if not field.path:
        return _of_acks_0(difference, field) or _of_outcome(check_id, api, field)
    is_beside_error = field.path.startswith(tuple(_failed_parts(difference.expected, "")))
    cause = _in_context(difference, field) or _of_field(api, field, is_beside_error=is_beside_error)
    is_one_more = isinstance(field.expected, int) and field.actual == field.expected + 1
    if is_one_more and (bug := by_request("known_bugs", difference)):
        return replace(cause, why=f"{cause.why} {bug}")
    return cause


def _exemption(difference: Difference, field: Field, cause: Cause) -> str:
    """Return why a step's difference is at most a detail, or ""."""
    is_value = bool(field.path) and not cause.codes and difference.api != NOTE
    if is_value and has_failed_as_a_whole(difference.expected):
        return "Kafka fails the whole request here, so no client relies on this field."
    is_sequence = any("SEQUENCE" in code for code in cause.codes)  # earlier writes decide those
    if difference.after and (is_sequence or (is_value and cause.severity < Severity.DETAIL)):
        return FOLLOWS.format(difference.after)
    if Harmless.AMOUNT in difference.marks:
        # Returning no records at all is not left open: a consumer would stall.
        return Harmless.AMOUNT.value if is_value and field.actual not in ([], None) else ""
    return _harmless(difference) or by_request("harmless", difference)


def _harmless(difference: Difference) -> str:
    return next((one.value for one in Harmless if one in difference.marks), "")


def is_error(api: str, field: Field) -> bool:
    """Return whether a field is an error code. Normalisation groups Metadata's topics by theirs."""
    return _is_of_a_part(api, field) or leaf(api, field.path).endswith("error_code")


def topic_errors(difference: Difference, field: Field) -> list[Field]:
    """Return the topics' error codes, if a field differs only because it lists or groups them."""
    is_indirect = is_of_entries(field) or _is_of_a_part(difference.api, field)
    return errors_of_entries(difference, field) if is_indirect else []


def _is_of_a_part(api: str, field: Field) -> bool:
    return api == "Metadata" and bool(re.fullmatch(r"topics\[\d+\]\[0\]", field.path))


def is_of_entries(field: Field) -> bool:
    """Return whether a field is a whole list, or an entry that only one side has."""
    return any(one == ABSENT or isinstance(one, list) for one in (field.expected, field.actual))


def leaf(api: str, path: str) -> str:
    """Return the last field name in a path, without the indexes and keys of list entries."""
    names = _field_names(api)
    path = CONFIG_NAME.sub("configs", path)
    parts = (part.partition("[")[0] for part in reversed(path.split(".")))
    return next((part for part in parts if part in names), "")


def outcome_of(response: Tree) -> str:
    """Return CLOSED, SILENT or GARBLED, or ANSWERED for any response."""
    word = response.partition(":")[0] if isinstance(response, str) else ""
    return word if word in INSTEAD else ANSWERED


def _of_preparation(difference: Difference) -> Cause:
    api = difference.api
    if difference.after:
        why = f"Its other checks were not judged. The stop may only follow from {difference.after}."
        return Cause(Severity.DETAIL, f"A scenario stops at {api} after an earlier difference", why)
    title = f"A preparation fails{' at ' if api else ''}{api}: {difference.place}"
    if harmless := _has_trailing_bytes(difference) or by_request("needless", difference):
        return Cause(Severity.DETAIL, title, f"These checks were not judged. {harmless}")
    why = f"An ordinary request goes wrong, so these checks were not judged. {_purpose(api)}"
    return Cause(Severity.CLIENTS, title, why)


def _has_trailing_bytes(difference: Difference) -> str:
    said = difference.failure.partition("\n")[0], str(difference.actual)[:200]
    found = any(TRAILING_BYTES in one for one in said)
    return "Bytes follow the end of a response. Most clients ignore them." if found else ""


def _of_test(check_id: str, difference: Difference) -> Cause:
    """Rank a failed test by the gravest mismatch of its comparison."""
    module, _, name = check_id.partition("/")
    claim = name.partition("[")[0].removeprefix("test_").replace("_", " ")
    ranked = [_of_values(module, difference)]
    if difference.codes:
        error = _of_error(difference, *difference.codes)
        ranked = [(error.severity, error.why), *ranked * (OTHER_VALUES in difference.mismatches)]
    severity, why = min(ranked)
    if module.startswith("clients."):
        severity = min(severity, Severity.CLIENTS)
    term = f"{difference.api}.{difference.sources[0]}" if len(difference.sources) == 1 else ""
    return Cause(severity, f"{module}: the test “{claim}” fails", why, term, difference.codes)


def _of_values(module: str, difference: Difference) -> tuple[Severity, str]:
    """Rank a test by the field that has the wrong value, or else by the worst of its module."""
    if harmless := _has_trailing_bytes(difference):
        return Severity.DETAIL, harmless
    if difference.mismatches == (NULL_OR_EMPTY,):
        nulls = {name for name, value in leaves(difference.actual) if value is None}
        terms = [f"{difference.api}.{name}" for name in difference.sources if name in nulls]
        if len(difference.sources) == 1 and terms and not lookup("nullable", terms[0]):
            return Severity.CLIENTS, NEVER_NULL
        return Severity.DETAIL, NULL_AND_EMPTY
    rank, danger = lookup("tests", module) or ("clients", "Clients can misbehave.")
    worst = f"At worst: {danger[0].lower()}{danger[1:]}"
    if not difference.mismatches:
        return Severity.CLIENTS, f"The test compared no values, so read its failure. {worst}"
    if harmless := _harmless(difference):
        return Severity.DETAIL, harmless
    if list(_failed_parts(difference.actual, "")):
        if any(one.expected == "-1" for one in difference.fields):
            return Severity.DETAIL, "Beside an error, Kafka returns -1, which few clients read."
        return Severity.CLIENTS, "The client gets an error, with other values than on Kafka."
    if len(difference.sources) == 1 and not module.endswith(".restarts"):
        (name,) = difference.sources
        rank, worst = lookup("fields", f"{difference.api}.{name}") or (rank, worst)
        worst = f"The wrong value is that of {name} in {difference.api}'s response. {worst}"
    return Severity[rank.upper()], worst


def _of_acks_0(difference: Difference, field: Field) -> Cause | None:
    """Return the cause of the outcome of a write with acks=0, or of the next request."""
    requests = difference.request, *(one.request for one in difference.before[-1:])
    if not any(isinstance(one, dict) and one.get("acks") == 0 for one in requests):
        return None
    outcomes = outcome_of(field.expected), outcome_of(field.actual)
    if outcomes == (CLOSED, ANSWERED):
        title = "Produce: an error with acks=0 leaves the connection open"
        why = "The producer does not notice that its records are refused, or that a leader moved."
    elif outcomes == (SILENT, ANSWERED) or outcomes[1] == GARBLED:
        title = "Produce: a request with acks=0 gets a response"
        why = "The producer expects none, and takes it for the response to its next request."
    else:
        return None
    return Cause(Severity.CLIENTS, title, why, "Produce.acks")


def _of_outcome(check_id: str, api: str, field: Field) -> Cause:
    expected, actual = outcome_of(field.expected), outcome_of(field.actual)
    subject = "Raw frames" if check_id.startswith("frames.") else api
    said = [INSTEAD.get(one, "a response") for one in (actual, expected)]
    severity, how = Severity.DETAIL, f"{said[0]} instead of {said[1]}"
    term = f"{subject}.{expected}.{actual}"
    if expected == actual and NOT_REFUSED in (field.expected, field.actual):
        how = "other rights are required than on Kafka"
        why = "Only one of the brokers responds to this user with an authorization error."
    elif expected == actual:
        how, why = "other bytes", "The response is encoded differently."
    elif actual == GARBLED and TRAILING_BYTES in str(field.actual):
        how, term = "bytes after the end of the response", f"{subject}.trailing_bytes"
        why = "Most clients ignore them, but a strict decoder, such as this suite's, fails."
    elif expected != ANSWERED:
        why = table("expected")[expected]
    else:
        severity, why = Severity.CLIENTS, f"{table('actual')[actual]} {_purpose(api)}"
    return Cause(severity, f"{subject}: {how}", why, term)


def _of_error(difference: Difference, expected: str, actual: str) -> Cause:
    api = difference.api
    is_success = actual in ("NONE", "DUPLICATE_SEQUENCE_NUMBER")  # a producer takes both as one
    if expected == "UNKNOWN_SERVER_ERROR":
        severity = Severity.DETAIL
        why = f"Apache Kafka fails internally here, so no client relies on it. {_reaction(actual)}"
    elif expected == "NONE":
        severity = Severity.CLIENTS
        why = f"A request that Kafka accepts is refused. {_reaction(actual)} {_purpose(api)}"
    elif is_success and WRITES.search(api) and (guard := lookup("guards", expected)):
        severity, why = Severity.DATA, f"A write that Kafka refuses succeeds. {guard}"
    elif caught := by_request("caught", difference, f" {expected}"):
        severity, why = Severity.CLIENTS, caught
    elif is_success:
        severity = Severity.CLIENTS if lookup("reactions", expected) else Severity.DETAIL
        why = f"The client is told of a success where Kafka refuses. {_reaction(expected)}"
    else:
        severity = Severity.DETAIL if _action(expected) == _action(actual) else Severity.CLIENTS
        why = f"{_reaction(expected)} {_reaction(actual)}"
    title = f"{api}: {actual} instead of {expected}"
    return Cause(severity, title, why.strip(), codes=(expected, actual))


def _in_context(difference: Difference, field: Field) -> Cause | None:
    """Return the cause of a field whose rank depends on the rest of the exchange."""
    api, name = difference.api, leaf(difference.api, field.path)
    if is_unread_timestamp(difference, field):
        why = "Consumers take each record's own timestamp. Only tools that show batches read this."
        title = f"{api}: {name} differs in a batch's header"
        return Cause(Severity.DETAIL, title, why, f"{api}.header")
    is_found = field.path.removesuffix(name) + "offset" not in (f.path for f in difference.fields)
    if (api, name, field.actual) == ("ListOffsets", "timestamp", -1) and is_found:
        title = "ListOffsets: a found record has no timestamp"
        why = "Java's offsetsForTimes throws IllegalArgumentException (streamnative/kop#135)."
        return Cause(Severity.CLIENTS, title, why, f"{api}.{name}", clients=("Java",))
    if Harmless.AMOUNT in difference.marks and isinstance(field.actual, list) and field.actual:
        title = "Fetch: other amounts for the same byte limits"
        return Cause(Severity.DETAIL, title, _purpose(api), "Fetch.max_bytes")
    if (effect := unasked_assignment(difference, field)) is None:
        return None
    severity, title, why = {
        REPEATS: (Severity.DETAIL, "repeats what the member has", "This changes nothing either."),
        CATCHES_UP: (
            Severity.DETAIL,
            "is sent again after a lost response",
            "Here a member that is an epoch behind learns what it has missed, and loses nothing.",
        ),
        REVOKES: (
            Severity.CLIENTS,
            "takes partitions away",
            "Here the member gives up partitions, which may then have no owner.",
        ),
    }[effect]
    why = f"Kafka's null means no change. {why}"
    return Cause(severity, f"{api}: {name} {title}", why, f"{api}.{name}.{effect}")


def _of_field(api: str, field: Field, *, is_beside_error: bool) -> Cause:
    name = leaf(api, field.path.removesuffix(ORDER)) or "the response"
    term = f"{api}.{name}"
    if field.path.endswith(ORDER):
        why = "The protocol allows any order. Only code that matches by position is affected."
        habit = "Lists are in another order"
        return Cause(Severity.DETAIL, f"{api}: {name} in another order", why, habit=habit)
    change = f"{api} {field.path}: {str(field.expected)[:40]} -> {str(field.actual)[:40]}"
    if not is_beside_error and (known := lookup("broke", change)):
        client, title, why = known
        return Cause(Severity.CLIENTS, f"{api}: {title}", why, term, clients=(client,))
    if text := WORDING.search(name):
        why = f"People read {name} in logs and tools. Only code that matches the text is affected."
        habit = f"Other text in {text[0]}"
        return Cause(Severity.WORDING, f"{api}: other text in {name}", why, term, habit=habit)
    rank, why = lookup("fields", term) or ("detail", f"Code that reads {name} gets another value.")
    severity = Severity[rank.upper()]
    is_loss = severity is Severity.DATA and field.expected  # that is graver than the null
    is_nullable = lookup("nullable", f"{term} beside an error" if is_beside_error else term)
    if field.actual is None and not (is_nullable or is_loss):
        return Cause(Severity.CLIENTS, f"{api}: {name} is null", NEVER_NULL, term)
    if field.expected in (None, [], "") and field.actual in (None, [], ""):
        title = f"{api}: {name} is {'null' if field.actual is None else 'empty'}"
        habit = f"{api}: fields are {NULL_OR_EMPTY}"
        return Cause(Severity.DETAIL, title, NULL_AND_EMPTY, term, habit=habit)
    if is_beside_error:
        why = f"Both brokers return the same error, after which few clients read {name}."
        habit = "Fields have other values beside an error"
        title = f"{api}: {name} differs beside an error"
        return Cause(Severity.DETAIL, title, why, term, habit=habit)
    if field.actual == ABSENT:
        how = "lacks entries"
    elif field.expected == ABSENT:
        how = "has more entries"
    elif isinstance(field.expected, list) and isinstance(field.actual, list):
        how = "lacks entries" if len(field.actual) < len(field.expected) else "has more entries"
    elif name == "attributes" and isinstance(field.expected, int) and isinstance(field.actual, int):
        is_codec = (field.expected ^ field.actual) & CODEC_MASK
        how, term = ("has another codec", f"{api}.codec") if is_codec else ("has other flags", term)
    else:
        how = "differs"
    return Cause(severity, f"{api}: {name} {how}", f"{why} {_purpose(api)}", term)


def _failed_parts(response: Tree, path: str) -> Iterator[str]:
    """Yield the start of the paths in each part of a response that has an error."""
    if isinstance(response, dict) and response.get("error_code", "NONE") != "NONE":
        yield path and f"{path}."
    elif isinstance(response, dict | list):
        for key, one in enumerate(response) if isinstance(response, list) else response.items():
            yield from _failed_parts(one, path_below(path, key))


def _action(code: str) -> str:
    known = ErrorCode.__members__.get(code)
    default = "retries" if known is not None and known.retriable else "fails the call"
    return lookup("reactions", code) or default


def _reaction(code: str) -> str:
    return "" if code == "NONE" else f"On {code}, a client {_action(code)}."


def _purpose(api: str) -> str:
    found = lookup("apis", api)
    return f"{api} is how {found}." if found else ""


@cache
def _field_names(api: str) -> frozenset[str]:
    def below(struct: type[Struct], version: int) -> set[str]:
        names = set()
        for field in untagged(struct, version) + tagged(struct, version):
            names.add(field.name)
            if field.element == "records":
                names.update(BATCH_FIELDS.split())
            elif not isinstance(field.element, str):
                names |= below(field.element, version)
        return names

    known = APIS.get(api)
    if known is None:
        return frozenset()
    versions = range(known.min_version, known.max_version + 1)
    return frozenset(name for version in versions for name in below(known.response, version))
