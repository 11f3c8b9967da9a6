"""What makes a simulated cluster old within seconds: its settings, counters and clocks."""

from contextlib import contextmanager
from random import Random
from typing import TYPE_CHECKING

import pytest

from kbroker.broker.coordinators.transaction import rules
from kbroker.storage.disk.quarantine import ASIDE, KEPT_RECOVERIES

from .drawn import Fault

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from tests.sim.checks.model import Where
    from tests.sim.simulator.cluster import SimCluster

CLOCK_JUMP = "clock jump"
SEQUENCES = 1 << 31  # after which a producer's sequence wraps around
EPOCH_MAX = (1 << 15) - 1  # of a producer
# A node that ignores a topic's configs deletes its records at once.
KEEPS_RECORDS = {"retention.ms": "-1"}


def aged_settings(seed: int) -> dict[str, str]:
    """Return broker settings under which the work of days is due every few seconds."""
    rng = Random(f"{seed} age")
    return {
        "metadata.log.max.record.bytes.between.snapshots": rng.choice(("300", "1000", "3000")),
        "metadata.max.retention.bytes": rng.choice(("1", "1", "100000000")),
        "internal.metadata.log.segment.bytes": rng.choice(("2000", "1000000")),
        "controller.quorum.fetch.max.bytes": rng.choice(("1", "500", "1000000")),
        "controller.quorum.fetch.snapshot.max.bytes": rng.choice(("500", "1000000")),
        "connections.max.idle.ms": rng.choice(("3000", "5000")),
        "log.initial.task.delay.ms": "0",
        "log.retention.check.interval.ms": "2000",
        "log.retention.ms": "1000",
        "log.roll.ms": "3000",  # so that internal topics are compacted
        "log.cleaner.min.cleanable.ratio": "0.1",
        "log.flush.offset.checkpoint.interval.ms": "5000",
        "log.segment.delete.delay.ms": "3000",
        "log.message.timestamp.after.max.ms": str(2**63 - 1),  # a clock may be hours behind
        "offsets.retention.check.interval.ms": "2000",
        "producer.id.expiration.check.interval.ms": "2000",
        "transactional.id.expiration.ms": "2000",
        "transaction.remove.expired.transaction.cleanup.interval.ms": "1000",
    }


def clock_jumps_of(seed: int, nodes: int, last_s: float) -> Iterator[Fault]:
    """Yield the times, within `last_s`, at which the wall clock of a node is wrong by hours."""
    rng = Random(f"{seed} clock jumps")
    for _ in range(rng.randint(0, 2)):
        at_s, for_s = rng.uniform(0, last_s), rng.uniform(0, 5)
        yield Fault(round(at_s, 3), CLOCK_JUMP, round(for_s, 3), rng.randint(1, nodes))


@contextmanager
def high_offsets(cluster: SimCluster, wheres: Iterable[Where]) -> Iterator[None]:
    """Let the logs that brokers create within the block begin just below 2**31 or 2**32.

    Each log directory gets an empty segment, as if retention had deleted all before it, and as many
    files that earlier recoveries have set aside as a broker keeps.
    """
    rng, prepared = cluster.world.rng("high offsets"), []
    for topic, index in wheres:
        offset = rng.choice((1 << 31, 1 << 32)) - rng.randint(1, 20)
        for node in cluster.nodes:
            for log_dir in node.log_dirs:
                prepared.append((node.disk, f"{log_dir}/{topic}-{index}"))
                node.disk.put(f"{log_dir}/{topic}-{index}/{offset:020}.log", b"")
                for number in range(1, KEPT_RECOVERIES + 1):
                    node.disk.put(f"{log_dir}/{topic}-{index}/{ASIDE}{number}-{0:020}.log-0", b"x")
    yield
    for disk, directory in prepared:
        if len(disk.names(directory)) == 1 + KEPT_RECOVERIES:  # no broker has opened it
            disk.put(directory, None)


@contextmanager
def high_producer_epochs(seed: int) -> Iterator[None]:
    """Start each new transactional id a few epochs before its producer id is exhausted."""
    initialized, epoch = rules.initialized, EPOCH_MAX - Random(f"{seed} epochs").randint(2, 6)

    def aged(current: rules.Transaction | None, *rest: object) -> rules.Transaction:
        following = initialized(current, *rest)
        return following._replace(producer_epoch=epoch) if current is None else following

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(rules, "initialized", aged)
        yield
