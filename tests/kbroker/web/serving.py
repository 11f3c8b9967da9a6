"""Starts commands that serve HTTP, and sends them requests."""

import subprocess
import sys
from contextlib import closing, contextmanager
from http.client import HTTPConnection
from urllib.parse import urlsplit

KBROKER = [sys.executable, "-m", "kbroker"]
SMALL = "--set=offsets.topic.num.partitions=1"


@contextmanager
def started(*words, ready="KAFKA_BOOTSTRAP_SERVERS"):
    """Run a command until the end of the block, and yield the variables that it announces."""
    with subprocess.Popen([*KBROKER, *words], stdout=subprocess.PIPE, text=True) as process:
        try:
            variables = {}
            while not (line := process.stdout.readline().strip()).startswith("ready: "):
                variables.update([line.split("=", 1)])
            yield variables | {ready: line.removeprefix("ready: ")}
        finally:
            process.terminate()
    assert process.returncode == 0


def fetch(url, path, body=None, **headers):
    """Return the status, text and headers of a GET, or with `body`, a POST to the URL's server."""
    with closing(HTTPConnection(urlsplit(url).netloc, timeout=60)) as connection:
        connection.request("GET" if body is None else "POST", path, body, headers)
        response = connection.getresponse()
        return response.status, response.read().decode(), response.headers
