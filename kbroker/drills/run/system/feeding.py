"""Gives the service its input: as records in topics, or through the command of `--feed`."""

from collections import deque
from contextlib import contextmanager
from functools import partial
from itertools import groupby
from typing import TYPE_CHECKING, Final, Protocol

import trio

from kbroker.client.records.producer import BATCH_BYTES
from kbroker.drills.faults.events import Acknowledged, Fed
from kbroker.drills.processes import run_shell
from kbroker.drills.seed.inputs import NO_POSITION, visible
from kbroker.harness.control.operations.writing import write_entries

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping, Sequence

    from kbroker.client.record_json.forms import GivenRecord
    from kbroker.drills.events.log import EventLog
    from kbroker.drills.judge.compare.ledger import Page
    from kbroker.drills.run.results.topic_watch import OnLocation, Watch
    from kbroker.drills.seed.inputs import Input
    from kbroker.harness.control.entries import Entry
    from kbroker.harness.control.hub import Hub

FEED_S: Final = 30.0  # after which the command counts as failed, as a client's timeout would
RETRY_S: Final = 0.1
KEY_VARIABLE: Final = "KBROKER_RECORD_KEY"
TOPIC_VARIABLE: Final = "KBROKER_RECORD_TOPIC"


class Feeder(Protocol):
    acknowledged: int
    failure: str | None  # of the last attempt, as a clause

    @property
    def is_idle(self) -> bool: ...

    async def send(self, page: Page, inputs: Sequence[Input], *, insists: bool) -> None:
        """Give `inputs` to the service in their original order. With `insists`, retry failures."""


class TopicFeeder:
    is_idle = True

    def __init__(self, hub: Hub, watch: Watch) -> None:
        self.acknowledged = 0
        self.failure: str | None = None
        self._hub = hub
        self._watch = watch
        self._sending = trio.StrictFIFOLock()
        self._batch_bytes = BATCH_BYTES

    @contextmanager
    def batching(self, batch_bytes: int) -> Iterator[None]:
        """Limit the size of produced batches to `batch_bytes` during the block."""
        self._batch_bytes = batch_bytes
        try:
            yield
        finally:
            self._batch_bytes = BATCH_BYTES

    async def send(self, page: Page, inputs: Sequence[Input], *, insists: bool) -> None:
        async with self._sending:
            for topic, of_topic in groupby(page.take_in_order(inputs), lambda each: each.topic):
                given = list(of_topic)
                on_locations = [
                    None if each.first == NO_POSITION else partial(page.note_location, position)
                    for each in given
                    for position in each.positions
                ]
                await self.write(topic, [each.entry for each in given], on_locations)

    async def write(
        self, topic: str, entries: Sequence[Entry], on_locations: Sequence[OnLocation | None] = ()
    ) -> None:
        """Produce input to a topic, and register it so that it is not taken for service output.

        Raises ClientError.
        """
        if entries:
            self._watch.expect_seeded(topic, visible(entries), on_locations)
            async with self._hub.client() as cluster:
                await write_entries(self._hub, cluster, topic, entries, self._batch_bytes)


class CommandFeeder:
    """Runs the user's --feed command once for each input record, in order.

    It runs in the background, since the command may block on a call that the drill is holding.
    """

    def __init__(self, command: str, environment: Mapping[str, str], log: EventLog) -> None:
        self.acknowledged = 0
        self.failure: str | None = None
        self._command = command
        self._environment = environment
        self._log = log
        # At most the records of the copies of one round.
        self._waiting: deque[tuple[Page, int, str, GivenRecord, bool]] = deque()
        self._has_work = trio.Event()

    @property
    def is_idle(self) -> bool:
        return not self._waiting

    async def send(self, page: Page, inputs: Sequence[Input], *, insists: bool) -> None:
        for each in page.take_in_order(inputs):
            for position, record in zip(each.positions, visible([each.entry]), strict=True):
                self._waiting.append((page, position, each.topic, record, insists))
        self._has_work.set()
        await trio.lowlevel.checkpoint()

    async def run(self) -> None:
        """Run the --feed command for each queued record, until cancelled."""
        while True:
            await self._has_work.wait()
            self._has_work = trio.Event()
            while self._waiting:
                await self._try(*self._waiting[0])

    async def _try(
        self, page: Page, position: int, topic: str, record: GivenRecord, insists: bool
    ) -> None:
        key = (record.key or b"").replace(b"\0", b"").decode(errors="surrogateescape")
        environment = {**self._environment, KEY_VARIABLE: key, TOPIC_VARIABLE: topic}
        which = (page.copy.number, position)
        self._log.add(Fed(trio.current_time(), which))
        ran = await run_shell(self._command, environment, FEED_S, record.value or b"")
        self._log.add(Acknowledged(trio.current_time(), which, ran.failure))
        self.failure = ran.failure
        if ran.failure is None:
            self.acknowledged += 1
        else:
            page.doubtful.add(position)
            if insists:
                await trio.sleep(RETRY_S)
                return
            page.unacknowledged.add(position)
        page.version += 1
        self._waiting.popleft()
