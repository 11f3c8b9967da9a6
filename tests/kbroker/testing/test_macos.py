"""Ports without a listener under the rule of macOS, which lets connections to them time out."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from kbroker.compat.kit.waiting import TIMEOUT_S

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="the simulation runs on Linux")

SYSTEMS = Path(__file__).parents[2] / "sim" / "systems"
# The simulation begins with a process, so this runs in one of its own.
SCRIPT = """
import socket
from contextlib import closing

import trio

from kbroker.drills.links.relay_port import RelayPort
from kbroker.testing import broker, cluster


def tell(name, port, timeout_s=10):
    try:
        socket.create_connection(("127.0.0.1", port), timeout_s).close()
        return print(name, "accepts")
    except OSError as error:
        outcome = type(error).__name__
    with socket.socket() as other:
        try:
            other.bind(("127.0.0.1", port))
        except OSError:
            return print(name, outcome, "reserved")
    print(name, outcome, "free")


async def link():
    async with trio.open_nursery() as nursery:
        with closing(RelayPort(nursery)) as port:
            port.listen(None)
            port.refuse()
            tell("link", port.number)
            port.listen(None)
            tell("link", port.number)


with socket.socket() as bound:
    bound.bind(("127.0.0.1", 0))
    tell("bound", bound.getsockname()[1], 0.05)
trio.run(link)
with broker() as kafka:
    kafka.faults.refuse_connections()
    tell("fault", kafka.port)
    kafka.faults.clear()
    tell("fault", kafka.port)
    kafka.stop()
    tell("broker", kafka.port)
    kafka.start()
    tell("broker", kafka.port)
with cluster(1) as kafka:
    kafka.kill()
    tell("node", kafka.nodes[0].port)
    kafka.start()
    tell("node", kafka.nodes[0].port)
"""


@pytest.mark.slow
def test_a_port_refuses_at_once_and_stays_reserved_until_it_accepts_again():
    done = subprocess.run(
        [sys.executable, "-c", SCRIPT],
        env=os.environ | {"PYTHONPATH": str(SYSTEMS), "KBROKER_TEST_SYSTEM": "macos"},
        stdout=subprocess.PIPE,
        text=True,
        timeout=2 * TIMEOUT_S,
        check=True,
    )
    expected = ["bound TimeoutError reserved"]
    for name in ("link", "fault", "broker", "node"):
        expected += [f"{name} ConnectionRefusedError reserved", f"{name} accepts"]
    assert done.stdout.splitlines() == expected
