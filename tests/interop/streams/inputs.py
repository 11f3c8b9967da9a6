"""The input of a program that copies records while brokers are killed."""

from collections import Counter

from tests.interop.committed import read_committed


def checked_input(writer, bootstrap, partitions):
    """Count the values in a finished writer's topic, and require each acknowledged one once.

    A record that the broker has lost or doubled here would not show in a comparison with the copy.
    """
    acked = {b"%d" % ack.value for ack in writer.acked}
    assert len(acked) > 100, f"only {len(acked)} records were acknowledged"
    records = read_committed(bootstrap, writer.topic, partitions, 5, expected=len(acked))
    written = Counter(value for _, value in records)
    lost = acked - written.keys()
    doubled = [value for value, count in written.items() if count > 1]
    assert not lost, f"{writer.topic} lacks {sorted(lost)}"
    assert not doubled, f"{writer.topic} repeats {doubled}"
    return written
