"""A scenario's view of one broker: it sends requests, and keeps the responses for comparison.

Both runs of a scenario must take the same steps, which are matched by name, API and version. No two
steps may share all three. A closed connection and silence are outcomes too.
"""

import re
import time
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from itertools import count
from typing import TYPE_CHECKING, Any

from kbroker.compat.brokers import Broker
from kbroker.compat.compare import ANSWERED, CLOSED, FRAMES, GARBLED, NOTE, SILENT
from kbroker.compat.fatal import avoiding
from kbroker.compat.guard import Unsafe
from kbroker.compat.kit.frames import request_frame
from kbroker.compat.placing import GROUP, first_coordinated
from kbroker.compat.raw import ConnectionClosed
from kbroker.compat.served import BLIND_WAIT_S, NotServed, Prefer, fitted, nearest, restored
from kbroker.compat.tree import tree_of
from kbroker.wire.api_keys import API_TABLE
from kbroker.wire.codec import decode, encode
from kbroker.wire.errors import ProtocolError, UnsupportedFieldError
from kbroker.wire.frame import parse_response_header

from .normal import without_prefix

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Mapping

    from kbroker.compat.marks import Mark
    from kbroker.compat.raw import Connector, RawClient
    from kbroker.compat.tree import Tree
    from kbroker.wire.message import Message


# Only a hanging broker takes this long, even on a busy machine.
TIMEOUT_S = 60.0
PATIENCE_S = 120.0
SILENCE_S = 5.0  # the wait for a response that may never come
SILENCES_MAX = 1  # in a scenario on someone else's broker, since each takes the whole timeout
POLL_INTERVAL_S = 0.02
SHOWN_BYTES_MAX = 1 << 12  # of a frame
CLIENT_ID = "differential"
PREPARATION = "preparation"  # the step of a request that is not recorded
WITHHELD = "withheld"  # the outcome of a request that the guard did not let out
NOT_SENT = "not sent"  # starts the outcome of a request for which the broker lacks something
# With its size: key 18, version 0, correlation id 1, no client id.
API_VERSIONS_V0 = b"\0\0\0\x0a\0\x12\0\0\0\0\0\1\xff\xff"


class NoAnswer(Exception):
    """The broker closed the connection or stayed silent where the scenario needs a response."""


class RepeatedStep(Exception):
    """A scenario gave two steps the same name, so one could be compared with the other."""


@dataclass(frozen=True)
class Entry:
    """A step and its outcome. `answer` is a response's fields, or CLOSED, SILENT or GARBLED.

    `request` has the fields as they were sent, or the bytes of a frame as hex. Silence proves
    nothing unless it is `silence_expected`, since two slow brokers look the same.

    If the broker lacks `version`, `sent_as` is the one that replaced it. `answer` then has the form
    of `version`.
    """

    step: str
    api: str
    version: int
    request: Tree
    answer: Tree
    silence_expected: bool = False
    sent_as: int | None = None
    marks: set[Mark] = field(default_factory=set, compare=False)
    during: tuple[float, float] | None = field(default=None, compare=False)  # as in a Difference

    @property
    def sent_version(self) -> int:
        return self.version if self.sent_as is None else self.sent_as

    @property
    def why_not_sent(self) -> str:
        word, _, reason = self.answer.partition(": ") if isinstance(self.answer, str) else [""] * 3
        return reason if word == NOT_SENT else ""

    @property
    def unheard(self) -> bool:
        """Return whether an expected response was missing or garbled."""
        if self.answer == SILENT:
            return not self.silence_expected
        return isinstance(self.answer, str) and self.answer.startswith(GARBLED)


@dataclass
class Pending:
    """A request whose response has not been read yet."""

    peer: Peer
    connection: str
    step: str
    api_key: int
    version: int
    request: Tree  # taken when it was sent: a scenario may change it after that
    correlation_id: int
    silence_expected: bool = False
    refusal: Unsafe | NotServed | None = None
    written: Message | None = None  # the request for `version`
    sent_as: int | None = None
    is_brief: bool = False  # the wait is short, since one broker is known to stay silent
    sent_at: float = field(default_factory=time.monotonic)

    def answer[R: Message](self, response: type[R]) -> R:
        """Wait for the response. Raises NoAnswer if there is none."""
        found = self.peer.receive(self)
        is_withheld = isinstance(self.refusal, Unsafe) and self.step != PREPARATION
        if is_withheld and "error_code" in dir(response):
            # Most such requests are meant to fail, so go on.
            return response(error_code=-1)  # type: ignore[call-arg]
        if not isinstance(found, response):
            raise self.refusal or NoAnswer(self.step)
        return found

    def outcome(self) -> None:
        """Wait for the outcome and record it, even if it is no response."""
        self.peer.receive(self)


