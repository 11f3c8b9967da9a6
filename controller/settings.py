"""The settings of a controller; their names are Kafka's keys with `_` for `.`."""

from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from kbroker.common.releases.release import DEFAULT

from .features import levels_of
from .raft.timeouts import RaftConfig

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from kbroker.common.releases.release import Release

    from .features import FeatureLevels
    from .image.parts import EndpointImage


@dataclass(frozen=True, slots=True, kw_only=True, eq=False, repr=False)
class ControllerSettings:
    """Controller settings, with Kafka's defaults. `endpoints` are the advertised listeners."""

    node_id: int
    cluster_id: str
    directory_id: bytes
    release: Release = DEFAULT
    endpoints: Mapping[str, EndpointImage] = field(default_factory=dict)
    controller_listener_names: Sequence[str] = ("CONTROLLER",)
    static_voters: Sequence[int] = ()  # the ids in controller.quorum.voters
    disk_ignores_case: bool = False  # found at the start; not a key
    num_partitions: int = 1
    default_replication_factor: int = 1
    min_insync_replicas: int = 1
    first_min_isr: int | None = None  # replaces it in a new cluster, whose metadata keeps it
    has_authorizer: bool = False
    mutation_burst_s: int = 11  # controller.quota.window.num times the size of a window
    delete_topic_enable: bool = True
    auto_leader_rebalance_enable: bool = True
    leader_imbalance_check_interval_seconds: int = 300
    unclean_leader_election_interval_ms: int = 300_000
    broker_session_timeout_ms: int = 9_000
    broker_suspect_ms: int = 200  # kbroker's own
    metadata_max_idle_interval_ms: int = 500
    metadata_log_max_record_bytes_between_snapshots: int = 20 << 20
    metadata_log_max_snapshot_interval_ms: int = 3_600_000
    delegation_token_secret_key: str | None = field(default=None, repr=False)
    delegation_token_max_lifetime_ms: int = 604_800_000
    delegation_token_expiry_time_ms: int = 86_400_000
    delegation_token_expiry_check_interval_ms: int = 3_600_000
    raft: RaftConfig = field(default_factory=RaftConfig)

    @property
    def levels(self) -> FeatureLevels:
        """The feature levels that this node supports."""
        return levels_of(self.release)
