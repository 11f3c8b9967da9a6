"""Name the cause of a difference, rank it, and say why a client cares.

The sentences are in `impact.toml`. Differences with equal titles are reported together.
"""

from __future__ import annotations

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
from kbroker.storage.record.batch import CODEC_MASK
from kbroker.wire.errors import ErrorCode
from kbroker.wire.schema import tagged, untagged

from .circumstances import (
    CATCHES_UP,
    REPEATS,
    REVOKES,
    error_codes,
    has_failed_as_a_whole,
    is_unread_timestamp,
    unasked_assignment,
)
from .results import BROKER_FAILS, NULL_OR_EMPTY, ORDER, OTHER_VALUES, WHOLE_RUN
from .stock_clients import APIS, oddity, shut_out
from .tables import lookup, table

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kbroker.compat.tree import Tree
    from kbroker.wire.message import Struct

    from .results import Difference, Field

WRITES = re.compile(r"Produce$|Commit|EndTxn|ToTxn|InitProducerId|ShareAcknowledge|DeleteRecords")
SECURED = re.compile(r"(rights|topic_ids|acls)\.|behaviour\.logins/")
FORBIDDEN = re.compile(r"NONE instead of \w+_AUTH\w+_FAILED|_AUTH\w+_FAILED -> NONE")
WORDING = re.compile(r"error_message$|^documentation$|^status_detail$")
BATCH_FIELDS = """size_bytes base_offset leader_epoch magic crc attributes last_offset_delta
    base_timestamp max_timestamp producer_id producer_epoch base_sequence record_count offset
    timestamp key value headers cut_off_bytes"""
# A config whose name ends like a field.
CONFIG_NAME = re.compile(r"configs\.[a-z.]+\.name$")
ACCEPTED = "A write that Kafka refuses succeeds."
NULL_AND_EMPTY = "Only code that tells null from empty is affected."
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
    clients: tuple[str, ...] = ()  # those that it is known to break
    habit: str = ""  # a common title for the ways to fill a response that no state explains


def causes(check_id: str, difference: Difference) -> list[tuple[Cause, Field | None]]:
    """Return a difference's causes, each with its field. Beside another error, no field counts."""
    if difference.place == BROKER_FAILS:
        where = "under several checks at once" if check_id == WHOLE_RUN else f"in {check_id}"
        why = "Every client loses the broker, whichever of them sends the request."
        crash = Cause(Severity.CLIENTS, f"The broker crashes or hangs {where}", why)
        odd = oddity(check_id, difference)
        return [(_of_odd_request(crash, odd) if odd else crash, None)]
    if check_id.startswith("logins.") and difference.fields:
        return [(_before_the_login(difference), field) for field in difference.fields]
    found = _causes(check_id, difference)
    changes = ", ".join(f"{one.expected} -> {one.actual}" for one in difference.fields)
    if bug := lookup("known_bugs", f"{check_id}: {difference.step}: {changes}"):
        found = [(replace(cause, why=f"{cause.why} {bug}"), field) for cause, field in found]
    if SECURED.match(check_id) and (served := [p for p in found if _lets_in(difference, p[0])]):
        why = "A client without the right, or without a valid login, can read or change data."
        title = f"{difference.api}: a request is served that Kafka forbids"
        return [(Cause(Severity.DATA, title, why), field) for _, field in served]
    if odd := oddity(check_id, difference):
        return [(_of_odd_request(cause, odd), field) for cause, field in found]
    if difference.api == "ApiVersions" and (lacking := shut_out(difference.actual)):
        title = f"ApiVersions: only new versions of {', '.join(lacking)} are offered"
        why = "A client that knows only older versions cannot use the API at all."
        clients = tuple(sorted(set().union(*lacking.values())))
        grave = Cause(Severity.CLIENTS, title, why, clients)
        return [(grave if not f or f.path.endswith("min_version") else c, f) for c, f in found]
    return found


def _before_the_login(difference: Difference) -> Cause:
    """Return the same cause for every API, since a broker checks the login in one place."""
    if error_codes(difference.actual) == {"NONE"}:
        why = "A client without a valid login can read or change data."
        return Cause(Severity.DATA, "Requests are served before the login", why)
    why = "Stock clients do not send them. Make sure that the broker does not process them."
    return Cause(Severity.DETAIL, "Requests before the login get an unrelated response", why)


def _lets_in(difference: Difference, cause: Cause) -> bool:
    return any(map(FORBIDDEN.search, (cause.title, *difference.mismatches)))


def _of_odd_request(cause: Cause, odd: str) -> Cause:
    """Lower a cause to a detail, unless a stored batch can harm the clients that read it."""
    if cause.severity is Severity.DATA and odd == "a malformed batch" and ACCEPTED in cause.why:
        return cause
    why = f"Stock clients do not send a request with {odd}. {cause.why}"
    return replace(cause, severity=max(cause.severity, Severity.DETAIL), why=why)


