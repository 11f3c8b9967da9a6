"""Serves the state of share partitions, and prunes __share_group_state, which is not compacted."""

import logging
from functools import partial
from typing import TYPE_CHECKING, Any

import trio

from kbroker.broker.coordinators.group.coordinator import UNCOMMITTED_MAX
from kbroker.broker.coordinators.runtime.coordinator import Coordinator
from kbroker.broker.coordinators.runtime.shard import CoordinatedTopic
from kbroker.broker.errors import refusal
from kbroker.broker.partitions.deletion import delete_records
from kbroker.common.containment import contained
from kbroker.controller.topic_names import SHARE_GROUP_STATE
from kbroker.storage.errors import StorageError
from kbroker.storage.record.compression import Codec
from kbroker.turns.driver import ORDINARY_LOGS, Turns
from kbroker.wire.errors import ErrorCode, RequestError

from .apis import API_OF_REQUEST, INITIALIZE, entries_of
from .records import ShareKey, encode
from .replay import StateReplay
from .shard import StateShard

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Iterable

    from kbroker.broker.coordinators.runtime.partition import CoordinatedPartition
    from kbroker.broker.partitions.commit_queue import CommitFuture
    from kbroker.broker.partitions.table import PartitionTable
    from kbroker.common.clock import Clock
    from kbroker.config import BrokerConfig
    from kbroker.controller.image.metadata_image import MetadataImage

    from .apis import Entry, Parts, StateApi


log = logging.getLogger("kbroker.share")


class ShareCoordinator(Coordinator[StateShard]):
    """The share partitions whose state this broker keeps."""

    def __init__(
        self,
        config: BrokerConfig,
        image: MetadataImage,
        clock: Clock,
        table: PartitionTable,
        ensure_topic: Callable[[str], Awaitable[object]],
    ) -> None:
        topic = CoordinatedTopic(
            name=SHARE_GROUP_STATE,
            new_shard=partial(StateShard, config, image),
            new_replay=StateReplay,
            encode=encode,
            codec=Codec(config.share_coordinator_state_topic_compression_codec),
            commit_timeout_ms=config.share_coordinator_write_timeout_ms,
            read_bytes_max=config.share_coordinator_load_buffer_size,
            log=log,
        )
        super().__init__(
            topic,
            clock,
            partition_count=config.share_coordinator_state_topic_num_partitions,
            node_id=config.node_id,
            image=image,
            ensure_topic=ensure_topic,
        )
        self._config = config
        self._table = table

    def broker_for(self, key: ShareKey) -> int:
        """Return the broker that coordinates a share partition, or NO_LEADER."""
        return self._finder.leader_of(self.partition_for(str(key)))

    async def respond(self, request: Any) -> Any:
        """Serve a request of any of the five APIs. One with an empty field gets no results."""
        api = API_OF_REQUEST[type(request)]
        is_complete = api is INITIALIZE or all(topic.partitions for topic in request.topics)
        entries = entries_of(request.topics if request.group_id and is_complete else ())
        return api.response(await self.serve(api, request.group_id, entries))

    async def serve(self, api: StateApi, group_id: str, entries: Iterable[Entry]) -> Parts:
        """Decide on each entry in order, and return the results once they are committed.

        Kafka merges waiting calls into one request, also several for one partition, and gives them
        all that partition's result. So the result is an error if any of its entries has failed.
        """
        results: Parts = {}
        waits: list[tuple[tuple[bytes, int], CoordinatedPartition[StateShard], CommitFuture]] = []
        turns = Turns(ORDINARY_LOGS)
        for place, part in entries:
            await turns.step()
            key = ShareKey(group_id, *place)
            partition = self._partition(str(key))
            if isinstance(partition, ErrorCode):
                result = _unable(api, key.partition, partition)
            else:
                result = self._decide(api, partition, key, part)
                if not partition.is_all_committed:
                    waits.append((place, partition, partition.last_written))
            if place not in results or not results[place].error_code:
                results[place] = result
        deadline_s = self._runtime.commit_deadline_s()
        for place, partition, wait in waits:
            if error := await self._runtime.wait_committed(partition, wait, deadline_s):
                results[place] = _unable(api, place[1], error)
        return results

    def _decide(
        self,
        api: StateApi,
        partition: CoordinatedPartition[StateShard],
        key: ShareKey,
        part: object,
    ) -> object:
        if partition.uncommitted_count >= UNCOMMITTED_MAX:
            return _unable(api, key.partition, ErrorCode.COORDINATOR_NOT_AVAILABLE)
        try:
            result = api.decide(partition.shard, key, part, self._runtime.now())
            error = self._runtime.apply(partition, result)
        except Exception as failure:
            refused = refusal(failure, f"{api.action} of {key}")
            return api.failure(key.partition, refused.code, refused.message)
        return _unable(api, key.partition, error) if error else result.response

    def on_topics_deleted(self, topics: Iterable[tuple[str, bytes]]) -> None:
        topics = list(topics)
        super().on_topics_deleted(topics)
        ids = {topic_id for _, topic_id in topics}
        self._runtime.decide_in_all(lambda shard, now: shard.decide_topics_deleted(ids, now))

    async def run_pruning(self) -> None:
        """Delete the records that later snapshots have replaced, at intervals until cancelled."""
        while True:
            await trio.sleep(self._config.share_coordinator_state_topic_prune_interval_ms / 1000)
            for partition in self._runtime.loaded_partitions():
                with contained(f"the pruning of {partition}"):
                    await self._prune(partition)

    async def _prune(self, partition: CoordinatedPartition[StateShard]) -> None:
        offset = partition.shard.first_needed_offset()
        if offset <= partition.replica.log_start_offset:
            return
        if await self._runtime.wait_committed(partition, partition.replica.log_end_future()):
            return  # the snapshots that replace these records may yet be lost
        try:
            replica = self._table.leader(partition.topic, partition.index, partition.leader_epoch)
            delete_records(replica, offset)
        except (RequestError, StorageError) as error:
            log.warning("%s cannot be pruned: %s", partition, error)


def _unable(api: StateApi, index: int, code: ErrorCode) -> object:
    return api.failure(index, code, f"Unable to {api.action}: {code.message}")
