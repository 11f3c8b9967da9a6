"""The host's methods. Their signatures yield the checks of the parameters, as for operations."""

import itertools
import logging
import os
import threading
import time
from collections import deque
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from typing import Annotated, Final, NamedTuple

from kbroker.harness.control.errors import ControlError, InvalidArgument
from kbroker.harness.control.messages import Fields
from kbroker.harness.control.signatures import About, Operation
from kbroker.local.cluster.layout import NODE_ID_MAX
from kbroker.local.keep_dir import keep_dir
from kbroker.local.secure import USERS
from kbroker.local.secure.clients import CA_FILE, MECHANISM
from kbroker.testing import Kafka, KafkaCluster
from kbroker.testing.clients import CLIENTS, passwords
from kbroker.testing.defaults import defaults_from_variables
from kbroker.testing.failures import failures_of
from kbroker.testing.plans import Plan, make_plan
from kbroker.testing.process import Surroundings, pass_on_logs, surroundings
from kbroker.testing.report import reporter_of
from kbroker.testing.spares import Spares
from kbroker.testing.verdicts import CheckFailed, is_checked, verdicts

from .callers import inputs_of, surroundings_of
from .messages import Login, NodeAddress, Report, Started, Stopped

BROKERS_MAX: Final = 128  # at a time; a cluster counts as one
LOG_LINES_MAX: Final = 50

BrokerId = Annotated[int, About("the id that start has returned")]
_Log = deque[tuple[float, str]]  # lines with their times


class _Running(NamedTuple):
    kafka: Kafka | KafkaCluster
    stack: ExitStack
    log: _Log
    ready_s: float  # the warnings of the start concern every test


class _Logs(logging.Handler):
    """Sorts log records by broker. They arrive in the thread that talks to their broker."""

    def __init__(self) -> None:
        super().__init__()
        self.setFormatter(logging.Formatter("  %(levelname)s %(name)s: %(message)s"))
        self._current = threading.local()

    @contextmanager
    def into(self, lines: _Log) -> Iterator[None]:
        self._current.lines = lines
        try:
            yield
        finally:
            self._current.lines = None

    def emit(self, record: logging.LogRecord) -> None:
        lines = getattr(self._current, "lines", None)
        if lines is not None:  # else the record comes from a spare that no test has used
            lines.append((record.created, self.format(record)))


