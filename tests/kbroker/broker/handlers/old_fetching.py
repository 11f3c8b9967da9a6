"""Sends Fetch v0-3 to the handler, and decodes the old record formats."""

import inspect

from kbroker.broker.handlers import fetch
from kbroker.config import BrokerConfig
from kbroker.storage.append_origin import Origin
from kbroker.storage.record import any_format
from kbroker.storage.record.builder import build_marker
from kbroker.storage.record.down_conversion import to_old_format
from kbroker.turns.steps import at_once
from tests.kbroker.broker.broker_parts import NOW_MS

from .data_path import DataPath


def path_as_3_9(directory):
    path = DataPath(directory)
    path.services.config = BrokerConfig({"node.id": "1", "kbroker.release": "3.9"})
    return path


async def send(path, asked, version=3):
    result = fetch.handle(asked, path.context(1, version))
    return await result if inspect.isawaitable(result) else result


def append(partition, content, origin=Origin.CLIENT):
    partition.append(memoryview(bytearray(content)), NOW_MS, origin)


def mark(partition):
    marker = build_marker(7, 0, is_commit=True, coordinator_epoch=0, timestamp=NOW_MS)
    append(partition, marker, Origin.COORDINATOR)


def messages(content):
    return list(any_format.batches(memoryview(content), check_crc=True, partial_tail=True))


def records(content):
    return [e for _, one in messages(content) for e in any_format.records(one, check_crc=True)]


def offsets(answer):
    return [each.offset for each in records(answer.records)]


def convert(stored, magic, first_offset=0):
    return at_once(to_old_format(memoryview(stored), magic, first_offset, 1 << 20)).messages