@dataclass
class Peer:
    """One broker, in one run of one scenario.

    `versions` are those that both brokers serve, by API key. `prefix` starts the name of everything
    that the scenario creates. `now_ms` is the same for both brokers.

    With `served`, which has this broker's versions, `versions` may be all those of a recording. The
    scenario then takes the recorded course, and each request goes out in a served version.
    """

    host: str
    port: int
    versions: Mapping[int, range]
    prefix: str
    now_ms: int
    connector: Connector = field(kw_only=True)
    served: Mapping[int, range] | None = field(default=None, kw_only=True)
    transcript: list[Entry] = field(default_factory=list)
    topic_ids: dict[str, str] = field(default_factory=dict)  # hex id: name, of topics it made
    refused_topics: dict[str, NotServed] = field(default_factory=dict, kw_only=True)  # by name
    latest: Entry | None = None  # the last exchange, even if it was a preparation
    history: list[Entry] = field(default_factory=list)  # the transcript with the preparations
    _clients: dict[str, RawClient] = field(default_factory=dict)
    _correlation_id: int = 0
    _silences: int = 0
    _sent_at: float = 0  # of the request whose outcome was read last
    _label: str = ""
    _taken: set[tuple[str, str, int]] = field(default_factory=set)
    _last_sent: dict[str, int] = field(default_factory=dict)  # correlation ids, by connection
    # For a connection that failed: the last request sent on it, and the outcome of all unread ones.
    _lost: dict[str, tuple[int, Tree]] = field(default_factory=dict)

    def name(self, text: str) -> str:
        """Return a topic or group name that only this scenario uses."""
        return f"{self.prefix}-{text}"

    def coordinated(self, text: str, kind: int = GROUP) -> str:
        """Like `name`, but in a cluster it finds a name whose coordinator is this broker."""
        names = (f"{self.prefix}{f'.{n}' if n else ''}-{text}" for n in count())
        return first_coordinated(Broker(self.port, self.host).through(self.connector), names, kind)

    @contextmanager
    def labelled(self, label: str) -> Iterator[None]:
        """Add " #label" to the steps of this block, whose names other steps have too."""
        outer = self._label
        self._label += label and f" #{label}"
        try:
            yield
        finally:
            self._label = outer

    def mark(self, mark: Mark, *, since: int = -1) -> None:
        """Mark the last step, or all steps from an index of the transcript on."""
        for entry in self.transcript[since:]:
            entry.marks.add(mark)

    def spanning(self, request: type[Message], *versions: int) -> list[int]:
        """Return these versions and the newest shared one, each once."""
        return list(dict.fromkeys((*versions, self.last(request))))

    def shared(self, request: type[Message], first: int = 0, last: int = 999) -> list[int]:
        """Return the versions from `first` to `last` that both brokers serve."""
        known = self.versions.get(request.API_KEY or 0, range(0))
        return [version for version in known if first <= version <= last]

    def last(self, request: type[Message], below: int = 999) -> int:
        """Return the newest version below `below` that both brokers serve. Raises NotServed."""
        versions = self.shared(request, last=below - 1)
        if not versions:
            raise NotServed(f"{API_TABLE[request.API_KEY or 0].name} is not advertised")
        return max(versions)

    def version_of(self, request: type[Message], version: int) -> int:
        """Return the version in which a request for `version` goes out."""
        found = nearest(self.served or self.versions, request.API_KEY or 0, Prefer(version))
        return version if found is None else found

    def ask[R: Message](
        self,
        step: str,
        request: Message,
        version: int,
        response: type[R],
        *,
        connection: str = "main",
        client_id: str = CLIENT_ID,
    ) -> R:
        """Send a request, and record and return its response. Raises NoAnswer if there is none."""
        pending = self.send(step, request, version, connection=connection, client_id=client_id)
        return pending.answer(response)

    def probe(
        self,
        step: str,
        request: Message,
        version: int,
        *,
        connection: str = "main",
        timeout_s: float = TIMEOUT_S,
        silence_expected: bool = False,
    ) -> Message | None:
        """Send a request like `ask`, but return None if there is no response.

        Pass SILENCE_S as `timeout_s` if one broker is known to stay silent. `silence_expected`
        implies that timeout. A step is left out if its version is one that Kafka has removed, and
        lacks a field that the request sets.
        """
        if version in request.REMOVED_VERSIONS and not _fits(request, version):
            return None
        if silence_expected:
            timeout_s = min(timeout_s, SILENCE_S)
        self._client(connection).set_timeout(timeout_s)
        pending = self.send(step, request, version, connection=connection)
        pending.silence_expected = silence_expected
        pending.is_brief = timeout_s <= SILENCE_S
        return self.receive(pending)

    def quietly[R: Message](self, request: Message, version: int, response: type[R]) -> R:
        """Send a request without recording it, to prepare a scenario."""
        kept = len(self.transcript)
        try:
            return self.ask(PREPARATION, request, version, response, connection="quiet")
        finally:
            del self.transcript[kept:]

    def ask_own[R: Message](
        self, step: str, request: Message, version: int, response: type[R], items: str, name: str
    ) -> None:
        """Send a listing request, and record only the `items` that this scenario created."""
        if isinstance(self.probe(step, request, version, connection="quiet"), response):
            answer: Any = self.transcript[-1].answer
            answer[items] = [one for one in answer[items] if str(one[name]).startswith(self.prefix)]

    def note_from[R: Message](
        self,
        step: str,
        request: Message,
        version: int,
        response: type[R],
        derive: Callable[[R], Tree],
    ) -> None:
        """Record a value derived from a response, or else why there is none, and go on."""
        try:
            found = self.quietly(request, version, response)
        except NoAnswer, NotServed:
            self.note(step, self.latest.answer if self.latest else None)
        else:
            self.note(step, derive(found))

    def until[R: Message](
        self,
        request: Message,
        version: int,
        response: type[R],
        holds: Callable[[R], bool],
    ) -> R:
        """Repeat a request, unrecorded, until `holds`. Raises NoAnswer after PATIENCE_S."""
        deadline = time.monotonic() + self.connector.capped(PATIENCE_S)
        while not holds(found := self.quietly(request, version, response)):
            if time.monotonic() > deadline:
                raise NoAnswer(f"still {found}")
            time.sleep(POLL_INTERVAL_S)
        return found

    def wait[R: Message](
        self, request: Message, version: int, response: type[R], holds: Callable[[R], bool]
    ) -> None:
        """Wait like `until` for what the broker does in the background, if it can tell.

        If it lacks this API or its response is unusable, only the checks of that API show it.
        """
        try:
            self.until(request, version, response, holds)
        except NoAnswer, NotServed:
            outcome = self.latest.answer if self.latest else None
            if not str(outcome).startswith((CLOSED, GARBLED, NOT_SENT)):
                raise
            time.sleep(BLIND_WAIT_S)

    def send(
        self,
        step: str,
        request: Message,
        version: int,
        *,
        connection: str = "main",
        client_id: str = CLIENT_ID,
    ) -> Pending:
        """Send a request without waiting. Responses on one connection come in order."""
        self._correlation_id += 1
        key = request.API_KEY or 0
        pending = Pending(
            self, connection, step, key, version, None, self._correlation_id, written=request
        )
        # A step may send a version that no broker serves, to see what happens.
        is_replaceable = self.served is not None and version in self.versions.get(key, ())
        try:
            for name, refusal in self.refused_topics.items():
                if repr(name) in repr(request):
                    raise refusal
            served = self.served or self.versions
            is_free = step == PREPARATION and key in self.versions  # to avoid a fatal version
            if is_replaceable and not is_free:
                request, version = fitted(request, Prefer(version), served)
            wanted = Prefer(version) if is_free else version
            request, version = avoiding(self.connector.fatal, request, wanted, served)
            pending.sent_as = None if version == pending.version else version
            self._last_sent[connection] = self._correlation_id
            # If the connection is closed already, the following read reports that.
            with suppress(ConnectionClosed):
                self._client(connection).send_frame(
                    request_frame(request, version, self._correlation_id, client_id)
                )
        except (Unsafe, NotServed) as error:
            pending.refusal = error
        pending.request = tree_of(request, version)
        return pending

    def unanswered(self, request: Message, version: int, *, connection: str = "main") -> None:
        """Send a request that gets no response."""
        sent = self.send("", request, version, connection=connection)
        self.history.append(Entry("", API_TABLE[sent.api_key].name, version, sent.request, None))

    def receive(self, pending: Pending) -> Message | None:
        """Read the next response of the connection, which must be to that request, and keep it."""
        api, self._sent_at = API_TABLE[pending.api_key], pending.sent_at
        answer: Tree
        message: Message | None = None
        if pending.refusal is not None:
            answer = (
                WITHHELD
                if isinstance(pending.refusal, Unsafe)
                else f"{NOT_SENT}: {pending.refusal}"
            )
            self._keep(pending.step, api.name, pending.version, pending.request, answer)
            return None
        last_lost, outcome = self._lost.get(pending.connection, (0, None))
        if pending.correlation_id <= last_lost:
            self._keep(
                pending.step,
                api.name,
                pending.version,
                pending.request,
                outcome,
                silence_expected=pending.silence_expected,
                is_brief=True,
                sent_as=pending.sent_as,
            )
            return None
        last_sent, is_in_step = self._last_sent.get(pending.connection, 0), False
        version = pending.version if pending.sent_as is None else pending.sent_as
        try:
            client = self._client(pending.connection)
            frame = client.read_frame()
            correlation_id, position = parse_response_header(api.key, version, frame)
            if correlation_id != pending.correlation_id:
                raise ProtocolError(f"an answer to {correlation_id}")
            is_in_step = True
            message = client.screened(decode(api.response, version, frame, position))
            message = restored(pending.written, Prefer(pending.version), version, message)
            answer = tree_of(message, pending.version)
        except ConnectionClosed:
            answer = CLOSED
        except TimeoutError:
            answer = SILENT
        except (ProtocolError, ValueError) as error:
            answer = f"{GARBLED}: {error}"
        # The responses behind one that cannot be decoded can still be read.
        if message is None and not (is_in_step and last_sent > pending.correlation_id):
            self._lost[pending.connection] = last_sent, answer
            self.drop(pending.connection)
        self._keep(
            pending.step,
            api.name,
            pending.version,
            pending.request,
            answer,
            silence_expected=pending.silence_expected,
            is_brief=pending.is_brief,
            sent_as=pending.sent_as,
        )
        return message

    def outcome(
        self,
        step: str,
        data: bytes,
        connection: str,
        *,
        silence_expected: bool = False,
        api: str = FRAMES,
        version: int = 0,
    ) -> None:
        """Send raw bytes, and record only whether a response comes."""
        answer = self._raw(data, connection, SILENCE_S if silence_expected else TIMEOUT_S)
        kept = answer if isinstance(answer, str) else ANSWERED
        sent = data.hex() if len(data) <= SHOWN_BYTES_MAX else f"{len(data)} bytes"
        self._keep(step, api, version, sent, kept, silence_expected=silence_expected)

    def exchange(self, step: str, data: bytes, *, connection: str) -> None:
        """Send raw bytes, and record the response frame as hex."""
        answer = self._raw(data, connection, TIMEOUT_S)
        kept = answer if isinstance(answer, str) else answer.hex()
        self._keep(step, FRAMES, 0, data.hex(), kept)

    def alive(self, step: str, connection: str) -> None:
        """Record whether a connection is still served."""
        if connection in self._clients:
            self.outcome(step, API_VERSIONS_V0, connection)
        else:
            self.note(step, CLOSED)

    def _raw(self, data: bytes, connection: str, timeout_s: float) -> bytes | str:
        """Send raw bytes and return the response frame, or CLOSED or SILENT and disconnect."""
        client, self._sent_at = self._client(connection), time.monotonic()
        client.set_timeout(timeout_s)
        try:
            client.send_bytes(data)
            return client.read_frame()
        except Unsafe:
            return WITHHELD
        except ConnectionClosed:
            answer = CLOSED
        except TimeoutError:
            answer = SILENT
        self.drop(connection)
        return answer

    def note(self, step: str, answer: Tree) -> None:
        """Record a value that was derived from responses."""
        source = self.latest
        if source and source.sent_as is not None and names_version(step, source.version):
            answer = f"{NOT_SENT}: {source.api} v{source.version} is not advertised"
        self._keep(step, NOTE, 0, None, answer)

    def drop(self, connection: str) -> None:
        """Close a connection; the next use of the name makes a new one."""
        client = self._clients.pop(connection, None)
        if client is not None:
            client.close()

    def close(self) -> None:
        for connection in list(self._clients):
            self.drop(connection)

    def _client(self, connection: str) -> RawClient:
        if connection not in self._clients:
            self._clients[connection] = self.connector.connect(self.host, self.port, TIMEOUT_S)
        return self._clients[connection]

    def _keep(
        self,
        step: str,
        api: str,
        version: int,
        request: Tree,
        answer: Tree,
        *,
        silence_expected: bool = False,
        is_brief: bool = False,
        sent_as: int | None = None,
    ) -> None:
        if step and step != PREPARATION:  # only named steps are compared
            step = without_prefix(step, self.prefix) + self._label
            if (step, api, version) in self._taken:
                raise RepeatedStep(f"{api} v{version} has two steps named {step!r}")
            self._taken.add((step, api, version))
        outcome, during = (answer, silence_expected, sent_as), (self._sent_at, time.monotonic())
        self.latest = Entry(step, api, version, request, *outcome, during=during)
        self.transcript.append(self.latest)
        if step != PREPARATION or self.history[-1:] != [self.latest]:  # polls repeat themselves
            self.history.append(self.latest)
        self._silences += answer == SILENT and not (silence_expected or is_brief)
        if self.connector.guard is not None and self._silences > SILENCES_MAX:
            raise NoAnswer(f"the broker left {self._silences} requests unanswered")


def names_version(step: str, version: int) -> bool:
    """Return whether a step's name has this version, which is then under test."""
    return bool(re.search(rf"\bv{version}\b", step))


def _fits(request: Message, version: int) -> bool:
    """Return whether the version has every field that the request sets."""
    try:
        encode(request, version)
    except UnsupportedFieldError:
        return False
    return True
