"""Places the replicas of new partitions evenly over racks and brokers, and their leaders too.

Racks take turns, and so do the brokers within a rack. Each partition starts one further than the
one before it, so that leaders are spread. Fenced brokers come last and never lead.

Source: StripedReplicaPlacer.
"""

from typing import TYPE_CHECKING

from kbroker.controller.image.parts import MIGRATING_DIRECTORY, UNASSIGNED_DIRECTORY

if TYPE_CHECKING:
    from collections.abc import Iterable
    from random import Random

    from kbroker.common.releases.release import Release
    from kbroker.controller.image.metadata_image import BrokerImage, MetadataImage


class PlacementError(Exception):
    """The replication factor cannot be met. The message gives the reason in Kafka's words."""

    def __init__(self, reason: str, or_cordoned: str = "") -> None:
        super().__init__(f"{reason}{or_cordoned}.")
        self._reason = reason

    def message(self, release: Release) -> str:
        """Return the message, which mentions cordoned directories only if the release has them."""
        return str(self) if release.has_key("BROKER", "cordoned.log.dirs") else f"{self._reason}."


def place_replicas(
    brokers: Iterable[BrokerImage], partitions: int, replication_factor: int, rng: Random
) -> list[list[int]]:
    """Return a non-empty replica list for each new partition.

    Brokers that are shutting down, or whose directories are all cordoned, get no replicas. Raises
    PlacementError if the replication factor cannot be met.
    """
    usable = [broker for broker in brokers if _is_usable(broker)]
    if replication_factor <= 0:
        raise PlacementError(
            f"Invalid replication factor {replication_factor}: the replication factor must be "
            "positive"
        )
    if not any(not broker.fenced for broker in usable):
        raise PlacementError(
            "All brokers are currently fenced", ", or have all their log directories cordoned"
        )
    if replication_factor > len(usable):
        raise PlacementError(
            f"The target replication factor of {replication_factor} cannot be reached because only "
            f"{len(usable)} broker(s) are registered",
            " or some brokers have all their log directories cordoned",
        )
    racks = _Racks(usable, rng)
    return [racks.place(replication_factor) for _ in range(partitions)]


def default_directory(image: MetadataImage, broker_id: int) -> bytes:
    """Return a new replica's directory id: the broker's only usable one, or a placeholder."""
    broker = image.brokers.get(broker_id)
    if broker is None or not broker.log_dirs:
        return MIGRATING_DIRECTORY
    usable = [each for each in broker.log_dirs if each not in (broker.cordoned_log_dirs or ())]
    return usable[0] if len(usable) == 1 else UNASSIGNED_DIRECTORY


def _is_usable(broker: BrokerImage) -> bool:
    is_leaving = broker.in_controlled_shutdown and not broker.fenced
    return not (is_leaving or broker.is_cordoned)


class _Ring:
    """A round robin over brokers, which starts one broker further for each partition."""

    __slots__ = ("_brokers", "_given", "_partition", "_start")

    def __init__(self, brokers: list[int], rng: Random) -> None:
        self._brokers = sorted(brokers)
        self._start = rng.randrange(len(brokers)) if brokers else 0
        self._partition = 0
        self._given = 0

    def next(self, partition: int) -> int | None:
        """Return the next broker for `partition`, or None once all have been returned."""
        if not self._brokers:
            return None
        if partition != self._partition:
            self._partition = partition
            self._given = 0
            self._start = (self._start + 1) % len(self._brokers)
        if self._given == len(self._brokers):
            return None
        broker = self._brokers[(self._start + self._given) % len(self._brokers)]
        self._given += 1
        return broker

    def shuffle(self, rng: Random) -> None:
        rng.shuffle(self._brokers)


class _Racks:
    """The placement state for one request's partitions, by rack."""

    def __init__(self, brokers: list[BrokerImage], rng: Random) -> None:
        self._rng = rng
        by_rack: dict[str | None, tuple[list[int], list[int]]] = {}
        for broker in brokers:
            live, fenced = by_rack.setdefault(broker.rack, ([], []))
            (fenced if broker.fenced else live).append(broker.broker_id)
        names = sorted(by_rack, key=lambda rack: (rack is not None, rack or ""))
        self._racks = [(_Ring(by_rack[n][0], rng), _Ring(by_rack[n][1], rng)) for n in names]
        self._live = sum(not broker.fenced for broker in brokers)
        self._start = rng.randrange(len(self._racks))
        self._partition = 0

    def place(self, replication_factor: int) -> list[int]:
        # The pattern would repeat after as many partitions as there are brokers, so shuffle.
        if self._partition == self._live > 1:
            self._rng.shuffle(self._racks)
            for live, fenced in self._racks:
                live.shuffle(self._rng)
                fenced.shuffle(self._rng)
            self._partition = 0
        racks = len(self._racks)
        self._start %= racks
        partition = self._partition
        replicas: list[int] = []
        leader_rack = self._start
        for step in range(racks):
            leader_rack = (self._start + step) % racks
            leader = self._racks[leader_rack][0].next(partition)
            if leader is not None:
                replicas.append(leader)
                break
        rack, passes_leader_rack = self._start, True
        while len(replicas) < replication_factor:
            if passes_leader_rack and rack == leader_rack:
                passes_leader_rack = False
            else:
                live, fenced = self._racks[rack]
                broker = live.next(partition)
                if broker is None:
                    broker = fenced.next(partition)
                if broker is not None:
                    replicas.append(broker)
            rack = (rack + 1) % racks
        self._partition += 1
        self._start += 1
        return replicas
