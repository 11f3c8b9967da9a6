"""Which brokers sync by default, and the minimum ISR of a kept cluster."""

import pytest

from kbroker.local.cluster.files import safe_minimum
from kbroker.local.settings import broker_settings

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


def test_a_cluster_that_was_made_without_a_minimum_does_not_get_one(tmp_path):
    assert safe_minimum(str(tmp_path)) == {MINIMUM: "2"}
    (tmp_path / "node1/data").mkdir(parents=True)
    (tmp_path / "node1/data/meta.properties").touch()
    (tmp_path / "node1/server.properties").write_text("node.id=1\n")
    assert safe_minimum(str(tmp_path)) == {}
