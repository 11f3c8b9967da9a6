"""Ten ordinary sets of settings, under which Apache Kafka is not blamed and no bug is hidden."""

from dataclasses import dataclass, field

from kbroker.compat.command.target import survey
from kbroker.compat.differential.scenarios.features import SAFE, update
from kbroker.compat.kit.waiting import TIMEOUT_S, until
from kbroker.compat.raw import Connector
from kbroker.wire.messages.update_features import UpdateFeaturesResponse


@dataclass
class Ordinary:
    areas: str  # those that can see the settings, since a whole run for each set takes too long
    settings: dict
    levels: dict = field(default_factory=dict)
    turned_off: tuple = ()  # the areas in which no planted bug can show
    # The titles of planted bugs that only tests can show, since the settings excuse the scenarios.
    titles: dict = field(default_factory=dict)

    def set_levels(self, broker):
        with Connector(None).connect(broker.host, broker.port) as raw:
            for name, level in self.levels.items():
                change = update((name, level, SAFE))
                assert not raw.ask(change, 2, UpdateFeaturesResponse).error_code

        def levels():
            return survey(broker.host, broker.port, TIMEOUT_S).features

        until(lambda: self.levels.items() <= levels().items())


RECORDS = "produce,fetch,transactions,share-groups,configs,clients"
ORDINARY = {
    "gzip": Ordinary(RECORDS, {"compression.type": "gzip"}),
    "append time": Ordinary(
        RECORDS,
        {"log.message.timestamp.type": "LogAppendTime"},
        titles={"a_search_by_time_ends_too_early": "a lookup of a fetched timestamp"},
    ),
    "compaction": Ordinary(
        f"{RECORDS},topics",
        {"log.cleanup.policy": "compact"},
        titles={
            "the_cleanup_policy_is_not_described": "aiokafka describes topic configs",
            "a_fetch_inside_a_batch_skips_it": "at a compacted offset|offset inside a batch",
        },
    ),
    "large records": Ordinary(
        "produce,offsets,configs",
        {"message.max.bytes": "10485760", "offset.metadata.max.bytes": "65536"},
    ),
    "long transactions": Ordinary(
        "transactions,produce",
        {"transaction.max.timeout.ms": "3600000", "transaction.state.log.num.partitions": "8"},
    ),
    "more partitions": Ordinary(
        "cluster,topics,configs,streams-groups",
        {"num.partitions": "3", "offsets.topic.num.partitions": "8"},
    ),
    "no automatic topics": Ordinary(
        "cluster,topics,configs,streams-groups", {"auto.create.topics.enable": "false"}
    ),
    "a day in a rack": Ordinary(
        "cluster,topics,configs",
        {"broker.rack": "eu-1a", "log.retention.hours": "24", "log.segment.bytes": "268435456"},
    ),
    "slow groups": Ordinary(
        "groups,consumer-groups,share-groups",
        {
            "group.initial.rebalance.delay.ms": "3000",
            "group.max.session.timeout.ms": "3600000",
            "group.consumer.heartbeat.interval.ms": "6000",
            "group.share.delivery.count.limit": "10",
        },
    ),
    "features of an upgraded cluster": Ordinary(
        "protocol,transactions,share-groups,streams-groups,configs",
        {},
        {
            **{"transaction.version": 0, "share.version": 0, "streams.version": 0},
            "eligible.leader.replicas.version": 0,
        },
        turned_off=("transactions", "share-groups", "streams-groups"),
    ),
}
