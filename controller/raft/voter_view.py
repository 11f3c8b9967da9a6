"""The voters as this node sees them: whether it is one, and where it reaches the others.

A voter view only reads. The membership changes with the log (`LogState`).
"""

from typing import TYPE_CHECKING

from .voters import Voter, endpoint_of

if TYPE_CHECKING:
    from .voters import Endpoint, Endpoints, MembershipHistory, ReplicaKey, VoterSet


class VoterView:
    """This node's identity, and its place in the latest voter set.

    `endpoints` are its advertised listeners, and `listener` names the one that the quorum uses.
    """

    def __init__(
        self, local: ReplicaKey, endpoints: Endpoints, history: MembershipHistory, listener: str
    ) -> None:
        self.local = local
        self.endpoints = endpoints
        self.history = history
        self.described = Voter(local, endpoints)
        """This node's entry in a voter set at kraft.version 1."""
        self._listener = listener
        # If all voters move, the log has no address at which they could meet to update it.
        configured = history.static.get(local.id)
        has_moved = (
            self.is_listed_otherwise
            and configured is not None
            and {each.port for _, each in configured.endpoints}
            <= {each.port for _, each in endpoints}
        )
        self._outdated_voters = tuple(self.voters) if has_moved else ()

    @property
    def voters(self) -> VoterSet:
        """The latest voter set in the log, committed or not."""
        return self.history.latest.voters

    @property
    def kraft_version(self) -> int:
        return self.history.latest.kraft_version

    @property
    def is_voter(self) -> bool:
        return self.voters.contains(self.local)

    @property
    def has_others(self) -> bool:
        """True unless this node is the only voter."""
        return not self.voters.is_only(self.local)

    @property
    def is_listed_otherwise(self) -> bool:
        """True if the log's entry for this voter is outdated, for example in its endpoints."""
        known = self.voters.get(self.local.id)
        return (
            known is not None
            and self.is_voter
            and bool(self.endpoints)
            and not known.says_the_same(self.described)
        )

    def endpoints_of(self, node_id: int | None) -> Endpoints:
        """Return a voter's listeners: from the log, or the configuration if the quorum moved."""
        voter = None if node_id is None else self.voters.get(node_id)
        if voter is not None and voter in self._outdated_voters:
            voter = self.history.static.get(voter.key.id) or voter
        return () if voter is None else voter.endpoints

    def address(self, endpoints: Endpoints) -> Endpoint | None:
        """Return the endpoint of the quorum's listener, or None if `endpoints` lacks it."""
        return endpoint_of(endpoints, self._listener)

    def address_of(self, node_id: int) -> Endpoint | None:
        """Return where the quorum reaches a voter, or None if that is unknown."""
        return self.address(self.endpoints_of(node_id))
