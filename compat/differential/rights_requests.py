"""The requests of the rights comparison, for APIs that name topics, groups or transactional ids.

Names that begin with "mine" are those on which a user may have rights. Nobody has rights on those
that begin with "theirs". A request is a dict for `secured.build`, sent at every version
or from its "since" on.
"""

from typing import TYPE_CHECKING, Any

from kbroker.wire.api_keys import ApiKey
from kbroker.wire.codes import ResourceType

from .topic_requests import NO_SUCH_ID, Topic, batch

if TYPE_CHECKING:
    from collections.abc import Mapping

    from .peer import Peer

Requests = dict[ApiKey, list[dict[str, Any]]]
TIMEOUT = {"timeout_ms": 30_000}
WAIT = {"max_wait_ms": 10, "min_bytes": 1}
# No coordinator knows this producer, so an authorized request changes nothing.
PRODUCER = {"producer_id": 1 << 40, "producer_epoch": 0}


class Names:
    """The resources of one scenario. `ids` are group ids and transactional ids."""

    def __init__(self, peer: Peer, topics: Mapping[str, Topic]) -> None:
        self.peer = peer
        self.ids = [peer.name("theirs"), peer.name("mine")]
        self._topics = topics

    def topics(self, suffix: str = "", **fields: Any) -> list[dict[str, Any]]:
        """Name two topics that exist and two that do not, each with the same further fields."""
        found = []
        for text in (f"theirs{suffix}", f"mine{suffix}", "theirs-absent", "mine-absent"):
            name = self.peer.name(text)
            unknown = NO_SUCH_ID[:-1] + text[0].encode()
            topic_id = self._topics[text].id if text in self._topics else unknown
            self.peer.topic_ids.setdefault(topic_id.hex(), text)
            found.append({"name": name, "topic": name, "topic_id": topic_id, **fields})
        return found

    def by_name(self, suffix: str = "", **fields: Any) -> list[dict[str, Any]]:
        return [{"name": each["name"], **fields} for each in self.topics(suffix)]

    def by_id(self, suffix: str = "") -> list[dict[str, Any]]:
        return [{"name": None, "topic_id": each["topic_id"]} for each in self.topics(suffix)]


def requests(names: Names) -> Requests:
    return {
        **_records(names),
        **_groups(names),
        **_share(names),
        **_transactions(names),
        **_admin(names),
    }


def _records(names: Names) -> Requests:
    peer = names.peer
    plain = names.topics(partition_data=[{"records": batch(peer, b"v")}])
    in_transaction = batch(peer, b"v", producer=(1 << 40, 0, 0), is_transactional=True)
    transactional = names.topics(partition_data=[{"records": in_transaction}])
    fetched = names.topics(partitions=[{"partition_max_bytes": 1}])
    topics = names.topics(partitions=[{"timestamp": -1}], partition_indexes=[0])
    operations = {
        "include_cluster_authorized_operations": True,
        "include_topic_authorized_operations": True,
    }
    # Illegal names: Kafka checks the right to create them first, and no topic comes of them.
    illegal = [{"name": f"{each} x"} for each in names.ids]
    return {
        ApiKey.PRODUCE: [
            {"acks": -1, "transactional_id": None, "topic_data": plain, **TIMEOUT},
            {"acks": -1, "transactional_id": names.ids[0], "topic_data": plain, **TIMEOUT},
            {"acks": 0, "transactional_id": None, "topic_data": plain[:1]},
            *(
                {"acks": -1, "transactional_id": each, "topic_data": transactional[:2], **TIMEOUT}
                for each in (None, *names.ids)
            ),
        ],
        ApiKey.FETCH: [
            {"topics": fetched, **WAIT},
            {"topics": fetched, "replica_id": 7, "replica_state": {"replica_id": 7}, **WAIT},
        ],
        ApiKey.LIST_OFFSETS: [{"replica_id": -1, "topics": topics, **TIMEOUT}],
        ApiKey.OFFSET_FOR_LEADER_EPOCH: [{"topics": topics}],
        ApiKey.DESCRIBE_PRODUCERS: [{"topics": topics}],
        ApiKey.DELETE_RECORDS: [{"topics": names.topics(partitions=[{"offset": 1}]), **TIMEOUT}],
        ApiKey.METADATA: [
            {"topics": None, **operations},
            {"topics": names.by_name()[:1]},
            {"topics": names.by_name()[:2] + illegal, **operations},
            {"topics": illegal, "allow_auto_topic_creation": False, **operations},
            {"topics": names.by_id(), "since": 12, **operations},
        ],
        ApiKey.DESCRIBE_TOPIC_PARTITIONS: [
            {"topics": names.by_name()},
            {"topics": names.by_name()[:2], "response_partition_limit": 1},
            {"topics": [], "response_partition_limit": 1},
        ],
    }


