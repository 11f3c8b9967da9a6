"""A client writes a value without a known schema id to a topic with a registered value schema."""

import re
from dataclasses import replace
from typing import TYPE_CHECKING, Final

from kbroker.client.records.schema_ids import schema_id_in
from kbroker.harness.check.client_fixes import client_text
from kbroker.harness.check.libraries import FRAMEWORKS
from kbroker.harness.check.rule import CheckRule

if TYPE_CHECKING:
    from kbroker.harness.check.events import Registered, Subjects, Written
    from kbroker.harness.check.findings import CheckFinding
    from kbroker.harness.check.rule import Table

TOPICS_MAX: Final = 1000
# Decoding every record would halve the throughput, so a busy topic is only sampled.
RECORDS_IN_FULL: Final = 100_000
SAMPLED_BATCHES: Final = 16
_HEADER: Final = "__value_schema_id"
_WRAPPING_TOPICS: Final = re.compile(
    "|".join(row.wrapping_topics for row in FRAMEWORKS.values() if row.wrapping_topics),
    re.IGNORECASE,
)


class RecordWithoutSchema(CheckRule):
    NAME = "record-without-schema"
    NEEDS_ALL_BROKERS = False

    def __init__(self) -> None:
        super().__init__()
        self._subjects: Subjects | None = None  # it stays None without a registry
        self._counts: Table[str, tuple[int, int]] = self.table("topics", TOPICS_MAX)

    def on_registered(self, registered: Registered) -> None:
        self._subjects = registered.subjects
        if registered.subjects is None:
            self.unchecked[f"{self.NAME} missed writes while the registry was unreadable."] = None

    def on_written(self, write: Written) -> None:
        if self._subjects is None or not write.is_stored:
            return
        if _WRAPPING_TOPICS.search(write.place.topic):
            return
        since_ms = self._subjects.registered_ms(f"{write.place.topic}-value")
        # The checker lags behind, so the subject may be younger than the write.
        if since_ms is None or since_ms > (write.epoch_s + write.arrived_s) * 1000:
            return
        if not self._is_sampled(write):
            return
        wrong = []
        for index, each in enumerate(write.batch.records()):
            if each.value is not None:
                schema_id = schema_id_in(dict(each.headers).get(_HEADER) or each.value)
                if schema_id is None or not self._subjects.has_given(schema_id):
                    wrong.append((write.offset + index, schema_id))
        if wrong:
            self.claims.append(replace(self._judge(write, *wrong[0]), count=len(wrong)))

    def _is_sampled(self, write: Written) -> bool:
        records, batches = self._counts.get(write.place.topic, (0, 0))
        self._counts.put(
            write.place.topic, (records + write.batch.header.record_count, batches + 1)
        )
        if records < RECORDS_IN_FULL or batches % SAMPLED_BATCHES == 0:
            return True
        self.unchecked[
            f"{self.NAME} sees only 1 in {SAMPLED_BATCHES} batches of a topic after its first "
            f"{RECORDS_IN_FULL:,} records."
        ] = None
        return False

    def _judge(self, write: Written, offset: int, schema_id: int | str | None) -> CheckFinding:
        client, subject = client_text(write.by), f"{write.place.topic}-value"
        if schema_id is None:
            cause = f"Client {client} wrote it without a schema id."
            fix = "write values with a serializer that uses the schema registry"
        else:
            cause = f"Client {client} wrote it with the schema id {schema_id}, which is unknown."
            fix = (
                "use this registry, and keep no schema ids from another one or from before a reset"
            )
        return self.finding(
            "warning",
            write.by._replace(faults=()),
            write.place,
            f"The value at offset {offset} of {write.place} has no known schema id, so consumers "
            f"that expect a schema of the subject {subject} cannot read it.",
            cause,
            fix,
            offsets=(offset,),
        )
