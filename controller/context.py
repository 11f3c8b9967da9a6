"""The contexts that the functions in `DECISIONS` receive along with a request."""

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from random import Random

    from .channel import Caller
    from .image.metadata_image import MetadataImage
    from .raft.node import RaftNode
    from .settings import ControllerSettings
    from .state.config_schema import ConfigSchema
    from .state.sessions import BrokerSessions


@dataclass(frozen=True, slots=True, kw_only=True, eq=False, repr=False)
class DecisionContext:
    """What the active controller knows when it decides. A decision changes only quota usage."""

    image: MetadataImage  # includes uncommitted records
    sessions: BrokerSessions
    settings: ControllerSettings
    schema: ConfigSchema
    rng: Random
    now_ms: int  # on the sessions' clock
    wall_ms: int
    next_offset: int  # offset of the decision's first record
    kraft_version: int  # not stored in the image
    caller: Caller | None = None  # None if this node asks for itself
    # By quota account: its tokens, and when they were counted. Only MutationQuota changes them.
    mutation_buckets: dict[tuple[str, str, str], tuple[float, int]] = field(default_factory=dict)


class QuorumContext(NamedTuple):
    """The quorum's state as seen by any one of its nodes."""

    node: RaftNode
    settings: ControllerSettings
    now_ms: int  # on the quorum's clock
    wall_ms: int
