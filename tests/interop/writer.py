"""A producer in a process of its own, whatever client it runs on.

Record i goes to partition i % PARTITIONS. Its value is i, and its key the name of the client. The
process prints a line for each acknowledgement, `PARTITION OFFSET VALUE`, and one for each record
that was given up, `error TEXT`. After SIGTERM it waits for what is under way, and says
`sent COUNT`.
"""

import signal
import subprocess
import sys
import threading
import time
from typing import TYPE_CHECKING, NamedTuple

from kbroker.compat import apache
from kbroker.compat.brokers import REPOSITORY

if TYPE_CHECKING:
    from collections.abc import Mapping
    from pathlib import Path

_EXIT_TIMEOUT_S = 120
_EXPLAINING_S = 2


class Ack(NamedTuple):
    """The acknowledgement of one record. `at_s` is the monotonic time of its arrival."""

    partition: int
    # None for an implicit acknowledgement: librdkafka concludes from the success of a later batch
    # that one whose response it lost was stored, and does not learn its offset.
    offset: int | None
    value: int
    at_s: float


class Writer:
    """A process that produces, and what the cluster has acknowledged to it."""

    def __init__(
        self,
        client: str,
        bootstrap: str,
        topic: str,
        partitions: int,
        *,
        rate: int,
        config: Mapping[str, str] | None = None,
        java_classes: Path | None = None,
    ) -> None:
        """`rate` is in records per second. `config` has keys of librdkafka or of Java's client."""
        self.client = client
        self.topic = topic
        self.acked: list[Ack] = []  # in the order in which they came
        self.errors: list[str] = []
        self.sent = -1
        arguments = [bootstrap, topic, str(partitions), str(rate)]
        arguments += [f"{key}={value}" for key, value in (config or {}).items()]
        if client == "java":
            command = apache.java_command(
                "Writer", *arguments, flags=apache.SHORT_RUN, classes=java_classes
            )
        else:
            command = [sys.executable, "-m", "tests.interop.writer_program", client, *arguments]
        self._process = subprocess.Popen(command, cwd=REPOSITORY, stdout=subprocess.PIPE, text=True)
        self._thread = threading.Thread(target=self._read, daemon=True)
        self._thread.start()

    def finish(self) -> None:
        """Let the producer deliver its pending records and exit."""
        self._process.terminate()
        self._process.wait(_EXIT_TIMEOUT_S)
        self._thread.join()

    def explain(self) -> None:
        """Make a Python client dump its recent activity to stderr, and give it time to do so."""
        if self.client != "java":
            self._process.send_signal(signal.SIGUSR1)
            time.sleep(_EXPLAINING_S)

    def kill(self) -> None:
        self._process.kill()
        self._process.wait()

    def _read(self) -> None:
        assert self._process.stdout is not None
        with self._process.stdout as lines:
            for line in lines:
                at_s = time.monotonic()
                kind, *rest = line.split()
                if kind == "sent":
                    self.sent = int(rest[0])
                elif kind == "error":
                    self.errors.append(line.strip())
                else:
                    offset = None if rest[0] == "None" else int(rest[0])
                    self.acked.append(Ack(int(kind), offset, int(rest[1]), at_s))
