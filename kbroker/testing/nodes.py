"""The objects that a test gets for its cluster, and for each node of it.

The ports stay the cluster's while a node is away, and so does the data.
"""

from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack
from functools import partial
from typing import Protocol

from kbroker.harness.control.errors import InvalidArgument
from kbroker.harness.control.messages import HubAddress
from kbroker.local.cluster.layout import (
    HOST,
    NODE_PORTS,
    FreePorts,
    cluster_keys,
    dialled_host,
    fixed_ports,
    node_keys,
    refusal,
    with_client_ports,
)
from kbroker.local.secure import ADMIN, SECURE_DIR

from .arguments import Topics, suggesting
from .clients import client_settings
from .kafka import BrokerFailed, Kafka, NodePlace, Started, cannot_start, starting
from .operations import Operations
from .process import Processes
from .remote import Remote
from .waits import Waits, wait_blocking


class _Running(Protocol):
    """A node's broker: a BrokerProcess or a BrokerThread."""

    def begin(self) -> None: ...
    def wait(self) -> Started: ...
    def stop(self) -> None: ...
    def kill(self) -> None: ...
    def pause(self) -> None: ...
    def resume(self) -> None: ...
    def end(self) -> None: ...


class _Directory(Protocol):
    """A cluster's directory and hub: an OwnDirectory or a KeptDirectory."""

    path: str
    cluster_id: str
    hub: HubAddress

    def remove(self) -> None: ...


class _NodeWaits(Waits[None, int]):
    """The usual waits. Calling it waits until the node serves clients, or raises BrokerFailed."""

    def __init__(self, remote: Remote, wait_started: Callable[[], None]) -> None:
        super().__init__(partial(wait_blocking, remote))
        self._wait_started = wait_started

    def __call__(self) -> None:
        self._wait_started()


class KafkaNode(Kafka):
    """One node, with its own address as `bootstrap`.

    `stop`, `kill`, `start`, `pause` and `resume` act on its process, and all other operations on
    the whole cluster.
    """

    __slots__ = ("_has_started", "_launch", "_running", "id")

    def __init__(
        self,
        node_id: int,
        port: int,
        launch: Callable[[], _Running],
        remote: Remote,
        secure_dir: str | None,
        host: str = HOST,
    ) -> None:
        super().__init__(host, port, remote, secure_dir)
        self.id = node_id
        self._launch = launch
        self._has_started = False
        self._running: _Running | None = None

    @property
    def is_running(self) -> bool:
        """Whether the test has started it and not ended it; it may be paused."""
        return self._running is not None

    def start(self, node: int | None = None, *, wait: bool = True) -> None:
        """Start the node on its existing data, and wait until it serves clients.

        That needs a majority of the nodes. Without one, pass `wait=False` and call `wait()` later.
        """
        self._check_own(node)
        assert self._running is None, f"node {self.id} runs already"
        running = self._launch()
        running.begin()
        self._running, self._has_started = running, False
        if wait:
            self.wait()

    @property
    def wait(self) -> _NodeWaits:
        return _NodeWaits(self._remote, self._wait_started)

    def _wait_started(self) -> None:
        running = self._there
        if self._has_started:
            return
        try:
            running.wait()
            self._has_started = True
        except BrokerFailed:
            self._running = None
            raise

    def stop(self, node: int | None = None) -> None:
        """Stop the node cleanly, like SIGTERM, after moving its leaderships away."""
        self._check_own(node)
        running, self._running = self._there, None
        self._tell_hub("freeze", operation="stop")
        running.stop()
        self._tell_hub("ended")

    def kill(self, node: int | None = None) -> None:
        """Kill the node, like SIGKILL."""
        self._check_own(node)
        running, self._running = self._there, None
        self._tell_hub("freeze", operation="kill")
        running.kill()
        self._tell_hub("ended")

    def pause(self, node: int | None = None) -> None:
        """Freeze the node, like SIGSTOP. It keeps its connections but does not respond."""
        self._check_own(node)
        self._tell_hub("freeze", operation="pause")
        self._there.pause()

    def resume(self, node: int | None = None) -> None:
        self._check_own(node)
        self._there.resume()
        self._tell_hub("thaw")

    def create_topics(self, topics: Topics) -> None:
        """Create the topics that do not exist. Raises BrokerFailed."""
        with starting():
            super().create_topics(topics)

    def _check_own(self, node: int | None) -> None:
        if node not in (None, self.id):
            raise InvalidArgument(f"This is node {self.id}. Ask the cluster for node {node!r}.")

    def _tell_hub(self, what: str, **more: str) -> None:
        self._remote.call(what, {"node": self.id, **more})

    def end(self) -> None:
        """Tear the node down after the test. Raises BrokerFailed if it had failed."""
        running, self._running = self._running, None
        if running is not None:
            running.end()

    @property
    def _there(self) -> _Running:
        assert self._running is not None, f"node {self.id} does not run"
        return self._running