class Brokers:
    """The brokers and clusters of one host. Any thread may call its methods."""

    def __init__(self) -> None:
        self.logs = _Logs()
        self._running: dict[int, _Running] = {}
        self._ids = itertools.count(1)
        self._places = threading.Semaphore(BROKERS_MAX)
        self._spares = Spares()
        self._preparing = threading.Lock()

    def start(
        self,
        nodes: Annotated[
            int | None, About("start a cluster of so many nodes, not a single broker", minimum=1)
        ] = None,
        topics: Annotated[
            list[str] | None, About("the topics, each as NAME[:PARTITIONS[:KEY=VALUE,...]]")
        ] = None,
        settings: Annotated[dict[str, str] | None, About("keys of server.properties")] = None,
        port: Annotated[int | None, About("listen on this port instead of a free one")] = None,
        seed: Annotated[str | None, About("the path of a file of topics and records")] = None,
        secure: Annotated[bool, About("require TLS and a login, and enforce ACLs")] = False,
        registry: Annotated[bool, About("also start a schema registry")] = False,
        release: Annotated[
            str | None, About("the release of Apache Kafka to respond as, such as 4.3")
        ] = None,
        check: Annotated[bool, About("fail the test for the mistakes of its clients")] = False,
        allow: Annotated[
            list[str] | None, About("findings to allow, each as RULE, topic=NAME or group=NAME")
        ] = None,
        chaos: Annotated[
            int | None, About("from this seed, provoke what Apache Kafka does only rarely")
        ] = None,
        node_ids: Annotated[
            list[int] | None,
            About("start a cluster whose nodes have these ids, not 1 to N", maximum=NODE_ID_MAX),
        ] = None,
        host: Annotated[
            str | None, About("listen on this host, such as localhost, and tell clients its name")
        ] = None,
        environment: Annotated[  # not of str, which Kafka's protocol limits to 32 KiB
            dict[str, object] | None, About("all the variables of the test; by default the host's")
        ] = None,
        directory: Annotated[
            str | None, About("the working directory of the test; by default the host's")
        ] = None,
    ) -> Started:
        """Start a fresh broker or cluster, and wait until it serves clients."""
        where = surroundings_of(environment, directory)
        plan = make_plan(
            nodes,
            topics or (),
            settings,
            node_ids=node_ids,
            host=host,
            port=port or 0,
            seed=None if seed is None else os.path.join(where.directory or "", seed),
            secure=secure,
            registry=registry,
            release=release,
            check=check or None,  # a library sends False for a test that says nothing
            allow=allow or (),
            chaos=chaos,
            defaults=defaults_from_variables(where.environment),
        )._replace(keep_dir=keep_dir(where.environment, base=where.directory))
        if not self._places.acquire(blocking=False):
            raise ControlError(f"{BROKERS_MAX} brokers are running already. Stop some of them.")
        log = _Log(maxlen=LOG_LINES_MAX)
        with self.logs.into(log), ExitStack() as stack:
            stack.callback(self._places.release)
            kafka = stack.enter_context(self._spares.run(plan, where))
            reporter_of(kafka._remote).test = where.environment.get("KBROKER_TEST_NAME", "")
            started = _started(next(self._ids), kafka, plan)
            self._prepare(plan, where)
            self._running[started["broker"]] = _Running(kafka, stack.pop_all(), log, time.time())
        return started

    def call(
        self,
        broker: BrokerId,
        operation: Annotated[str, About("the path of the operation after /v1/")],
        arguments: Annotated[dict[str, object] | None, About("the operation's fields")] = None,
    ) -> Fields:
        """Carry out a test operation."""
        remote = self._find(broker).kafka._remote
        # With the slash, the name cannot be taken for one of the hub's internal calls.
        result: Fields = remote.call(f"/{operation.replace('/', '.')}", arguments or {})
        return result

    def report(
        self,
        broker: BrokerId,
        failed_test: Annotated[
            str | None, About("the name of a test that has failed, to keep its data")
        ] = None,
        began_ms: Annotated[
            int | None, About("when that test began, in milliseconds since 1970")
        ] = None,
    ) -> Report:
        """Describe the last errors, the topics, the groups and the log, for a failed test."""
        kafka, _, log, ready_s = self._find(broker)
        reporter = reporter_of(kafka._remote)
        lines = failures_of(kafka._remote).splitlines()
        draft = reporter.draft(failed_test, began_s := (began_ms or 0) / 1000)
        if draft.is_left_out and not lines:
            return {"text": ""}
        lines += draft.published()
        lines += filter(None, (each.preview() for each in verdicts(kafka._remote)))
        with self.logs.into(log):
            pass_on_logs(kafka._remote.address)
        if own := [line for time_s, line in log if not ready_s < time_s < began_s]:
            lines += ["Log:", *own]
        return {"text": "\n".join([reporter.title, *lines]) if lines else ""}

    def stop(self, broker: BrokerId) -> Stopped:
        """Stop a broker or cluster, and delete its data. Return the warnings about it.

        Raises BrokerFailed if it has failed, and CheckFailed if the checker has found errors.
        """
        running = self._find(broker)
        if self._running.pop(broker, None) is None:
            raise _not_running(broker)
        with running.stack:
            remote = running.kafka._remote
            try:
                text = "".join(each.judge() for each in verdicts(remote))
            except CheckFailed as error:
                kept = reporter_of(remote).keep_at_end()
                raise CheckFailed(f"{failures_of(remote)}\n{error}\n{kept}".strip()) from None
            if failures := failures_of(remote):
                return {"text": f"Warning: {failures}\n{text}".rstrip(), "has_failures": True}
            return {"text": text}

    def _find(self, broker: int) -> _Running:
        try:
            return self._running[broker]
        except KeyError:
            raise _not_running(broker) from None

    def _prepare(self, plan: Plan, where: Surroundings) -> None:
        """Start a spare broker, assuming that the next test asks for the same plan."""
        if where.temporary_root != surroundings().temporary_root:
            return  # it is the test's own, and a spare would write there while the test removes it
        with self._preparing:
            self._spares.prepare(plan, where)


METHODS: Final = {
    "start": Operation(Brokers.start, Started),
    "call": Operation(Brokers.call),
    "report": Operation(Brokers.report, Report),
    "stop": Operation(Brokers.stop, Stopped),
}


def _not_running(broker: int) -> InvalidArgument:
    return InvalidArgument(f"Broker {broker} is not running: it was stopped, or never started.")


def _started(broker: int, kafka: Kafka | KafkaCluster, plan: Plan) -> Started:
    nodes = [
        NodeAddress(id=each.id, bootstrap=each.bootstrap)
        for each in (kafka.nodes if isinstance(kafka, KafkaCluster) else ())
    ] or [NodeAddress(id=each.id, bootstrap=kafka.bootstrap) for each in kafka.status().nodes]
    login = None
    if (folder := kafka.secure_dir) is not None:
        known = passwords(folder)
        of_users = {user: known[user] for user in USERS}
        login = Login(ca_file=f"{folder}/{CA_FILE}", mechanism=MECHANISM, passwords=of_users)
    return {
        "broker": broker,
        "bootstrap": kafka.bootstrap,
        "nodes": nodes,
        "registry_url": kafka.registry_url if plan.registry else None,
        "login": login,
        "is_checked": is_checked(plan.settings),
        "client_settings": {
            user: {client: kafka.client_settings(client, user) for client in CLIENTS}
            for user in USERS
        },
        "inputs": inputs_of(plan),
    }
