"""Keeps `produce` from sending a record that the topic's retention would delete at once.

A topic that the command has created gets a longer retention, as a seed's does. In any other topic,
a record that is past the retention is refused, and one that is close to it causes a warning.
"""

import sys
from typing import TYPE_CHECKING, Final

import trio

from kbroker.cli.shared.streams.output import escape_controls
from kbroker.cli.shared.times import now_ms, time_text
from kbroker.client.errors import ClientError
from kbroker.common.inputs import UserError

if TYPE_CHECKING:
    from kbroker.client.cluster import Cluster

DESCRIBE_S: Final = 5.0
DEFAULT_RETENTION_MS: Final = 7 * 86_400_000  # Kafka's, assumed if the topic's cannot be read
_FIX: Final = "To keep it, raise the retention or add --timestamp now."


class Expiry:
    """Reads the topic's retention when the first timestamp of the past comes."""

    def __init__(self, cluster: Cluster, topic: str, *, is_new: bool, is_allowed: bool) -> None:
        self._cluster = cluster
        self._topic = topic
        self._may_extend = is_new
        self._is_done = is_allowed
        self._retention_ms: int | None = None  # before it is extended
        self._extension_ms = 0
        self._reason = ""
        self._has_warned = False

    async def check(self, oldest_ms: int | None) -> None:
        """Prepare the topic for records from this timestamp on. Raises UserError."""
        now = now_ms()
        if self._is_done or oldest_ms is None or (age_ms := now - oldest_ms) <= 0:
            return
        from kbroker.client.admin.retention import expires_soon  # most inputs have no timestamps

        if self._retention_ms is None:
            await self._read_retention()
        if (retention_ms := self._retention_ms) is None:
            self._is_done = True
            return
        if not expires_soon(age_ms - self._extension_ms, retention_ms):
            return
        if self._may_extend and await self._extend(retention_ms, age_ms):
            return
        record = f"A record with the timestamp {time_text(now - age_ms)}"
        if age_ms - self._extension_ms >= retention_ms:
            raise UserError(
                f"{record} would be deleted: {self._reason} {_FIX} To send it anyway, add "
                "--allow-expired."
            )
        if not self._has_warned:
            self._has_warned = True
            print(
                escape_controls(f"{record} may be deleted soon: {self._reason} {_FIX}"),
                file=sys.stderr,
            )

    async def _extend(self, retention_ms: int, age_ms: int) -> bool:
        """Let a record of this age stay as long as a new one. Return False if that is refused."""
        from kbroker.client.admin.retention import set_retention

        try:
            await set_retention(self._cluster, self._topic, retention_ms + age_ms)
        except ClientError as error:
            self._may_extend = False
            self._reason += f" {error}"
            return False
        if not self._extension_ms:
            print(
                f"The retention.ms of {self._topic!r} is raised for old records.", file=sys.stderr
            )
        self._extension_ms = age_ms
        return True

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
        self._retention_ms, self._may_extend = DEFAULT_RETENTION_MS, False
        self._reason = f"the default is 7 days, and the topic's retention cannot be read. {problem}"
