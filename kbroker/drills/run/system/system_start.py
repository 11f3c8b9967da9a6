"""Starts all that a drill runs on: fresh brokers, the TCP relays and the user's services."""

from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Final

import trio

from kbroker.client.errors import ClientError
from kbroker.common.inputs import UserError
from kbroker.drills.events.log import EventLog
from kbroker.drills.faults.events import Answered
from kbroker.drills.faults.moments import Link
from kbroker.drills.plan.waiting import limits_of
from kbroker.drills.processes import shell_command
from kbroker.drills.run.services.environment import ServiceEnvironment, shared_by
from kbroker.drills.run.services.instances import FIRST, SECOND
from kbroker.drills.run.services.interceptor import Interceptor
from kbroker.drills.run.services.live_service import LiveService, reading_of
from kbroker.drills.run.services.resource_usage import Sampler
from kbroker.drills.sandbox import open_sandbox
from kbroker.harness.control.link import plain_nursery
from kbroker.local.cluster.layout import HOST, FreePorts

from .live_system import LiveSystem
from .service_start import begin

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Collection, Mapping

    from kbroker.drills.options.services import ServiceOptions
    from kbroker.drills.plan.waiting import Limits
    from kbroker.drills.run.services.description import System
    from kbroker.drills.run.services.resource_usage import Usage

SETUP_S: Final = 600.0


@asynccontextmanager
async def start_system(
    system: System,
    limits: Limits | None = None,
    *,
    nodes: int | None = None,
    settings: Mapping[str, str] | None = None,
    usage: Usage | None = None,
) -> AsyncIterator[LiveSystem]:
    """Run fresh brokers and the services during the block. Raises UserError.

    `nodes` is the size of the cluster, unless the user has chosen one. The CPU time, memory, ports
    and files that the services use are added to `usage`. The default `limits` are the long ones.
    """
    options = replace(system.options, nodes=system.options.nodes or nodes)
    limits = limits or limits_of(system.profile.pace, options.patience_s, is_thorough=True)
    try:
        async with AsyncExitStack() as stack:
            job = await stack.enter_async_context(system.turns.turn())
            seed = system.template.without_records
            sandbox = await stack.enter_async_context(open_sandbox(options, settings, seed=seed))
            free = stack.enter_context(FreePorts(0))
            ports = {e.name: {n: free.take() for n in (FIRST, SECOND)} for e in options.services}
            firsts = {each.name: ports[each.name][FIRST] for each in options.named_services}
            parts = []
            for each in options.services:
                interceptor = await _open_links(stack, system, each, firsts)
                surroundings = ServiceEnvironment(
                    options,
                    sandbox.environments.get(each.name, sandbox.environment),
                    {link.name: relay.address for link, relay in interceptor.relays.items()},
                    ports[each.name],
                    job,
                    service=each,
                    others=firsts,
                    outside=sandbox.environment,
                )
                parts.append((interceptor, surroundings))
            free.release_unless_shared()
            shared = parts[0][1]
            if options.named_services:
                whole = shared_by(options)
                shared = ServiceEnvironment(
                    options, sandbox.environment, {}, {}, job, whole, firsts
                )
            await _set_up(stack, shared, options.setup, "--setup")
            for _, own in parts:
                await _set_up(stack, own, own.service.setup, f"the setup of {own.service.name}")
            async with sandbox.hub.client() as cluster:
                topics = system.template.all_topics
                counts = {name: len((await cluster.topic(name)).partitions) for name in topics}
            async with plain_nursery() as nursery:
                services = [
                    LiveService(sandbox, a, b, reading_of(system, b.service.name, counts), nursery)
                    for a, b in parts
                ]
                live = LiveSystem(system, sandbox, services, shared, counts, limits, nursery)
                if usage is not None:
                    brokers = {port for _, each in parts for port in each.broker_ports}
                    given = {port for _, each in parts for port in each.other_ports}
                    directories = (each.launch(FIRST).directory for _, each in parts)
                    sampler = Sampler(usage, brokers, given, [*filter(None, directories)])
                    nursery.start_soon(sampler.run, live.pids)
                await begin(live, has_fault=bool(settings))
                if not (live.has_read or settings):  # settings are a fault of the start
                    system.turns.note_failed_start()
                yield live
                nursery.cancel_scope.cancel()
            if usage is not None:
                await trio.to_thread.run_sync(sampler.finish)
    except ClientError as error:
        raise UserError(f"The drills could not go on: {error}") from error


async def _open_links(
    stack: AsyncExitStack, system: System, service: ServiceOptions, ports: Mapping[str, int]
) -> Interceptor:
    """Open a TCP relay to each server that a service calls, and return their `Interceptor`.

    `ports` has the port of each other service.
    """
    interceptor = Interceptor(EventLog(system.template.ids.issued_in))
    log = interceptor.log

    def note_response(link: Link, ids: Collection[int]) -> None:
        log.add(Answered(trio.current_time(), link, ids))

    for name, target in service.links.items():
        from kbroker.drills.links.relay import open_relay  # only a link needs h11

        link = Link(name)
        address = (HOST, ports[target]) if isinstance(target, str) else target
        opening = open_relay(address, partial(interceptor.on_link, link), log.ids_in)
        relay = interceptor.relays[link] = await stack.enter_async_context(opening)
        if isinstance(target, str):
            relay.on_success = partial(note_response, link)
    return interceptor


async def _set_up(
    stack: AsyncExitStack, surroundings: ServiceEnvironment, script: str | None, name: str
) -> None:
    """Run a setup script. Processes that it leaves in the background end when `stack` is closed."""
    if script is not None:
        command, environment = surroundings.fill(script, FIRST), surroundings.for_scripts(FIRST)
        ran = await stack.enter_async_context(shell_command(command, environment, SETUP_S))
        if ran.failure:
            raise UserError(f"The command of {name} {ran.failure}")
