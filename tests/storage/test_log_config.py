"""The default log config."""

from dataclasses import fields

import pytest

from kbroker.common.releases.release import RELEASES
from kbroker.config.broker import BrokerConfig
from kbroker.config.keys import known_keys
from kbroker.config.topic import TOPIC_KEYS
from kbroker.storage.log_config import LogConfig

OF_THE_BROKER = {
    "producer_id_expiration_ms": "producer.id.expiration.ms",
    "max_decompressed_batch_bytes": "kbroker.max.decompressed.batch.bytes",
}


OF_KEYS = {field.name for field in fields(LogConfig) if field.init} - {"syncs_by_default"}


@pytest.mark.parametrize("name", sorted(OF_KEYS))
def test_log_config_defaults_match_the_config_key_defaults(name: str) -> None:
    if name in OF_THE_BROKER:
        default = getattr(BrokerConfig({}), OF_THE_BROKER[name].replace(".", "_"))
    else:
        keys = {**known_keys(TOPIC_KEYS, RELEASES["3.9"], "TOPIC"), **TOPIC_KEYS}
        default = keys[name.replace("_", ".")].default
    value = getattr(LogConfig(), name)
    assert (tuple(value) if name == "cleanup_policy" else value) == default
