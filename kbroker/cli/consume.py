"""`kbroker consume TOPIC`: prints each record on a line as it arrives."""

import sys
from contextlib import contextmanager
from typing import TYPE_CHECKING, Protocol

import trio

from kbroker.cli.shared.records.record_output import RecordOutput, add_format
from kbroker.cli.shared.remote import add_bootstrap, with_cluster
from kbroker.cli.shared.streams.progress import Meter, meter
from kbroker.cli.shared.times import TIME_FORMS, parse_time_ms
from kbroker.client.errors import BrokerError, ClientError, is_retriable
from kbroker.client.group_member import PARTITIONS_EVERY_S, joined
from kbroker.client.records.ranges import wait_for_transactions
from kbroker.client.records.reading import BEGINNING, END, Isolation, Reader, offsets_for
from kbroker.common.inputs import UserError
from kbroker.common.text import count_text
from kbroker.system.tuning import tuned_for_throughput
from kbroker.wire.errors import ErrorCode

from .shared.options.arguments import at_least, seconds
from .shared.records.decoding import RecordDecoder, add_decode, decoder_from

if TYPE_CHECKING:
    import argparse
    from collections.abc import Iterator, Sequence

    from kbroker.client.cluster import Cluster, Topic, TopicPartition
    from kbroker.client.records.reading import ConsumedRecord

WAIT_S = 0.5  # how long a fetch waits; also how late a rebalance or --timeout may be noticed
LEADER_EVERY_S = 1.0  # how often to recheck a partition that started without a leader
COMPLAIN_EVERY_S = 60.0  # before the same warning is repeated

_EPILOG = """\
By default, only values are printed. At a terminal, control characters are escaped, as in `\\x1b`,
so that a record cannot control the terminal. In a pipe, the bytes are unchanged. See
docs/registry.md for --decode.

--until and --until-end use the offsets that the topic had when the command started. They read from
the beginning, unless a start or a group is given. If an open transaction holds back some of these
records for 5 seconds, the command says how many, and fails. Without an end, it also reads
partitions that are added later. It then waits for partitions that have no leader, and says so on
standard error.

In the JSON, bytes are a string if they are UTF-8, and otherwise `{"base64": "..."}`. A missing key
or value is null. `kbroker produce --json` reads such lines, and `topics copy` copies a topic.

JSON, on one line for each record:
  {"topic": "orders", "partition": 0, "offset": 5, "timestamp": 1700000000000,
   "timestamp_type": "CreateTime", "key": "k", "value": "v", "headers": [["name", "text"]]}

examples:
  kbroker consume orders    # new records, until Ctrl-C
  kbroker consume orders --since 1h --until 10m --verbose
  kbroker consume orders --offset -5 --partition 0 --max 5
  kbroker consume orders --group readers --json
"""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.epilog = _EPILOG
    parser.add_argument("topic", metavar="TOPIC", help="the topic to read")
    parser.add_argument(
        "--group",
        metavar="GROUP",
        help="join this group, share the partitions with its members, and commit what is read",
    )
    start = parser.add_mutually_exclusive_group()
    start.add_argument(
        "--from-beginning",
        action="store_true",
        help="start at the first record (default: only records that arrive from now on, unless "
        "--until or --until-end is given without --group)",
    )
    start.add_argument(
        "--offset",
        metavar="N",
        help="start at this offset; a negative N starts N records before the end of each "
        "partition; earliest and latest also work",
    )
    start.add_argument("--since", metavar="TIME", help=f"start at this time: {TIME_FORMS}")
    end = parser.add_mutually_exclusive_group()
    end.add_argument("--until", metavar="TIME", help="stop at the first record at or after TIME")
    end.add_argument(
        "--until-end", action="store_true", help="stop at the end of the log as it is now"
    )
    parser.add_argument(
        "--partition",
        type=at_least(0),
        metavar="N",
        action="append",
        help="read only this partition; can be repeated (default: all)",
    )
    parser.add_argument(
        "--max",
        "--max-messages",
        type=at_least(1),
        metavar="N",
        help="stop after this many records",
    )
    parser.add_argument(
        "--timeout",
        type=seconds,
        metavar="SECONDS",
        help="stop when no record has arrived for this long",
    )
    parser.add_argument(
        "--isolation-level",
        choices=[level.name.lower() for level in Isolation],
        default=Isolation.READ_COMMITTED.name.lower(),
        help="read_uncommitted also shows records of open and aborted transactions (default: "
        "read_committed)",
    )
    add_format(parser)
    add_decode(parser)
    add_bootstrap(parser)


