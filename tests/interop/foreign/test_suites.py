"""Clients' own test suites have the same outcomes on this broker as on Apache Kafka.

An .outcomes file beside each suite's module lists every test's outcome, with a reason if it does
not pass. `--broker apache` shows that the file is right.
"""

from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from tests.interop.foreign import kafka_python_suite, kgo_suite
from tests.interop.foreign.outcomes import differences, expectations

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.compat.brokers import BrokerProcess

pytestmark = pytest.mark.full

HERE = Path(__file__).parent


def test_the_kafka_python_test_suite_has_the_expected_outcomes(
    new_broker: Callable[..., BrokerProcess], tmp_path: Path
) -> None:
    broker = new_broker(kafka_python_suite.SETTINGS)
    # Its tests want to see this one set, and the port is known only now.
    broker.settings["advertised.listeners"] = f"PLAINTEXT://{broker.bootstrap}"
    broker.restart()
    found = kafka_python_suite.run(broker.host, broker.port, tmp_path)
    expected = expectations(HERE / "kafka_python.outcomes")
    assert differences(expected, found, broker.name) == []


def test_the_franz_go_test_suite_has_the_expected_outcomes(
    new_broker: Callable[..., BrokerProcess], tmp_path: Path
) -> None:
    broker = new_broker()
    found = kgo_suite.run(broker.host, broker.port, tmp_path)
    expected = expectations(HERE / "franz_go.outcomes")
    assert differences(expected, found, broker.name) == []
