"""Keep a broker from being blamed for what the protocol leaves open, or for the suite's habits."""

import json
import re
from collections import defaultdict
from typing import TYPE_CHECKING

from kbroker.compat.compare import path_below, unequal
from kbroker.compat.differential.peer import names_version
from kbroker.compat.reports.results import ORDER, Field

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from kbroker.compat.differential.peer import Entry
    from kbroker.compat.reports.results import Difference
    from kbroker.compat.tree import Tree

# The names that normalisation gives to generated values, numbered in order of appearance.
GENERATED = re.compile(r"\b(producer-|member-|uuid-|session-|topic-id-|id (?=\d+ of ))\d+")
# The random end of a member id, which is a UUID on Kafka. Clients do not look into it.
MEMBER_ID = re.compile(r'"member_id": "[^"]*-([0-9a-f]{16,})"')
# Nor do they look at its start, which is the client id or the instance id on Kafka.
WHOLE_MEMBER_ID = re.compile(r'(?<=[" ])[^" ]*?(?<!other )\b(uuid-\d+)(?=")')
# The fields that tell the entries of a list apart.
IDENTITY = ("topic", "topic_name", "topic_id", "name", "group_id", "partition_index", "partition")
BROKER_FIELDS = ("broker_ids", "replicas", "broker_id", "replica_id")
BROKER_RESOURCES = (4, 8)  # the types of a broker's configs and loggers
# The versions from which an API responds otherwise, with a pattern for "PATH EXPECTED ACTUAL".
CHANGES = {
    "Produce": {7: "COMPRESSION_TYPE", 11: "ABORTABLE", 12: "TXN_STATE|ABORTABLE", 13: "TOPIC_ID"},
    "Fetch": {10: "COMPRESSION_TYPE", 13: "TOPIC_ID"},
    "ListOffsets": dict.fromkeys((7, 8, 9, 11), "UNSUPPORTED_VERSION"),
    "Metadata": {12: "TOPIC_ID"},
    "OffsetCommit": {9: "GROUP_ID_NOT_FOUND|UNSUPPORTED_VERSION", 10: "TOPIC_ID"},
    "OffsetFetch": {2: "error_code", 10: "TOPIC_ID"},
    "JoinGroup": {4: "MEMBER_ID_REQUIRED", 7: "protocol_name None"},
    "SyncGroup": {5: "INCONSISTENT_GROUP_PROTOCOL"},
    "LeaveGroup": {3: "error_code|members"},
    "DescribeGroups": {6: "GROUP_ID_NOT_FOUND"},
    "InitProducerId": {4: "PRODUCER_FENCED"},
    "AddPartitionsToTxn": {2: "PRODUCER_FENCED"},
    "AddOffsetsToTxn": {2: "PRODUCER_FENCED"},
    "EndTxn": {2: "PRODUCER_FENCED"},
    "TxnOffsetCommit": dict.fromkeys((4, 5, 6), "error_code"),
    "ConsumerGroupHeartbeat": {1: "member_id|INVALID_REQUEST"},
}


def stands_in(step: Entry, difference: Difference | None) -> bool:
    """Return whether a step that went out in another version can be judged by the recorded one."""
    if names_version(step.step, step.version):
        return False
    older, newer = sorted((step.sent_version, step.version))
    return not any(
        older < since <= newer and re.search(pattern, f"{one.path} {one.expected} {one.actual}")
        for since, pattern in CHANGES.get(step.api, {}).items()
        for one in (difference.fields if difference else ())
    )


def renumbered(pairs: Iterable[tuple[Tree, Tree]]) -> Iterator[tuple[Tree, Tree]]:
    """Give the same number to generated values that first appear in the same step.

    Otherwise one id too many would shift all later numbers, and each would be a difference.
    """
    seen: set[str] = set()
    names: dict[str, str] = {}
    opaque: dict[str, str] = {}
    members: dict[str, str] = {}  # Kafka's ids, by their random end
    for expected, actual in pairs:
        fresh, recorded = defaultdict(list), json.dumps(expected)
        for found in GENERATED.finditer(recorded):
            if found[0] not in seen:
                seen.add(found[0])
                fresh[found[1]].append(found[0])
        original = text = json.dumps(actual)
        for random in MEMBER_ID.findall(text):
            opaque.setdefault(random, f"uuid-{10**6 + len(opaque)}")
        for random, name in opaque.items():
            text = text.replace(random, name)
        for found in GENERATED.finditer(text):
            name, unused = found[0], fresh[found[1]]
            if name in names:
                continue
            if unused:
                names[name] = unused.pop(unused.index(name) if name in unused else 0)
            else:
                names[name] = f"other {name}" if name in names.values() else name
        renamed = GENERATED.sub(lambda found: names[found[0]], text)
        if "uuid-" in recorded:
            members.update((found[1], found[0]) for found in WHOLE_MEMBER_ID.finditer(recorded))
            renamed = WHOLE_MEMBER_ID.sub(lambda found: members.get(found[1], found[0]), renamed)
        yield expected, actual if renamed == original else json.loads(renamed)


def differing_fields(expected: Tree, actual: Tree) -> tuple[Tree, tuple[Field, ...]]:
    """Return the response with its lists in Kafka's order, and the fields that differ.

    Another order is one difference, and not one in every field. A broker may have a rack.
    """
    if next(unequal(expected, actual), None) is None:
        return actual, ()
    orders: list[Field] = []
    actual = _aligned(expected, actual, "", orders)
    fields = (Field(*found) for found in unequal(expected, actual))
    kept = [f for f in fields if not (f.path.endswith(".rack") and f.expected is None and f.actual)]
    return actual, (*kept, *orders)


def names_a_broker(request: Tree) -> bool:
    """Return whether a request has a node id in it."""
    if isinstance(request, list):
        return any(map(names_a_broker, request))
    if not isinstance(request, dict):
        return False
    if request.get("resource_type") in BROKER_RESOURCES and request.get("resource_name"):
        return str(request["resource_name"]).isdigit()
    ids = (request.get(name) for name in BROKER_FIELDS)
    is_named = any(one >= 0 if isinstance(one, int) else bool(one) for one in ids)
    return is_named or any(map(names_a_broker, request.values()))


def _aligned(expected: Tree, actual: Tree, path: str, orders: list[Field]) -> Tree:
    if isinstance(expected, dict) and isinstance(actual, dict):
        return {
            key: _aligned(expected.get(key), one, path_below(path, key), orders)
            for key, one in actual.items()
        }
    if not (isinstance(expected, list) and isinstance(actual, list)):
        return actual
    if len(expected) != len(actual):
        return actual
    theirs, ours = ([_identity(one) for one in side] for side in (expected, actual))
    if theirs != ours and sorted(theirs) == sorted(ours):
        orders.append(Field(path + ORDER, theirs, ours))
        entries = defaultdict(list)
        for identity, one in zip(ours, actual, strict=True):
            entries[identity].append(one)
        actual = [entries[identity].pop(0) for identity in theirs]
    pairs = enumerate(zip(expected, actual, strict=True))
    return [_aligned(one, other, path_below(path, i), orders) for i, (one, other) in pairs]


def _identity(entry: Tree) -> str:
    if isinstance(entry, list) and entry[1:] and isinstance(entry[1], dict):
        return str(entry[0])  # the error code of a part of Metadata's topics
    if not isinstance(entry, dict):
        return ""
    return " ".join(str(entry[name]) for name in IDENTITY if name in entry)
