"""Finds what else in a request or response decides how much a differing field matters."""

import re
from collections import Counter, defaultdict
from typing import TYPE_CHECKING, Any

from kbroker.compat.compare import path_below
from kbroker.storage.record.batch import TIMESTAMP_TYPE_MASK
from kbroker.wire.errors import ErrorCode

from .results import Field

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kbroker.compat.tree import Tree

    from .results import Difference

# The field of a heartbeat that says what the member owns, by the field of the response.
OWNED = {
    "assignment": "topic_partitions",
    **{name: name for name in ("active_tasks", "standby_tasks", "warmup_tasks")},
}
REPEATS, CATCHES_UP, REVOKES = "repeats", "catches up", "revokes"
NAMES_OF_ENTRIES = (
    *("name", "topic", "topic_id", "partition", "partition_index", "index"),
    *("resource_type", "resource_name", "feature", "key", "mechanism", "path"),
)
DENIALS = {code.name for code in ErrorCode if code.name.endswith("_AUTHORIZATION_FAILED")}
NO_ID = bytes(16).hex()
LOGIN_FAILURES = {"SASL_AUTHENTICATION_FAILED", "ILLEGAL_SASL_STATE"}


def has_failed_as_a_whole(response: Tree) -> bool:
    """Return whether a response has error codes, and each rejects the request itself."""
    return error_codes(response) in ({"UNKNOWN_SERVER_ERROR"}, {"INVALID_REQUEST"})


def is_unread_timestamp(difference: Difference, field: Field) -> bool:
    """Return whether a field is a batch's timestamp, and its records have their own.

    That is so in format 2 with CreateTime. The records' timestamps are compared separately.
    """
    parent, _, name = field.path.rpartition(".")
    if name not in ("base_timestamp", "max_timestamp"):
        return False
    batches = (_at(side, parent) for side in (difference.expected, difference.actual))
    return all(
        isinstance(one, dict)
        and one.get("magic") == 2
        and not int(one["attributes"]) & TIMESTAMP_TYPE_MASK
        for one in batches
    )


def unasked_assignment(difference: Difference, field: Field) -> str | None:
    """Tell what an assignment does that a heartbeat gets in place of null, which means no change.

    Returns REPEATS if the member has just that, REVOKES if it loses something, and CATCHES_UP if it
    gains something and has missed the response that began its epoch. Otherwise returns None.
    """
    request, expected = difference.request, difference.expected
    if field.path not in OWNED or field.expected is not None:
        return None
    if not (isinstance(request, dict) and isinstance(expected, dict)):
        return None
    if (reported := request.get(OWNED[field.path])) is None:
        return None
    sent = field.actual.get("topic_partitions") if isinstance(field.actual, dict) else field.actual
    owned, assigned = _partitions(reported), _partitions(sent)
    if owned == assigned:
        return REPEATS
    if owned - assigned:
        return REVOKES
    return CATCHES_UP if 0 < request["member_epoch"] < expected["member_epoch"] else None


def names_an_entry_twice(request: Tree) -> bool:
    """Return whether a list in a request has two entries for one topic, partition or key."""
    return any(
        len(set(names := [*filter(None, (_entry_name(key, one) for one in entries))])) < len(names)
        for struct in structs(request)
        for key, entries in struct.items()
        if isinstance(entries, list)
    )


def _entry_name(list_name: str, entry: Tree) -> str:
    if not isinstance(entry, dict):
        return repr(entry) if list_name in ("topic_names", "broker_ids", "replicas") else ""
    if "offset" in entry:  # a record, or a task's offset
        return ""
    return " ".join(repr(entry[name]) for name in NAMES_OF_ENTRIES if name in entry)


def error_codes(tree: Tree) -> set[str]:
    return {str(value) for name, value in leaves(tree) if name.endswith("error_code")}


def errors_of_entries(difference: Difference, field: Field) -> list[Field]:
    """Return the topics of a differing list that get another error code, as fields with both codes.

    The comparison may not have paired them, since a topic with an error lacks its id or its name,
    and some lists are normalised by error code.
    """
    name = re.split(r"[.[]", field.path)[0]
    sides = difference.expected, difference.actual
    theirs, ours = (_by_topic(one.get(name) if isinstance(one, dict) else None) for one in sides)
    found = {}
    for key in (key for key in theirs if key in ours):
        expected, actual = ({one["error_code"] for one in side[key]} for side in (theirs, ours))
        if expected.isdisjoint(actual):
            path = f'{name}["{theirs[key][0].get("name") or key}"].error_code'
            found[path] = Field(path, min(expected), min(actual))
    return list(found.values())


def _by_topic(entries: Tree) -> dict[str, list[dict[str, Any]]]:
    """Index the entries that have an error code by their names, and also by their ids."""
    found = defaultdict(list)
    for one in (one for one in structs(entries) if "error_code" in one):
        keys = [key for key in (one.get("name"), one.get("topic_id")) if key and key != NO_ID]
        for key in keys or [""] * (one.get("name") == ""):
            found[key].append(one)
    return found


def errors_met(difference: Difference) -> set[str]:
    """Return the errors that a test got last, or that a step got in place of Kafka's values."""
    if difference.failure:
        return error_codes(difference.actual).union(difference.codes[1:]) - {"NONE"}
    values = (v for one in difference.fields for _, v in leaves(one.actual) if isinstance(v, str))
    return {one for one in values if one in ErrorCode.__members__} - {"NONE"}


def structs(tree: Tree) -> Iterator[dict[str, Any]]:
    """Yield every struct of a request or response."""
    if isinstance(tree, dict):
        yield tree
    if isinstance(tree, dict | list):
        for one in tree.values() if isinstance(tree, dict) else tree:
            yield from structs(one)


def leaves(tree: Tree, name: str = "") -> Iterator[tuple[str, Tree]]:
    """Yield each plain value and empty list, with the name of its field."""
    if isinstance(tree, dict):
        for key, one in tree.items():
            yield from leaves(one, key)
    elif tree and isinstance(tree, list):
        for one in tree:
            yield from leaves(one, name)
    else:
        yield name, tree


def _partitions(entries: Any) -> Counter[tuple[str, int]]:
    """Count tasks or partitions. Topic ids are left out: only those of responses are normalised."""
    return Counter(
        (entry.get("subtopology_id", ""), index)
        for entry in entries or ()
        for index in entry["partitions"]
    )


def _at(tree: Tree, wanted: str, path: str = "") -> Tree:
    """Return the value at a path, or None. Keys may contain dots, so a path cannot be split."""
    if path == wanted:
        return tree
    if not (isinstance(tree, dict | list) and wanted.startswith(path)):
        return None
    entries = enumerate(tree) if isinstance(tree, list) else tree.items()
    below = (_at(one, wanted, path_below(path, key)) for key, one in entries)
    return next((one for one in below if one is not None), None)
