"""Calls the operations of a hub from the test's process.

Like `launcher.py`, this uses C's sockets, which gevent and pytest-socket leave alone. Each call in
progress has its own connection, so threads and forks of the test can call at the same time.
"""

import _socket
import os
from contextlib import suppress
from datetime import timedelta
from typing import TYPE_CHECKING, Any

from kbroker.harness.control.errors import ControlError, InvalidArgument
from kbroker.harness.control.messages import CALL, PATIENCE_S, encode, receive, result_of
from kbroker.local.cluster.layout import HOST

if TYPE_CHECKING:
    from kbroker.harness.control.messages import Fields, HubAddress, Message


class Remote:
    """A blocking client of one hub."""

    def __init__(self, address: HubAddress) -> None:
        self.address = address
        self._idle: dict[int, list[_socket.socket]] = {}  # by the process that opened them
        self._is_closed = False

    def call(self, name: str, arguments: Fields, patience_s: float = PATIENCE_S) -> Any:
        """Carry out an operation and return its result. Raises ControlError."""
        if self._is_closed:
            raise ControlError(f"{name} was called after the end of its broker.")
        plain = {
            key: value.total_seconds() if isinstance(value, timedelta) else value
            for key, value in arguments.items()
        }
        try:
            request = encode((CALL, 0, name, plain))
        except ValueError:
            raise InvalidArgument(f"{name} takes only plain values, not {plain!r:.200}.") from None
        wait_s = plain.get("timeout")
        if isinstance(wait_s, int | float) and 0 < wait_s < 2**31:
            patience_s += wait_s
        try:
            response = self._exchange(request, patience_s)
        except OSError as error:
            raise ControlError(f"The broker did not respond to {name}: {error}.") from error
        return result_of(response)

    def close(self) -> None:
        self._is_closed = True
        for idle in list(self._idle.values()):
            with suppress(IndexError):  # another thread has taken the last one
                while idle:
                    idle.pop().close()

    def _exchange(self, request: bytes, limit_s: float) -> Message:
        idle = self._idle.setdefault(os.getpid(), [])
        try:
            socket, is_new = idle.pop(), False
        except IndexError:
            socket, is_new = _socket.socket(), True
        try:
            socket.settimeout(limit_s)
            if is_new:
                socket.setsockopt(_socket.IPPROTO_TCP, _socket.TCP_NODELAY, 1)
                socket.connect((HOST, self.address.port))
                socket.sendall(self.address.secret.encode())
            socket.sendall(request)
            response: Message | None = receive(socket)
            if response is None:
                raise ConnectionError("it has ended")
        except BaseException:
            socket.close()  # which also cancels a wait
            raise
        idle.append(socket)
        if self._is_closed:
            self.close()
        return response
