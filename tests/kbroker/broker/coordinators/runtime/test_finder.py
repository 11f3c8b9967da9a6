"""The expected values are what a JVM printed."""

from kbroker.broker.coordinators.runtime.finder import partition_for


def test_a_group_maps_to_the_same_offsets_partition_as_in_kafka() -> None:
    assert partition_for("group", 50) == 47
    # Integer.MIN_VALUE has no absolute value and counts as 0.
    assert partition_for("polygenelubricants", 50) == 0
