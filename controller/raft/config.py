"""The settings of a quorum node."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from .voters import Endpoint


class RaftConfig(NamedTuple):
    """The `controller.quorum.*` settings and other Raft options of this node.

    A node that cannot find the leader among its voters asks `bootstrap_servers`. `listener` names
    the listener that quorum nodes use. A node that `can_become_voter` flushes its log before each
    fetch, because the leader may count it as a voter before it knows that itself.

    Without `has_pre_vote`, a voter becomes a candidate at once. Without `upgrades_kraft_version`,
    static voters do not tell the leader their directories, which kraft.version 1 would need.
    """

    election_timeout_ms: int = 1000
    election_backoff_max_ms: int = 1000
    fetch_timeout_ms: int = 2000
    fetch_max_bytes: int = 1 << 20
    fetch_snapshot_max_bytes: int = 1 << 20
    request_timeout_ms: int = 2000
    retry_backoff_ms: int = 20
    bootstrap_servers: tuple[Endpoint, ...] = ()
    fetch_max_wait_ms: int = 500
    listener: str = "CONTROLLER"
    can_become_voter: bool = True
    has_pre_vote: bool = True
    upgrades_kraft_version: bool = True
