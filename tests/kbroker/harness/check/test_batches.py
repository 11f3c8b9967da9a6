"""What the checker reads of a produced batch, a fetch response and a subscription."""

import pytest

from kbroker.harness.check.batches import Batch
from kbroker.harness.control.agent.observing.groups import _subscribed
from kbroker.harness.control.agent.observing.records import _extent
from kbroker.storage.disk.interface import FileRange
from kbroker.storage.record.builder import NewRecord, build_batch
from kbroker.storage.record.compression import Codec

SIZES = (0, 1, 50, 63, 64, 200, 8100, 8192, 20_000)  # around the lengths of varints


@pytest.mark.parametrize("codec", [Codec.NONE, Codec.GZIP])
def test_keys_are_found_whatever_the_sizes_of_the_fields(codec):
    keys = [None, *(b"k" * size for size in SIZES)]
    records = [
        NewRecord(1 + 1000 * size, key, b"v" * size, (("h", b"1"),))
        for size in SIZES
        for key in keys
    ]
    found = Batch(bytes(build_batch(records, codec=codec))).keys()
    assert found == [each.key for each in records if each.key]


class CountingFile:
    path = "segment"

    def __init__(self, content):
        self.content = content
        self.read_bytes = 0

    def read_at(self, position, size):
        self.read_bytes += size
        return self.content[position : position + size]


@pytest.mark.parametrize(("cut", "extent"), [(0, (6, 5, 6)), (1, (4, 3, 4)), (200_040, (4, 3, 4))])
def test_a_response_is_measured_without_reading_its_records(cut, extent):
    records = [NewRecord(1, None, bytes(100_000))] * 2
    content = b"".join(bytes(build_batch(records, base_offset=at)) for at in (0, 2, 4))
    file, size = CountingFile(b"before" + content), len(content) - cut
    assert _extent(FileRange(file, 6, size), 1) == _extent(content[:size], 1) == extent
    assert file.read_bytes < 10_000


def test_the_subscription_of_kafka_go_is_read_although_it_lacks_a_field_of_its_version():
    assert _subscribed(b"\0\1" + b"\0\0\0\1\0\2in" + b"\xff" * 4) == ["in"]
