"""A data directory moves between Windows and Linux, and opens whole."""

import shutil

import pytest

from kbroker.compat.behaviour.topic_requests import assert_none, make_topic, produce
from kbroker.compat.brokers import Kbroker
from kbroker.compat.clients.librdkafka import Librdkafka
from kbroker.compat.kit.batches import batch
from tests.interop.files.contents import GROUPS, RESOURCES, Contents
from tests.interop.files.seen import look
from tests.interop.files.taking_over import SETTINGS, assert_all_there, ready
from tests.kit.unguarded import connect_unguarded

from .brokers import WindowsKbroker

pytestmark = pytest.mark.full

RESTRICTED = ("aux.events", "con", "ends.", "x" * 249)


@pytest.mark.parametrize("end", ["stopped", "killed"])
def test_a_data_directory_moves_from_linux_to_windows_and_back(windows, tmp_path, end):
    brokers = [
        Kbroker(tmp_path / "first", SETTINGS),
        WindowsKbroker(windows, tmp_path / "Zoë Ψ", SETTINGS),
        Kbroker(tmp_path / "last", SETTINGS),
    ]
    contents, before, previous = Contents([Librdkafka()]), None, None
    for broker in brokers:
        if previous is not None:
            shutil.copytree(previous.data, broker.data)
        try:
            broker.start()
            with connect_unguarded(broker.host, broker.port) as raw:
                if before is None:
                    for name in RESTRICTED:
                        make_topic(raw, name)
                else:
                    ready(raw, before)
                    assert_all_there(before, look(raw, groups=GROUPS, resources=RESOURCES))
                for name in RESTRICTED:
                    assert_none(produce(raw, name, batch(b"\r\n\x1a\n", b"\xff")).error_code)
                contents.add(broker, raw)
                before = look(raw, groups=GROUPS, resources=RESOURCES)
            if end == "stopped":
                assert broker.stop() == 0
        finally:
            broker.kill()
        assert " ERROR " not in broker.log.read_text("utf-8", errors="replace")
        previous = broker
