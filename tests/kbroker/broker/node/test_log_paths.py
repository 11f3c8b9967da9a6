"""The log directories of a node on Windows."""

import ntpath

import pytest

from kbroker.broker.node.directories.log_paths import log_paths
from kbroker.broker.node.errors import StartupError
from kbroker.config import BrokerConfig
from kbroker.config.files.properties import parse_properties


@pytest.fixture(autouse=True)
def drives(monkeypatch):
    monkeypatch.setattr("os.path.splitdrive", ntpath.splitdrive)


@pytest.mark.parametrize("line", [r"log.dirs=C:\new\data", r"metadata.log.dir=C:\Users\me"])
def test_a_directory_that_has_lost_its_backslashes_is_refused(line):
    with pytest.raises(StartupError, match=r"so write C:/data or C:\\\\data\."):
        log_paths(BrokerConfig(parse_properties(line)), "data")


def test_directories_with_drives_and_shares_are_accepted():
    config = BrokerConfig(parse_properties(r"log.dirs=C:\\my data,D:/data,//server/share"))
    assert log_paths(config, None).directories == [r"C:\my data", "D:/data", "//server/share"]