def _causes(check_id: str, difference: Difference) -> list[tuple[Cause, Field | None]]:
    api = difference.api
    if difference.is_preparation:
        return [(_of_preparation(difference), None)]
    if difference.failure:
        return [(_of_test(check_id, difference), None)]
    errors = [one for one in difference.fields if is_error(api, one)]
    failed = tuple(_failed_parts(difference.expected, ""))
    is_rejected = has_failed_as_a_whole(difference.expected)
    exemption = lookup("harmless", f"{check_id}: {difference.step}")
    follows = f"It may only follow from the difference in {difference.after}."
    found: list[tuple[Cause, Field | None]] = []
    for field in errors or difference.fields:
        lesser = exemption
        if errors:
            cause = _of_error(api, str(field.expected), str(field.actual))
            if difference.after and "SEQUENCE" in cause.title:  # the earlier writes decide that
                lesser = follows
            elif difference.after and cause.severity < Severity.DETAIL:
                cause = replace(cause, why=f"{cause.why} {follows}")
        elif api == NOTE:
            source = difference.before[-1].api if difference.before else "responses"
            title = f"{check_id.partition('/')[0]}: a value derived from {source} differs"
            cause = Cause(Severity.DETAIL, title, "A client sees another state than on Kafka.")
        elif not field.path:
            cause = _of_outcome(check_id, api, field)
        else:
            cause = _in_context(difference, field) or _of_field(
                api, field, is_beside_error=field.path.startswith(failed)
            )
            if difference.after and cause.severity < Severity.DETAIL:
                lesser = follows
            if is_rejected:
                lesser = "Kafka fails the whole request here, so no client relies on this field."
            # Returning no records at all is not left open: a consumer would stall.
            if check_id.startswith("fetch.limits/") and field.actual not in ([], None):
                lesser = "The protocol leaves open how much a fetch returns within its limits."
                if isinstance(field.actual, list):
                    cause = replace(cause, title="Fetch: other amounts within the byte limits")
        if lesser:
            severity = max(cause.severity, Severity.DETAIL)
            cause = replace(cause, severity=severity, why=f"{cause.why} {lesser}")
        found.append((cause, field))
    return found


def is_error(api: str, field: Field) -> bool:
    """Return whether a field is an error code. Normalisation groups Metadata's topics by theirs."""
    is_group = api == "Metadata" and re.fullmatch(r"topics\[\d+\]\[0\]", field.path)
    return bool(is_group) or leaf(api, field.path).endswith("error_code")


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
    if harmless := lookup("harmless", f"preparation: {difference.failure.splitlines()[0]}"):
        return Cause(Severity.DETAIL, title, f"These checks were not judged. {harmless}")
    why = f"An ordinary request goes wrong, so these checks were not judged. {_purpose(api)}"
    return Cause(Severity.CLIENTS, title, why)


def _of_test(check_id: str, difference: Difference) -> Cause:
    """Rank a failed test by the gravest mismatch of its comparison."""
    module, _, name = check_id.partition("/")
    claim = name.partition("[")[0].removeprefix("test_").replace("_", " ")
    is_placeholder = any(one.expected == "-1" for one in difference.fields)
    if harmless := lookup("harmless", f"{check_id}: {difference.failure.splitlines()[0]}"):
        severity, why = Severity.DETAIL, harmless
    elif is_placeholder and list(_failed_parts(difference.actual, "")):
        severity, why = (
            Severity.DETAIL,
            "Beside an error, Kafka returns -1, which few clients read.",
        )
    else:
        kinds = difference.mismatches or ("",)
        severity, why = min(_of_mismatch(module, difference, kind) for kind in kinds)
    return Cause(severity, f"{module}: the test “{claim}” fails", why)


def _of_mismatch(module: str, difference: Difference, kind: str) -> tuple[Severity, str]:
    if kind == NULL_OR_EMPTY:
        return Severity.DETAIL, NULL_AND_EMPTY
    if kind not in (OTHER_VALUES, ""):
        cause = _of_error(difference.api, *kind.split(" -> "))
        return cause.severity, cause.why
    rank, danger = lookup("tests", module) or ("clients", "Clients can misbehave.")
    worst = f"At worst: {danger[0].lower()}{danger[1:]}"
    if not kind:
        return Severity.CLIENTS, f"The test compared no values, so read its failure. {worst}"
    if list(_failed_parts(difference.actual, "")):
        return Severity.CLIENTS, "The client gets an error, with other values than on Kafka."
    if len(difference.sources) == 1 and not module.endswith(".restarts"):
        (name,) = difference.sources
        rank, worst = lookup("fields", f"{difference.api}.{name}") or (rank, worst)
        worst = f"The wrong value is that of {name} in {difference.api}'s response. {worst}"
    return Severity[rank.upper()], worst


