"""What a function in the table of decisions knows besides the request."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from random import Random

    from .channel import Caller
    from .image import MetadataImage
    from .raft.node import RaftNode
    from .settings import ControllerSettings
    from .state.config_schema import ConfigSchema
    from .state.sessions import BrokerSessions


@dataclass(frozen=True, slots=True, kw_only=True)
class DecisionContext:
    """What the active controller knows when it decides. A decision changes only quota usage."""

    image: MetadataImage  # with what is not committed yet
    sessions: BrokerSessions
    settings: ControllerSettings
    schema: ConfigSchema
    rng: Random
    now_ms: int  # of the clock that the sessions have
    wall_ms: int
    next_offset: int  # where the first record of the decision goes
    kraft_version: int  # the level of the quorum, which no record of the image says
    caller: Caller | None = None  # None if this node asks for itself
    # By quota account: its tokens, and when they were counted. Only MutationQuota changes them.
    mutation_buckets: dict[tuple[str, str, str], tuple[float, int]] = field(default_factory=dict)


@dataclass(frozen=True, slots=True, kw_only=True)
class QuorumContext:
    """What any node of the quorum knows of the quorum."""

    node: RaftNode
    settings: ControllerSettings
    now_ms: int  # of the quorum's clock
    wall_ms: int
