"""A proxy that exits at one API version: `crashing_proxy.py PORT UPSTREAM KEY VERSION [FILE]`.

With FILE, it does so only once, and creates the file. With $HANG, it hangs instead.
"""

import os
import socket
import struct
import sys
import threading
from contextlib import suppress
from pathlib import Path

HANGING = threading.Event()


def forward(source, sink, fatal=None, once=()):
    with suppress(OSError), source.makefile("rb") as stream:
        while size := stream.read(4):
            frame = stream.read(int.from_bytes(size))
            if frame[:4] == fatal and not any(map(os.path.exists, once)):
                for path in once:
                    Path(path).touch()
                print("panic: index out of range", flush=True)
                if "HANG" not in os.environ:
                    os._exit(3)
                HANGING.set()
            if not HANGING.is_set():
                sink.sendall(size + frame)
    with suppress(OSError):
        sink.shutdown(socket.SHUT_RDWR)


if __name__ == "__main__":
    port, upstream, key, version = map(int, sys.argv[1:5])
    listener = socket.create_server(("127.0.0.1", port))
    while True:
        client, _ = listener.accept()
        broker = socket.create_connection(("127.0.0.1", upstream))
        requests = client, broker, struct.pack(">hh", key, version), sys.argv[5:]
        for arguments in (requests, (broker, client)):
            threading.Thread(target=forward, args=arguments, daemon=True).start()
