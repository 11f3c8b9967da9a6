"""Temporary Redis and HTTP servers on the loopback interface, for the links of services."""

import shutil
import subprocess
import threading
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import urlsplit

from kbroker.compat.kit.ports import free_ports
from kbroker.compat.kit.waiting import until
from tests.interop.foreign.environments import EnvironmentMissing


@contextmanager
def redis():
    """Run a server that stores nothing on disk, and yield its port."""
    if shutil.which("redis-server") is None:
        raise EnvironmentMissing("needs Redis, but redis-server is not on the path")
    (port,) = free_ports(1)
    words = ["redis-server", "--bind", "127.0.0.1", "--port", str(port), "--save", ""]
    ping = ["redis-cli", "-p", str(port), "ping"]
    with subprocess.Popen(words, stdout=subprocess.DEVNULL) as server:
        try:
            until(lambda: b"PONG" in subprocess.run(ping, capture_output=True).stdout)
            yield port
        finally:
            server.terminate()


@contextmanager
def http_log(path):
    """Append the body of each POST to a file as a line, and yield the port.

    The URL's query is added to the file's name.
    """

    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"  # so that clients keep their connections in a pool
        disable_nagle_algorithm = True

        def do_POST(self):
            with open(f"{path}{urlsplit(self.path).query}", "ab", buffering=0) as file:
                file.write(self.rfile.read(int(self.headers["Content-Length"])) + b"\n")
            self.send_response_only(204)
            self.end_headers()

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        thread = threading.Thread(target=server.serve_forever)
        thread.start()
        try:
            yield server.server_address[1]
        finally:
            server.shutdown()
            thread.join()
