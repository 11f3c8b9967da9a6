"""An operator's mistakes. Each may cost what it costs on Apache Kafka, and no more.

| mistake | may cost |
|---|---|
| a stopped broker's metadata log is removed | nothing |
| the only controller runs on an empty volume for a while | what it acknowledges, and a start |
| a voter is added that is gone, or only a broker | nothing: it is refused |
| a live broker is unregistered | its place in the ISR and the ELR, until it is restarted |
| disks are replaced, or a log directory is left out | the replicas that were there |
| a topic is created again while a broker is down, or a log directory is full | nothing |

The operator makes one mistake at a time, but each may meet any other fault. No voter loses its
metadata for good, which only `quorum_storm` can allow for.
"""

from contextlib import suppress
from math import inf
from random import Random
from typing import TYPE_CHECKING

import trio

from kbroker.compat.kit import request_for
from kbroker.storage.errors import DiskError
from kbroker.storage.record.builder import NewRecord, build_batch
from kbroker.wire.messages.elect_leaders import ElectLeadersRequest, TopicPartitions
from kbroker.wire.messages.unregister_broker import UnregisterBrokerRequest
from tests.sim.checks.losses import serves
from tests.sim.checks.model import Violation
from tests.sim.checks.quorum import LOG
from tests.sim.clients.common import AGAIN_S, MAY_PASS, call, until_none
from tests.sim.clients.operator.facts import demand
from tests.sim.clients.topics import create_on
from tests.sim.simulator import voters
from tests.sim.simulator.cluster import BEGAN_MS, DATA, MORE_DATA, PORT

from .drawn import Fault
from .renewals import WHILE_DOWN, WHILE_FULL, Renewals

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Iterable, Iterator

    from tests.sim.checks.history import History
    from tests.sim.checks.replicas import Replicas
    from tests.sim.clients.common import Context
    from tests.sim.simulator.cluster import Node

REMOVED_LOG = "a metadata log is removed"
EMPTY_VOLUME = "the controller starts on an empty volume"
GONE_VOTER = "a voter that is gone is added"
UNREGISTERED = "a live broker is unregistered"
NEW_DISK = "a disk is replaced"
NEW_DISKS = "all brokers stop, and some disks are replaced"
LEFT_OUT = "a log directory is left out"
OF_NODES = (REMOVED_LOG, EMPTY_VOLUME, GONE_VOTER, UNREGISTERED, NEW_DISK, NEW_DISKS, LEFT_OUT)
OF_TOPICS = (WHILE_DOWN, WHILE_FULL)
KINDS = (*OF_NODES, *OF_TOPICS)
ORDER_MATTERS = (REMOVED_LOG, NEW_DISKS)  # only some orders of events are risky, so they come twice
SPREAD = "spread"  # a topic with a partition for each rotation of the brokers
WITH_ONE_VOTER = (EMPTY_VOLUME, NEW_DISKS)
UNCLEAN = 1  # a type of election
VOLUME = "/empty"
OLD_EPOCH = 3  # of the quorum. In Apache Kafka too, only a higher epoch keeps a broker away.
LATE_S = 4.0  # for which its last responses may be on a slow link
WAIT_S = 10.0  # for the state that a mistake needs, without which it is not made


def kinds_with(voter_count: int) -> list[str]:
    """Return the mistakes that can be made in a cluster with so many voters."""
    return [each for each in KINDS if voter_count == 1 or each not in WITH_ONE_VOTER]


def mistakes_of(seed: int, last_s: float, brokers: list[int], voter_count: int) -> Iterator[Fault]:
    """Yield a seed's mistakes, which begin within `last_s`. `brokers` are no voters."""
    rng = Random(f"{seed} mistakes")
    kinds = [each for each in (*OF_NODES, *ORDER_MATTERS) if each in kinds_with(voter_count)]
    drawn = rng.choices(kinds, k=rng.randint(1, 3)) + rng.sample(OF_TOPICS, rng.randint(0, 1))
    for kind in drawn:
        at_s, for_s = rng.uniform(last_s / 4, last_s), rng.uniform(0.5, 4)
        yield Fault(round(at_s, 3), kind, round(for_s, 3), rng.choice(brokers))


def settings_with_mistakes(faults: Iterable[Fault]) -> dict[str, str]:
    """Return broker settings for a run with these faults.

    A controller that restarts from a snapshot knows less than one that replays its log, so a run
    that replaces several disks writes snapshots often, whatever its age. Others need runs without:
    a snapshot spares a broker without a metadata log all older states.
    """
    if not any(each.kind == NEW_DISKS for each in faults):
        return {}
    return {"metadata.log.max.record.bytes.between.snapshots": "300"}


