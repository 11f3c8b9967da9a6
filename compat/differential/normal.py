"""Normalisation of the values in which two equal brokers may differ.

Every rule gives its reason. Generated values, such as ids, become names in order of appearance, so
that the comparison still sees whether two responses refer to the same thing.
"""

import base64
import re
from collections import Counter
from dataclasses import dataclass, field
from functools import cache, cached_property
from itertools import groupby
from typing import TYPE_CHECKING

from kbroker.common.security.acl import Acl
from kbroker.storage.record.batch import CODEC_MASK, TIMESTAMP_TYPE_MASK

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from kbroker.compat.tree import Tree

    from .peer import Entry

UUID = re.compile(r"[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}")
BASE64_UUID = re.compile(r"[\w-]{21}[AQgw]")
MOMENT = re.compile(r"\b1[5-9]\d{11}\b")  # of the years 2017 to 2033
# Both bounds follow the broker's clock, also one that is Long.MAX_VALUE away and so is no MOMENT.
CLOCK_BOUNDS = re.compile(r"within \[(-?\d{13,19}), (-?\d{13,19})\]")
CLUSTER_ID = re.compile(r'(the cluster id ")[^"]*(")')
JUST_NOW_MS = 600_000
LOGGER_SOURCE = 6  # DYNAMIC_BROKER_LOGGER_CONFIG
LEVELS = ("TRACE", "DEBUG", "INFO", "WARN", "ERROR", "FATAL")
NO_ID = bytes(16).hex()


@dataclass
class Names:
    """The names given so far to one broker's generated values, in one scenario."""

    host: str
    port: int
    prefix: str  # of the names of its topics and groups
    now_ms: int
    node_id: int
    topic_ids: Mapping[str, str]
    others: Mapping[int, int] = field(default_factory=dict)  # other brokers of the cluster, by port
    given: dict[tuple[str, object], str] = field(default_factory=dict)

    def name(self, kind: str, value: object) -> str:
        """Return the name of a generated value, and assign one if the value is new."""
        if (kind, value) not in self.given:
            count = sum(1 for known, _ in self.given if known == kind)
            self.given[kind, value] = f"{kind}-{count + 1}"
        return self.given[kind, value]

    @cached_property
    def texts(self) -> dict[str, str]:
        """Hold the strings normalised so far, since most of them recur in many responses."""
        return {}

    @cached_property
    def printed_topic_ids(self) -> dict[str, str]:
        """Map each topic id, as Kafka prints it, to its name."""
        return {
            base64.urlsafe_b64encode(bytes.fromhex(topic_id)).decode()[:22]: name
            for topic_id, name in self.topic_ids.items()
        }


@dataclass(frozen=True)
class FieldRule:
    """How a field's value is normalised. If `apis` is empty, the rule applies to every API."""

    fields: tuple[str, ...]
    reason: str
    change: Callable[[Tree, Names], Tree]
    apis: tuple[str, ...] = ()
    within: Callable[[Tree], bool] = lambda _: True  # a condition on the enclosing struct


def _host(value: Tree, names: Names) -> Tree:
    return "HOST" if value == names.host else value


def _port(value: Tree, names: Names) -> Tree:
    if value == names.port:
        return "PORT"
    other = names.others.get(value) if isinstance(value, int) else None
    return value if other is None else f"PORT of {other}"


def _cluster_id(value: Tree, names: Names) -> Tree:
    return "CLUSTER" if value else value


def _node(value: Tree, names: Names) -> Tree:
    if isinstance(value, list):
        return [_node(one, names) for one in value]
    return "NODE" if value == names.node_id else value


def _any_node(value: Tree, names: Names) -> Tree:
    return "A NODE" if value == names.node_id or value in names.others.values() else value


def _topic_id(value: Tree, names: Names) -> Tree:
    if value == NO_ID:
        return value
    return names.topic_ids.get(str(value)) or names.name("topic-id", value)


def _member_id(value: Tree, names: Names) -> Tree:
    if not isinstance(value, str):
        return value
    text = _text(value, names)
    return names.name("member", value) if BASE64_UUID.fullmatch(text) else text


def _producer_id(value: Tree, names: Names) -> Tree:
    return names.name("producer", value) if isinstance(value, int) and value >= 0 else value


def _log_dir(value: Tree, names: Names) -> Tree:
    return names.name("log-dir", value) if value else value


