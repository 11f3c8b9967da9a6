"""A controller that makes itself a voter (`controller.quorum.auto.join.enable`, KIP-1186).

It asks for it once it follows the leader. If the quorum still has this node's id with the directory
of a disk that is gone, that voter is removed first. Source: KafkaRaftClient.pollFollowerAsObserver.
"""

import logging
from typing import TYPE_CHECKING, Final

import trio

from kbroker.broker.log_once import LogOnce
from kbroker.wire.errors import RequestError
from kbroker.wire.messages.add_raft_voter import AddRaftVoterRequest, Listener
from kbroker.wire.messages.remove_raft_voter import RemoveRaftVoterRequest

if TYPE_CHECKING:
    from kbroker.controller.channel import ControllerChannel
    from kbroker.controller.controller import Controller

log = logging.getLogger("kbroker.quorum")

RETRY_S: Final = 0.5
TIMEOUT_MS: Final = 5_000


async def join_quorum(controller: Controller, channel: ControllerChannel, cluster_id: str) -> None:
    """Ask to become a voter whenever this controller is not one, until cancelled."""
    log_once = LogOnce(trio.current_time)
    while True:
        await trio.sleep(RETRY_S)
        if controller.is_voter or controller.leader_id is None or not controller.kraft_version:
            continue
        try:
            problem = await _join(controller, channel, cluster_id)
        except RequestError as error:
            problem = str(error)
        if problem is not None and log_once.is_news(problem):
            log.info("this controller cannot vote yet: %s", problem)


async def _join(controller: Controller, channel: ControllerChannel, cluster_id: str) -> str | None:
    """Remove this node's stale voter, or else add this node. Return any error message.

    Raises RequestError if the request fails.
    """
    me = controller.own_image
    former = controller.voter_with_own_id
    if former is not None:
        removed = await channel.send(
            RemoveRaftVoterRequest(
                cluster_id=cluster_id,
                voter_id=me.controller_id,
                voter_directory_id=former,
            )
        )
        return removed.error_message if removed.error_code else None
    added = await channel.send(
        AddRaftVoterRequest(
            cluster_id=cluster_id,
            timeout_ms=TIMEOUT_MS,
            voter_id=me.controller_id,
            voter_directory_id=controller.directory_id,
            listeners=[
                Listener(name=name, host=endpoint.host, port=endpoint.port)
                for name, endpoint in me.endpoints.items()
            ],
            ack_when_committed=False,
        )
    )
    return added.error_message if added.error_code else None
