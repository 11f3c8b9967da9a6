"""The voters of a dynamic quorum (KIP-853), as the disks of simulated nodes are formatted."""

from typing import TYPE_CHECKING

from kbroker.broker.metadata_log.format import InitialVoters
from kbroker.controller.raft.voters import Endpoint, ReplicaKey, Voter, VoterSet
from kbroker.wire.messages.add_raft_voter import AddRaftVoterRequest, Listener

if TYPE_CHECKING:
    from collections.abc import Iterable

    from .cluster import Node

LISTENER = "CONTROLLER"
PORT = 9093


def directory(node_id: int, lives: int) -> bytes:
    """Return the directory id of a disk that is formatted after `lives` starts of a node."""
    return b"%06d of %06d" % (lives, node_id)


def initial_voters(node: Node, voters: Iterable[int]) -> InitialVoters:
    """Return what a node's new disk is told. Only a disk of one of the `voters` gets their set."""
    known = {each: _voter(each, directory(each, node.lives)) for each in voters}
    return InitialVoters(
        VoterSet(known if node.id in known else {}), directory(node.id, node.lives)
    )


def add_voter(node_id: int, directory_id: bytes) -> AddRaftVoterRequest:
    return AddRaftVoterRequest(
        cluster_id=None,
        timeout_ms=5_000,
        voter_id=node_id,
        voter_directory_id=directory_id,
        listeners=[Listener(name=LISTENER, host=f"node{node_id}", port=PORT)],
    )


def _voter(node_id: int, directory_id: bytes) -> Voter:
    endpoint = Endpoint(f"node{node_id}", PORT)
    return Voter(ReplicaKey(node_id, directory_id), ((LISTENER, endpoint),))
