"""The part of a node that belongs to the quorum, whatever else the node is.

It is a controller or an observer. If there may be other nodes, it has a way to them, a server for
its controller's listeners, and keeps its controller registered.
"""

import logging
from typing import TYPE_CHECKING

import trio

from kbroker.common.jobs import keep_running, run_contained
from kbroker.config.checks.roles import CONTROLLER

if TYPE_CHECKING:
    from collections.abc import Iterable

    from kbroker.broker.node.channels.controller_channel import QuorumChannel
    from kbroker.broker.node.directories.opening import Node
    from kbroker.broker.server.binding import BoundListeners
    from kbroker.broker.server.server import Server
    from kbroker.common.network.transport import Network
    from kbroker.config import DynamicConfigs
    from kbroker.controller.channel import NodeChannel

    from .controller_node import ControllerRegistrar

# When a starting node first reports that it finds no active controller, and how often after that.
FIRST_REPORT_S = 6.0
REPORT_S = 60.0

log = logging.getLogger("kbroker.quorum")


class QuorumMember:
    """A node's membership in the quorum. `channel` reaches the active controller."""

    def __init__(
        self, node: Node, listeners: BoundListeners, configs: DynamicConfigs, network: Network
    ) -> None:
        """Create the member, which serves the controller's `listeners`."""
        config = configs.broker
        self._controller = node.controller
        self._peers = node.peers
        self._backlog = config.socket_listen_backlog_size
        self._server: Server | None = None
        self._registrar: ControllerRegistrar | None = None
        self._joins = config.controller_quorum_auto_join_enable
        self._cluster_id = node.cluster_id
        self.channel: NodeChannel = node.controller.channel
        self._to_quorum: QuorumChannel | None = None
        if node.peers is None:
            return
        # Imported late: a lone node never needs these.
        from kbroker.broker.node.channels.controller_channel import QuorumChannel

        from .controller_node import ControllerRegistrar, controller_server

        self.channel = self._to_quorum = QuorumChannel(
            node.controller,
            node.peers.connect,
            request_timeout_ms=config.controller_socket_timeout_ms,
            release=config.release,
        )
        if CONTROLLER in config.process_roles:
            self._server = controller_server(node, listeners, configs, network)
            self._registrar = ControllerRegistrar(node.controller, self.channel)

    def limits_changed(self, keys: Iterable[str]) -> None:
        """Apply changed connection limits to the controller's listeners."""
        if self._server is not None:
            self._server.limits_changed(keys)

    async def run(self, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
        """Run until cancelled. Raises OSError if a listener cannot be served."""
        try:
            await self._run(task_status)
        finally:
            if self._to_quorum is not None:
                await self._to_quorum.close()

    async def _report_missing_quorum(self) -> None:
        """Log what a starting node waits for, until it has found the active controller."""
        controller = self._controller
        offset = controller.applied_offset
        await trio.sleep(FIRST_REPORT_S)
        while not controller.has_quorum and controller.applied_offset == offset:
            log.warning(
                "found no active controller at %s. A majority of the voters must be running. If "
                "their addresses have changed, list the new ones in controller.quorum.voters. A "
                "new quorum without that key needs `kbroker format` with --standalone or "
                "--initial-controllers. A controller with an epoch below this node's, which is %d, "
                "is not followed: check that it has not started on an empty volume",
                ", ".join(f"{host}:{port}" for host, port in controller.quorum_addresses),
                controller.epoch,
            )
            await trio.sleep(REPORT_S)

    async def _run(self, task_status: trio.TaskStatus[None]) -> None:
        async with trio.open_nursery() as nursery:
            if self._peers is not None:
                await nursery.start(
                    self._peers.run, self._controller.receive, self._controller.refused
                )
            if self._server is not None:
                await nursery.start(self._server.run, self._backlog)
            await nursery.start(self._controller.run)
            if self._peers is not None:
                nursery.start_soon(
                    run_contained, "reporting a missing quorum", self._report_missing_quorum
                )
            if self._registrar is not None:
                nursery.start_soon(self._registrar.run)
                if self._joins:
                    from .auto_join import join_quorum

                    nursery.start_soon(
                        keep_running,
                        "joining the quorum",
                        join_quorum,
                        self._controller,
                        self.channel,
                        self._cluster_id,
                    )
            task_status.started()