def _groups(names: Names) -> Requests:
    topics = names.topics(partitions=[{"committed_offset": 2}], partition_indexes=[0])
    member = {
        "member_id": "m",
        "members": [{"member_id": "m"}],
        "protocol_type": "p",
        "protocol_name": "p",
    }
    members = [{"group_id": each, **member} for each in names.ids]
    commits = [{"group_id": each, "topics": topics} for each in names.ids]
    everything = [{"group_id": each, "topics": None} for each in names.ids]
    return {
        ApiKey.FIND_COORDINATOR: [
            {"key_type": kind, "key": each, "coordinator_keys": names.ids}
            for kind in (0, 1)
            for each in names.ids
        ],
        **dict.fromkeys(
            (ApiKey.JOIN_GROUP, ApiKey.HEARTBEAT, ApiKey.SYNC_GROUP, ApiKey.LEAVE_GROUP), members
        ),
        ApiKey.OFFSET_COMMIT: commits,
        ApiKey.OFFSET_FETCH: [
            {**one, "groups": groups} for groups in (commits, everything) for one in groups
        ],
        ApiKey.DESCRIBE_GROUPS: [{"groups": names.ids, "include_authorized_operations": True}],
        ApiKey.LIST_GROUPS: [{}],
        ApiKey.OFFSET_DELETE: commits,
        ApiKey.DELETE_GROUPS: [{"groups_names": names.ids * 2}],
    }


def _share(names: Names) -> Requests:
    """Return requests for a partition that does not exist, so that no share state is needed."""
    topics = [{**each, "topic_name": each["name"]} for each in names.topics()]
    requests: Requests = {}
    for group_id in names.ids:
        member = {"group_id": group_id, "member_id": "m"}
        for topic in topics[:2]:
            unknown = {**topic, "partitions": [{"partition_index": 9}]}
            accepted = {
                "partition_index": 9,
                "acknowledgement_batches": [{"acknowledge_types": [1]}],
            }
            of_topic: dict[ApiKey, dict[str, Any]] = {
                ApiKey.SHARE_GROUP_HEARTBEAT: {
                    "member_epoch": 1,
                    "subscribed_topic_names": [topic["name"]],
                },
                ApiKey.SHARE_FETCH: {"topics": [unknown], "max_records": 500, **WAIT},
                ApiKey.SHARE_ACKNOWLEDGE: {
                    "share_session_epoch": -1,
                    "topics": [{**topic, "partitions": [accepted]}],
                },
                ApiKey.DELETE_SHARE_GROUP_OFFSETS: {"topics": [topic]},
                ApiKey.ALTER_SHARE_GROUP_OFFSETS: {"topics": [unknown]},
            }
            for key, fields in of_topic.items():
                requests.setdefault(key, []).append(member | fields)
    absent = [{**each, "partitions": [0]} for each in topics[2:]]
    groups = [{"group_id": each, "topics": absent} for each in names.ids]
    return requests | {
        ApiKey.SHARE_GROUP_DESCRIBE: [{"group_ids": names.ids}],
        ApiKey.DESCRIBE_SHARE_GROUP_OFFSETS: [{"groups": groups}],
    }


