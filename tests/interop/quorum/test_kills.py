"""No acknowledged topic is lost when controllers end or are cut off. `kills.py` says more."""

import subprocess
import sys

import pytest

from kbroker.compat.apache import chosen
from kbroker.compat.brokers import REPOSITORY


@pytest.mark.full
def test_topics_survive_repeated_controller_kills() -> None:
    command = [sys.executable, "-m", "tests.interop.quorum.kills", "--times", "12"]
    command += ["--kafka", chosen().name]
    done = subprocess.run(
        command, cwd=REPOSITORY, check=False, text=True, stdout=subprocess.PIPE, stderr=sys.stdout
    )
    assert done.returncode == 0
    assert "12 times" in done.stdout
