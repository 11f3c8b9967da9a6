"""Warns if `produce` sends a record that the topic's retention will soon delete."""

from __future__ import annotations

import sys
from typing import TYPE_CHECKING, Final

import trio

from kbroker.cli.shared.streams.output import printable
from kbroker.cli.shared.times import now_ms, time_text
from kbroker.client.errors import ClientError

if TYPE_CHECKING:
    from collections.abc import Iterable

    from kbroker.client.cluster import Cluster
    from kbroker.client.record_json.forms import GivenRecord

DESCRIBE_S: Final = 5.0
DEFAULT_RETENTION_MS: Final = 7 * 86_400_000  # Kafka's, assumed if the topic's cannot be read


class ExpiryWarning:
    """Reads the topic's retention when the first timestamp of the past comes, and warns once."""

    def __init__(self, cluster: Cluster, topic: str) -> None:
        self._cluster = cluster
        self._topic = topic
        self._retention_ms: int | None = None
        self._reason = ""
        self._is_done = False

    async def check(self, records: Iterable[GivenRecord]) -> None:
        if self._is_done:
            return
        now = now_ms()
        times = (each.timestamp_ms for each in records if each.timestamp_ms is not None)
        if (oldest_ms := min(times, default=now)) >= now:
            return
        from kbroker.client.admin.retention import expires_soon  # most inputs have no timestamps

        if self._retention_ms is None:
            await self._read_retention()
        if self._retention_ms is None:
            self._is_done = True
        elif expires_soon(now - oldest_ms, self._retention_ms):
            self._is_done = True
            warning = (
                f"A record with the timestamp {time_text(oldest_ms)} may be deleted soon: "
                f"{self._reason} To keep it, raise the retention or add --timestamp now."
            )
            print(printable(warning), file=sys.stderr)

    async def _read_retention(self) -> None:
        from kbroker.client.admin.retention import retention_by_timestamp

        problem = "It takes too long."
        with trio.move_on_after(DESCRIBE_S):
            try:
                retention = await retention_by_timestamp(self._cluster, self._topic)
            except ClientError as error:  # the right to write does not include DescribeConfigs
                problem = str(error)
            else:
                if retention is not None:
                    self._retention_ms = int(retention.value or 0)
                    self._reason = f"topic {self._topic!r} has retention.ms={retention.value}."
                return
        self._retention_ms = DEFAULT_RETENTION_MS
        self._reason = f"the default is 7 days, and the topic's retention cannot be read. {problem}"
