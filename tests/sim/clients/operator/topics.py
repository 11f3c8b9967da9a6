"""Changes of topics and their replicas. The model of the disks checks what they do to records."""

from functools import partial
from typing import TYPE_CHECKING

from kbroker.client.admin.configs import Resource, describe_configs
from kbroker.client.admin.log_dirs import describe_log_dirs
from kbroker.compat.kit import request_for
from kbroker.compat.kit.old_batches import OldRecord, old_set, wrapped
from kbroker.config.keys.quotas import MOVE_RATE
from kbroker.storage.record import any_format
from kbroker.storage.record.builder import NewRecord, build_batch
from kbroker.storage.record.compression import Codec
from kbroker.wire.codes import ResourceType
from kbroker.wire.messages import alter_configs as alter
from kbroker.wire.messages import alter_replica_log_dirs as log_dirs
from kbroker.wire.messages.create_partitions import CreatePartitionsRequest, CreatePartitionsTopic
from kbroker.wire.messages.delete_topics import DeleteTopicsRequest, DeleteTopicState
from kbroker.wire.messages.elect_leaders import ElectLeadersRequest
from tests.kit.messages import set_configs
from tests.sim.checks.model import Violation
from tests.sim.clients.common import TryAgain, call
from tests.sim.simulator.cluster import BEGAN_MS, PORT
from tests.sim.simulator.disk import reported_path, simulated_path

from .facts import Fact, demand, demand_of_any

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.broker.partitions.partition import Partition
    from kbroker.client.cluster import Cluster
    from tests.sim.checks.replicas import Replicas
    from tests.sim.clients.common import Context
    from tests.sim.simulator.cluster import Node

TOPIC = "operated"
RENEWED = "renewed"  # is deleted and created again
PARTITIONS_MAX = 3
REPLICAS = 2
COMPRESSIONS = ("producer", "producer", "uncompressed", "gzip", "snappy", "lz4", "zstd")
# The cleanup policies among which the topic of one run switches.
POLICIES = (("delete",), ("delete", "compact"), ("delete", "compact", "compact,delete"))
CANCELLED_SHARE = 0.2  # of the requests to move a log or a replica
MAX_TIMESTAMP = -3


