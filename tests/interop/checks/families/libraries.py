"""One interface to the producers and consumers of eight client libraries.

Each library runs in a long-lived program of `programs/`. A command is a line of JSON with `do`, the
`id` of a client, and arguments. The response has a `result`, the library's `error`, or
`unsupported` if the library has no such call or option.

Clients keep their library's defaults and client id, except for the options that a scenario names.
Consumers never commit automatically, and have heartbeats and fetches of 100 ms.

| `do`       | options                                                                          |
|------------|----------------------------------------------------------------------------------|
| `producer` | `client_id`, `acks`, `idempotent`, `transactional_id`, `partitioner` ("murmur2" |
|            | or "manual"), and `retries`, which only kafka-go reads                           |
| `consumer` | `client_id`, `group`, `topic`, `start`, `isolation`, `patience_ms` (the time a   |
|            | handler may take), and `forgetful` (an assignor that leaves out partition 0)     |
"""

import hashlib
import itertools
import json
import subprocess
import sys
import threading
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import NamedTuple

from kbroker.compat import apache
from kbroker.compat.kit.caches import fill_once
from kbroker.compat.kit.waiting import until
from kbroker.compat.line_process import LineProcess
from tests.interop.foreign.environments import CACHE, GO_MODULE, NODE_PROGRAMS, go, node_program

PROGRAMS = Path(__file__).parent / "programs"
COMMAND_S = 120
GROUP = "billing"


class Unsupported(Exception):
    """The library has no such call or option."""


class ClientError(Exception):
    """The library has reported an error to the application."""


class Record(NamedTuple):
    partition: int
    offset: int
    value: str


def build(name):
    """Build the program of a library unless it is cached, and return its command."""
    if name == "java":
        source = PROGRAMS / "Scripted.java"
        classes = _cached([source], partial(apache.compile_java, [source]))
        return apache.java_command("Scripted", flags=apache.SHORT_RUN, classes=classes)
    if name == "kafkajs":
        installed = _cached([NODE_PROGRAMS / "package-lock.json"], partial(node_program, ""))
        return ["env", f"NODE_PATH={installed / 'node_modules'}", "node", PROGRAMS / "scripted.js"]
    if name in ("franz-go", "sarama", "kafka-go"):
        sources = sorted(PROGRAMS.glob("*.go"))

        def compile_go(folder):
            command = [go(), "build", "-o", folder / "scripted", *sources]
            subprocess.run(command, cwd=GO_MODULE, check=True)

        return [_cached([GO_MODULE / "go.sum", *sources], compile_go) / "scripted", name]
    return [sys.executable, PROGRAMS / "scripted.py", name]


def _cached(sources, fill):
    digest = hashlib.sha256(b"".join(each.read_bytes() for each in sources)).hexdigest()[:16]
    folder = CACHE / f"families-{digest}"
    fill_once(folder, partial(fill, folder))
    return folder


class Program(LineProcess):
    """A program that is killed if a command takes longer than COMMAND_S."""

    def __init__(self, command):
        super().__init__(command)
        self.ids = itertools.count(1)

    @property
    def has_ended(self):
        return self._process.poll() is not None

    def ask(self, **command):
        watchdog = threading.Timer(COMMAND_S, self._process.kill)
        watchdog.start()
        line = self.ask_line(json.dumps({k: v for k, v in command.items() if v is not None}))
        watchdog.cancel()
        assert line, f"the program ended with status {self._process.wait()} at {command}"
        response = json.loads(line)
        if "unsupported" in response:
            raise Unsupported(command)
        if "error" in response:
            raise ClientError(response["error"])
        return response["result"]


class Library:
    """Opens clients of one library for one broker. `close` closes those that are still open."""

    def __init__(self, name, program, bootstrap):
        self.name, self.program, self.bootstrap = name, program, bootstrap
        self.clients = []

    def producer(self, **options):
        if self.name == "kafka-go":
            options = {"acks": -1} | options  # with its default, 0, it hears of no fault
        return Producer(self, "producer", options)

    def consumer(self, topic="in", start="earliest", **options):
        return Consumer(
            self, "consumer", {"topic": topic, "group": GROUP, "start": start} | options
        )

    def processor(self):
        """Return a consumer, and a producer whose transactions can include the consumer's offsets.

        In franz-go, the two are one client.
        """
        consumer = self.consumer(transactional_id="copier", isolation="read_committed")
        return consumer, self.producer(transactional_id="copier", consumer=consumer.id)

    def close(self):
        while self.clients and not self.program.has_ended:
            self.clients[-1].close()


class Client:
    def __init__(self, library, kind, options):
        self.library, self.id = library, next(library.program.ids)
        self.do(kind, bootstrap=library.bootstrap, **options)
        library.clients.append(self)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def do(self, command, **arguments):
        return self.library.program.ask(do=command, id=self.id, **arguments)

    def close(self):
        self.library.clients.remove(self)
        self.do("close")


class Producer(Client):
    def send(self, value, topic="out", key=None, partition=None):
        """Pass a record to the library, without waiting for its acknowledgement."""
        self.do("send", topic=topic, value=value, key=key, partition=partition)

    def flush(self):
        """Wait for the records that were sent, and return their errors."""
        return self.do("flush")

    def write(self, value, **options):
        """Send a record and wait for it. Raises ClientError if it fails."""
        self.send(value, **options)
        if errors := self.flush():
            raise ClientError(*errors)

    def transact(self, value, consumer=None, offset=None, end="commit", **options):
        """Write a record in a transaction, with an offset of in-0 if there is a consumer."""
        self.do("begin")
        self.write(value, **options)
        if consumer:
            position = {"topic": "in", "partition": 0, "offset": offset}
            self.do("send_offset", consumer=consumer.id, group=GROUP, **position)
        self.do(f"{end}_transaction")


class Consumer(Client):
    """A member of the group GROUP. Its commits, seeks and pauses are for the topic "in"."""

    def poll(self):
        """Return the next record, or None after 50 ms or an error, which applications only log."""
        try:
            found = self.do("poll")
        except ClientError as error:
            print("poll:", error)
            return None
        return found and Record(*found)

    def take(self, number=1):
        return [until(self.poll, "a record", interval_s=0) for _ in range(number)]

    def poll_until(self, condition):
        """Poll until a condition holds, and return the records that came meanwhile."""
        records = []
        until(lambda: records.append(self.poll()) or condition(), condition, interval_s=0)
        return [each for each in records if each]

    def commit(self, offset, partition=0):
        self.do("commit", topic="in", partition=partition, offset=offset)

    def try_commit(self, offset, partition=0):
        """Commit, and return False if the library reports an error."""
        with suppress(ClientError):
            self.commit(offset, partition)
            return True
        return False

    def seek(self, offset):
        self.do("seek", topic="in", partition=0, offset=offset)

    def pause(self):
        self.do("pause", topic="in", partition=0)

    def resume(self):
        self.do("resume", topic="in", partition=0)
