"""Starts and stops a broker on a real directory."""

from typing import TYPE_CHECKING

from kbroker.broker.node.broker import Broker
from kbroker.broker.node.settings import BrokerSettings
from kbroker.config import BrokerConfig
from kbroker.config.parsers.topic_spec import TopicSpec

if TYPE_CHECKING:
    from pathlib import Path

LISTENER = "PLAINTEXT://127.0.0.1:0"


async def start(path: Path | str, **settings: str) -> None:
    config = BrokerConfig({"listeners": LISTENER, **settings})
    data = None if "log.dirs" in settings else str(path)
    async with Broker(BrokerSettings(config=config, data_dir=data, topics=(TopicSpec("t", 1),))):
        pass
