"""Kills and power losses on a simulated disk, at their worst."""

from contextlib import suppress
from itertools import count
from random import Random

from tests.sim.simulator.disk import PowerLoss


class Unlucky(Random):
    def randint(self, low, high):
        return low

    def choice(self, options):
        """Keep no share of a file's changed sectors, and the larger of its two sizes."""
        return min(options) if isinstance(options[0], float) else max(options)


def lose_all_unsynced(disk):
    """Cut the power, and keep no name, write or truncation that was not synced."""
    disk.power_loss(Unlucky(1))


def kill_at_each_call(create, work, disk_of=lambda disk: disk):
    """Yield a result of `create` for each disk call of `work`, which was killed at that call.

    The last one was killed after its work.
    """
    for calls in count(1):
        made = create()
        disk = disk_of(made)
        disk.crash_at = disk.calls + calls
        with suppress(PowerLoss):
            work(made)
        is_finished = not disk.has_no_power
        disk.crash_at = None
        disk.process_ended()
        yield made
        if is_finished:
            return
