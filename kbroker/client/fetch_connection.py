"""A follower's connection to its leader, on which a Fetch needs no task."""

from __future__ import annotations

from functools import cached_property, partial
from typing import TYPE_CHECKING

from kbroker.common.network.transport import PollableStream
from kbroker.wire.api_keys import ApiKey
from kbroker.wire.messages.fetch import FetchResponse

from .connection import STREAM_ERRORS, Connection, LoginStream, encoded

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from kbroker.wire.messages.fetch import FetchRequest


class FetchConnection(Connection):
    """A connection whose owner sends a Fetch, and then polls `stream` for the response.

    The owner enforces the timeout, sends no other request meanwhile, and closes the connection
    after a ClientError.
    """

    @cached_property
    def stream(self) -> PollableStream:
        stream = self._stream.inner if isinstance(self._stream, LoginStream) else self._stream
        assert isinstance(stream, PollableStream)
        return stream

    @cached_property
    def _fetch_version(self) -> int:
        return self.version(ApiKey.FETCH)

    def send_fetch(
        self, request: FetchRequest, now_s: float
    ) -> Callable[[], Awaitable[None]] | None:
        """Send a Fetch. If that must wait, return an async function that finishes it."""
        payload = encoded(request, ApiKey.FETCH, self._fetch_version)
        if now_s >= self._login_due_s:
            return partial(self._log_in_and_send, payload)
        framed = self._frame(ApiKey.FETCH, self._fetch_version, payload)
        try:
            return None if self.stream.send_nowait(framed) else self._flush
        except STREAM_ERRORS as error:
            raise self._lost() from error

    def receive_fetch(self) -> FetchResponse | None:
        """Read the bytes that have arrived, and return the response if it is complete.

        Raises BlockingIOError if there were none.
        """
        try:
            received = self.stream.receive_nowait()
            if received is None:
                raise BlockingIOError
            while (body := self._collect(received)) is None:
                received = self.stream.receive_nowait()
                if received is None:
                    return None
        except STREAM_ERRORS as error:
            raise self._lost() from error
        return self._parse(body, ApiKey.FETCH, self._fetch_version, FetchResponse)

    async def _log_in_and_send(self, payload: bytes) -> None:
        await self._log_in()
        await self._send(ApiKey.FETCH, self._fetch_version, payload)

    async def _flush(self) -> None:
        try:
            await self.stream.flush()
        except STREAM_ERRORS as error:
            raise self._lost() from error
