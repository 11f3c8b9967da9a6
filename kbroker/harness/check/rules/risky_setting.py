"""A producer has a setting that can lose or duplicate records, even if none has been yet."""

from typing import TYPE_CHECKING

from kbroker.harness.check.client_fixes import client_text, idempotence_advice
from kbroker.harness.check.rule import CheckRule

if TYPE_CHECKING:
    from kbroker.harness.check.events import ClientKey, Written
    from kbroker.harness.check.rule import Table


class RiskySetting(CheckRule):
    NAME = "risky-setting"
    NEEDS_ALL_BROKERS = False

    def __init__(self) -> None:
        super().__init__()
        self._noted: Table[tuple[ClientKey, str], None] = self.table("topics of clients")

    def on_written(self, write: Written) -> None:
        by, topic = write.by._replace(faults=()), write.place.topic
        if write.batch.header.has_producer_id or (by.client, topic) in self._noted:
            return
        self._noted.put((by.client, topic), None)
        if write.acks == -1:
            harm, how = "stored twice", ""
        else:
            harm = "lost" if write.acks == 0 else "lost or stored twice"
            how = f"with acks={write.acks} and "
        message = f"Records for {topic} can be {harm} when a broker or a connection fails."
        cause = f"Client {client_text(by)} writes {how}without a producer id."
        fix = idempotence_advice(by, write.acks)
        self.claims.append(self.finding("note", by, topic, message, cause, fix))
