"""Clients in other languages: records in each codec, and a group that resumes at its offsets."""

import json
import subprocess
from typing import TYPE_CHECKING

import pytest

from kbroker.compat.clients.records import CODECS
from tests.interop.foreign.environments import GO_MODULE, go, node_program

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from kbroker.compat.brokers import Broker

pytestmark = pytest.mark.full

TIMEOUT_S = 180


@pytest.mark.parametrize("client", ["kafkago", "sarama"])
def test_go_clients_produce_and_consume_with_every_codec(
    client: str, broker: Broker, unique: Callable[[str], str], tmp_path: Path
) -> None:
    program = tmp_path / client
    subprocess.run([go(), "build", "-o", str(program), f"./{client}"], cwd=GO_MODULE, check=True)
    found = run([str(program)], broker.bootstrap, unique(client), tmp_path)
    # The two clients have different names for no compression.
    counts = {
        "none" if codec in ("", "uncompressed") else codec: n for codec, n in found[0].items()
    }
    assert counts == dict.fromkeys(CODECS, 10)
    assert found[1] == {"gzip": 10}


def test_kafkajs_produces_and_consumes_plain_and_gzip_records(
    broker: Broker, unique: Callable[[str], str], tmp_path: Path
) -> None:
    found = run(node_program("kafkajs.js", tmp_path), broker.bootstrap, unique("kafkajs"), tmp_path)
    assert found == ({"none": 10, "gzip": 10}, {"gzip": 10})


def run(
    command: list[str], bootstrap: str, topic: str, folder: Path
) -> tuple[dict[str, int], dict[str, int]]:
    """Run a client program, and return the records by codec that its group read in two sessions."""
    done = subprocess.run(
        [*command, bootstrap, topic],
        cwd=folder,
        capture_output=True,
        text=True,
        timeout=TIMEOUT_S,
        check=False,
    )
    assert done.returncode == 0, done.stderr[-4000:]
    found = json.loads(done.stdout)
    return found["first"], found["second"]