def _directory_id(value: Tree, names: Names) -> Tree:
    return value if value == NO_ID else names.name("directory", value)


def _session_id(value: Tree, names: Names) -> Tree:
    return names.name("session", value) if value else value


def _just_now(value: Tree, names: Names) -> Tree:
    if isinstance(value, int) and abs(value - names.now_ms) < JUST_NOW_MS:
        return "JUST NOW"
    return value


def _metadata_offset(value: Tree, names: Names) -> Tree:
    return "SOME" if isinstance(value, int) and value >= 0 else value


def _moment(value: Tree, names: Names) -> Tree:
    if isinstance(value, int) and MOMENT.fullmatch(str(value)):
        return f"NOW{value - names.now_ms:+d}"
    return value


def _stamped(struct: Tree) -> bool:
    """Return whether a batch has LogAppendTime."""
    return isinstance(struct, dict) and bool(int(struct.get("attributes", 0)) & TIMESTAMP_TYPE_MASK)


def _compressed(struct: Tree) -> bool:
    """Return whether a batch is compressed."""
    return isinstance(struct, dict) and bool(int(struct.get("attributes", 0)) & CODEC_MASK)


def _left_out(value: Tree, names: Names) -> Tree:
    return "LEFT OUT"


def _logger(struct: Tree) -> bool:
    """Return whether a described config is a logger's level."""
    return isinstance(struct, dict) and struct.get("config_source") == LOGGER_SOURCE


def _level(value: Tree, names: Names) -> Tree:
    return "LEVEL" if value in LEVELS else value


def _sorted(value: Tree, names: Names) -> Tree:
    return sorted(value, key=str) if isinstance(value, list) else value


def _sorted_topics(value: Tree, names: Names) -> Tree:
    text = str(value).replace(names.prefix, "@")
    found = re.fullmatch(r"(Internal topics are missing: )([^;]*)", text)
    return found[1] + ", ".join(sorted(found[2].split(", "))) if found else text


def _append_time(value: Tree, names: Names) -> Tree:
    return "APPEND TIME"


RULES: tuple[FieldRule, ...] = (
    FieldRule(("host",), "each broker has its address", _host),
    FieldRule(("port",), "the controller's listener has another", _left_out, ("DescribeQuorum",)),
    FieldRule(("port",), "each broker has its port", _port),
    FieldRule(("controller_id",), "a broker, chosen at random", _any_node),
    FieldRule(("leader_id",), "the quorum elects whom it likes", _any_node, ("DescribeQuorum",)),
    FieldRule(
        ("cluster_id",), "each cluster has its id; whether there is one is compared", _cluster_id
    ),
    FieldRule(
        (
            "node_id",
            "leader_id",
            "broker_id",
            "replica_id",
            "replica_nodes",
            "isr_nodes",
        ),
        "the broker's own node id; others, such as -1, are compared",
        _node,
    ),
    FieldRule(("topic_id",), "topic ids are random", _topic_id),
    FieldRule(
        ("producer_id",), "producer ids are given out in blocks to all who ask", _producer_id
    ),
    FieldRule(("member_id", "leader"), "a consumer group gives out random member ids", _member_id),
    FieldRule(
        ("partitions",),
        "in the order of a hash set",
        _sorted,
        ("StreamsGroupHeartbeat", "ConsumerGroupHeartbeat", "ConsumerGroupDescribe"),
    ),
    FieldRule(("status_detail",), "names topics in the order of a hash map", _sorted_topics),
    FieldRule(("session_id",), "fetch session ids are random", _session_id),
    FieldRule(("log_append_time_ms", "transaction_start_time_ms"), "the broker's clock", _just_now),
    FieldRule(
        ("max_timestamp",),
        "the broker's clock, where it stamped a batch",
        _append_time,
        within=_stamped,
    ),
    FieldRule(
        ("timestamp", "base_timestamp", "max_timestamp"),
        "the time when a scenario began, from which it counts; a recording has another",
        _moment,
    ),
    FieldRule(
        ("size_bytes",),
        "two compressors make different bytes of the same records, which are compared",
        _left_out,
        within=_compressed,
    ),
    FieldRule(("log_dir",), "each broker has its directories", _log_dir),
    FieldRule(("total_bytes", "usable_bytes"), "the disk, which changes", _metadata_offset),
    FieldRule(
        ("log_end_offset", "high_watermark"),
        "the metadata log, which grows",
        _metadata_offset,
        ("DescribeQuorum",),
    ),
    FieldRule(
        ("leader_epoch",),
        "how often the quorum's leader was elected",
        _metadata_offset,
        ("DescribeQuorum",),
    ),
    FieldRule(
        ("last_fetch_timestamp", "last_caught_up_timestamp", "last_timestamp"),
        "the broker's clock",
        _just_now,
    ),
    FieldRule(
        ("value",),
        "loggers have the level that a broker was started with",
        _level,
        ("DescribeConfigs",),
        within=_logger,
    ),
    FieldRule(("replica_directory_id",), "directory ids are random", _directory_id),
    FieldRule(("partitions",), "in the order of a hash set", _sorted, ("DescribeTransactions",)),
    FieldRule(("finalized_features_epoch",), "an offset of the metadata log", _metadata_offset),
)

