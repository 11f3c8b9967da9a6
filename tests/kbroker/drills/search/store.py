"""A database for the tests of links: a set of lines in a file, behind a protocol of lines.

`put LINE` adds a line unless it is there, `add LINE` adds it in any case, `drop LINE` removes it,
and `list` returns all, separated by tabs. A request may also be the body of an HTTP POST.
"""

import socket
import socketserver
import threading
from contextlib import contextmanager
from http.client import parse_headers


@contextmanager
def store(path):
    """Serve the lines of a file during the block, and yield the address as HOST:PORT."""
    lock = threading.Lock()

    def serve(verb, line):
        lines = path.read_text().splitlines() if path.exists() else []
        if verb == "add" or (verb == "put" and line not in lines):
            with path.open("a") as file:
                file.write(f"{line}\n")
        elif verb == "drop":
            path.write_text("".join(f"{each}\n" for each in lines if each != line))
        return "\t".join(lines) if verb == "list" else "ok"

    class Handler(socketserver.StreamRequestHandler):
        def handle(self):
            try:
                for request in self.rfile:
                    if is_http := request.startswith(b"POST "):
                        parse_headers(self.rfile)
                    text = self.rfile.readline() if is_http else request
                    verb, _, line = text.decode().rstrip("\n").partition(" ")
                    with lock:
                        response = serve(verb, line)
                    if is_http:
                        response = "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r"
                    self.wfile.write(f"{response}\n".encode())
            except OSError:
                pass  # a drill has reset the connection

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler) as server:
        thread = threading.Thread(target=server.serve_forever, args=(0.01,))
        thread.start()
        try:
            yield f"127.0.0.1:{server.server_address[1]}"
        finally:
            server.shutdown()
            thread.join()


class Client:
    """Connects when it needs to, as a pool does. A call raises OSError if it fails."""

    def __init__(self, address):
        host, _, port = address.rpartition(":")
        self._address, self._file = (host, int(port)), None

    def call(self, request):
        try:
            if self._file is None:
                with socket.create_connection(self._address) as connection:
                    self._file = connection.makefile("rw")
            self._file.write(f"{request}\n")
            self._file.flush()
            if not (response := self._file.readline()).endswith("\n"):
                raise ConnectionError("the store has closed the connection")
        except OSError:
            self._file = None
            raise
        return response.rstrip("\n")
