"""A tool behind a slow link, which reads one large response."""

import socket
import threading
from contextlib import suppress

from kbroker.compat.kit.frames import SIZE, request_frame, sized
from kbroker.compat.kit.waiting import TIMEOUT_S

STEP_BYTES = 20_000
STEP_S = 0.1  # 200 kB/s
# The end is read at a tenth of that speed, so that the outage can last as long as it must.
TAIL_BYTES = 3_000_000


class SlowReader(threading.Thread):
    """Sends a request, waits for the response to begin, and reads it in a thread."""

    def __init__(self, node, request, version):
        super().__init__(daemon=True)
        self._socket = socket.socket()
        self._socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 64 << 10)
        self._socket.settimeout(TIMEOUT_S)
        self._socket.connect((node.host, node.port))
        self._socket.sendall(sized(request_frame(request, version, 1, "slow")))
        (self.size_bytes,) = SIZE.unpack(self._socket.recv(SIZE.size))
        self._hurry = threading.Event()
        self.has_finished = self.is_cut_off = False

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *_):
        self.finish()
        self._socket.close()

    def finish(self):
        """Read the rest at full speed."""
        self._hurry.set()
        self.join()

    def run(self):
        left = self.size_bytes
        with suppress(OSError):  # counted below
            while left and (read := self._socket.recv(min(left, STEP_BYTES))):
                left -= len(read)
                self._hurry.wait(len(read) / STEP_BYTES * STEP_S * (1 if left > TAIL_BYTES else 10))
        self.has_finished, self.is_cut_off = not left, bool(left)
