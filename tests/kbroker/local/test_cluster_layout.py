"""The settings that the nodes of a local cluster get."""

import pytest

from kbroker.common.releases.release import NAMES
from kbroker.config import BrokerConfig
from kbroker.config.files.properties import load_properties
from kbroker.config.unknown_keys import notice
from kbroker.local.cluster.files import write_nodes
from kbroker.local.cluster.layout import Ports
from kbroker.testing import cluster

SHARE_REPLICAS = "share.coordinator.state.topic.replication.factor"


def keys_of_node(directory, settings):
    (node,) = write_nodes(str(directory), [Ports(1, 2)], settings, [])
    return load_properties(node.config)


@pytest.mark.parametrize("release", [*NAMES, " 3.9.1"])
def test_a_node_gets_only_the_defaults_that_its_release_has(tmp_path, release):
    keys = keys_of_node(tmp_path, {"kbroker.release": release})
    assert notice(BrokerConfig(keys)) is None
    assert keys["offsets.topic.replication.factor"] == "1"
    assert keys.get(SHARE_REPLICAS) == (None if "3.9" in release else "1")


def test_a_key_that_the_user_sets_is_reported_if_the_release_lacks_it(tmp_path):
    keys = keys_of_node(tmp_path, {"kbroker.release": "3.9", SHARE_REPLICAS: "1"})
    assert notice(BrokerConfig(keys)).endswith(f"after 3.9: {SHARE_REPLICAS}")


def test_a_test_cluster_of_an_old_release_does_not_warn_of_its_own_defaults(caplog):
    with cluster(nodes=1, release="3.9", in_process=True):
        pass
    assert "no effect" not in caplog.text
