"""One interface to the producers and consumers of eight client libraries.

Each library runs in a long-lived program of `programs/`. A command is a line of JSON with `do`, the
`id` of a client, and arguments. The response has the `id` and a `result`, the library's `error`, a
`crash` for any other exception, or `unsupported` if the library has no such call or option. A
command that waits does not delay those of other clients.

Clients keep their library's defaults and client id, except for the options that a scenario names.
Consumers never commit automatically, and have heartbeats and fetches of 100 ms.

| `do`       | options                                                                          |
|------------|----------------------------------------------------------------------------------|
| `producer` | `client_id`, `acks`, `idempotent`, `transactional_id`, `partitioner` ("murmur2" |
|            | or "manual"), and `retries`, which only kafka-go reads                           |
| `consumer` | `client_id`, `group`, `topic`, `start`, `isolation`, `patience_ms` (the time a   |
|            | handler may take), and `forgetful` (an assignor that leaves out partition 0)     |

The six libraries of `tests/interop/outages` have more. With the option `untuned`, a client keeps
its default intervals and timeouts. A consumer also takes `auto_commit`, and `assign` for the number
of partitions to read without joining the group. `poll` takes `wait_ms`.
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
from queue import Empty, SimpleQueue
from typing import NamedTuple

from kbroker.compat import apache
from kbroker.compat.kit.caches import fill_once
from kbroker.compat.kit.waiting import until
from tests.interop.foreign.environments import CACHE, GO_MODULE, NODE_PROGRAMS, go, node_program

PROGRAMS = Path(__file__).parent / "programs"
COMMAND_S = 120
GROUP = "billing"


class Unsupported(Exception):
    """The library has no such call or option."""


class ClientError(Exception):
    """The library has reported an error to the application."""


class Crash(AssertionError):
    """A call has raised an exception that is not one of the library's errors."""


class ProgramEnded(AssertionError):
    """The library's program has ended, or was killed."""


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


class Program:
    """A program whose clients may be driven by one thread each. It is killed at the end of a block.

    It is also killed if a command takes longer than `command_s`.
    """

    def __init__(self, command, command_s=COMMAND_S, stderr=None):
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": stderr}
        self._process = subprocess.Popen(command, encoding="utf-8", **pipes)
        self._command_s = command_s
        self._lock = threading.Lock()
        self._responses = {}  # a queue for each client's id, or None once the program has ended
        self._reader = threading.Thread(target=self._read)
        self._reader.start()
        self.ids = itertools.count(1)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.kill()

    @property
    def has_ended(self):
        return self._process.poll() is not None

    def kill(self):
        self._process.kill()
        self._reader.join()
        with suppress(BrokenPipeError), self._process:  # closes the pipes, and waits
            pass

    def ask(self, **command):
        line = json.dumps({k: v for k, v in command.items() if v is not None})
        response = None
        with suppress(BrokenPipeError, Empty):
            with self._lock:
                if self._responses is None:
                    raise ProgramEnded(f"the program had ended before {command}")
                responses = self._responses[command["id"]] = SimpleQueue()
                print(line, file=self._process.stdin, flush=True)
            response = responses.get(timeout=self._command_s)
        if response is None:
            self._process.kill()
            raise ProgramEnded(f"the program ended with status {self._process.wait()} at {command}")
        if "unsupported" in response:
            raise Unsupported(command)
        if "crash" in response:
            raise Crash(response["crash"])
        if "error" in response:
            raise ClientError(response["error"])
        return response["result"]

    def _read(self):
        try:
            for response in map(json.loads, self._process.stdout):
                self._responses[response["id"]].put(response)
        finally:
            with self._lock:
                waiting, self._responses = self._responses, None
            for responses in waiting.values():
                responses.put(None)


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
