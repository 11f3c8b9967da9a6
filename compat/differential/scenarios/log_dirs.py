"""AlterReplicaLogDirs, and DescribeLogDirs after it.

With one log directory there is nowhere to move to, and the errors are compared; with several (the
same number on both sides) a partition moves too.
"""

from typing import TYPE_CHECKING

from kbroker.compat.differential.scenarios import scenario
from kbroker.compat.differential.scenarios.produce import ends, read_back
from kbroker.compat.differential.topic_requests import batch, fill, make_topic
from kbroker.compat.kit import request_for
from kbroker.compat.marks import Needs, Unsent
from kbroker.wire.messages.alter_replica_log_dirs import (
    AlterReplicaLogDir,
    AlterReplicaLogDirsRequest,
    AlterReplicaLogDirsResponse,
    AlterReplicaLogDirTopic,
)
from kbroker.wire.messages.describe_log_dirs import DescribeLogDirsRequest, DescribeLogDirsResponse

if TYPE_CHECKING:
    from kbroker.compat.differential.peer import Peer

MARKS = [Needs.DISPOSABLE]
LONG = 220  # a topic name too long for the directory name of a future log


def _directories(peer: Peer, topic: str) -> dict[str, bool]:
    """Return, for each log directory, whether it has the topic's current log of partition 0."""
    request = request_for.log_dirs(topic, 0)
    version = peer.last(DescribeLogDirsRequest)
    response = peer.quietly(request, version, DescribeLogDirsResponse)
    return {
        result.log_dir: any(
            not partition.is_future_key for each in result.topics for partition in each.partitions
        )
        for result in response.results
    }


def _alter(*wanted: tuple[str, str, int]) -> AlterReplicaLogDirsRequest:
    """Build an AlterReplicaLogDirs request from (path, topic, partition) triples."""
    return AlterReplicaLogDirsRequest(
        dirs=[
            AlterReplicaLogDir(
                path=path, topics=[AlterReplicaLogDirTopic(name=name, partitions=[index])]
            )
            for path, name, index in wanted
        ]
    )


@scenario(AlterReplicaLogDirsRequest, DescribeLogDirsRequest)
def refused_and_needless_moves(peer: Peer) -> None:
    for version in peer.shared(AlterReplicaLogDirsRequest):
        topic = make_topic(peer, f"stays-{version}", 2).name
        long = make_topic(peer, f"long-{version}-" + "l" * (LONG - len(peer.name("long-1-"))))
        home = next(path for path, is_there in _directories(peer, topic).items() if is_there)
        missing = peer.name(f"missing-{version}")
        for step, wanted in (
            ("where it lies", [(home, topic, 0)]),
            ("no such directory", [("/no/such/directory", topic, 0)]),
            ("a relative path", [("data", topic, 0)]),
            ("a path with a slash", [(home + "/", topic, 0)]),
            ("no path", [("", topic, 0)]),
            ("a missing topic", [(home, missing, 0)]),
            ("a missing topic, no such directory", [("/no/such/directory", missing, 0)]),
            ("a missing partition", [(home, topic, 7)]),
            ("a negative partition", [(home, topic, -1)]),
            ("no name", [(home, "", 0)]),
            ("a long name", [(home, long.name, 0)]),
            ("the metadata", [(home, "__cluster_metadata", 0)]),
            ("twice, the last counts", [("/no/such/directory", topic, 0), (home, topic, 0)]),
            ("several", [(home, topic, 0), (home, topic, 1)]),
            ("nothing", []),
        ):
            peer.probe(f"v{version} {step}", _alter(*wanted), version)
            if len({one[1:] for one in wanted}) < len(wanted):
                peer.mark(Unsent.TWICE)


@scenario(AlterReplicaLogDirsRequest, DescribeLogDirsRequest, in_turn=True)
def moves(peer: Peer) -> None:
    version = peer.last(AlterReplicaLogDirsRequest)
    topic = make_topic(peer, "moves")
    fill(peer, topic, batch(peer, b"a", b"b"), batch(peer, b"c"))
    for turn in range(4):
        found = _directories(peer, topic.name)
        if len(found) < 2:
            return
        target = next(path for path, is_there in found.items() if not is_there)
        peer.ask(
            f"move {turn}", _alter((target, topic.name, 0)), version, AlterReplicaLogDirsResponse
        )
        fill(peer, topic, batch(peer, b"%d" % turn))
        peer.until(
            request_for.log_dirs(topic.name, 0),
            peer.last(DescribeLogDirsRequest),
            DescribeLogDirsResponse,
            lambda response, target=target: (  # type: ignore[misc]
                [each.log_dir for each in response.results if each.topics] == [target]
            ),
        )
        ends(peer, f"after move {turn}", topic)
        read_back(peer, f"after move {turn}", topic)
