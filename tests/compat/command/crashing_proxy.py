"""A proxy that exits at one API version: `crashing_proxy.py PORT UPSTREAM KEY VERSION [FILE]`.

With VERSION -1, it exits at any version of OffsetFetch for all topics. With FILE, it does so only
once, and creates the file. With $HANG, it hangs instead, and with $STALL it drops CreateTopics.
With $CLOSE, it prints that text, and closes only the connection.
"""

import os
import socket
import struct
import sys
import threading
from contextlib import suppress
from pathlib import Path

HANGING = threading.Event()


def is_fatal(frame, key, version):
    if version >= 0 or frame[:2] != struct.pack(">h", key):
        return frame[:4] == struct.pack(">hh", key, version)
    from kbroker.wire.codec import decode
    from kbroker.wire.frame import parse_request_header
    from kbroker.wire.messages.offset_fetch import OffsetFetchRequest

    header = parse_request_header(frame)
    request = decode(OffsetFetchRequest, header.api_version, frame, header.body_position)
    return any(one.topics is None for one in request.groups or [request])


def forward(source, sink, fatal=None, once=()):
    with suppress(OSError), source.makefile("rb") as stream:
        while size := stream.read(4):
            frame = stream.read(int.from_bytes(size))
            if fatal and "CLOSE" in os.environ and is_fatal(frame, *fatal):
                print(os.environ["CLOSE"], flush=True)
                break
            if fatal and is_fatal(frame, *fatal) and not any(map(os.path.exists, once)):
                for path in once:
                    Path(path).touch()
                trace = (f"main.serve(0x{os.getpid():x})\n\t/src/main.go:{n}" for n in range(500))
                print(
                    *["a log line"] * 50, "panic: index out of range", *trace, sep="\n", flush=True
                )
                if "HANG" not in os.environ and "STALL" not in os.environ:
                    os._exit(3)
                HANGING.set()
            is_spared = "STALL" in os.environ and not (fatal and frame[:2] == b"\0\x13")
            if not HANGING.is_set() or is_spared:
                sink.sendall(size + frame)
    with suppress(OSError):
        sink.shutdown(socket.SHUT_RDWR)


if __name__ == "__main__":
    port, upstream, key, version = map(int, sys.argv[1:5])
    listener = socket.create_server(("127.0.0.1", port))
    while True:
        client, _ = listener.accept()
        broker = socket.create_connection(("127.0.0.1", upstream))
        requests = client, broker, (key, version), sys.argv[5:]
        for arguments in (requests, (broker, client)):
            threading.Thread(target=forward, args=arguments, daemon=True).start()
