"""The order in which the responses of one HTTP/2 connection are sent."""

from collections import OrderedDict

from priority.priority import DeadlockError, MissingStreamError, TooManyStreamsError


class RoundRobin:
    """Lets the streams that have data take turns, in place of Hypercorn's `PriorityTree`.

    That tree holds only 1,000 streams, and visits all waiting ones for each frame that is sent.
    """

    def __init__(self, streams_max: int) -> None:
        self._streams_max = streams_max
        self._streams: set[int] = set()
        self._ready: OrderedDict[int, None] = OrderedDict()

    def insert_stream(self, stream_id: int) -> None:
        if len(self._streams) >= self._streams_max:
            raise TooManyStreamsError(f"the connection has {self._streams_max} streams")
        self._streams.add(stream_id)

    def remove_stream(self, stream_id: int) -> None:
        self.block(stream_id)
        self._streams.discard(stream_id)

    def reprioritize(self, **priority: object) -> None:
        """Ignore a client's priorities, which RFC 9113 deprecates."""

    def block(self, stream_id: int) -> None:
        self._ready.pop(stream_id, None)

    def unblock(self, stream_id: int) -> None:
        if stream_id not in self._streams:
            raise MissingStreamError(stream_id)
        self._ready[stream_id] = None

    def __next__(self) -> int:
        if not self._ready:
            raise DeadlockError("no stream has data")
        stream_id = next(iter(self._ready))
        self._ready.move_to_end(stream_id)
        return stream_id
