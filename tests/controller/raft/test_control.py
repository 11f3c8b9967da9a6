"""Control records of the metadata log, whose type numbers are stored on disk."""

from kbroker.controller.raft.control import ControlType


def test_control_record_type_numbers_match_kafka() -> None:
    assert {each.name: each.value for each in ControlType} == {
        "ABORT": 0,
        "COMMIT": 1,
        "LEADER_CHANGE": 2,
        "SNAPSHOT_HEADER": 3,
        "SNAPSHOT_FOOTER": 4,
        "KRAFT_VERSION": 5,
        "KRAFT_VOTERS": 6,
    }
