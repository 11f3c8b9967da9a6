"""A shell script under a supervisor."""

from kbroker.drills.run.services.environment import INSTANCE_VARIABLE, Launch
from kbroker.drills.run.services.supervisor import Supervisor
from kbroker.harness.control.link import plain_nursery
from tests.kit.trio_waiting import until_async


def launching(command, environment):
    return lambda number: Launch(command, {**environment, INSTANCE_VARIABLE: str(number)})


class Supervised:
    def __init__(self, script, environment, signal_command=None):
        self.exits = []
        self._arguments = (launching(["sh", "-c", script], environment), signal_command)

    async def __aenter__(self):
        self._nursery = plain_nursery()
        self.nursery = await self._nursery.__aenter__()
        self.supervisor = Supervisor(*self._arguments, self.nursery, self._on_exit)
        return self

    async def __aexit__(self, *error):
        self.nursery.cancel_scope.cancel()
        return await self._nursery.__aexit__(*error)

    async def _on_exit(self, number, how):
        self.exits.append((number, how.text))

    async def start(self, number=1, **options):
        await self.supervisor.start(number, **options)
        await self.prints("ready")

    async def prints(self, text):
        await until_async(lambda: text in self.supervisor.output)
