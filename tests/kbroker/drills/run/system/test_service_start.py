"""Starts scripted services, of which `shop` reads the seed."""

import trio

from kbroker.drills.faults.profile import Profile
from kbroker.drills.plan.waiting import AUTO_COMMIT_S, EXITS_MAX
from kbroker.drills.run.system.service_start import begin
from kbroker.harness.check.events import Fetching, Place
from tests.kbroker.drills.readers import BY, FIRST
from tests.kbroker.drills.run.live_systems import live_system_of
from tests.kbroker.drills.samples import given, service

LISTENS_S = 3


def scripted(*services, listening=()):
    """Return a system before its baseline run, and a table that gets the time of each start."""
    live, started = live_system_of({"in": [given()]}, Profile(), named_services=services), {}
    for each in live.services:

        async def start(number, *, is_restarted, own=each):
            started[own.name] = trio.current_time()
            if own.name == "shop":
                own.log.feed(Fetching(BY, Place(*FIRST), 0))

        def is_listening(name=each.name):
            return name in listening and trio.current_time() >= started[name] + LISTENS_S

        each.instances.supervisor.start, each.is_listening = start, is_listening
    return live, started


async def test_a_service_starts_only_after_its_dependencies_are_listening(autojump_clock):
    live, started = scripted(
        service("shop", links={"api": "stock"}),
        service("stock", env={"BANK": "localhost:{bank.port}"}),
        service("bank"),
        listening=("stock", "bank"),
    )
    await begin(live)
    assert live.has_read
    assert started["shop"] >= started["stock"] + LISTENS_S >= started["bank"] + 2 * LISTENS_S
    # Without a consumer, its start is over when it listens, and not when that has become clear.
    assert live.services[2].start_s < live.start_s - AUTO_COMMIT_S + 1


async def test_services_that_call_each_other_start_together(autojump_clock):
    live, started = scripted(
        service("shop", links={"b": "bank"}),
        service("bank", links={"s": "shop"}),
        listening=("bank",),
    )
    await begin(live)
    assert (live.has_read, started["shop"]) == (True, started["bank"])


async def test_a_silent_service_delays_the_input_but_does_not_prevent_it(autojump_clock):
    live, _ = scripted(service("shop"), service("mailer"))
    await begin(live)
    assert live.has_read
    assert AUTO_COMMIT_S < live.start_s < live.limits.stuck_s + 1


async def test_a_start_fails_if_nobody_reads_the_seed(autojump_clock):
    live, _ = scripted(service("bank"), listening=("bank",))
    await begin(live)
    assert (live.has_read, live.progress.end) == (False, "stuck")


async def test_a_start_fails_at_once_if_any_service_keeps_exiting(autojump_clock):
    live, _ = scripted(service("shop"), service("mailer"))
    instances = live.services[1].instances

    async def exit_again_and_again(number, *, is_restarted):
        instances.exit_count = EXITS_MAX

    instances.supervisor.start = exit_again_and_again
    await begin(live)
    assert (live.has_read, live.progress.end) == (False, "exits")
    assert live.start_s < AUTO_COMMIT_S
