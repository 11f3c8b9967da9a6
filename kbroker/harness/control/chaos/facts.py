"""The summary of a client request that a node sends to the test hub to choose a fault."""

from typing import NamedTuple

type Offsets = dict[tuple[str, int], int]  # by topic and partition


class Facts(NamedTuple):
    """The properties of a request that decide which faults it may get, in `marshal`-safe types."""

    api: str
    client_id: str
    topics: list[str]
    groups: list[str]
    has_other_nodes: bool = False  # the cluster has other nodes, and none is fenced
    is_leaving: bool = False
    is_from_outsider: bool = False  # an OffsetFetch on a connection that no member has used
    transactional_id: str | None = None
    commits_transaction: bool = False
    has_session: bool = False
    acks: int | None = None
    has_producer_id: bool = False
    has_first_batch: bool = False  # of an idempotent producer in a partition
    asks_latest: tuple[tuple[str, int], ...] = ()
    offered: Offsets | None = None  # by a commit, or by the acknowledgements of a share group
    # The group's committed offsets. None unless the sender could be evicted.
    committed: Offsets | None = None
    # The rest is for triggers and the hub's interceptor.
    node: int = -1
    connection: str = ""
    version: int = 0
    partition: int | None = None  # of the first topic
    # The topic, partition, producer id, epoch and base sequence of each idempotent batch.
    batches: tuple[tuple[str, int, int, int, int], ...] = ()
    # The first write of a transaction in which no offsets are expected. The hub sets it.
    begins_without_offsets: bool = False
    places: tuple[tuple[str, int], ...] = ()  # its topics and partitions
    has_leader_epoch: bool = False
    requires_stable: bool = False  # an OffsetFetch that waits for pending offsets
    may_read_follower: bool = False
    is_new_member: bool = False  # or it opens a share session
    instance_id: str | None = None  # of a static member
    is_dry_run: bool = False  # an admin request that is only validated
    knows_quota_error: bool = False  # the controller's quota refuses it, and does not only throttle
    listener: str = ""
