"""Stock clients on a machine whose `localhost` is ::1 first, with IPv6 on and off."""

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.interop.checks.families.libraries import build

pytestmark = pytest.mark.full

ROOT = Path(__file__).parents[3]
STARTS = (
    ("serve", "--port=9092"),
    ("serve", "--set=listeners=PLAINTEXT://:9092", "--advertise=localhost:9092"),
    ("serve", "--listen=0.0.0.0:0"),
    ("cluster", "start", "--nodes=2", "--port=0"),
)


@pytest.mark.parametrize(
    ("change", "first"),
    [
        ("true", "::1"),
        ("echo 1 > /proc/sys/net/ipv6/conf/all/disable_ipv6", "127.0.0.1"),
        ("ip address delete ::1/128 dev lo", "127.0.0.1"),
    ],
    ids=["with IPv6", "IPv6 disabled", "no ::1"],
)
def test_kafkajs_and_librdkafka_work_through_localhost(tmp_path, change, first):
    hosts = tmp_path / "hosts"
    hosts.write_text(f"::1 localhost\n127.0.0.1 localhost {os.uname().nodename}\n")
    # The mount and the change of the network exist only in these namespaces.
    unshare = ["unshare", "--mount", "--net", *(["--map-root-user"] if os.geteuid() else [])]
    script = f'mount --bind "$0" /etc/hosts && ip link set lo up && {change} && exec "$@"'
    story = [sys.executable, "-m", "tests.interop.cli.localhost_story"]
    story += (json.dumps(list(map(str, words))) for words in (build("kafkajs"), *STARTS))
    done = subprocess.run(
        [*unshare, "sh", "-c", script, hosts, *story],
        cwd=ROOT,
        # Like Node.js 18, try only the first address of a name.
        env=os.environ | {"NODE_OPTIONS": "--no-network-family-autoselection"},
        stdout=subprocess.PIPE,
        text=True,
        check=True,
    )
    assert done.stdout.split() == [first]
