"""Which owners of a partition the simulation of a consumer group compares."""

from contextlib import nullcontext
from random import Random

import pytest
import trio

from kbroker.wire.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatResponse

from .checks.model import Model, Violation
from .clients.common import Context
from .faults.features import AGE
from .simulator.cluster import SimCluster
from .simulator.world import World
from .storms import consumer_storm
from .storms.consumer_storm import GROUP, SESSION_MS, TOPIC, Group, Member


@pytest.mark.parametrize(
    ("features", "silent_ms", "commit", "is_violation"),
    [
        ((AGE,), SESSION_MS, None, False),
        ((AGE,), SESSION_MS, "after", False),
        ((AGE,), SESSION_MS, "before", True),
        ((AGE,), SESSION_MS / 2, None, True),
        ((), SESSION_MS, None, True),
    ],
    ids=["no offsets", "only later offsets", "earlier offsets", "a live session", "no expiry"],
)
async def test_two_owners_in_one_epoch_are_a_violation_unless_the_group_may_have_expired(
    features, silent_ms, commit, is_violation, monkeypatch, autojump_clock
):
    async def respond(*_):
        await trio.lowlevel.checkpoint()
        return ConsumerGroupHeartbeatResponse(member_epoch=2)

    monkeypatch.setattr(consumer_storm, "call", respond)
    model = Model(print)
    context = Context(SimCluster(World(1), 1, lambda _: {}), model, trio.Event(), features)
    group = Group(context, Member)

    async def join(slot):
        member = group.members[slot] = Member(group, f"m{slot}", Random(slot))
        await member._exchange(None, None)
        member.owned[0] = 2
        group.note_owner(0)

    if commit == "before":
        model.committed(GROUP, {(TOPIC, 0): 1})
    await join(0)
    await trio.sleep(silent_ms / 1000)
    if commit == "after":
        model.committed(GROUP, {(TOPIC, 0): 1})
    with pytest.raises(Violation, match="belongs to m0 and m1") if is_violation else nullcontext():
        await join(1)
