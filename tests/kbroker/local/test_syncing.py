"""Which brokers sync by default, and the minimum ISR of a kept cluster."""

import pytest

from kbroker.local.cluster.files import stored_minimum
from kbroker.local.settings import broker_settings, safe_minimum

MINIMUM = "min.insync.replicas"


@pytest.mark.parametrize(
    ("keys", "data_dir", "syncs"),
    [
        ({}, None, False),
        ({}, "d", True),
        ({"log.dirs": "d"}, None, True),
        ({"log.dir": "d"}, None, True),
    ],
)
def test_only_kept_data_is_synced_by_default(keys, data_dir, syncs):
    assert broker_settings(keys, data_dir, ()).config.kbroker_log_sync == syncs


def test_a_cluster_keeps_the_minimum_in_its_files_and_gets_no_other(tmp_path):
    assert stored_minimum(str(tmp_path)) == {}
    (tmp_path / "node1/data").mkdir(parents=True)
    (tmp_path / "node1/data/meta.properties").touch()
    (tmp_path / "node1/server.properties").write_text("node.id=1\n")
    assert stored_minimum(str(tmp_path)) == {}
    (tmp_path / "node1/server.properties").write_text(f"{MINIMUM}=2\n")
    assert stored_minimum(str(tmp_path)) == {MINIMUM: "2"}


NODE = {"node.id": "1", "listeners": "PLAINTEXT://:1,CONTROLLER://:2"}
ONE, THREE = ({"controller.quorum.voters": each} for each in ("1@a:2", "1@a:2,2@b:2,3@c:2"))


@pytest.mark.parametrize(
    ("keys", "data_dir", "minimum"),
    [
        (THREE, "d", 2),
        (THREE, None, None),
        (THREE | {MINIMUM: "1"}, "d", None),
        ({"controller.quorum.bootstrap.servers": "a:2,b:2"}, "d", 2),
        (ONE, "d", None),
        (ONE | {"default.replication.factor": "3"}, "d", 2),
        (ONE | {"process.roles": "controller", "listeners": "CONTROLLER://:2"}, "d", 2),
    ],
)
def test_only_several_nodes_with_kept_data_and_no_minimum_get_one(keys, data_dir, minimum):
    assert safe_minimum(broker_settings(NODE | keys, data_dir, ())) == minimum