class Mistakes:
    """Makes the mistakes in one cluster, whose quorum is dynamic.

    `start` starts a node unless it runs. `on_new_disk` is told of a node whose files are gone.
    """

    def __init__(
        self,
        context: Context,
        replicas: Replicas,
        voter_ids: tuple[int, ...],
        start: Callable[[Node], Awaitable[None]],
        on_new_disk: Callable[[Node], None] = lambda node: None,
    ) -> None:
        self._context = context
        self._replicas = replicas
        self._start = start
        self._on_new_disk = on_new_disk
        nodes = context.cluster.nodes
        self._voters = [each for each in nodes if each.id in voter_ids]
        self._brokers = [each for each in nodes if each.id not in voter_ids]
        self._directories = {each: voters.directory(each.id, 0) for each in self._brokers}
        self._one_at_a_time = trio.Lock()

    async def prepare(self, adapted: Callable[[dict[str, str]], dict[str, str]]) -> None:
        """Store a record on the brokers in each order of replicas. Call it before the faults.

        The controller breaks ties by that order, and the clients' topics have only a few. `adapted`
        gives a topic's configs the form that the simulation needs.
        """
        context, ids = self._context, [each.id for each in self._brokers]
        self._renewals = Renewals(context, self._start, adapted({}))
        orders = [ids[first:] + ids[:first] for first in range(len(ids))]
        configs = adapted({"flush.messages": "1", "min.insync.replicas": "1"})
        await create_on(context, SPREAD, orders, configs)
        await until_none(lambda: self._replicas.unopened)
        batch = build_batch([NewRecord(BEGAN_MS, None, b"spread")])
        for index, order in enumerate(orders):
            async with context.caller(f"node{order[0]}", PORT) as leader:
                await demand(leader, request_for.produce(SPREAD, batch, partition=index), 12)

    async def make(self, fault: Fault) -> None:
        """Make a mistake at its time, and return when the operator has undone what it can."""
        await trio.sleep(fault.at_s)
        cluster, model = self._context.cluster, self._context.model
        mistake = {
            REMOVED_LOG: self._remove_metadata_log,
            EMPTY_VOLUME: self._start_on_empty_volume,
            GONE_VOTER: self._add_voter,
            UNREGISTERED: self._unregister,
            NEW_DISK: self._replace_disk,
            NEW_DISKS: self._replace_disks,
            LEFT_OUT: self._leave_out,
            WHILE_DOWN: self._renewals.while_down,
            WHILE_FULL: self._renewals.while_full,
        }[fault.kind]
        async with self._one_at_a_time:
            model.remark(f"mistake: {fault}")
            with suppress(*MAY_PASS):
                await mistake(cluster.node(fault.node), fault.for_s, cluster.world.rng(repr(fault)))
                model.count(f"fault: {fault.kind}")

    async def watch(self) -> None:
        """Check the voters, and repair what the mistakes leave behind, until cancelled.

        A request without a response may unregister a broker much later.
        """
        while True:
            await trio.sleep(1)
            for node in self._voters:
                if node.raft and (added := node.raft.voters.ids - {x.id for x in self._voters}):
                    raise Violation(f"node{min(added)} is no controller, and has become a voter")
            for node in self._brokers:
                if node.is_ready and node in self._replicas.unregistered:
                    async with self._one_at_a_time:
                        node.kill()
                        await self._start(node)
            for history in list(self._replicas.histories.values()):
                if _awaits_a_choice(history, self._replicas.active):
                    with suppress(*MAY_PASS):
                        await self._elect_the_longest(history)

    async def _elect_the_longest(self, history: History) -> None:
        """Choose the successor of an emptied leader, as docs/repairs.md advises."""
        topic, index = history.where
        ends = {node_id: each.files.end_offset for node_id, each in history.replicas.items()}
        replicas = sorted(history.state.replicas, key=lambda each: (-ends.get(each, 0), each))
        wanted = [TopicPartitions(topic=topic, partitions=[index])]
        async with self._context.any_node() as caller:
            await demand(caller, request_for.reassign(topic, {index: replicas}))
            await call(caller, ElectLeadersRequest(election_type=UNCLEAN, topic_partitions=wanted))
        self._context.model.count("fault: an operator elects the successor of an emptied leader")

    async def _remove_metadata_log(self, node: Node, for_s: float, rng: Random) -> None:
        await _halt(node, rng)
        if node.disk.is_dir(LOG):
            node.disk.put(LOG, None)
        node.settings["controller.quorum.fetch.max.bytes"] = "1"  # as if the history were long
        await self._start(node)

    async def _start_on_empty_volume(self, _: Node, for_s: float, rng: Random) -> None:
        (node,) = self._voters
        while node.raft is None or node.raft.epoch < OLD_EPOCH:
            await _halt(node, rng)
            await self._start(node)
            await _until(lambda: node.is_ready)
        await _until(lambda: all(map(_knows_old_epoch, self._brokers)))
        await _halt(node, rng)
        if node.disk.is_dir(VOLUME):
            node.disk.put(VOLUME, None)
        self._context.cluster.empty_until_s = inf
        # A broker that starts meanwhile registers there, but must not follow.
        end_risk = self._risk_registrations(self._brokers)
        with suppress(DiskError):  # the disk is full
            node.format(voters.initial_voters(node, [node.id]), VOLUME)
            # Clients would get wrong responses from a broker in this process, as from Kafka's.
            listener = f"{voters.LISTENER}://{node.name}:{voters.PORT}"
            node.start({"log.dirs": VOLUME, "process.roles": "controller", "listeners": listener})
        life = node.lives
        await trio.sleep(2 * for_s)
        if node.lives == life:  # any other start finds the real volume
            node.kill()
        self._context.cluster.empty_until_s = trio.current_time() + LATE_S
        end_risk()
        await self._start(node)
        for each in self._brokers:
            if each.is_running:
                await each.settled()
                await self._start(each)

    async def _add_voter(self, node: Node, for_s: float, rng: Random) -> None:
        if rng.random() < 0.5:
            await _halt(node, rng)
        try:
            async with self._context.caller(rng.choice(self._voters).name, PORT) as caller:
                await call(caller, voters.add_voter(node.id, self._directories[node]))
        finally:
            await self._start(node)

    async def _unregister(self, node: Node, for_s: float, rng: Random) -> None:
        end_risk = self._risk_registrations([node])
        async with self._context.any_node() as caller:
            response = await call(caller, UnregisterBrokerRequest(broker_id=node.id))
        if not response.error_code:  # otherwise it may take effect at any later time
            end_risk()
        await trio.sleep(for_s)
        await _halt(node, rng)
        await self._start(node)

    def _risk_registrations(self, nodes: list[Node]) -> Callable[[], None]:
        """Let starts of these nodes lose their registrations. Return a function that ends this."""
        earlier = {node: node.registration_at_risk_until_s for node in nodes}
        for node in nodes:
            node.registration_at_risk_until_s = inf

        def end() -> None:
            until_s = self._context.cluster.world.now_s + LATE_S
            for node in nodes:
                node.registration_at_risk_until_s = max(earlier[node], until_s)

        return end

    async def _replace_disk(self, node: Node, for_s: float, rng: Random) -> None:
        await _halt(node, rng)
        self._empty(node, rng.choice((node.log_dirs, [MORE_DATA])))
        await self._start(node)

    async def _replace_disks(self, _: Node, for_s: float, rng: Random) -> None:
        """Stop the brokers in turn. Those with new disks return first, and the intact one last.

        The controller may be restarted before each returns.
        """
        for node in rng.sample(self._brokers, len(self._brokers)):
            await _halt(node, rng)
        *emptied, intact = rng.sample(self._brokers, len(self._brokers))
        for node in emptied:
            if rng.random() < 0.7:
                await _halt(self._voters[0], rng)
                await self._start(self._voters[0])
            await _halt(node, rng)
            self._empty(node, node.log_dirs)
            await self._start(node)
            await trio.sleep(for_s)
        await self._start(intact)

    def _empty(self, node: Node, log_dirs: list[str]) -> None:
        disk = node.disk
        disk.capacity = None
        disk.forget_failures()
        with self._replicas.loss_of(node, log_dirs):
            for path in filter(disk.is_dir, log_dirs):
                for name in disk.names(path):
                    disk.put(f"{path}/{name}", None)
        if DATA in log_dirs:
            self._on_new_disk(node)
            node.format(voters.initial_voters(node, ()))
            self._directories[node] = voters.directory(node.id, node.lives)
        else:
            # Apache Kafka never starts without this, and kbroker not if an only replica was there.
            node.format_further(MORE_DATA)

    async def _leave_out(self, node: Node, for_s: float, rng: Random) -> None:
        """Run without a directory. Before it returns, remove its logs that were created again."""
        await _halt(node, rng)
        log_dirs = node.settings["log.dirs"]
        with self._replicas.loss_of(node, [MORE_DATA]):
            node.settings["log.dirs"] = DATA
        await self._start(node)
        await trio.sleep(for_s)
        await _halt(node, rng)
        with self._replicas.loss_of(node, []):
            node.settings["log.dirs"] = log_dirs
            for name in node.disk.names(MORE_DATA):
                if node.disk.is_dir(f"{DATA}/{name}"):
                    node.disk.put(f"{MORE_DATA}/{name}", None)
        self._replicas.note_return(node, MORE_DATA)
        await self._start(node)


async def _halt(node: Node, rng: Random) -> None:
    """Stop or kill a node. It does not run until the caller's next await."""
    if rng.random() < 0.7:
        node.stop()
        await node.ended()
    node.kill()


async def _until(holds: Callable[[], bool]) -> None:
    """Wait for a state. Raises TooSlowError after WAIT_S."""
    with trio.fail_after(WAIT_S):
        while not holds():  # noqa: ASYNC110 - no node signals it
            await trio.sleep(AGAIN_S)


def _awaits_a_choice(history: History, active: set[int]) -> bool:
    """Return whether a partition has an emptied replica and no leader, though its brokers run.

    None may be fenced: an unclean election would pass it over, and might take the emptied one.
    """
    state = history.state
    if state is None or state.leader >= 0 or state.eligible or not state.replicas <= active:
        return False
    replicas = [each for node_id, each in history.replicas.items() if node_id in state.replicas]
    return any(each.is_emptied for each in replicas) and all(
        each.partition is not None and serves(each, each.partition) for each in replicas
    )


def _knows_old_epoch(node: Node) -> bool:
    return node.is_ready and node.raft is not None and node.raft.log.last_epoch >= OLD_EPOCH
