"""Runs one broker in a process, for the test at the other end of a channel.

The first message says what the test wants:

    {"topics": [TEXT], "settings": {KEY: VALUE}, "environment": {NAME: VALUE}, "log_level": NUMBER,
     "place": a NodePlace or null, "directory": the test's working directory or null,
     "root": where the process gets its directory, "has_registry": whether to import one ahead,
     "start_timeout_s": NUMBER, "stop_timeout_s": NUMBER}

The first response is {"pid": NUMBER}. The next one, when clients are served, is {"address": [HOST,
PORT], "hub": a HubAddress}. Later, {} asks for the log; operations go to the hub instead. A broker
that was started ahead of its test gets that test's "environment", "directory" and "log_level".
When the channel ends, the broker stops. The last message, also from a broker that did not start,
is {"failed": a sentence or null, "trace": where}; after it, the process only deletes its files.
Each message has, as "log", what was logged since the one before.
"""

import faulthandler
import logging
import os
import shutil
import sys
import threading
import traceback
from collections import deque
from contextlib import suppress
from typing import TYPE_CHECKING, Any

import trio

from kbroker.broker.node.errors import BrokerStopped
from kbroker.common.inputs import UserError
from kbroker.harness.control.messages import encode, receive
from kbroker.local.preparation import broker_process
from kbroker.system.files import native_path, open_descriptor
from kbroker.system.processes import ESSENTIAL_VARIABLES
from kbroker.system.tuning import end_start

from .directory import keep
from .kafka import NodePlace, cannot_start, has_failed
from .serving import serving
from .settings import settings_of

if TYPE_CHECKING:
    from socket import socket

    from kbroker.broker.node.settings import BrokerSettings
    from kbroker.harness.control.messages import Fields

# The keys with which a broker leaves files outside of its process's directory.
OWN_FILES = frozenset(("log.dir", "log.dirs", "metadata.log.dir", "kbroker.pid.file"))
RECORDS_MAX = 1000
TEXT_MAX = 10_000


def serve(channel: socket, request: Fields, directory: str, output_path: str) -> None:
    """Run the broker until it stops, then remove this process's `directory`."""
    if "is_to_keep" in request:
        _move(request, directory)
        keep(channel, directory, lambda message: _move(message, directory))
        return
    output = open_descriptor(output_path, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o600)
    for standard in (1, 2):
        os.dup2(output, standard)
    faulthandler.enable(output)
    # If the broker hangs, a C thread prints the stacks and ends the process.
    faulthandler.dump_traceback_later(request["start_timeout_s"], exit=True, file=output)
    records = _Records()
    logging.basicConfig(handlers=[records])
    work = _Work(channel, records, request["stop_timeout_s"], directory)
    work.send({"pid": os.getpid()})
    work.finish(*work.run(request))


class _Work:
    def __init__(
        self, channel: socket, records: _Records, stop_timeout_s: float, directory: str
    ) -> None:
        self._directory = directory
        self._channel = channel
        self._stop_timeout_s = stop_timeout_s
        self._records = records
        self._lock = threading.Lock()
        self._is_up = False

    def run(self, request: Fields) -> tuple[str | None, str]:
        """Run the broker. Return its failure message, if any, and a traceback for a kbroker bug."""
        try:
            with broker_process():
                _move(request, self._directory)
                place = None if request["place"] is None else NodePlace(**request["place"])
                settings = settings_of(request["topics"], request["settings"], place)
                trio.run(self._serve, settings, place)
        except BaseException as error:  # re-raised in the test's process
            sentence = has_failed(error) if self._is_up else cannot_start(error)
            is_plain = isinstance(error, UserError | BrokerStopped)
            return sentence, "" if is_plain else traceback.format_exc()
        return None, ""

    def finish(self, failed: str | None, trace: str) -> None:
        """Send the last message, and remove the directory."""
        self.send({"failed": failed, "trace": trace})
        # Without waiting for files that are held: the template removes what is left.
        shutil.rmtree(native_path(self._directory), ignore_errors=True)

    def send(self, message: Fields) -> None:
        # A failure report may race with the thread that sends responses.
        with self._lock, suppress(OSError):  # the test's process has exited
            self._channel.sendall(encode({**message, "log": self._records.take()}))

    async def _serve(self, settings: BrokerSettings, place: NodePlace | None) -> None:
        async with serving(settings, place) as started:
            faulthandler.cancel_dump_traceback_later()
            self._is_up = True
            self.send({"address": (started.host, started.port), "hub": tuple(started.hub)})
            end_start()
            # Use a thread, so that a stop request arrives even if the event loop hangs. Its own
            # limiter keeps it from using up one of the broker's threads.
            await trio.to_thread.run_sync(
                self._answer, abandon_on_cancel=True, limiter=trio.CapacityLimiter(1)
            )
            if OWN_FILES.isdisjoint(settings.config.set_names):
                # All its files are about to be deleted, so an orderly stop would only cost time.
                self.finish(None, "")
                os._exit(0)

    def _answer(self) -> None:
        with suppress(ConnectionError):  # like EOF: the test's process exited with unread data
            while (message := receive(self._channel)) is not None:
                if message:
                    _move(message, self._directory)
                self.send({})
        faulthandler.dump_traceback_later(self._stop_timeout_s, exit=True, file=sys.stderr)


def _move(request: Fields, directory: str) -> None:
    """Adopt the test's log level, and the environment and directory that settings may name."""
    logging.getLogger().setLevel(request["log_level"])
    wanted = request["environment"] | {"TMPDIR": directory}
    for name in os.environ.keys() - wanted.keys() - ESSENTIAL_VARIABLES:
        del os.environ[name]
    os.environ.update(wanted.items() - os.environ.items())
    if request["directory"] is not None:
        os.chdir(request["directory"])


class _Records(logging.Handler):
    """Buffers the latest log records as dicts for `logging.makeLogRecord`."""

    def __init__(self) -> None:
        super().__init__()
        self._kept: deque[dict[str, Any]] = deque(maxlen=RECORDS_MAX)

    def emit(self, record: logging.LogRecord) -> None:
        trace = None
        if record.exc_info:
            trace = "".join(traceback.format_exception(*record.exc_info)).rstrip()[-TEXT_MAX:]
        plain = {
            name: value
            for name, value in vars(record).items()
            if value is None or type(value) in (str, int, float, bool)
        }
        self._kept.append(
            plain
            | {"msg": record.getMessage()[:TEXT_MAX], "args": None, "exc_info": None}
            | {"exc_text": trace}
        )

    def take(self) -> list[dict[str, Any]]:
        """Return the records logged since the last call."""
        taken = []
        while self._kept:
            taken.append(self._kept.popleft())
        return taken
