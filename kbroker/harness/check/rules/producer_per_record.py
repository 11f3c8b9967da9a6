"""A client creates a producer, or a connection, for each record."""

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final

from kbroker.harness.check.client_fixes import client_text
from kbroker.harness.check.rule import CheckRule

if TYPE_CHECKING:
    from kbroker.harness.check.events import Written
    from kbroker.harness.check.rule import Table

PRODUCERS: Final = 100  # a high number, since tests make short-lived producers
WINDOW_S: Final = 60.0
TOPICS_MAX: Final = 1000


@dataclass(slots=True)
class _Window:
    began_s: float
    producers: set[int | str] = field(default_factory=set)


class ProducerPerRecord(CheckRule):
    NAME = "producer-per-record"

    def __init__(self) -> None:
        super().__init__()
        self._windows: Table[tuple[str, str], _Window] = self.table("topics", TOPICS_MAX)

    def on_written(self, write: Written) -> None:
        if not write.is_stored or write.failure is not None:
            return
        header, by = write.batch.header, write.by
        producer = header.producer_id if header.has_producer_id else by.connection
        # By topic, because some libraries number the client ids of their producers.
        topic = write.place.topic
        key = (by.service, topic)
        window = self._windows.get(key)
        if header.record_count > 1 or (window is not None and producer in window.producers):
            self._windows.pop(key, None)
            return
        if window is None or by.time_s - window.began_s > WINDOW_S:
            window = self._windows.put(key, _Window(by.time_s))
        window.producers.add(producer)
        if len(window.producers) == PRODUCERS:
            del self._windows[key]
            what = "producer ids" if header.has_producer_id else "connections"
            self.claims.append(
                self.finding(
                    "warning",
                    by,
                    topic,
                    f"{PRODUCERS} {what} in a row each wrote one record to {topic}, within "
                    f"{WINDOW_S:g} s.",
                    f"Client {client_text(by)} creates a producer for each record, and brokers "
                    "must keep track of them all.",
                    "create one producer, and use it for all records",
                )
            )
