"""Checks that the baseline run exercised each service, each --link proxy and --feed."""

from typing import TYPE_CHECKING

from kbroker.common.inputs import UserError, address_text

if TYPE_CHECKING:
    from kbroker.drills.judge.inputs import BaselineRound
    from kbroker.drills.run.services.live_service import LiveService
    from kbroker.drills.run.system.live_system import LiveSystem


def is_silent(live: LiveSystem, service: LiveService) -> bool:
    """Return True if a service has neither used Kafka nor been called by another service."""
    return not _has_worked(live, service) and (live.has_read or not live.is_seed_read)


def has_started(live: LiveSystem, service: LiveService) -> bool:
    """Return True if a service has finished starting, and has read input or done other work."""
    if service is live.entry and live.system.options.feed is not None:
        return bool(live.feeder.acknowledged) or _has_worked(live, service)
    return _has_worked(live, service) if service.is_in_system else live.has_read


def _has_worked(live: LiveSystem, service: LiveService) -> bool:
    """Return True if a service has sent a request to Kafka, or another service has called it."""
    return service.has_used_kafka or any(
        relay.call_count and caller.options.links[link.name] == service.name
        for caller in live.services
        for link, relay in caller.interceptor.relays.items()
    )


def check_reached(live: LiveSystem, last: BaselineRound) -> None:
    """Raise UserError if a --link proxy or the --feed command did not work or was never used."""
    options, has_worked = live.system.options, live.has_read and last.observed.end != "exits"
    for service in live.services:
        for name, failure in service.unreachable_servers.items():
            target = service.options.links[name]
            assert not isinstance(target, str), "it is no service"
            raise UserError(f"--link {name}: cannot connect to {address_text(*target)}: {failure}.")
    if options.feed is not None and has_worked and not live.feeder.acknowledged:
        how = live.feeder.failure or "did not finish"
        raise UserError(f"The command of --feed never succeeded. It {how}")
    if (
        not has_worked
        or live.readings.skipped_topics
        or (last.silent and not _has_callee(live, last))
    ):
        return
    for service in live.services:
        for link in service.interceptor.relays:
            # A link that all services share need not be used by each.
            users = live.services if link.name in options.links else [service]
            if not any(each.interceptor.relays[link].call_count for each in users):
                who = service.name if service.is_in_system and users == [service] else "The service"
                raise UserError(
                    f"{who} never used the link {link}. Give it the link's address in place of "
                    f"the server's, as with --env 'DATABASE_ADDRESS={{{link}}}'."
                    + (" If it needs longer to start, raise --patience." if options.feed else "")
                )


def _has_callee(live: LiveSystem, last: BaselineRound) -> bool:
    """Return True if each service that stayed idle is meant to be called through a --link proxy.

    Such a service may be idle only because its callers bypass the proxy.
    """
    return {*last.silent} <= {to for each in live.services for to in each.options.links.values()}
