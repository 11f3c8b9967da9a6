"""Which data of a broker under control is synced."""

import pytest

from kbroker.broker.node.settings import BrokerSettings
from kbroker.config import BrokerConfig
from kbroker.harness.control.hosting import open_hub, single_broker
from kbroker.harness.control.seed import Seed
from kbroker.system import files


@pytest.mark.parametrize("has_tap", [True, False])
@pytest.mark.parametrize("key", [None, "log.dirs", "metadata.log.dir"])
async def test_syncs_are_skipped_only_if_all_data_is_temporary(key, has_tap, tmp_path, monkeypatch):
    synced = set()
    monkeypatch.setattr(files, "sync", lambda fd: synced.add("file"))
    monkeypatch.setattr(files, "sync_directory", lambda path: synced.add("directory"))
    keys = {"listeners": "PLAINTEXT://127.0.0.1:0"} | ({key: str(tmp_path)} if key else {})
    settings = BrokerSettings(config=BrokerConfig(keys))
    async with open_hub(None, has_tap=has_tap) as hub, single_broker(hub, settings, Seed()):
        assert synced == ({"file", "directory"} if key else set())
