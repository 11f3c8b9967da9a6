"""Starts a broker or a cluster in steps, so that the first can be taken ahead of its test.

Creating a start sets the brokers off, and `wait` returns when they serve clients. `use` then adds
what is left of the plan, and stops them after its block. A start that is not used is discarded.
"""

from contextlib import ExitStack, closing, contextmanager
from typing import TYPE_CHECKING, Any

from kbroker.local.cluster.layout import dialled_host
from kbroker.local.secure import SECURE_DIR

from .failures import warning_of_failures
from .kafka import Kafka, starting
from .nodes import KafkaCluster, new_directory
from .process import Processes
from .remote import Remote
from .report import reporting
from .verdicts import drilling, judging

if TYPE_CHECKING:
    from collections.abc import Iterator

    from .kafka import Started
    from .plans import Plan
    from .process import BrokerProcess
    from .thread import BrokerThread


class BrokerStart:
    """The start of a single broker. Each step raises BrokerFailed if the broker has failed."""

    def __init__(self, plan: Plan, processes: Processes) -> None:
        self._keys = dict(plan.settings)
        self._running: BrokerThread | BrokerProcess
        self._started: Started
        with ExitStack() as stack:
            if plan.secure:
                directory = new_directory(plan.in_process, processes)
                stack.callback(directory.remove)
                self._keys.setdefault(SECURE_DIR, f"{directory.path}/secure")
            if plan.in_process:
                # Imported here: it brings Trio, which a process with gevent's patches cannot import
                from .thread import BrokerThread

                self._running = BrokerThread(plan.topics, self._keys)
            else:
                self._running = processes.broker(
                    plan.topics, self._keys, has_registry=plan.registry
                )
            self._running.begin()
            self._stack = stack.pop_all()

    def wait(self) -> None:
        with self._stack:
            self._started = self._running.wait()
            self._stack = self._stack.pop_all()

    def discard(self) -> None:
        with self._stack:
            self._running.kill()

    @contextmanager
    def use(self, plan: Plan) -> Iterator[Kafka]:
        host, port, hub = self._started
        if plan.host is not None:
            host = dialled_host(plan.host)
        with self._stack as stack:
            stack.callback(self._running.stop)
            remote = stack.enter_context(closing(Remote(hub)))
            kafka = Kafka(host, port, remote, self._keys.get(SECURE_DIR))
            if plan.registry:  # first, because the seed may have schemas
                _start_registry(remote, plan, kafka)
            if plan.seed is not None:
                _plant(remote, plan)
            with (
                warning_of_failures(remote),
                drilling(remote, plan.settings),
                reporting(remote, kafka.bootstrap, plan.keep_dir),
                judging(remote, plan.settings),
            ):
                yield kafka


class ClusterStart:
    """The start of a cluster. Each step raises BrokerFailed if a node has failed."""

    def __init__(self, plan: Plan, processes: Processes) -> None:
        assert plan.nodes is not None
        with starting():
            self._cluster = KafkaCluster(
                plan.nodes,
                plan.settings,
                node_ids=plan.node_ids,
                host=plan.host,
                port=plan.port,
                secure=plan.secure,
                in_process=plan.in_process,
                processes=processes,
            )
        with self._ending_on_failure():
            for node in self._cluster.nodes:
                node.start(wait=False)

    def wait(self) -> None:
        with self._ending_on_failure():
            for node in self._cluster.nodes:
                node.wait()

    def discard(self) -> None:
        self._cluster.end()

    @contextmanager
    def use(self, plan: Plan) -> Iterator[KafkaCluster]:
        cluster = self._cluster
        with cluster._ending as ending:
            if plan.registry:
                _start_registry(cluster.remote, plan, cluster, *cluster.nodes)
            _plant(cluster.remote, plan)
            ending.enter_context(warning_of_failures(cluster.remote))
            with (
                drilling(cluster.remote, plan.settings),
                reporting(cluster.remote, cluster.bootstrap, plan.keep_dir),
                judging(cluster.remote, plan.settings),
            ):
                yield cluster

    @contextmanager
    def _ending_on_failure(self) -> Iterator[None]:
        try:
            yield
        except BaseException:
            self._cluster.end()
            raise


@contextmanager
def run_plan(plan: Plan) -> Iterator[Any]:
    """Start the plan's Kafka or KafkaCluster now, and stop it after the block."""
    start = begin(plan, Processes())
    start.wait()
    with start.use(plan) as kafka:
        yield kafka


def begin(plan: Plan, processes: Processes) -> BrokerStart | ClusterStart:
    """Begin the start of the plan's broker or cluster, without waiting for it."""
    return (BrokerStart if plan.nodes is None else ClusterStart)(plan, processes)


def _plant(remote: Remote, plan: Plan) -> None:
    with starting():
        remote.call("plant", {"topics": list(map(str.__str__, plan.topics)), "seed": plan.seed})


def _start_registry(remote: Remote, plan: Plan, *owners: Kafka | KafkaCluster) -> None:
    secure_dir = owners[0].secure_dir
    keys = plan.settings | ({} if secure_dir is None else {SECURE_DIR: secure_dir})
    arguments = {"service": "registry", "keys": keys}
    with starting():
        url = remote.call("start_service", arguments)["url"]
    for each in owners:
        each._registry_url = url