def _of_outcome(check_id: str, api: str, field: Field) -> Cause:
    expected, actual = outcome_of(field.expected), outcome_of(field.actual)
    subject = "Raw frames" if check_id.startswith("frames.") else api
    said = [INSTEAD.get(one, "a response") for one in (actual, expected)]
    title = f"{subject}: {said[0]} instead of {said[1]}"
    if expected == actual and NOT_REFUSED in (field.expected, field.actual):
        why = "Only one of the brokers responds to this user with an authorization error."
        return Cause(Severity.DETAIL, f"{api}: other rights are required than on Kafka", why)
    if expected == actual:
        return Cause(
            Severity.DETAIL, f"{subject}: other bytes", "The response is encoded otherwise."
        )
    if actual == GARBLED and " bytes follow " in str(field.actual):
        why = "Most clients ignore them, but a strict decoder, such as this suite's, fails."
        return Cause(Severity.DETAIL, f"{subject}: bytes after the end of the response", why)
    if expected != ANSWERED:
        return Cause(Severity.DETAIL, title, table("expected")[expected])
    return Cause(Severity.CLIENTS, title, f"{table('actual')[actual]} {_purpose(api)}")


def _of_error(api: str, expected: str, actual: str) -> Cause:
    title = f"{api}: {actual} instead of {expected}"
    if expected == "UNKNOWN_SERVER_ERROR":
        why = f"Apache Kafka fails internally here, so no client relies on it. {_reaction(actual)}"
        return Cause(Severity.DETAIL, title, why.strip())
    if expected == "NONE":
        why = f"A request that Kafka accepts is refused. {_reaction(actual)} {_purpose(api)}"
        return Cause(Severity.CLIENTS, title, why)
    if actual in ("NONE", "DUPLICATE_SEQUENCE_NUMBER"):  # a producer takes both as a success
        guard = lookup("guards", expected)
        if guard and WRITES.search(api):
            return Cause(Severity.DATA, title, f"{ACCEPTED} {guard}")
        why = f"The client is told of a success where Kafka refuses. {_reaction(expected)}"
        is_known = lookup("reactions", expected)
        return Cause(Severity.CLIENTS if is_known else Severity.DETAIL, title, why)
    is_alike = _action(expected) == _action(actual)
    why = f"{_reaction(expected)} {_reaction(actual)}"
    return Cause(Severity.DETAIL if is_alike else Severity.CLIENTS, title, why)


def _in_context(difference: Difference, field: Field) -> Cause | None:
    """Return the cause of a field whose rank depends on the rest of the exchange."""
    api, name = difference.api, leaf(difference.api, field.path)
    if is_unread_timestamp(difference, field):
        why = "Consumers take each record's own timestamp. Only tools that show batches read this."
        return Cause(Severity.DETAIL, f"{api}: {name} differs in a batch's header", why)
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
    return Cause(severity, f"{api}: {name} {title}", f"Kafka's null means no change. {why}")


def _of_field(api: str, field: Field, *, is_beside_error: bool) -> Cause:
    name = leaf(api, field.path.removesuffix(ORDER)) or "the response"
    if field.path.endswith(ORDER):
        why = "The protocol allows any order. Only code that matches by position is affected."
        habit = "Lists are in another order"
        return Cause(Severity.DETAIL, f"{api}: {name} in another order", why, habit=habit)
    change = f"{api} {field.path}: {str(field.expected)[:40]} -> {str(field.actual)[:40]}"
    if not is_beside_error and (known := lookup("broke", change)):
        client, title, why = known
        return Cause(Severity.CLIENTS, f"{api}: {title}", why, (client,))
    if text := WORDING.search(name):
        why = f"People read {name} in logs and tools. Only code that matches the text is affected."
        habit = f"Other text in {text[0]}"
        return Cause(Severity.WORDING, f"{api}: other text in {name}", why, habit=habit)
    if field.expected in (None, [], "") and field.actual in (None, [], ""):
        title = f"{api}: {name} is {'null' if field.actual is None else 'empty'}"
        return Cause(
            Severity.DETAIL, title, NULL_AND_EMPTY, habit=f"{api}: fields are {NULL_OR_EMPTY}"
        )
    if is_beside_error:
        why = f"Both brokers return the same error, after which few clients read {name}."
        habit = "Fields have other values beside an error"
        return Cause(Severity.DETAIL, f"{api}: {name} differs beside an error", why, habit=habit)
    if field.actual == ABSENT:
        how = "lacks entries"
    elif field.expected == ABSENT:
        how = "has more entries"
    elif isinstance(field.expected, list) and isinstance(field.actual, list):
        how = "lacks entries" if len(field.actual) < len(field.expected) else "has more entries"
    elif name == "attributes" and isinstance(field.expected, int) and isinstance(field.actual, int):
        how = (
            "has another codec"
            if (field.expected ^ field.actual) & CODEC_MASK
            else "has other flags"
        )
    else:
        how = "differs"
    known = lookup("fields", f"{api}.{name}")
    severity, why = known or ("detail", f"Code that reads {name} gets another value.")
    return Cause(Severity[severity.upper()], f"{api}: {name} {how}", f"{why} {_purpose(api)}")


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