def _transactions(names: Names) -> Requests:
    offsets = names.topics(partitions=[{"committed_offset": 3}])
    pairs = [
        {"transactional_id": each, "group_id": group, "topics": offsets, **PRODUCER}
        for each in names.ids
        for group in names.ids
    ]
    topics = names.topics(partitions=[0])
    additions = [
        {"transactional_id": each, "topics": some, **PRODUCER}
        for each in names.ids
        for some in (topics, topics[1:2])
    ]
    return {
        ApiKey.INIT_PRODUCER_ID: [
            {"transactional_id": each, "transaction_timeout_ms": -1} for each in (None, *names.ids)
        ],
        ApiKey.ADD_PARTITIONS_TO_TXN: [
            {
                "transactions": [each],
                **{f"v3_and_below_{key}": value for key, value in each.items()},
            }
            for each in additions
        ],
        ApiKey.ADD_OFFSETS_TO_TXN: pairs,
        ApiKey.TXN_OFFSET_COMMIT: pairs,
        ApiKey.END_TXN: pairs[::2],
        ApiKey.DESCRIBE_TRANSACTIONS: [{"transactional_ids": names.ids}],
        ApiKey.LIST_TRANSACTIONS: [{}],
    }


def _admin(names: Names) -> Requests:
    def resource(kind: ResourceType, name: str, key: str, value: str) -> dict[str, Any]:
        configs = [{"name": key, "value": value}]
        return {
            "resource_type": kind,
            "resource_name": name,
            "configuration_keys": [key],
            "configs": configs,
        }

    topics = [
        resource(ResourceType.TOPIC, each["name"], "segment.ms", "9999999")
        for each in names.topics("-spare")
    ]
    others = [
        *(
            resource(ResourceType.GROUP, each, "consumer.session.timeout.ms", "50000")
            for each in names.ids
            if ApiKey.SHARE_FETCH in names.peer.versions  # earlier releases have no group configs
        ),
        resource(ResourceType.BROKER, "1", "log.cleaner.threads", "1"),
        resource(ResourceType.BROKER_LOGGER, "1", "no.such.logger", "INFO"),
        resource(ResourceType.CLIENT_METRICS, names.ids[1], "interval.ms", "5000"),
    ]
    without_logger = [
        each for each in others if each["resource_type"] != ResourceType.BROKER_LOGGER
    ]
    changes: list[dict[str, Any]] = [
        {"resources": topics},
        {"resources": others, "validate_only": True},
    ]
    new = names.by_name("-new", num_partitions=1, replication_factor=1)[:2]
    grown = names.by_name("-spare", count=2, assignments=None)
    doomed = names.by_name("-doomed")
    return {
        ApiKey.DESCRIBE_CONFIGS: [{"resources": topics + others}],
        ApiKey.ALTER_CONFIGS: [changes[0], {"resources": without_logger, "validate_only": True}],
        ApiKey.INCREMENTAL_ALTER_CONFIGS: changes,
        ApiKey.CREATE_TOPICS: [{"topics": each, **TIMEOUT} for each in (new, new[:1] * 2)],
        ApiKey.CREATE_PARTITIONS: [{"topics": each, **TIMEOUT} for each in (grown, grown[:1] * 2)],
        ApiKey.DELETE_TOPICS: [
            {"topics": names.by_id("-doomed"), "since": 6, **TIMEOUT},
            *(
                {"topics": some, "topic_names": [each["name"] for each in some], **TIMEOUT}
                for some in (doomed, doomed[:1] * 2)
            ),
        ],
        ApiKey.DESCRIBE_CLUSTER: [{"include_cluster_authorized_operations": True}],
    }
