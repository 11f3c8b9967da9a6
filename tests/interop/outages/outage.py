"""One outage: a cluster, a state, and the workers of several libraries, all at once.

Records keep arriving while the state lasts. A worker is healthy if it handles the last of them
before the state ends, and catches up afterwards.
"""

import itertools
import time
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING

from kbroker.broker.coordinators.runtime.finder import partition_for
from kbroker.client.admin import groups, topics
from kbroker.client.records.reading import END, Isolation, Reader, offsets_for
from kbroker.compat.behaviour.topic_requests import await_leaders, produce
from kbroker.compat.kit import request_for
from kbroker.compat.kit.batches import batch
from kbroker.compat.kit.ports import free_ports
from kbroker.compat.kit.waiting import TIMEOUT_S, WaitTimeout, until
from kbroker.controller.topic_names import CONSUMER_OFFSETS, TRANSACTION_STATE
from tests.interop.checks.families.libraries import Program, build
from tests.interop.quorum.nodes import nodes, started
from tests.interop.replication import cluster_admin

from .states import PROBE, commit_all
from .workers import COMMITTED, STARTING, STORED, WORKING, workers_of

if TYPE_CHECKING:
    from collections.abc import Collection

FEED_INTERVAL_S = 5
# An error counts only this soon after the state began, because the clients' timeouts of 60 s expire
# or not with the speed of the machine. The gap keeps an error that both brokers cause at about the
# same time from counting only against kbroker.
OUR_ERRORS_S, THEIR_ERRORS_S = 45, 59


@dataclass
class Outcome:
    faults: set[str]
    details: str = ""


@dataclass(frozen=True)
class Hold:
    """How long a state lasts."""

    # That of the feeding, and a third more. By default, this outlasts the clients' timeouts of
    # 30 s, and not those of 60 s.
    feed_s: int = 30
    # It then goes on until all workers have caught up, except those named in `stalling`.
    stalling: Collection[str] = ()
    patience_s: int = 90


def run_outage(state_class, folder, libraries, hold, *, is_ours):
    """Return each worker's outcome by its name."""
    commands = {name: build(name) for name in libraries}
    workers = workers_of(libraries)
    count = _spread_groups(workers)
    settings = {
        **cluster_admin.SETTINGS,
        "offsets.topic.num.partitions": str(count),
        "transaction.state.log.num.partitions": str(count),
        **state_class.settings,
    }
    cluster = nodes(folder, ours=frozenset({1, 2, 3} if is_ours else ()), settings=settings)
    state = state_class(cluster)
    bootstrap = ",".join(_add_client_listener(state.nodes[each]) for each in state.visible)
    with ExitStack() as stack:
        _note(f"starting {cluster[0].name} and two more, for {state.name}")
        state.before_start(stack, workers)
        stack.enter_context(started(cluster))
        log = stack.enter_context((folder / "clients.log").open("w"))
        programs = {
            name: stack.enter_context(Program(command, command_s=None, stderr=log))
            for name, command in commands.items()
        }
        outage = Outage(state, workers, programs, bootstrap)
        stack.callback(outage.end_workers)
        outage.set_up(count)
        return outage.run(hold, is_ours=is_ours)


