"""A live service without brokers or processes."""

import trio

from kbroker.drills.events.log import EventLog
from kbroker.drills.plan.waiting import Limits
from kbroker.drills.run.services.description import System
from kbroker.drills.run.services.environment import ServiceEnvironment
from kbroker.drills.run.services.interceptor import Interceptor
from kbroker.drills.run.services.live_service import LiveService, reading_of
from kbroker.drills.run.system.live_system import LiveSystem
from kbroker.drills.seed.inputs import Template
from kbroker.harness.control.seed import Seed
from kbroker.local.environment import BOOTSTRAP_VARIABLE
from tests.kbroker.drills.samples import options, profile, system_options

from .sandboxes import empty_sandbox


class Processes:
    """Stands in for the supervisor."""

    first_output = ""

    def __init__(self, running=(1,), status=0):
        self.running, self.status, self.signals, self.graces = running, status, [], []

    async def start(self, number, *, is_restarted):
        await trio.lowlevel.checkpoint()

    async def begin_stop(self, number, which):
        self.signals.append((number, which))
        return number in self.running

    async def wait_passed_on(self, number):
        pass

    async def wait_stopped(self, number, grace_s=None):
        self.graces.append(grace_s)
        return self.status


def live_system_of(records, seen=None, **asked):
    """Return a live system on this seed. Its brokers show nothing, and its relays stay closed."""

    async def look_at_brokers():
        await trio.lowlevel.checkpoint()

    template = Template(Seed([], records), None)
    chosen = system_options(**asked) if "named_services" in asked else options(**asked)
    system = System(
        options=chosen,
        template=template,
        profile=seen or profile(),
        can_share_start=template.has_ids,
    )
    counts, sandbox, services = dict.fromkeys(records, 1), empty_sandbox(), []
    ports = {each.name: 81 for each in chosen.named_services}
    for each in chosen.services:
        relays = dict.fromkeys(each.links, ("127.0.0.1", 7000))
        around = ServiceEnvironment(
            chosen, {BOOTSTRAP_VARIABLE: ""}, relays, {1: 81, 2: 82}, service=each, others=ports
        )
        reading = reading_of(system, each.name, counts)
        services.append(LiveService(sandbox, Interceptor(EventLog()), around, reading, None))
        services[-1].instances.supervisor = Processes()
        services[-1].is_listening = lambda: False  # these ports are not the test's own
    live = LiveSystem(system, sandbox, services, around, counts, Limits(15, 60, 15), None)
    live.watch.look_at_brokers = look_at_brokers
    return live
