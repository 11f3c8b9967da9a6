"""A broker follows its only controller through kills, but not back to a backup."""

import shutil

import pytest

from kbroker.compat.brokers import BrokerError
from tests.interop.quorum.node_requests import create, names
from tests.interop.quorum.nodes import BROKER, CONTROLLER, nodes, start_together, started

METADATA = "__cluster_metadata-0"


def replace(directory, source):
    shutil.rmtree(directory)
    shutil.copytree(source, directory)


@pytest.mark.parametrize(
    "ours",
    [
        pytest.param({1, 2, 3}, id="kbroker"),
        pytest.param({1, 3}, id="Apache Kafka", marks=pytest.mark.full),
    ],
)
def test_a_broker_refuses_a_restored_controller_until_the_printed_cure(tmp_path, ours):
    roles = {1: BROKER, 2: CONTROLLER, 3: BROKER}
    broker, controller, newcomer = nodes(tmp_path, ours=frozenset(ours), roles=roles)
    cluster = [broker, controller]
    backup = tmp_path / "backup"

    def assert_refused(reason):
        before = broker.metadata_log
        with pytest.raises(BrokerError):
            broker.start()
        assert reason in broker.log_tail(1200)
        assert f"with a copy of {broker.data}/{METADATA}" in broker.log_tail(1200)
        assert broker.metadata_log == before

    with started(cluster):
        controller.kill()
        shutil.copytree(controller.data, backup)
        controller.start()
        broker.restart()
        create(broker, "later")
        broker.restart()
        assert names(broker) == {"later"}
        broker.kill()

        controller.kill()
        replace(controller.data, backup)
        controller.start()
        assert_refused("its log lacks records of its own epoch")
        with started([newcomer]):
            for number in range(20):  # until the controller's log is the longer one
                create(newcomer, f"other{number}")
        assert_refused("it has written other records in epoch")
        controller.restart()
        assert_refused("it has written other records in epoch")

        controller.stop()
        replace(controller.data, backup)
        replace(controller.data / METADATA, broker.data / METADATA)
        start_together(cluster)
        create(broker, "cured")
        assert names(broker) == {"later", "cured"}
        assert not list(broker.data.glob("*-stray"))