class Topics:
    """The operator's own topics. `adapted` gives configs the form that the simulation needs."""

    def __init__(
        self,
        context: Context,
        replicas: Replicas,
        adapted: Callable[[dict[str, str]], dict[str, str]],
    ) -> None:
        self._context = context
        self._replicas = replicas
        self._adapted = adapted
        self._rng = context.cluster.world.rng("operator's topics")
        self._policies = self._rng.choice(POLICIES)
        model, on_decision = context.model, partial(context.model.configs.request, TOPIC)
        self._configs = Fact(model, f"the config of {TOPIC}", self._new_configs(), on_decision)
        self._partitions = Fact(model, f"the number of partitions of {TOPIC}", 1)
        self.facts = (self._configs, self._partitions)
        self.actions = {
            "changes a topic's config": self._change_configs,
            "adds a partition": self._add_partition,
            "reassigns a partition": self._reassign,
            "elects the preferred leaders": self._elect,
            "creates a deleted topic again": self._renew,
            "moves a log to another directory": self._move_log,
            "deletes records": self._delete_records,
            "looks up an offset by time": self._look_up_time,
            "looks up the latest timestamp": self._look_up_latest_time,
        }
        if context.release.name == "3.9":
            self.actions["writes and reads in an old format"] = self._use_old_format

    async def create(self) -> str:
        """Create the topics, and return the cleanup policy of TOPIC."""
        context, configs = self._context, self._configs.acknowledged
        known = context.model.configs
        known.request(TOPIC, configs)
        if "compact" in self._policies:
            known.compacted_at_times.add(TOPIC)
        await self._create(TOPIC, configs)
        known.request(RENEWED, self._adapted({}))
        await self._create(RENEWED, self._adapted({}))
        rate = {MOVE_RATE: self._rng.choice(("20", "100", "1000000"))}  # a slow move meets faults
        await demand_of_any(context, set_configs(ResourceType.BROKER, "", rate))
        return configs["cleanup.policy"]

    async def _create(self, topic: str, configs: dict[str, str]) -> None:
        nodes = len(self._context.cluster.nodes)
        count = nodes if topic == RENEWED else min(REPLICAS, nodes)  # also on those that are down
        request = request_for.create_topic(topic, 1, count, configs=configs, timeout_ms=5000)
        await demand_of_any(self._context, request)

    def _new_configs(self) -> dict[str, str]:
        rng = self._rng
        return self._adapted(
            {
                "cleanup.policy": rng.choice(self._policies),
                "compression.type": rng.choice(COMPRESSIONS),
                "internal.segment.bytes": rng.choice(("500", "1500")),
                "min.cleanable.dirty.ratio": "0.1",
                "preallocate": rng.choice(("false", "false", "true")),
                "retention.bytes": rng.choice(("-1", "-1", "1000")),
                "retention.ms": rng.choice(("-1", "-1", "3000")),
            }
        )

    async def _change_configs(self) -> None:
        context, configs = self._context, self._new_configs()
        request = set_configs(ResourceType.TOPIC, TOPIC, configs)
        if self._rng.random() < 0.3:  # as old tools do
            values = [alter.AlterableConfig(name=k, value=v) for k, v in configs.items()]
            resource = alter.AlterConfigsResource(ResourceType.TOPIC, TOPIC, values)
            request = alter.AlterConfigsRequest(resources=[resource])
        earlier = context.model.configs.versions_of(TOPIC)
        await self._configs.change(configs, request, demand_of_any(context, request))
        context.model.configs.replace(earlier, self._replicas.metadata_offset)

    async def _add_partition(self) -> None:
        count = min(self._partitions.acknowledged + 1, PARTITIONS_MAX)
        topic = CreatePartitionsTopic(name=TOPIC, count=count, assignments=None)
        request = CreatePartitionsRequest(topics=[topic], timeout_ms=5000)
        await self._partitions.change(count, request, demand_of_any(self._context, request))

    async def _reassign(self) -> None:
        node_ids = [node.id for node in self._context.cluster.nodes]
        replicas = self._rng.sample(node_ids, min(REPLICAS, len(node_ids)))
        await demand_of_any(self._context, request_for.reassign(TOPIC, {0: replicas}))
        if self._rng.random() < CANCELLED_SHARE:
            await demand_of_any(self._context, request_for.reassign(TOPIC, {0: None}))

    async def _elect(self) -> None:
        await demand_of_any(self._context, ElectLeadersRequest(topic_partitions=None))

    async def _renew(self) -> None:
        context = self._context
        request = DeleteTopicsRequest(topics=[DeleteTopicState(name=RENEWED)], timeout_ms=5000)
        async with context.any_node() as node:
            await call(node, request)  # an earlier attempt may have deleted it
        await self._create(RENEWED, self._adapted({}))
        async with context.client() as client:
            leader = (await client.topic(RENEWED)).partitions[0].leader
        async with context.caller(f"node{leader}", PORT) as node:
            batch = build_batch([NewRecord(BEGAN_MS, None, b"renewed")])
            await demand(node, request_for.produce(RENEWED, batch), 12)

    async def _move_log(self) -> None:
        """Move a broker's replicas of the operator's topics, and one other."""
        node = self._rng.choice(self._context.cluster.nodes)
        partitions = [each for each in node.partitions if each.log.size]
        if not partitions:
            raise TryAgain
        other = self._rng.choice(partitions)
        async with self._context.caller(node.name, PORT) as caller:
            for each in partitions:
                if each is other or each.topic in (TOPIC, RENEWED):
                    await demand(caller, self._move_of(each, node))

    def _move_of(self, partition: Partition, node: Node) -> log_dirs.AlterReplicaLogDirsRequest:
        """Build a request for the other directory, or one for its own, which cancels a move."""
        path = partition.log.directory.log_dir
        if self._rng.random() > CANCELLED_SHARE:
            path = next((each for each in node.log_dirs if each != path), path)
        moved = log_dirs.AlterReplicaLogDirTopic(name=partition.topic, partitions=[partition.index])
        target = log_dirs.AlterReplicaLogDir(path=reported_path(path), topics=[moved])
        return log_dirs.AlterReplicaLogDirsRequest(dirs=[target])

    async def _delete_records(self) -> None:
        """Delete most records, and so overtake slow followers and moves."""
        where, history = (TOPIC, 0), self._replicas.history_of((TOPIC, 0))
        offset = max(history.start_offset, history.end_offset - self._rng.randrange(10))
        with history.deletion(offset):
            async with self._context.leader(where) as leader:
                await demand(leader, request_for.delete_records(TOPIC, offset, timeout_ms=1000))

    async def _look_up_time(self) -> None:
        """Check that a search by timestamp passes over no committed record."""
        history = self._replicas.history_of((TOPIC, 0))
        if not history.needed:
            raise TryAgain
        wanted = self._rng.choice(sorted(history.needed, key=lambda each: each.offset))
        async with self._context.leader((TOPIC, 0)) as leader:
            response = await demand(leader, request_for.list_offset(TOPIC, wanted.timestamp), 7)
        self._replicas.look()
        offset = response.topics[0].partitions[0].offset  # a deposed leader may find none
        if offset > wanted.offset and wanted in history.owed_by(leader.host):
            raise Violation(f"the search for the time of {wanted} finds offset {offset}")

    async def _look_up_latest_time(self) -> None:
        """Check that the leader finds a highest timestamp, and no committed record is later."""
        history = self._replicas.history_of((TOPIC, 0))
        needed = set(history.needed)
        async with self._context.leader((TOPIC, 0)) as leader:
            self._replicas.look()
            before = history.checked
            response = await demand(leader, request_for.list_offset(TOPIC, MAX_TIMESTAMP), 7)
        self._replicas.look()
        found = response.topics[0].partitions[0]
        # Only if no replica has changed meanwhile does the model know what the leader has searched.
        must_find = history.checked is before and history.serves_latest_time(leader.host)
        history.count("a search finds the highest timestamp", must_find)
        if must_find and found.offset < 0:
            raise Violation(f"{leader.host} finds no highest timestamp in {history.name}")
        for record in needed & history.owed_by(leader.host) if found.offset >= 0 else ():
            if record.timestamp > found.timestamp and record.epoch <= found.leader_epoch:
                raise Violation(f"the highest timestamp is {found.timestamp}, in spite of {record}")

    async def _use_old_format(self) -> None:
        """Write a record as a client of Kafka 0.10 does, and check what such a client reads."""
        now_ms = BEGAN_MS + int(self._context.cluster.world.now_s * 1000)
        sent = OldRecord(0, now_ms, b"old", b"%d" % now_ms)
        batch = self._rng.choice((old_set(1, [sent]), wrapped(1, Codec.GZIP, [sent])))
        async with self._context.leader((TOPIC, 0)) as leader:
            response = await demand(leader, request_for.produce(TOPIC, batch), 2)
            offset = response.responses[0].partition_responses[0].base_offset
            response = await demand(leader, request_for.fetch(TOPIC, offset), 3)
        history = self._replicas.history_of((TOPIC, 0))
        known = {
            (x.offset, x.key, x.value) for x in history.ever_committed | history.ever_destroyed
        }
        written = offset, sent.key, sent.value
        if written not in known:
            raise Violation(f"{history.name} has acknowledged {offset}, which is not committed")
        result, served = response.responses[0].partitions[0], set()
        fetched = result.records or memoryview(b"")
        for header, view in any_format.batches(fetched, check_crc=True, partial_tail=True):
            for each in any_format.records(view, header):
                if header.magic != 1 or (each.offset, each.key, each.value) not in known:
                    raise Violation(f"an old client gets {each} in format {header.magic}")
                served.add(each.offset)
        # A leader that was elected again meanwhile may have a lower high watermark.
        is_owed = offset < result.high_watermark and any(
            (x.offset, x.key, x.value) == written for x in history.owed_by(leader.host)
        )
        history.count("an old client reads the record that it wrote", is_owed)
        if is_owed and offset not in served:
            raise Violation(f"an old client of {history.name} does not get its record at {offset}")

    async def contradiction(self, client: Cluster, node: Node) -> str:
        """Describe what a broker says wrongly of the topics, or return "". Raises ClientError."""
        resource = Resource(ResourceType.TOPIC, TOPIC)
        await client.refresh([TOPIC])
        described = (await describe_configs(client, [resource], node_id=node.id))[resource]
        configs = {x.name: x.value for x in described if x.name in self._configs.acknowledged}
        for directory in await describe_log_dirs(client, [node.id]):
            for each in directory.replicas:
                path = f"{simulated_path(directory.path)}/{each.topic}-{each.partition}"
                if not (each.is_future or node.disk.is_dir(path)):
                    return f"it lists {path}, which does not exist"
        count = len(client.topics[TOPIC].partitions)
        return self._configs.contradiction(configs) or self._partitions.contradiction(count)
