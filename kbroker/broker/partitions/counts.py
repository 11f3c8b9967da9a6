"""The counters that partitions raise while metrics are on."""

from dataclasses import dataclass, fields


@dataclass(slots=True)
class TopicCounts:
    """The totals of one topic on one broker, shared by its partitions."""

    bytes_in: int = 0
    records_in: int = 0
    bytes_out: int = 0
    replication_bytes_out: int = 0
    isr_shrinks: int = 0
    isr_expands: int = 0

    def add(self, other: TopicCounts) -> None:
        for each in fields(self):
            setattr(self, each.name, getattr(self, each.name) + getattr(other, each.name))


class BrokerCounts:
    """The counts of the topics that a broker has replicas of."""

    def __init__(self) -> None:
        self.topics: dict[str | bytes, TopicCounts] = {}  # each by name and by id
        self.removed = TopicCounts()  # keeps the broker's totals from falling

    def of(self, topic: str, topic_id: bytes) -> TopicCounts:
        counts = self.topics[topic] = self.topics.setdefault(topic_id, TopicCounts())
        return counts

    def remove(self, topic: str, topic_id: bytes) -> None:
        self.topics.pop(topic, None)
        self.removed.add(self.topics.pop(topic_id, TopicCounts()))
