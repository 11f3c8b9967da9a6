"""Where an append comes from, which decides how much of it is checked (Kafka's AppendOrigin)."""

from enum import IntEnum


class Origin(IntEnum):
    """Where an append comes from."""

    REPLICATION = 0  # from the leader, offsets assigned and checked there
    COORDINATOR = 1  # our own coordinators: no sequences, control records allowed
    CLIENT = 2  # a produce request: everything is checked
    RAFT_LEADER = 3  # the metadata log's leader, which assigns offsets itself
    VERBATIM = 4  # a test's batch, which is stored as it is, like one that compaction has left
