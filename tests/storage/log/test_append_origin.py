"""The origins of an append, and what each may write."""

import pytest

from kbroker.storage.append_origin import Origin
from kbroker.storage.errors import InvalidRecord
from kbroker.storage.log.validator import validate
from kbroker.storage.log_config import LogConfig
from kbroker.storage.record.builder import NewRecord, build_batch


def test_the_append_origins_are_distinct() -> None:
    names = ["REPLICATION", "COORDINATOR", "CLIENT", "RAFT_LEADER", "VERBATIM"]
    assert [origin.name for origin in Origin] == names


def test_only_coordinators_write_control_records() -> None:
    control = build_batch(
        [NewRecord(1, b"k", None)], is_control=True, producer_id=1, producer_epoch=0
    )
    validated = validate(memoryview(control), LogConfig(), 1, origin=Origin.COORDINATOR)
    assert validated.batch == control
    with pytest.raises(InvalidRecord, match="control"):
        validate(memoryview(control), LogConfig(), 1, origin=Origin.CLIENT)
