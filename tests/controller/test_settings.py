"""The controller's default settings."""

import pytest

from kbroker.config.broker_values import BROKER_KEYS
from tests.controller.parts import SETTINGS


@pytest.mark.parametrize(
    "name",
    [
        "num_partitions",
        "default_replication_factor",
        "min_insync_replicas",
        "delete_topic_enable",
        "broker_session_timeout_ms",
        "metadata_max_idle_interval_ms",
        "metadata_log_max_record_bytes_between_snapshots",
        "metadata_log_max_snapshot_interval_ms",
    ],
)
def test_controller_setting_defaults_match_the_broker_config_defaults(name: str) -> None:
    assert getattr(SETTINGS, name) == BROKER_KEYS[name.replace("_", ".")].default
