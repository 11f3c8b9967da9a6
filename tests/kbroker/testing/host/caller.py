"""Speaks the host's protocol, as a library does."""

import itertools
import json
import subprocess
import sys

KBROKER = (sys.executable, "-m", "kbroker")


class HostError(Exception):
    """An error response. Its text is "KIND: MESSAGE"."""


class Caller:
    def __init__(self, process):
        self.process = process
        self._ids = itertools.count(1)
        self.hello = self.receive()

    @classmethod
    def start(cls, program=KBROKER, popen=subprocess.Popen, **options):
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
        return cls(popen([*program, "host", "--protocol", "1"], **pipes, **options))

    def __enter__(self):
        return self

    def __exit__(self, *error):
        self.process.__exit__(*error)

    def write(self, line):
        stream = getattr(self.process.stdin, "buffer", self.process.stdin)
        stream.write(line + b"\n")
        stream.flush()

    def send(self, method, **params):
        request = {"id": next(self._ids), "method": method, "params": params}
        self.write(json.dumps(request).encode())
        return request["id"]

    def receive(self):
        return json.loads(self.process.stdout.readline())

    def ask(self, method, **params):
        request_id = self.send(method, **params)
        response = self.receive()
        assert response["id"] == request_id
        if "error" in response:
            raise HostError("{kind}: {message}".format(**response["error"]))
        return response["result"]

    def call(self, broker, operation, **arguments):
        return self.ask("call", broker=broker, operation=operation, arguments=arguments)
