"""A session without brokers or processes."""

import trio

from kbroker.harness.control.seed import Seed
from kbroker.local.environment import BOOTSTRAP_VARIABLE
from kbroker.testing.drills.service.events.log import EventLog
from kbroker.testing.drills.service.judge.service import Service
from kbroker.testing.drills.service.plan.waiting import Limits
from kbroker.testing.drills.service.run.interceptor import Interceptor
from kbroker.testing.drills.service.run.session import Session
from kbroker.testing.drills.service.run.surroundings import Surroundings
from kbroker.testing.drills.service.seed.inputs import Template

from .samples import options, profile
from .stages import empty_stage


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


def session_of(records, seen=None, **asked):
    """Return a session on this seed. Its brokers show nothing, and its relays are never opened."""

    async def look_at_brokers():
        await trio.lowlevel.checkpoint()

    template, chosen = Template(Seed([], records), None), options(**asked)
    service = Service(
        options=chosen, template=template, profile=seen or profile(), is_continuing=template.has_ids
    )
    relays = dict.fromkeys(chosen.links, ("127.0.0.1", 7000))
    around = Surroundings(chosen, {BOOTSTRAP_VARIABLE: ""}, relays, {1: 81, 2: 82})
    counts = dict.fromkeys(records, 1)
    session = Session(
        service, empty_stage(), Interceptor(EventLog()), around, counts, Limits(15, 60), None
    )
    session.watch.look_at_brokers, session.instances.supervisor = look_at_brokers, Processes()
    return session
