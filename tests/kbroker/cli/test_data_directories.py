"""`serve` and `cluster start` on each other's data directories."""

import subprocess

import pytest

from kbroker import testing
from kbroker.compat.kit.waiting import TIMEOUT_S
from tests.kbroker.services.web.serving import KBROKER, started

SERVE = "serve", "--port=0"
CLUSTER = "cluster", "start", "--nodes=1", "--port=0"


def refusal(*words):
    ended = subprocess.run([*KBROKER, *words], capture_output=True, text=True, timeout=TIMEOUT_S)
    assert ended.returncode == 1
    return ended.stderr


def write_broker(directory):
    with testing.broker(settings={"log.dirs": directory}, in_process=True) as kafka:
        kafka.produce("orders", ["v"])


def test_a_cluster_does_not_start_in_the_directory_of_a_single_broker(tmp_path):
    write_broker(tmp_path)
    before = sorted(tmp_path.iterdir())
    assert "kbroker serve --data" in refusal(*CLUSTER, f"--data={tmp_path}")
    assert sorted(tmp_path.iterdir()) == before


@pytest.mark.slow
def test_a_directory_with_the_data_of_both_commands_gets_advice_that_works(tmp_path, capfd):
    mixed, apart = tmp_path / "mixed", tmp_path / "apart"
    with started(*CLUSTER, f"--data={apart}", "--topic=clustered"):
        pass
    assert "kbroker cluster start --data" in refusal(*SERVE, f"--data={apart}")
    write_broker(mixed)
    (apart / "node1").rename(mixed / "node1")
    with started(*CLUSTER, f"--data={mixed}"):
        pass
    advice = "Move node1 to a new directory"
    assert advice in capfd.readouterr().err
    assert advice in refusal(*SERVE, f"--data={mixed}")
    (mixed / "node1").rename(apart / "node1")
    for command, directory, topic in ((SERVE, mixed, "orders"), (CLUSTER, apart, "clustered")):
        with started(*command, f"--data={directory}") as found:
            words = "topics", "list", f"--bootstrap={found['KAFKA_BOOTSTRAP_SERVERS']}"
            assert topic in subprocess.check_output(
                [*KBROKER, *words], text=True, timeout=TIMEOUT_S
            )
