"""A broker for a test in any style: a process of its own, which ends when the block ends.

    with broker(topics=("orders:3",)) as kafka:
        producer = SomeProducer(bootstrap_servers=kafka.bootstrap)

Without a block, call `kafka = broker().start()`, and later `kafka.stop()`.

`cluster` is the same with several nodes, which the test can kill, stop and start again.

The port is a free one, so many brokers may run at once. What the test patches (clocks, sockets, the
file system) or does in its threads does not affect the broker. With `in_process` the broker is a
thread of the test's process, and shares all of that.

The broker has the working directory and the environment that the test has when it asks for it, so
settings can name files and variables as the test sees them.
"""

import os
from collections.abc import Sequence
from functools import partial
from typing import TYPE_CHECKING

from kbroker.harness.control.errors import (
    ControlError,
    ControlWarning,
    InvalidArgument,
    WaitTimeout,
)

from .arguments import Settings, Topics
from .context import KafkaContext
from .failures import BrokerWarning
from .faults import Fault, Rule
from .kafka import BrokerFailed, Kafka
from .nodes import KafkaCluster, KafkaNode
from .plans import make_plan
from .results import Acl, Chaos, Finding, Group, Member, NodeStatus, Quota, Record, Request, Status
from .verdicts import CheckFailed

if TYPE_CHECKING:
    from kbroker.drills.function import drill
    from kbroker.drills.report_types import DrillBug, DrillReport, DrillResult
else:

    def __getattr__(name: str) -> object:
        """Import the names of drills when they are used, so that other tests do not pay for it."""
        if name not in ("drill", "DrillBug", "DrillReport", "DrillResult"):
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        from kbroker.drills import function, report_types

        return getattr(function if name == "drill" else report_types, name)


__all__ = [
    "Acl",
    "BrokerFailed",
    "BrokerWarning",
    "Chaos",
    "CheckFailed",
    "ControlError",
    "ControlWarning",
    "DrillBug",
    "DrillReport",
    "DrillResult",
    "Fault",
    "Finding",
    "Group",
    "InvalidArgument",
    "Kafka",
    "KafkaCluster",
    "KafkaContext",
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
    "drill",
]


def broker(
    topics: Topics = (),
    settings: Settings | None = None,
    *,
    host: str | None = None,
    port: int = 0,
    seed: str | os.PathLike[str] | None = None,
    secure: bool = False,
    registry: bool = False,
    in_process: bool = False,
    release: str | None = None,
    check: bool | None = None,
    allow: Sequence[str] = (),
    chaos: int | None = None,
) -> KafkaContext[Kafka]:
    """Run a fresh broker, during a `with` block or from `start()` to `stop()`.

    It listens on a free port unless `port` is given. With `host`, such as "localhost", it listens
    there, and tells clients that name.

    `topics` is a list of NAME[:PARTITIONS[:KEY=VALUE,...]], or the number of partitions by name.
    `settings` are keys of server.properties, and `seed` is a file of topics and records. Log
    messages are logged in the test's process: at once with `in_process`, else after each phase.
    With `secure`, clients need TLS and a login: see `Kafka.client_settings`.
    With `registry`, a schema registry runs at `Kafka.registry_url`.
    With `release`, such as "3.9", the broker responds as that release of Apache Kafka.
    With `check`, the mistakes of clients that `allow` does not name raise CheckFailed at the end
    of the block. With the random seed `chaos`, the broker provokes what Apache Kafka does only
    rarely. The KBROKER_TEST_* variables set the defaults of these last four arguments, and a key
    in `settings` ranks between an argument and its variable.

    Raises BrokerFailed if it cannot start, and at the end of the block if it has failed.
    """
    plan = partial(
        make_plan,
        None,
        topics,
        settings,
        host=host,
        port=port,
        seed=seed,
        secure=secure,
        registry=registry,
        in_process=in_process,
        release=release,
        check=check,
        allow=allow,
        chaos=chaos,
    )
    return KafkaContext(plan)


def cluster(
    nodes: int | None = None,
    topics: Topics = (),
    settings: Settings | None = None,
    *,
    node_ids: Sequence[int] | None = None,
    host: str | None = None,
    port: int = 0,
    seed: str | os.PathLike[str] | None = None,
    secure: bool = False,
    registry: bool = False,
    in_process: bool = False,
    release: str | None = None,
    check: bool | None = None,
    allow: Sequence[str] = (),
    chaos: int | None = None,
) -> KafkaContext[KafkaCluster]:
    """Run a fresh cluster, each node of which is broker and controller. See `broker`.

        with cluster(nodes=3, topics=["orders:6"]) as kafka:
            kafka.nodes[0].kill()

    It has one node for each of `node_ids`, or else `nodes` (by default 3) with ids from 1.
    With `port`, the i-th node listens for clients on port + 10*(i-1), and for nodes on the next.
    With `in_process`, each node is a thread of the test's process.
    """
    plan = partial(
        make_plan,
        nodes,
        topics,
        settings,
        is_cluster=True,
        node_ids=node_ids,
        host=host,
        port=port,
        seed=seed,
        secure=secure,
        registry=registry,
        in_process=in_process,
        release=release,
        check=check,
        allow=allow,
        chaos=chaos,
    )
    return KafkaContext(plan)
