"""Each broker key of consumer and streams groups has the effect that its documentation gives."""

import pytest

from kbroker.config.broker_values import BROKER_KEYS
from kbroker.wire.codes import ResourceType
from kbroker.wire.messages import incremental_alter_configs as configs
from tests.kbroker.broker.context import TrioClock
from tests.kit.messages import set_configs
from tests.sim.simulator.broker import Machine

RANGES = {
    "assignment.interval.ms": (5, 2000),
    "heartbeat.interval.ms": (100, 6000),
    "session.timeout.ms": (30_000, 70_000),
}
BOUNDS = {  # the group key that a broker key limits, and a limit that is not the default
    **{
        f"group.{kind}.{end}.{name}": (f"{kind}.{name}", limit)
        for kind in ("consumer", "streams")
        for name, limits in RANGES.items()
        for end, limit in zip(("min", "max"), limits, strict=True)
    },
    "group.streams.max.standby.replicas": ("streams.num.standby.replicas", 4),
    "group.streams.min.task.offset.interval.ms": ("streams.task.offset.interval.ms", 500),
}
ELSEWHERE = {
    # consumer/test_rules.py
    "group.consumer.assignment.interval.ms",
    "group.consumer.assignors",
    "group.consumer.heartbeat.interval.ms",
    "group.consumer.max.size",
    "group.consumer.regex.refresh.interval.ms",
    "group.consumer.session.timeout.ms",
    # consumer/test_migration.py
    "group.consumer.migration.policy",
    # streams/test_rules.py
    "group.streams.acceptable.recovery.lag",
    "group.streams.heartbeat.interval.ms",
    "group.streams.initial.rebalance.delay.ms",
    "group.streams.max.size",
    "group.streams.num.standby.replicas",
    "group.streams.rack.aware.assignment.tags",
    "group.streams.session.timeout.ms",
    "group.streams.task.offset.interval.ms",
    # handlers/test_streams_group_heartbeat.py
    "group.streams.assignment.interval.ms",
}


def test_every_consumer_and_streams_group_config_with_an_effect_has_a_test():
    documented = {
        name
        for name, key in BROKER_KEYS.items()
        if key.has_effect and name.startswith(("group.consumer.", "group.streams."))
    }
    assert documented == BOUNDS.keys() | ELSEWHERE


@pytest.mark.parametrize("prefix", ["group.consumer.", "group.streams."])
async def test_broker_minimums_and_maximums_bound_consumer_and_streams_group_configs(
    autojump_clock, prefix
):
    async def accepts(name, value):
        request = set_configs(ResourceType.GROUP, "g", {name: str(value)}, validate_only=True)
        response = await client.call(request, configs.IncrementalAlterConfigsResponse, 1)
        return not response.responses[0].error_code

    settings = {key: str(limit) for key, (_, limit) in BOUNDS.items() if key.startswith(prefix)}
    async with Machine().broker(settings=settings, clock=TrioClock()) as client:
        for key in settings:
            name, limit = BOUNDS[key]
            assert await accepts(name, limit), key
            assert not await accepts(name, limit - 1 if ".min." in key else limit + 1), key
