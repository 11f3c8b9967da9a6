"""Nothing that was acknowledged is lost when nodes fail. `storm.py` says what is done."""

import subprocess
import sys
from typing import TYPE_CHECKING

import pytest

from kbroker.compat.apache import chosen
from kbroker.compat.brokers import REPOSITORY
from tests.interop.chance import seeded
from tests.interop.replication import cluster_admin, storm

if TYPE_CHECKING:
    from pathlib import Path


def test_random_faults_in_a_cluster_lose_no_record(tmp_path: Path, java_classes: Path) -> None:
    """This runs without network cuts, which need a network namespace."""
    with cluster_admin.running(tmp_path, ours=frozenset({1, 2, 3})) as cluster:
        assert storm.run(cluster, java_classes, 12, seeded()) == []


@pytest.mark.full
def test_ten_minutes_of_random_faults_lose_no_record() -> None:
    command = [sys.executable, "-m", "tests.interop.replication.storm", "--minutes", "10"]
    assert subprocess.run([*command, "--kafka", chosen().name], cwd=REPOSITORY).returncode == 0
