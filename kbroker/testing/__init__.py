"""A broker for a test in any style: a process of its own, which ends when the block ends.

    with broker(topics=("orders:3",)) as kafka:
        producer = SomeProducer(bootstrap_servers=kafka.bootstrap)

`cluster` is the same with several nodes, which the test can kill, stop and start again.

The port is a free one, so many brokers may run at once. What the test patches (clocks, sockets, the
file system) or does in its threads does not affect the broker. With `in_process` the broker is a
thread of the test's process, and shares all of that.
"""

from __future__ import annotations

import os
from contextlib import ExitStack, closing, contextmanager
from typing import TYPE_CHECKING

from kbroker.control.errors import ControlError, ControlWarning, InvalidArgument, WaitTimeout
from kbroker.local.cluster.layout import HOST
from kbroker.local.inputs import UserError
from kbroker.local.secure import SECURE_DIR
from kbroker.registry import require_registry

from .arguments import check_port, setting_texts, topic_texts
from .faults import Fault, Rule
from .kafka import BrokerFailed, Kafka, starting
from .launcher import check_system
from .nodes import KafkaCluster, KafkaNode, new_directory
from .process import BrokerProcess
from .remote import Remote
from .report import reporting
from .results import Acl, Group, Member, NodeStatus, Quota, Record, Request, Status

if TYPE_CHECKING:
    from collections.abc import Iterator

    from .arguments import Settings, Topics

__all__ = [
    "Acl",
    "BrokerFailed",
    "ControlError",
    "ControlWarning",
    "Fault",
    "Group",
    "InvalidArgument",
    "Kafka",
    "KafkaCluster",
    "KafkaNode",
    "Member",
    "NodeStatus",
    "Quota",
    "Record",
    "Request",
    "Rule",
    "Status",
    "WaitTimeout",
    "broker",
    "cluster",
]


@contextmanager
def broker(
    topics: Topics = (),
    settings: Settings | None = None,
    *,
    port: int = 0,
    seed: str | os.PathLike[str] | None = None,
    secure: bool = False,
    registry: bool = False,
    in_process: bool = False,
) -> Iterator[Kafka]:
    """Run a fresh broker, on a free port unless `port` is given.

    `topics` is a list of NAME[:PARTITIONS[:KEY=VALUE,...]], or the number of partitions by name.
    `settings` are keys of server.properties, and `seed` is a file of topics and records. Log
    messages are logged in the test's process: at once with `in_process`, else after each phase.
    With `secure`, clients need TLS and a login: see `Kafka.client_settings`.
    With `registry`, a schema registry runs at `Kafka.registry_url`.

    Raises BrokerFailed if it cannot start, and at the end of the block if it has failed.
    """
    check_system()
    with starting():
        topics, keys = topic_texts(topics), setting_texts(settings)
        check_port(port)
        if registry:
            require_registry("registry=True")
        if port:
            if "listeners" in keys:
                raise UserError("give either port or the setting listeners, not both.")
            keys["listeners"] = f"PLAINTEXT://{HOST}:{port}"
    with ExitStack() as stack:
        if secure:
            directory = new_directory(in_process)
            stack.callback(directory.remove)
            keys.setdefault(SECURE_DIR, f"{directory.path}/secure")
        if in_process:
            # Imported here: it brings Trio, which a process with gevent's patches cannot import.
            from .thread import BrokerThread

            running: BrokerThread | BrokerProcess = BrokerThread(topics, keys, seed=_path(seed))
        else:
            running = BrokerProcess(topics, keys, seed=_path(seed))
        running.begin()
        started = running.wait()
        stack.callback(running.stop)
        remote = stack.enter_context(closing(Remote(started.hub)))
        kafka = Kafka(started.host, started.port, remote, keys.get(SECURE_DIR))
        if registry:
            _start_registry(remote, kafka)
        with reporting(remote, kafka.bootstrap):
            yield kafka


@contextmanager
def cluster(
    nodes: int = 3,
    topics: Topics = (),
    settings: Settings | None = None,
    *,
    port: int = 0,
    seed: str | os.PathLike[str] | None = None,
    secure: bool = False,
    registry: bool = False,
    in_process: bool = False,
) -> Iterator[KafkaCluster]:
    """Run a fresh cluster, each node of which is broker and controller. See `broker`.

        with cluster(nodes=3, topics=["orders:6"]) as kafka:
            kafka.nodes[0].kill()

    With `port`, node i listens for clients on port + 10*(i-1), and for nodes on the next port.
    With `in_process`, each node is a thread of the test's process.
    """
    check_system()
    with starting():
        topics = topic_texts(topics)
        check_port(port)
        if registry:
            require_registry("registry=True")
        running = KafkaCluster(
            nodes, setting_texts(settings), port=port, secure=secure, in_process=in_process
        )
    try:
        running.start()
        with starting():
            running.remote.call("plant", {"topics": topics, "seed": _path(seed)})
        if registry:
            _start_registry(running.remote, running, *running.nodes)
        with reporting(running.remote, running.bootstrap):
            yield running
    finally:
        running.end()


def _start_registry(remote: Remote, *owners: Kafka | KafkaCluster) -> None:
    with starting():
        url = remote.call("start_service", {"service": "registry"})["url"]
    for each in owners:
        each._registry_url = url


def _path(seed: str | os.PathLike[str] | None) -> str | None:
    return None if seed is None else os.path.abspath(seed)
