"""A broker and the controllers of a dynamic quorum, whose only voter is VOTER."""

from kbroker.broker.metadata_log.format import InitialVoters
from kbroker.controller.raft.voters import Endpoint, ReplicaKey, Voter, VoterSet

BROKER, VOTER, SPARE = 1, 2, 3


def dynamic(node_id):
    quorum = {"controller.quorum.bootstrap.servers": f"node{VOTER}:9093"}
    if node_id == BROKER:
        return {"process.roles": "broker", **quorum}
    return {
        "process.roles": "controller",
        "listeners": f"CONTROLLER://node{node_id}:9093",
        **quorum,
    }


def directory(node_id):
    return b"directory of %3d" % node_id


def format_dynamic(node, directory_id=None):
    directory_id = directory_id or directory(node.id)
    key = ReplicaKey(node.id, directory_id)
    voter = Voter(key, (("CONTROLLER", Endpoint(node.name, 9093)),))
    node.format(InitialVoters(VoterSet({VOTER: voter} if node.id == VOTER else {}), directory_id))
