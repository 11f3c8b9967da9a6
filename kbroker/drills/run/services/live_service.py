"""Holds one running service: its processes, its TCP relays, and the log of its requests."""

import socket
from collections import Counter
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from kbroker.drills.events.reading import Reading
from kbroker.drills.options.services import UNNAMED
from kbroker.local.cluster.layout import HOST

from .instances import FIRST, Instances

if TYPE_CHECKING:
    from collections.abc import Mapping

    import trio

    from kbroker.drills.faults.moments import Callee
    from kbroker.drills.sandbox import Sandbox

    from .description import System
    from .environment import ServiceEnvironment
    from .interceptor import Interceptor

PROBE_S: Final = 0.05  # on loopback, a connection is accepted or refused at once


class LiveService:
    def __init__(
        self,
        sandbox: Sandbox,
        interceptor: Interceptor,
        surroundings: ServiceEnvironment,
        reading: Reading,
        nursery: trio.Nursery,
    ) -> None:
        self.options, self.name = surroundings.service, surroundings.service.name
        self.is_in_system = self.name != UNNAMED  # it is one of the user's [services]
        self.listener = sandbox.listeners.get(self.name)  # None: all requests are this service's
        self.interceptor, self.surroundings, self.reading = interceptor, surroundings, reading
        self.log = interceptor.log
        self.instances = Instances(
            sandbox,
            reading,
            surroundings.launch,
            surroundings.signal_command,
            self.log,
            nursery,
            self.name,
        )
        self.start_s = 0.0  # until it began to read its input
        self.start_calls: Counter[Callee] = Counter()
        self.has_used_kafka = False
        self.has_listened = False  # on its {port}; only `is_listening` finds that out

    @property
    def call_count(self) -> int:
        """The number of calls that the service has made through its TCP relays."""
        return sum(each.call_count for each in self.interceptor.relays.values())

    @property
    def unreachable_servers(self) -> dict[str, str]:
        """The last connection error of each relay that cannot reach its server, by name.

        Relays to other services under test are left out, since those may rightly be down.
        """
        return {
            link.name: relay.failure
            for link, relay in self.interceptor.relays.items()
            if relay.failure and link.name not in self.options.callees
        }

    def is_listening(self) -> bool:
        """Return True if the first instance accepts connections on its {port}."""
        address = (HOST, self.surroundings.port_of(FIRST))
        with suppress(OSError), socket.create_connection(address, PROBE_S):
            self.has_listened = True
            return True
        return False


def reading_of(system: System, name: str, partition_counts: Mapping[str, int]) -> Reading:
    """Return a new tracker of a service's positions and commits, for its known input topics."""
    profile, is_in_system = system.profile_of(name), name != UNNAMED
    # With --feed, kbroker does not know through which topics the input goes.
    topics = system.template.topics if system.options.feed is None else ()
    inputs = profile.inputs if is_in_system else {each: partition_counts[each] for each in topics}
    reading = Reading(inputs, may_skip=profile.may_skip, unread=profile.unread_topics)
    if is_in_system:
        reading.enter_system(commits=profile.pace.commit_s is not None or not profile.pace.start_s)
        others = (each for other, each in system.profile.services.items() if other != name)
        for topic in {*topics, *(topic for each in others for topic in each.writes)}:
            reading.offer(topic)
    return reading
