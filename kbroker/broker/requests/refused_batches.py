"""Logs why a producer's batch was refused, at a limited rate and without its keys and values.

librdkafka shows only the text of the error code, and a producer with acks=0 sees nothing.
"""

import logging
from typing import TYPE_CHECKING, Final, NamedTuple

from kbroker.common.text import cut, printable

if TYPE_CHECKING:
    from collections.abc import Callable, Hashable

    from kbroker.wire.errors import ErrorCode

log = logging.getLogger("kbroker.produce")

PERIOD_MS: Final = 60_000
LOGGED_MAX: Final = 100  # in a period
CLIENT_ID_CHARACTERS_MAX: Final = 200
TOPIC_CHARACTERS_MAX: Final = 249


class RefusedBatch(NamedTuple):
    """A batch that was refused because of its content or its producer."""

    client_id: str
    client_host: str
    topic: str
    partition: int
    code: ErrorCode
    reason: str

    def __str__(self) -> str:
        # ACLs refuse a topic before its name is validated.
        return printable(
            f"{cut(self.topic, TOPIC_CHARACTERS_MAX)}-{self.partition} refused a batch from client "
            f"{cut(self.client_id, CLIENT_ID_CHARACTERS_MAX)!r} at {self.client_host} "
            f"with {self.code.name}: {self.reason}"
        )


class RefusedBatches:
    """Logs the first refusal of each client, partition and error code in a period."""

    def __init__(self) -> None:
        self.on_logged: Callable[[RefusedBatch], None] | None = None  # for the report of a test
        self._period_start_ms = 0
        self._logged: set[Hashable] = set()

    def report(self, refused: RefusedBatch, now_ms: int) -> None:
        if not 0 <= now_ms - self._period_start_ms < PERIOD_MS:  # the clock may be set back
            self._period_start_ms = now_ms
            self._logged.clear()
        key = refused._replace(reason="")  # its sizes and timestamps differ from batch to batch
        if key in self._logged or len(self._logged) == LOGGED_MAX:
            return
        self._logged.add(key)
        log.warning("%s", refused)
        if self.on_logged is not None:
            self.on_logged(refused)
        if len(self._logged) == LOGGED_MAX:
            log.warning("further refused batches are not logged for up to a minute")