class KafkaCluster(Operations):
    """A running cluster: `bootstrap` has the addresses of all nodes."""

    def __init__(
        self,
        nodes: int,
        settings: Mapping[str, str],
        *,
        in_process: bool,
        port: int = 0,
        secure: bool = False,
        processes: Processes | None = None,
        node_ids: Sequence[int] = (),
        host: str | None = None,
        make_directory: Callable[[], _Directory] | None = None,
    ) -> None:
        """Reserve ports and a directory, starting no node. Raises BrokerFailed on failure.

        `make_directory` is for a caller that runs the hub itself.
        """
        ids = node_ids or range(1, nodes + 1)
        self._processes = processes or Processes()
        try:
            self._free = FreePorts(0 if port else nodes)
        except OSError as error:
            raise BrokerFailed(cannot_start(error)) from error
        try:
            ports = fixed_ports(port, nodes, f"port={port}") if port else self._free.ports
            if NODE_PORTS in settings:
                with starting():
                    ports = with_client_ports(ports, settings[NODE_PORTS])
                settings = {key: text for key, text in settings.items() if key != NODE_PORTS}
            self._ports = [
                each._replace(host=host, id=i) for i, each in zip(ids, ports, strict=True)
            ]
            if (sentence := refusal(settings, node_keys(ids[0], self._ports, ""))) is not None:
                raise BrokerFailed(cannot_start(sentence))
            make = make_directory or partial(new_directory, in_process, self._processes)
            self._directory = make()
        except BaseException:
            self._free.close()
            raise
        self.remote = Remote(self._directory.hub)
        super().__init__(self.remote)
        self._ending = ExitStack()  # unwinds once, also if the test calls `end` itself
        self._ending.callback(self._tear_down)
        self._settings = cluster_keys(nodes, settings)
        if secure:
            self._settings.setdefault(SECURE_DIR, f"{self._directory.path}/secure")
        self.secure_dir = self._settings.get(SECURE_DIR)
        self._in_process = in_process
        self.nodes = [
            KafkaNode(
                node_id,
                each.clients,
                partial(self._node, node_id),
                self.remote,
                self.secure_dir,
                dialled_host(host),
            )
            for node_id, each in zip(ids, self._ports, strict=True)
        ]
        self.bootstrap = ",".join(node.bootstrap for node in self.nodes)

    def client_settings(self, client: str = "librdkafka", user: str = ADMIN) -> dict[str, str]:
        """Return the address and any login for "librdkafka", "kafka-python" or "java"."""
        return client_settings(self.bootstrap, self.secure_dir, client, user, self._registry_url)

    def __repr__(self) -> str:
        return f"KafkaCluster({self.bootstrap!r})"

    @suggesting
    def start(self, node: int | None = None, topics: Sequence[str] = ()) -> None:
        """Start a stopped node, or all in parallel, and then create `topics`.

        Waits until the nodes serve clients, unless they cannot reach a majority. Raises
        BrokerFailed if one cannot start.
        """
        stopped = [each for each in self._select(node) if not each.is_running]
        cut_off = [each.id for each in self.status().nodes if each.state in ("paused", "isolated")]
        for each in stopped:
            each.start(wait=False)
        reachable = [each for each in self.nodes if each.is_running and each.id not in cut_off]
        if 2 * len(reachable) > len(self.nodes):
            for each in reachable:
                each.wait()
        if topics:
            self.nodes[0].create_topics(topics)

    @suggesting
    def stop(self, node: int | None = None) -> None:
        """Stop the process of a node cleanly, or those of all nodes."""
        self.resume(node)
        running = self._running(node)
        if len(running) == len(self.nodes):
            super().stop()  # together, because none could hand its partitions to another
        for each in running:
            each.stop()

    @suggesting
    def kill(self, node: int | None = None) -> None:
        """Kill the process of a node, or those of all nodes."""
        for each in self._running(node):
            each.kill()

    @suggesting
    def pause(self, node: int | None = None) -> None:
        """Freeze the process of a node, or those of all nodes."""
        for each in self._running(node):
            each.pause()

    @suggesting
    def resume(self, node: int | None = None) -> None:
        """Let a paused node continue, or all."""
        for each in self._running(node):
            each.resume()

    def _select(self, node: object) -> list[KafkaNode]:
        if node is None:
            return self.nodes
        found = [each for each in self.nodes if type(node) is int and each.id == node]
        if not found:
            known = ", ".join(str(each.id) for each in self.nodes)
            raise InvalidArgument(f"There is no node {node!r}. The nodes are: {known}.")
        return found

    def _running(self, node: int | None) -> list[KafkaNode]:
        return [each for each in self._select(node) if each.is_running]

    def end(self) -> None:
        """Tear the cluster down. Raises BrokerFailed if a node had failed by itself."""
        self._ending.close()

    def _tear_down(self) -> None:
        failure = None
        for node in self.nodes:
            try:
                node.end()
            except BrokerFailed as error:
                failure = failure or error
        self.remote.close()
        self._directory.remove()
        self._free.close()
        if failure is not None:
            raise failure

    def _revive(self) -> None:
        self.faults.clear()  # a node cannot start while it is cut off
        self.resume()
        self.start()

    def _node(self, node_id: int) -> _Running:
        directory = self._directory
        ports = self._ports
        keys = node_keys(node_id, ports, f"{directory.path}/node{node_id}")
        place = NodePlace(directory.cluster_id, directory.path, keys, directory.hub)
        if self._in_process:
            from .thread import BrokerThread

            return BrokerThread((), self._settings, place)
        return self._processes.broker((), self._settings, place)


def new_directory(in_process: bool, processes: Processes) -> _Directory:
    """Create a temporary directory that brokers can use, even if the test fakes its files."""
    if in_process:
        # Imported here: it brings Trio, which a process with gevent's patches cannot import.
        from .thread import OwnDirectory

        return OwnDirectory()
    return processes.directory()
