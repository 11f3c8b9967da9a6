"""Starts commands that serve HTTP, and sends them requests."""

import json
import os
import subprocess
import sys
from contextlib import closing, contextmanager
from http.client import HTTPConnection
from urllib.parse import urlsplit

from prometheus_client.parser import text_string_to_metric_families

from kbroker.compat.kit.waiting import TIMEOUT_S
from tests.kbroker.harness.control.clients import QUICK
from tests.kit.signals import APART, stop

KBROKER = [sys.executable, "-m", "kbroker"]
SMALL = "--set=offsets.topic.num.partitions=1"


@contextmanager
def started(*words, ready="KAFKA_BOOTSTRAP_SERVERS", open_files=None, **environment):
    """Run a command until the end of the block, and yield the variables that it announces."""
    limited = ["sh", "-c", f'ulimit -n {open_files} && exec "$@"', "sh"] if open_files else []
    with subprocess.Popen(
        [*limited, *KBROKER, *words],
        stdout=subprocess.PIPE,
        text=True,
        env=os.environ | environment,
        **APART,
    ) as process:
        try:
            variables = {}
            while not (line := process.stdout.readline().strip()).startswith("ready: "):
                variables.update([line.split("=", 1)])
            yield variables | {ready: line.removeprefix("ready: ")}
        finally:
            stop(process)
    assert process.returncode == 0


def fetch(url, path, body=None, **headers):
    """Return the status, text and headers of a GET, or with `body`, a POST to the URL's server."""
    with closing(HTTPConnection(urlsplit(url).netloc, timeout=TIMEOUT_S)) as connection:
        connection.request("GET" if body is None else "POST", path, body, headers)
        response = connection.getresponse()
        return response.status, response.read().decode(), response.headers


class Served:
    def __init__(self, variables):
        self.variables = variables
        self.url = variables["KBROKER_METRICS_URL"]
        self.config = {"bootstrap.servers": variables["KAFKA_BOOTSTRAP_SERVERS"], **QUICK}

    def total(self, ending, **labels):
        """Add up the samples whose names end so. A label that is None must be absent."""
        return sum(
            each.value
            for family in text_string_to_metric_families(fetch(self.url, "/metrics")[1])
            for each in family.samples
            if each.name.endswith(f"_{ending}")
            and all(each.labels.get(name) == value for name, value in labels.items())
        )

    def control(self, name, **fields):
        url, token = (self.variables[f"KBROKER_CONTROL_{each}"] for each in ("URL", "TOKEN"))
        response = fetch(url, f"/v1/{name}", json.dumps(fields), Authorization=f"Bearer {token}")
        assert response[0] == 200, response