def run(arguments: argparse.Namespace) -> int:
    if arguments.group is not None and (
        arguments.offset is not None or arguments.partition is not None
    ):
        raise UserError("--offset and --partition cannot be combined with --group.")
    command = Consume(arguments, RecordOutput(arguments))
    with tuned_for_throughput():
        with_cluster(arguments, command.run)
    return 0


class Output(Protocol):
    """Prints records. See RecordOutput."""

    count: int
    size_bytes: int

    @property
    def is_done(self) -> bool: ...

    def show(self, records: Sequence[ConsumedRecord]) -> Sequence[ConsumedRecord]: ...

    def flush(self) -> None: ...


class Consume:
    """The options and progress of one `consume` command."""

    def __init__(
        self, arguments: argparse.Namespace, output: Output, *, commits: bool = True
    ) -> None:
        self._arguments = arguments
        self._output = output
        self._commits = commits
        decoder = decoder_from(arguments)
        self._decoder = RecordDecoder(decoder, is_export=arguments.json) if decoder else None
        self._isolation = Isolation[arguments.isolation_level.upper()]
        self._start_at, self._count_back = _start(arguments)
        self._end_at: int | None = END if arguments.until_end else None
        if arguments.until is not None:
            self._end_at = parse_time_ms(arguments.until, "--until")
        # A range includes the records that an open transaction still holds back.
        self._lookups = self._isolation if self._end_at is None else Isolation.READ_UNCOMMITTED
        self._ends: dict[TopicPartition, int] = {}
        self._last_record_at = 0.0
        self._found_nothing = False  # in the previous read
        self._complaint = ""  # the last warning printed
        self._complained_at = 0.0
        self._topic_id = b""
        self._look_at = 0.0  # when to check for partitions next

    async def run(self, cluster: Cluster) -> None:
        arguments, output = self._arguments, self._output
        needs_leaders = self._end_at is not None and arguments.partition is None
        topic = await cluster.topic(arguments.topic, needs_leaders=needs_leaders)
        self._topic_id = topic.topic_id
        self._last_record_at = trio.current_time()
        if arguments.group is None:
            await self._read_alone(cluster, topic)
        else:
            await self._read_as_member(cluster)
        if not output.is_done and arguments.max is not None and self._end_at is None:
            raise UserError(
                f"Only {output.count} of {count_text(arguments.max, 'record')} arrived: there was "
                f"none for {arguments.timeout} s."
            )

    async def _read_alone(self, cluster: Cluster, topic: Topic) -> None:
        partitions = self._partitions(topic)
        positions = {}
        if self._end_at is not None:
            positions = await self._positions(cluster, partitions)
        await self._look_for_ends(cluster, list(positions))
        total = None
        if self._ends:
            total = sum(max(end - positions[p], 0) for p, end in self._ends.items())
        # An explicit offset that is out of range is an error, not a reason to reset.
        reset_to = self._start_at if self._count_back is None else None
        reader = Reader(cluster, positions, self._isolation, reset_to)
        self._drop_finished(reader)
        with meter("consume", total, other_is_terminal=sys.stdout.isatty()) as progress:
            while not self._is_over(reader):
                with self._patience():
                    if self._end_at is None:
                        await self._look_for_partitions(cluster, reader, partitions)
                    await self._show_next(cluster, reader, progress)

    async def _read_as_member(self, cluster: Cluster) -> None:
        """Read the topic as a group member, and commit where it starts and what it prints."""
        arguments = self._arguments
        with meter("consume", None, other_is_terminal=sys.stdout.isatty()) as progress:
            async with joined(cluster, arguments.group, arguments.topic, self._start_at) as member:
                reader = Reader(cluster, {}, self._isolation)
                moved: dict[TopicPartition, int] = {}
                while True:
                    with self._patience():
                        if member.must_rejoin and not self._output.is_done:
                            positions = await member.join()
                            # Without a commit, the next run would start at a later end.
                            moved = dict(positions)
                            reader = Reader(cluster, positions, self._isolation, self._start_at)
                            await self._look_for_ends(cluster, list(reader.positions))
                            self._drop_finished(reader)
                        if not moved:
                            if self._is_over(reader):
                                return
                            moved = await self._show_next(cluster, reader, progress)
                        if self._commits:
                            await member.commit(moved)
                        moved.clear()

    async def _look_for_partitions(
        self, cluster: Cluster, reader: Reader, at_first: list[TopicPartition]
    ) -> None:
        """Add partitions that are new or have gained a leader, if a check is due."""
        if trio.current_time() < self._look_at:
            return
        await cluster.refresh([self._arguments.topic])
        topic = cluster.topics.get(self._arguments.topic)
        there = at_first
        if topic is not None and self._arguments.partition is None:
            there = self._partitions(topic)
        missing = [each for each in there if each not in reader.positions]
        led = [each for each in missing if cluster.has_leader(*each)]
        old = [each for each in led if each in at_first]
        reader.positions |= await self._positions(cluster, old)
        # A partition added since the start is read from its beginning.
        new = dict.fromkeys((each for each in led if each not in at_first), BEGINNING)
        reader.positions |= await offsets_for(cluster, new, self._isolation)
        every_s = PARTITIONS_EVERY_S if len(led) == len(missing) else LEADER_EVERY_S
        self._look_at = trio.current_time() + every_s
        if len(led) < len(missing):
            topic_name, index = next(each for each in missing if each not in led)
            what = f"Partition {topic_name}-{index}"
            self._complain(BrokerError(what, ErrorCode.LEADER_NOT_AVAILABLE))

    @contextmanager
    def _patience(self) -> Iterator[None]:
        """Suppress retriable errors to wait for leaders, like Kafka's console consumer.

        The error is raised after --timeout, or if the command has an end offset, since all records
        before it were requested.
        """
        try:
            yield
        except ClientError as error:
            timeout: float | None = self._arguments.timeout
            silent_s = trio.current_time() - self._last_record_at
            is_late = timeout is not None and silent_s >= timeout
            has_end = self._end_at is not None or self._output.is_done
            if has_end or is_late or not is_retriable(error):
                raise
            self._found_nothing = True
            self._complain(error)

    def _complain(self, error: ClientError) -> None:
        """Print a warning, unless the same one was printed recently."""
        now = trio.current_time()
        if str(error) != self._complaint or now - self._complained_at >= COMPLAIN_EVERY_S:
            print(f"{error} Waiting.", file=sys.stderr)
            self._complaint, self._complained_at = str(error), now

    async def _show_next(
        self, cluster: Cluster, reader: Reader, progress: Meter
    ) -> dict[TopicPartition, int]:
        """Print the next records, and return the positions that advanced."""
        before = dict(reader.positions)
        cut: dict[TopicPartition, int] = {}
        self._found_nothing = True
        if self._decoder is not None:
            self._decoder.forget()
        self._starts_over(cluster, reader)
        fetched = await reader.read(WAIT_S)
        if self._starts_over(cluster, reader):  # a retry has refreshed the metadata
            return {}
        for records in fetched:
            where = (records[0].topic, records[0].partition)
            end = self._ends.get(where)
            wanted = records if end is None else [r for r in records if r.offset < end]
            shown = self._output.show(await self._decoded(wanted))
            self._last_record_at, self._found_nothing = trio.current_time(), False
            if len(shown) < len(wanted):
                cut[where] = wanted[len(shown)].offset
            if self._output.is_done:
                break
        moved = {
            partition: min(position, self._ends.get(partition, position))
            for partition, position in reader.positions.items()
            if position != before[partition]
        } | cut
        self._output.flush()
        self._drop_finished(reader)
        progress.update(self._output.count, self._output.count, self._output.size_bytes)
        if not moved and self._lookups is not self._isolation:
            await wait_for_transactions(cluster, reader.positions, self._ends)
            self._found_nothing = False  # --timeout must not end it before the released records
        return moved

    def _starts_over(self, cluster: Cluster, reader: Reader) -> bool:
        """Go to the beginning and return True, if the topic has been created again."""
        topic = cluster.topics.get(self._arguments.topic)
        if topic is None or topic.topic_id == self._topic_id:
            return False
        change = f"Topic {topic.name!r} was deleted and created again."
        if self._end_at is not None:
            raise UserError(f"{change} Its remaining records are gone.")
        print(f"{change} Reading it from its beginning.", file=sys.stderr)
        self._topic_id = topic.topic_id
        reader.positions = {each: 0 for each in reader.positions if each[1] < len(topic.partitions)}
        return True

    async def _decoded(self, records: list[ConsumedRecord]) -> list[ConsumedRecord]:
        """Apply --decode to as many records as --max still allows."""
        if self._decoder is None:
            return records
        if self._arguments.max is not None:
            records = records[: self._arguments.max - self._output.count]
        return await self._decoder.decode(records)

    def _is_over(self, reader: Reader) -> bool:
        """Return True if reading should stop. --timeout applies only after an empty read."""
        if self._output.is_done or (self._end_at is not None and not reader.positions):
            return True
        timeout: float | None = self._arguments.timeout
        return (
            timeout is not None
            and self._found_nothing
            and trio.current_time() - self._last_record_at >= timeout
        )

    def _partitions(self, topic: Topic) -> list[TopicPartition]:
        """Return the partitions to read. Raises UserError if --partition is out of range."""
        count = len(topic.partitions)
        indexes = self._arguments.partition
        for index in indexes or ():
            if index >= count:
                raise UserError(
                    f"--partition {index}: the partitions of {topic.name} are 0 to {count - 1}."
                )
        return [(topic.name, index) for index in indexes or range(count)]

    async def _positions(
        self, cluster: Cluster, partitions: list[TopicPartition]
    ) -> dict[TopicPartition, int]:
        if self._count_back is None:
            wanted = dict.fromkeys(partitions, self._start_at)
            return await offsets_for(cluster, wanted, self._lookups)
        if self._count_back >= 0:
            return dict.fromkeys(partitions, self._count_back)
        starts = await offsets_for(cluster, dict.fromkeys(partitions, BEGINNING))
        ends = await offsets_for(cluster, dict.fromkeys(partitions, END), self._lookups)
        return {p: max(ends[p] + self._count_back, starts[p]) for p in partitions}

    async def _look_for_ends(self, cluster: Cluster, partitions: list[TopicPartition]) -> None:
        """Look up each partition's end offset once, so that it stays fixed across rebalances."""
        if self._end_at is not None:
            new = [partition for partition in partitions if partition not in self._ends]
            wanted = dict.fromkeys(new, self._end_at)
            self._ends |= await offsets_for(cluster, wanted, self._lookups)

    def _drop_finished(self, reader: Reader) -> None:
        for partition, end in self._ends.items():
            if reader.positions.get(partition, -1) >= end:
                del reader.positions[partition]


def _start(arguments: argparse.Namespace) -> tuple[int, int | None]:
    """Return the ListOffsets timestamp to start at, and --offset if it is a number."""
    text = arguments.offset
    if text is None:
        if arguments.since is not None:
            return parse_time_ms(arguments.since, "--since"), None
        has_end = arguments.until_end or arguments.until is not None
        reads_all = arguments.from_beginning or (has_end and arguments.group is None)
        return BEGINNING if reads_all else END, None
    if text in ("earliest", "latest"):
        return BEGINNING if text == "earliest" else END, None
    try:
        return END, int(text)
    except ValueError:
        raise UserError(f"--offset {text}: expected a number, earliest or latest.") from None