# Lists whose order has no meaning, since Kafka fills them from a hash map or set, or shuffles them
# (DeleteTopics). Their elements are matched by these fields.
UNORDERED: Mapping[tuple[str, str], tuple[str, ...]] = {
    ("ApiVersions", "api_keys"): ("api_key",),
    ("ApiVersions", "supported_features"): ("name",),
    ("ApiVersions", "finalized_features"): ("name",),
    ("AlterUserScramCredentials", "results"): ("user",),
    ("DescribeUserScramCredentials", "results"): ("user",),
    ("DescribeUserScramCredentials", "credential_infos"): ("mechanism",),
    ("DescribeAcls", "resources"): ("resource_type", "resource_name", "pattern_type"),
    ("DescribeAcls", "acls"): ("principal", "host", "operation", "permission_type"),
    ("DeleteAcls", "matching_acls"): Acl._fields,
    ("DescribeClientQuotas", "entries"): ("entity",),
    ("DescribeClientQuotas", "entity"): ("entity_type",),
    ("DescribeClientQuotas", "values"): ("key",),
    ("AlterClientQuotas", "entries"): ("entity",),
    ("AlterClientQuotas", "entity"): ("entity_type",),
    ("ConsumerGroupDescribe", "groups"): ("group_id",),
    ("StreamsGroupDescribe", "groups"): ("group_id",),
    ("StreamsGroupDescribe", "members"): ("member_id",),
    ("ListGroups", "groups"): ("group_id",),
    ("Metadata", "partitions"): ("partition_index",),  # before Kafka 4.0
    ("CreatePartitions", "results"): ("name",),
    ("DescribeConfigs", "configs"): ("name",),
    ("Produce", "responses"): ("topic_id", "name"),
    ("Produce", "partition_responses"): ("index",),
    ("ListOffsets", "topics"): ("name",),
    ("ListOffsets", "partitions"): ("partition_index",),
    ("JoinGroup", "members"): ("group_instance_id", "member_id"),
    ("DescribeGroups", "groups"): ("group_id",),
    ("ListConfigResources", "config_resources"): ("resource_type", "resource_name"),
    ("DescribeGroups", "members"): ("group_instance_id", "member_id"),
    ("ConsumerGroupDescribe", "members"): ("member_id",),
    ("OffsetFetch", "topics"): ("name", "topic_id"),
    ("OffsetFetch", "partitions"): ("partition_index",),
    ("DeleteGroups", "results"): ("group_id",),
    ("DescribeProducers", "active_producers"): ("producer_id",),
    ("AddPartitionsToTxn", "results_by_transaction"): ("transactional_id",),
    ("AddPartitionsToTxn", "results_by_topic_v3_and_below"): ("name",),
    ("AddPartitionsToTxn", "topic_results"): ("name",),
    ("AddPartitionsToTxn", "results_by_partition"): ("partition_index",),
    ("WriteTxnMarkers", "markers"): ("producer_id",),
    ("WriteTxnMarkers", "topics"): ("name",),
    ("WriteTxnMarkers", "partitions"): ("partition_index",),
    ("DescribeTransactions", "topics"): ("topic",),
    ("ListTransactions", "transaction_states"): ("transactional_id",),
    ("TxnOffsetCommit", "topics"): ("name", "topic_id"),
    ("DeleteRecords", "topics"): ("name",),
    ("DeleteRecords", "partitions"): ("partition_index",),
    ("AlterReplicaLogDirs", "results"): ("topic_name",),
    ("AlterReplicaLogDirs", "partitions"): ("partition_index",),
    ("DescribeLogDirs", "topics"): ("name",),
    ("DescribeLogDirs", "partitions"): ("partition_index",),
    ("DeleteTopics", "responses"): ("name", "topic_id", "error_code"),
}
# Lists made of ordered parts, such as known and unknown topics, each of which is unordered. The
# value is (the field that a part shares, the fields that match its elements).
IN_PARTS: Mapping[tuple[str, str], tuple[str, tuple[str, ...]]] = {
    ("Metadata", "topics"): ("error_code", ("name", "topic_id")),
}


