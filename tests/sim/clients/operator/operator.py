"""Runs the operator's changes at random, and checks in the end that the acknowledged ones hold."""

from typing import TYPE_CHECKING

import trio

from kbroker.client.errors import ClientError
from kbroker.storage.record.compression import Codec
from tests.sim.checks.model import Violation
from tests.sim.clients.common import MAY_PASS, until_none
from tests.sim.clients.long_lived import Client

from .groups import Groups
from .settings import Settings
from .topics import TOPIC, Topics

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Mapping

    from tests.sim.checks.replicas import Replicas
    from tests.sim.clients.common import Context
    from tests.sim.simulator.cluster import Node

PAUSE_S = 1.0  # at most, between two changes of topics; others are rarer
ACTION_S = 5.0  # after which it turns to something else
AGREED_S = 30.0  # within which a broker must report the changes, after the last fault


class Operator:
    """`adapted` gives a topic's configs the form that the simulation needs."""

    def __init__(
        self,
        context: Context,
        replicas: Replicas,
        adapted: Callable[[dict[str, str]], dict[str, str]],
    ) -> None:
        self._context = context
        self._replicas = replicas
        self._topics = Topics(context, replicas, adapted)
        self._groups = Groups(context, replicas)
        self._settings = Settings(context)

    async def prepare(self) -> None:
        """Create the operator's topics. Call it before the faults."""
        policy = await self._topics.create()
        await until_none(lambda: self._replicas.unopened)
        self._replicas.look()  # or a crash could come before the topic has a history
        codec = self._context.cluster.world.rng("operator's codec").choice(list(Codec))
        self._client = Client(
            self._context, self._replicas, TOPIC, policy, may_transact=False, codec=codec
        )

    async def run(self) -> None:
        """Work until the run finishes."""
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._client.write)
            nursery.start_soon(self._client.read)
            nursery.start_soon(self._act, self._topics.actions, PAUSE_S)
            nursery.start_soon(self._act, self._groups.actions, 3 * PAUSE_S)
            nursery.start_soon(self._act, self._settings.actions, 6 * PAUSE_S)
            await self._context.finish.wait()
            nursery.cancel_scope.cancel()

    async def _act(
        self, actions: Mapping[str, Callable[[], Awaitable[None]]], pause_s: float
    ) -> None:
        model, rng = self._context.model, self._context.cluster.world.rng(str(list(actions)))
        while True:
            await trio.sleep(rng.uniform(0, pause_s))
            name = rng.choice(list(actions))
            model.remark(f"the operator {name}")
            try:
                with trio.fail_after(ACTION_S):
                    await actions[name]()
            except* (ClientError, *MAY_PASS):
                model.remark(f"the operator is not sure that it {name}")
            else:
                model.count(f"operator: {name}")

    async def check(self) -> None:
        """Check what each broker reports. Call it after the last fault."""
        for node in self._context.cluster.nodes:
            deadline_s = trio.current_time() + AGREED_S
            while what := await self._contradiction(node):
                if trio.current_time() > deadline_s:
                    raise Violation(f"on {node.name}, {what}")
                await trio.sleep(1)
            certain = sum(each.is_certain for each in (*self._settings.facts, *self._topics.facts))
            self._context.model.count("a broker reports the operator's changes", times=certain)
        await self._check_offset()

    async def _check_offset(self) -> None:
        """Read the group's offset, unless records were lost within the limits."""
        deadline_s = trio.current_time() + AGREED_S
        while not self._replicas.has_lost:
            try:
                await self._groups.actions["reads a group's offset"]()
            except MAY_PASS as error:
                if trio.current_time() > deadline_s:
                    raise Violation("in the end, the operator cannot read its offset") from error
                await trio.sleep(1)
            else:
                return

    async def _contradiction(self, node: Node) -> str:
        try:
            async with self._context.cluster.client(node.id) as client:
                # Until it has fetched metadata, the client asks no other broker.
                what = await self._settings.contradiction(client)
                return what or await self._topics.contradiction(client, node)
        except ClientError as error:
            return str(error)
