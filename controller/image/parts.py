"""The parts of a MetadataImage: topics, partitions, brokers and controllers."""

from dataclasses import dataclass, field
from enum import IntEnum
from typing import Final, NamedTuple

NO_LEADER: Final = -1

# Reserved ids that name no real directory (org.apache.kafka.common.DirectoryId).
UNASSIGNED_DIRECTORY: Final = bytes(15) + b"\x01"
LOST_DIRECTORY: Final = bytes(15) + b"\x02"
MIGRATING_DIRECTORY: Final = bytes(16)
PLACEHOLDER_DIRECTORIES: Final = (UNASSIGNED_DIRECTORY, LOST_DIRECTORY, MIGRATING_DIRECTORY)
DAMAGED_DIRECTORY: Final = bytes(15) + b"\x63"
"""Our own reserved id, for a replica that has lost records. It counts as a failed directory."""
RESERVED_DIRECTORIES_MAX: Final = 100
"""All ids up to this number are reserved."""


class LeaderRecovery(IntEnum):
    """LeaderRecoveryState: a leader elected from outside the ISR must recover from data loss."""

    NO_CHANGE = -1
    RECOVERED = 0
    RECOVERING = 1


@dataclass(slots=True, kw_only=True)
class PartitionImage:
    """One partition. Lists are never changed in place: a change puts another list here."""

    replicas: list[int]
    isr: list[int]
    leader: int
    leader_epoch: int
    partition_epoch: int
    directories: list[bytes]
    elr: list[int] = field(default_factory=list)
    last_known_elr: list[int] = field(default_factory=list)
    adding_replicas: list[int] = field(default_factory=list)
    removing_replicas: list[int] = field(default_factory=list)
    leader_recovery_state: int = LeaderRecovery.RECOVERED
    # Replay derives these two for replicas outside the ISR. Kafka's snapshots have no place for
    # them, so they cover only the records since the snapshot that this node loaded.
    # Pairs of a broker id and the partition epoch in which it left the ISR.
    left_isr: tuple[tuple[int, int], ...] = field(default=(), compare=False)
    # Brokers whose replica started empty in a replaced log directory.
    emptied: tuple[int, ...] = field(default=(), compare=False)
    # Likewise derived: each broker that has reported its replica as lost or damaged, and the
    # directory in which that was. Its broker may return with only that directory replaced.
    lost_from: tuple[tuple[int, bytes], ...] = field(default=(), compare=False)

    @property
    def has_preferred_leader(self) -> bool:
        return bool(self.replicas) and self.leader == self.replicas[0]

    def directory_of(self, broker_id: int) -> bytes:
        """Return the directory id of a broker's replica. Raises ValueError if it has none."""
        return self.directories[self.replicas.index(broker_id)]

    def last_directory_of(self, broker_id: int) -> bytes:
        """Like `directory_of`, but return where a lost or damaged replica was, if that is known."""
        return dict(self.lost_from).get(broker_id) or self.directory_of(broker_id)


@dataclass(slots=True)
class TopicImage:
    """One topic and its partitions by number."""

    name: str
    topic_id: bytes
    partitions: dict[int, PartitionImage] = field(default_factory=dict)


class EndpointImage(NamedTuple):
    """A listener as registered; `security_protocol` is Kafka's code (0 PLAINTEXT, 1 SSL, ...)."""

    host: str
    port: int
    security_protocol: int


@dataclass(slots=True, kw_only=True)
class BrokerImage:
    """A registered broker.

    Its epoch, the offset of its registration, distinguishes its incarnations.
    """

    broker_id: int
    epoch: int
    incarnation_id: bytes
    endpoints: dict[str, EndpointImage]
    features: dict[str, tuple[int, int]]
    rack: str | None
    fenced: bool
    in_controlled_shutdown: bool
    log_dirs: list[bytes]
    cordoned_log_dirs: list[bytes] | None
    is_migrating: bool = False

    @property
    def is_active(self) -> bool:
        """True if the broker may lead partitions and be in an ISR."""
        return not self.fenced and not self.in_controlled_shutdown

    def is_replacement(self, old: bytes, new: bytes) -> bool:
        """Return whether a replica that moves between these directories leaves its data behind."""
        is_gone = old not in self.log_dirs and int.from_bytes(old) > RESERVED_DIRECTORIES_MAX
        return is_gone and new in self.log_dirs

    @property
    def is_cordoned(self) -> bool:
        """True if none of the broker's log directories accepts new replicas."""
        cordoned = self.cordoned_log_dirs or ()
        return bool(self.log_dirs) and set(self.log_dirs) <= set(cordoned)


@dataclass(slots=True, kw_only=True)
class ControllerImage:
    """A registered controller."""

    controller_id: int
    incarnation_id: bytes
    endpoints: dict[str, EndpointImage]
    features: dict[str, tuple[int, int]]
    zk_migration_ready: bool = False


def collision_key(name: str) -> str | None:
    """Return the key shared by topic names that collide in metrics.

    Returns None for a name without "." or "_".
    """
    return name.replace(".", "_") if "." in name or "_" in name else None
