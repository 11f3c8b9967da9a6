"""An application in a container reaches a broker on the host, as docs/switching.md says."""

import re
import subprocess

import pytest

from tests.tutorial import commands, shell

from .engine import IMAGE, run

pytestmark = pytest.mark.full

APPLICATION = (
    f"{IMAGE} sh -ec 'echo tea | kbroker produce orders; "
    "kbroker consume orders --group billing --from-beginning --max 1'"
)
# Another machine on the host's network. Both ends of the cable are in the test's namespaces.
HOST_ON_LAN = "192.0.2.1"
CABLE = f"""
ip link add lan type veth peer name lan netns $NEIGHBOUR
ip address add {HOST_ON_LAN}/24 dev lan && ip link set lan up
nsenter -n -t $NEIGHBOUR sh -ec 'ip address add 192.0.2.2/24 dev lan; ip link set lan up'
"""


@pytest.fixture
def follow(engine, tmp_path, monkeypatch):
    """Provide a function that runs a block of the page, and returns the broker's address."""
    monkeypatch.setenv("CONTAINER_HOST", engine.url)

    def follow(name):
        script = commands("docs/switching.md")[name].replace("my-app", APPLICATION)
        done = shell(script, tmp_path)
        assert done.stdout.endswith("tea\n"), done
        return re.match(r"ready: ([\d.]+):9092", done.stdout)[1]

    yield follow
    shell("kbroker stop --data ./data", tmp_path, check=True)


@pytest.fixture
def neighbour(engine):
    """Provide the start of a command that runs on another machine of the host's network."""
    holder = ["unshare", "--net", "sh", "-c", "echo; read _"]
    with subprocess.Popen(holder, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        process.stdout.readline()
        run("sh", "-ec", CABLE.replace("$NEIGHBOUR", str(process.pid)))
        yield "nsenter", "-n", "-t", str(process.pid)
        run("ip", "link", "delete", "lan")


def reaches(start, host):
    return run(*start, "nc", "-z", "-w", "5", host, "9092", check=False).returncode == 0


def test_on_the_hosts_network_the_broker_stays_closed_to_other_machines(follow, neighbour):
    host = follow("host-network")

    assert host == "127.0.0.1"
    assert reaches((), host)
    assert not reaches(neighbour, HOST_ON_LAN)


def test_at_a_gateway_other_containers_reach_the_broker_and_a_neighbour_needs_a_route(
    engine, follow, neighbour
):
    engine.podman("network", "create", "shop")
    engine.podman("run", "-d", "--network", "shop", IMAGE, "sleep", "600")

    gateway = follow("gateway")

    assert reaches((), gateway)
    assert reaches(("podman", "run", "--rm", IMAGE), gateway)  # on the default network
    assert not reaches(neighbour, HOST_ON_LAN)
    assert not reaches(neighbour, gateway)
    run(*neighbour, "ip", "route", "add", gateway, "via", HOST_ON_LAN)
    assert reaches(neighbour, gateway)
