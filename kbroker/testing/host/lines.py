"""Reads the host's requests as lines of JSON, runs each in a thread, and writes the responses."""

import json
import re
import threading
import traceback
from typing import TYPE_CHECKING, BinaryIO, Final

from kbroker.client.record_json.forms import bytes_json
from kbroker.harness.control.errors import ControlError, InvalidArgument, unknown
from kbroker.testing import BrokerFailed, CheckFailed

from .brokers import METHODS

if TYPE_CHECKING:
    from kbroker.harness.control.messages import Fields

    from .brokers import Brokers

LINE_MAX: Final = 16 << 20
REQUESTS_MAX: Final = 512  # in progress
# Finds the id of a request that cannot be parsed, so that its caller does not wait for ever.
_LEADING_ID: Final = re.compile(rb'\s*\{\s*"id"\s*:\s*(\d{1,18})\b')


class Conversation:
    """The exchange with one test run. `has_ended` is set when either direction has closed."""

    def __init__(self, brokers: Brokers, requests: BinaryIO, responses: BinaryIO) -> None:
        self.has_ended = threading.Event()
        self._brokers = brokers
        self._requests = requests
        self._responses = responses
        self._writing = threading.Lock()
        self._places = threading.Semaphore(REQUESTS_MAX)

    def read(self) -> None:
        """Begin each request, until the input ends."""
        try:
            while line := self._requests.readline(LINE_MAX + 1):
                if len(line) > LINE_MAX:
                    self._skip_rest(line)
                    self._refuse(line, f"The request is larger than {LINE_MAX >> 20} MiB.")
                elif line.strip():
                    self._begin(line)
        finally:
            self.has_ended.set()

    def write(self, message: Fields) -> None:
        line = json.dumps(message, default=bytes_json).encode() + b"\n"
        try:
            with self._writing:
                self._responses.write(line)
                self._responses.flush()
        except OSError:  # the test run has gone
            self.has_ended.set()

    def _skip_rest(self, part: bytes) -> None:
        while part and not part.endswith(b"\n"):
            part = self._requests.readline(LINE_MAX)

    def _begin(self, line: bytes) -> None:
        try:
            request = json.loads(line)
        except (ValueError, RecursionError) as error:
            self._refuse(line, f"The request is not JSON: {error}.")
            return
        if not isinstance(request, dict) or type(request.get("id")) is not int:
            self._refuse(line, "A request must be an object with a whole number as its id.")
        elif self._places.acquire(blocking=False):
            threading.Thread(target=self._answer, args=(request,), daemon=True).start()
        # Serve a stop even at the limit: it ends waits, which frees their places.
        elif request.get("method") == "stop":
            self.write(self._response(request))
        else:
            busy = ControlError(f"{REQUESTS_MAX} requests are in progress already.")
            self.write(_failure(request["id"], busy))

    def _answer(self, request: Fields) -> None:
        try:
            response = self._response(request)
        finally:
            self._places.release()
        self.write(response)

    def _response(self, request: Fields) -> Fields:
        try:
            name, parameters = request.get("method"), request.get("params", {})
            if not isinstance(name, str) or name not in METHODS:
                raise unknown("method", str(name), METHODS)
            if not isinstance(parameters, dict):
                raise InvalidArgument("params must be an object.")
            method = METHODS[name]
            result = method.function(self._brokers, **method.checked(parameters))
        except Exception as error:
            return _failure(request["id"], error)
        return {"id": request["id"], "result": result}

    def _refuse(self, line: bytes, sentence: str) -> None:
        found = _LEADING_ID.match(line)
        self.write(_failure(None if found is None else int(found[1]), InvalidArgument(sentence)))


def _failure(request_id: int | None, error: Exception) -> Fields:
    if isinstance(error, ControlError | BrokerFailed | CheckFailed):
        kind, lines = type(error).__name__, [str(error), *getattr(error, "__notes__", ())]
    else:
        kind, lines = "InternalError", ["".join(traceback.format_exception(error))]
    return {"id": request_id, "error": {"kind": kind, "message": "\n".join(lines)}}
