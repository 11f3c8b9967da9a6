"""Leaders and coordinators move at random between kbroker and Apache Kafka, under all group types.

`Workers.java` is the load. `--minutes` sets how long the moves go on, and COMPAT_SEED=N repeats
their order.
"""

import time
from itertools import count, product
from typing import TYPE_CHECKING

import pytest

from kbroker.client.admin.configs import (
    Change,
    ConfigOperation,
    Resource,
    ResourceType,
    alter_configs,
)
from kbroker.compat import apache
from kbroker.wire.api_keys import ApiKey
from tests.interop.chance import seeded
from tests.interop.committed import read_committed
from tests.interop.handovers.moves import Moves
from tests.interop.handovers.workers import COPYING_GROUPS, INPUT, PARTITIONS, SHARE_GROUP, Workers
from tests.interop.replication import cluster_admin

if TYPE_CHECKING:
    import random
    from pathlib import Path

    from tests.interop.quorum.nodes import Node

TOPICS = (INPUT, *COPYING_GROUPS)
INTERNAL_TOPICS = ("__consumer_offsets", "__transaction_state", "__share_group_state")
SETTINGS = {
    "offsets.topic.num.partitions": "3",
    "transaction.state.log.num.partitions": "3",
    "share.coordinator.state.topic.num.partitions": "3",
    # A record that many moves take from its consumers would be archived.
    "group.share.delivery.count.limit": "10",
    **{
        f"group.{kind}.{key}": "1000"
        for kind in ("consumer", "share", "streams")
        for key in ("heartbeat.interval.ms", "min.heartbeat.interval.ms")
    },
}
SHARE_SETTINGS = {"share.auto.offset.reset": "earliest", "share.isolation.level": "read_committed"}
MOVES_A_RESTART = 15
QUIET_S = 3


@pytest.mark.full
def test_random_handovers_lose_and_repeat_no_record(
    tmp_path: Path, pytestconfig: pytest.Config
) -> None:
    if not apache.chosen().has_api(ApiKey.STREAMS_GROUP_HEARTBEAT):
        pytest.skip("this release does not have all four group types")
    with cluster_admin.running(tmp_path, ours=frozenset({1, 3}), settings=SETTINGS) as cluster:
        prepare(cluster)
        bootstrap = cluster_admin.bootstrap(cluster)
        with Workers(bootstrap, tmp_path / "workers") as workers:
            workers.go_on()
            move(cluster, workers, seeded(), 60 * pytestconfig.getoption("minutes"))
            workers.finish()
            committed = workers.numbers("committed")
            print(f"{len(committed)} committed, {len(workers.numbers('aborted'))} aborted")
            for topic in TOPICS:
                found = read_committed(
                    bootstrap, topic, PARTITIONS, QUIET_S, expected=len(committed)
                )
                numbers = [int(value) for _, value in found]
                assert by_partition(numbers) == by_partition(committed), topic
            assert set(workers.numbers("delivered")) == set(committed)
            assert workers.numbers("repeated") == []


def prepare(cluster: list[Node]) -> None:
    for topic in TOPICS:
        cluster_admin.create(cluster, topic, PARTITIONS)
    group = Resource(ResourceType.GROUP, SHARE_GROUP)
    changes = [Change(ConfigOperation.SET, *each) for each in SHARE_SETTINGS.items()]
    cluster_admin.ask(
        cluster, lambda client: alter_configs(client, group, changes, validate_only=False)
    )


def move(cluster: list[Node], workers: Workers, rng: random.Random, last_s: float) -> None:
    """Move for `last_s`, and until each topic has been handed over in both directions."""
    moves = Moves(cluster, rng)
    wanted = set(product((*TOPICS, *INTERNAL_TOPICS), (True, False)))
    ends_s = time.monotonic() + last_s
    for turn in count(1):
        if turn % MOVES_A_RESTART:
            moves.move_leaders()
        else:
            moves.restart_a_node()
        time.sleep(rng.uniform(0, 2))  # vary the point at which the next move comes
        if rng.random() < 0.5:  # otherwise the next move meets clients that are still searching
            workers.go_on()
        if time.monotonic() >= ends_s:
            if wanted <= set(moves.handovers):
                break
            assert turn < 100, f"no handover of {wanted - set(moves.handovers)}"
    print(f"{turn} turns, {moves.handovers.total()} handovers between the kinds")


def by_partition(numbers: list[int]) -> list[int]:
    """Group the numbers by their partition of the input, and keep their order within it."""
    return sorted(numbers, key=lambda number: number % PARTITIONS)