def normalised(transcript: Sequence[Entry], names: Names) -> list[Tree]:
    """Return a transcript's responses in normalised form.

    Most responses recur. Equal ones are normalised once, and share the result.
    """
    keys = [(entry.api, repr(entry.answer)) for entry in transcript]
    distinct = dict(zip(keys, transcript, strict=True))
    found = {key: _normal(entry.api, "", entry.answer, names) for key, entry in distinct.items()}
    return [found[key] for key in keys]


@cache
def _rules(api: str, name: str) -> tuple[FieldRule, ...]:
    """Return the rules for a field of an API, in order."""
    return tuple(r for r in RULES if name in r.fields and (not r.apis or api in r.apis))


def _normal(api: str, name: str, value: Tree, names: Names, struct: Tree = None) -> Tree:
    for rule in _rules(api, name):
        if rule.within(struct):
            return rule.change(value, names)
    if isinstance(value, dict):
        return {key: _normal(api, str(key), one, names, value) for key, one in value.items()}
    if isinstance(value, list):
        keys = UNORDERED.get((api, name))
        if keys is not None:
            return _by_key(api, keys, value, names)
        if (api, name) in IN_PARTS:
            return _by_part(api, *IN_PARTS[api, name], value, names)
        return [_normal(api, "", one, names) for one in value]
    if isinstance(value, str):
        return _text(value, names)
    return value


def _by_key(api: str, keys: Sequence[str], elements: Sequence[Tree], names: Names) -> Tree:
    """Index elements by their key fields, and number those with equal keys."""
    found: dict[str, Tree] = {}
    seen: Counter[str] = Counter()
    for element in [_normal(api, "", one, names) for one in elements]:
        text = _key(element, keys)
        found[f"{text}#{seen[text]}" if seen[text] else text] = element
        seen[text] += 1
    return dict(sorted(found.items()))


def _by_part(
    api: str, common: str, keys: Sequence[str], elements: Sequence[Tree], names: Names
) -> Tree:
    """Split elements into runs that share the field `common`, and index each run by `keys`."""
    runs = groupby(elements, lambda one: _key(one, [common]))
    return [[part, _by_key(api, keys, list(run), names)] for part, run in runs]


def _key(element: Tree, keys: Sequence[str]) -> str:
    assert isinstance(element, dict)
    return " ".join(str(element[key]) for key in keys if key in element)


def _text(text: str, names: Names) -> str:
    if text not in names.texts:
        names.texts[text] = _new_text(text, names)
    return names.texts[text]


def without_prefix(text: str, prefix: str) -> str:
    """Put @ for a scenario's prefix, and for the number that `Peer.coordinated` may add to it."""
    return re.sub(rf"{re.escape(prefix)}(\.\d+(?=-))?", "@", text)


def _new_text(text: str, names: Names) -> str:
    """Normalise a string: shorten the prefix, name random ids, and make times relative."""
    text = without_prefix(text, names.prefix).replace(names.prefix.encode().hex(), "@")
    text = CLOCK_BOUNDS.sub(  # the upper bound may have overflowed
        lambda found: f"within [CLOCK, CLOCK+{(int(found[2]) - int(found[1])) % 2**64}]", text
    )
    text = MOMENT.sub(lambda found: f"NOW{int(found.group()) - names.now_ms:+d}", text)
    text = CLUSTER_ID.sub(r"\1CLUSTER\2", text)
    text = UUID.sub(lambda found: names.name("uuid", found.group()), text)
    for topic_id, name in names.printed_topic_ids.items():
        text = text.replace(topic_id, name)
    return text
