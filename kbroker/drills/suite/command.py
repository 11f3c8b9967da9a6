"""Runs the command of a test suite, and keeps the end of its output."""

import signal
from typing import TYPE_CHECKING, Final

import trio

from kbroker.drills.processes import started
from kbroker.harness.control.link import plain_nursery
from kbroker.system.commands import open_job
from kbroker.system.processes import SIGKILL

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence


OUTPUT_BYTES_MAX: Final = 16 << 10
GRACE_S: Final = 5.0  # between SIGTERM and SIGKILL
DRAIN_S: Final = 1.0  # a daemon that has left the process group can keep the pipe open


async def run_command(
    words: Sequence[str], environment: Mapping[str, str], output: bytearray
) -> int:
    """Run a command and return its exit status. `output` receives the end of what it printed.

    The command's process group is always ended, also on cancellation. Raises UserError.
    """
    reading = trio.CancelScope(shield=True)

    async def read(stream: trio.abc.ReceiveStream) -> None:
        with reading:
            async with stream:
                async for chunk in stream:
                    output.extend(chunk)
                    del output[:-OUTPUT_BYTES_MAX]

    async with (
        started(words[0], open_job(words, environment)) as group,
        plain_nursery() as nursery,
    ):
        assert group.leader.stdout is not None
        nursery.start_soon(read, group.leader.stdout)
        try:
            status = await group.leader.wait()
        finally:
            group.send(signal.SIGTERM)
            with trio.CancelScope(shield=True, deadline=trio.current_time() + GRACE_S):
                await group.wait()
            group.send(SIGKILL)
            reading.deadline = trio.current_time() + DRAIN_S
    return status
