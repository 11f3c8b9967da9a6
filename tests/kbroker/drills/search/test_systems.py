"""Drills systems of real processes. The fixture `folder` checks that none outlives its drill."""

import shutil
import sys
import tomllib
from pathlib import Path

import pytest

from kbroker.drills.example import system
from kbroker.testing import BrokerFailed, drill

pytest.importorskip("confluent_kafka")
pytest.importorskip("kafka")
pytestmark = pytest.mark.slow

CRASH = "orders:commit+reset+sigkill"
BILLING = [sys.executable, str(Path(__file__).with_name("billing.py"))]


@pytest.fixture
def example(folder):
    """Copy the example to the current folder, and return the keys of its options file."""
    shutil.copytree(Path(system.__file__).parent, folder, dirs_exist_ok=True)
    keys = tomllib.loads(Path("drill.toml").read_text())
    for table in keys["services"].values():
        table["command"][0] = sys.executable
    del keys["budget"]
    return keys


def test_the_fixed_example_passes_and_only_the_killed_service_is_restarted(example):
    payments = Path("payments.py")
    payments.write_text(payments.read_text().replace('placed["event"]', 'placed["order"]'))
    for name, table in example["services"].items():
        table["command"][:0] = ["sh", "-c", f'echo {name} >>started && exec "$@"', "sh"]

    report = drill(**example, only=[CRASH], setup=": >started")

    assert [(each.name, each.outcome) for each in report.drills] == [
        ("baseline", "ok"),
        (CRASH, "ok"),
    ]
    assert sorted(Path("started").read_text().split()) == [*["orders"] * 2, "payments", "shipping"]


def test_a_service_whose_command_cannot_be_run_is_named(folder):
    services = {"billing": {"command": BILLING}, "audit": {"command": ["no-such-program"]}}
    with pytest.raises(BrokerFailed, match=r"audit.*no-such-program|no-such-program.*audit"):
        drill(services=services, seed="seed.jsonl", only=["baseline"], patience=4)
