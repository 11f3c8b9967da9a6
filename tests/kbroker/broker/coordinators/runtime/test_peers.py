"""Work that waits for another broker ends when that broker is replaced."""

from contextlib import nullcontext

import trio

from kbroker.broker.coordinators.runtime.peers import until_replaced


class UnchangingPeers:
    def watching(self, on_change):
        return nullcontext()


async def test_work_does_not_wait_for_a_broker_that_was_replaced_before_it_began(autojump_clock):
    """The metadata can change between the choice of a broker and the first step of its task."""
    with trio.fail_after(1), until_replaced(UnchangingPeers(), lambda: True) as scope:
        await trio.sleep_forever()

    assert scope.cancelled_caught