class Outage:
    def __init__(self, state, workers, programs, bootstrap):
        self.state, self.workers = state, workers
        self.programs, self.bootstrap = programs, bootstrap
        self.cluster = list(state.nodes.values())
        self.count = 0  # of the records in each input

    def set_up(self, coordinator_partitions):
        """Create the topics, write the first records, and commit half of them for each group."""
        state = self.state
        for name in (CONSUMER_OFFSETS, TRANSACTION_STATE):
            self._create(name, coordinator_partitions, state.coordinators, "compact")
        for name, (partitions, replicas) in state.input_topics.items():
            self._create(name, partitions, replicas)
        for name in (PROBE, *(each.key for each in self.workers if each.has_output)):
            self._create(name, 1, state.outputs)
        cluster_admin.in_sync(self.cluster)
        for name, (partitions, replicas) in state.input_topics.items():
            with state.raw(replicas[0]) as raw:
                await_leaders(raw, name, partitions)
        for _ in range(STORED):
            self._feed()
        with state.raw(state.coordinators[0]) as raw:
            for worker in self.workers:
                if worker.has_group:
                    offsets = dict.fromkeys(range(worker.input_partitions), 0) | {0: COMMITTED}
                    commit_all(raw, request_for.commit(worker.key, worker.input, offsets))
        state.prepare()

    def run(self, hold, *, is_ours):
        working = self._begin_workers(WORKING)
        until(lambda: not self._behind(working), lambda: self._describe(self._behind(working)))
        began = time.monotonic()
        self.state.begin()
        _note("the state holds")
        self._begin_workers(STARTING)
        self._hold(hold)
        stalled = self._behind(self.workers)
        _note("the state ends")
        errors_s = min(OUR_ERRORS_S, time.monotonic() - began) if is_ours else THEIR_ERRORS_S
        self.state.end()
        stuck = self._recover()
        assert not [each.name for each in self.workers if not each.is_alive()], "see clients.log"
        self.end_workers()
        _note("the workers have ended")
        outcomes = {name: Outcome(faults) for name, faults in self.state.faults().items()}
        for worker in self.workers:
            output = self._output_of(worker) if worker.has_output else []
            errors = [(round(at - began), text[-300:]) for at, text in worker.errors]
            found = {
                "stalls": worker in stalled,
                "never-recovers": worker in stuck,
                "gives-up": any(0 <= at < errors_s for at, _ in errors),
            }
            faults = worker.record_faults(output) | {each for each in found if found[each]}
            details = f"handled {worker.handled}, wrote {output}, errors by second {errors}"
            outcomes[worker.name] = Outcome(faults, details)
        return outcomes

    def end_workers(self):
        for worker in self.workers:
            worker.ending.set()
        for program in self.programs.values():
            program.kill()

    def _begin_workers(self, phase):
        chosen = [each for each in self.workers if each.phase == phase]
        for worker in chosen:
            worker.begin(self.programs[worker.library_name], self.bootstrap)
        return chosen

    def _hold(self, hold):
        expected = [each for each in self.workers if each.name not in hold.stalling]
        for _ in range(hold.feed_s // FEED_INTERVAL_S):
            self.state.check()
            time.sleep(FEED_INTERVAL_S)
            self._feed()
        time.sleep(hold.feed_s / 3)
        with suppress(WaitTimeout):  # those that are behind then have stalled
            until(lambda: not self._behind(expected), timeout_s=hold.patience_s, interval_s=0.2)
        self.state.check()

    def _recover(self):
        """Feed more records until all workers have caught up. Return those that never do.

        A single record would not do, because a producer may give it up.
        """
        first, deadline = self.count + 1, time.monotonic() + TIMEOUT_S
        behind = self.workers
        while behind and time.monotonic() < deadline:
            self._feed()
            time.sleep(FEED_INTERVAL_S)
            behind = self._ask(partial(_unfinished, behind, first))
        return behind

    def _behind(self, workers):
        return [each for each in workers if not each.has_reached(self.count)]

    def _describe(self, workers):
        return {each.name: (each.handled, each.errors[-1:]) for each in workers}

    def _feed(self):
        for name, (_, replicas) in self.state.input_topics.items():
            with self.state.raw(replicas[0]) as raw:
                response = produce(raw, name, batch(b"%d" % self.count), acks=1)
                assert (response.error_code, response.base_offset) == (0, self.count)
        self.count += 1
        for worker in self.workers:
            worker.wanted = self.count

    def _create(self, name, partitions, replicas, policy="delete"):
        configs = {"cleanup.policy": policy, "min.insync.replicas": str(min(2, len(replicas)))}
        placed = [list(replicas)] * partitions
        self._ask(lambda to: topics.create_topic(to, name, None, None, configs, assignment=placed))

    def _output_of(self, worker):
        """Return a worker's output. A transaction's markers may follow its commit's response."""
        with suppress(WaitTimeout):  # then it has lost records
            until(lambda: set(worker.handled) <= set(self._read(worker.key)))
        return self._read(worker.key)

    def _read(self, topic):
        """Return the numbers that are committed in a topic."""

        async def read(client):
            await client.topic(topic)
            where, numbers = (topic, 0), []
            ends = await offsets_for(client, {where: END}, Isolation.READ_COMMITTED)
            reader = Reader(client, {where: 0})
            while reader.positions[where] < ends[where]:
                numbers += [int(each.value) for found in await reader.read(1) for each in found]
            return numbers

        return self._ask(read)

    def _ask(self, what):
        return cluster_admin.ask(self.cluster, what)


async def _unfinished(workers, count, client):
    """Return the workers that have not handled and committed so many records."""

    async def has_committed(worker):
        return (await groups.committed_offsets(client, worker.key))[worker.input, 0] >= count

    return [
        each
        for each in workers
        if not each.has_reached(count) or (each.has_group and not await has_committed(each))
    ]


def _spread_groups(workers):
    """Give each group a partition of `__consumer_offsets`, and return the number of partitions.

    Otherwise one worker's pending commit could delay the requests of another.
    """
    members = [each for each in workers if each.has_group]
    count = len(members) + 1
    taken = {partition_for(PROBE, count)}
    for worker in members:
        keys = (f"{worker.key}-{number}" for number in itertools.count())
        worker.key = next(key for key in keys if partition_for(key, count) not in taken)
        taken.add(partition_for(worker.key, count))
    return count


def _note(event):
    """Print an event with its time, to compare with the brokers' logs."""
    print(time.strftime("%T"), event, flush=True)


def _add_client_listener(node):
    """Add a listener for the workers, who learn only of nodes that have it. Return its address."""
    address = f"{node.host}:{free_ports(1)[0]}"
    listeners = f"{node.config['listeners']},CLIENT://{address}"
    protocols = ",".join(f"{name}:PLAINTEXT" for name in ("PLAINTEXT", "CONTROLLER", "CLIENT"))
    node.add_settings({"listeners": listeners, "listener.security.protocol.map": protocols})
    return address
