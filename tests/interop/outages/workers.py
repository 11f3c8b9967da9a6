"""The applications that run during an outage, and what went wrong for each.

A worker is one thread that drives one application in a library's program. It handles numbered
records, and after any error it starts again with new clients, as a supervised service does.
"""

import threading
import time
from contextlib import suppress

from tests.interop.checks.families.libraries import ClientError, Crash, Library, ProgramEnded

LIBRARIES = ("java", "librdkafka", "franz-go", "kafkajs", "kafka-python", "aiokafka")
INPUT = "in"
STORED, COMMITTED = 10, 5  # records in the input and committed by each group, at the beginning
STARTING, WORKING = "starting", "working"
POLL_MS = 5000  # where a poll ends before a join, kafka-python may forget the join
CLOSE_S = 10  # after which a supervisor would stop waiting
RESTART_S = 1
PADDING = " " * 5000  # so that a record does not fit in the last page of a file on a full disk


class Worker(threading.Thread):
    """`phase` says if it is STARTING in the outage, or already WORKING when that begins."""

    role = ""
    has_group = has_output = False

    def __init__(self, library, phase):
        super().__init__(name=f"{library} {self.role} {phase}", daemon=True)
        self.library_name, self.phase = library, phase
        self.key = self.name.replace(" ", "-")  # names its group, transactional id and topic
        self.input, self.input_partitions = INPUT, 1
        self.handled = []  # numbers of records
        self.errors = []  # pairs of time and text
        self.wanted = STORED  # the number of records so far
        self.ending = threading.Event()

    def begin(self, program, bootstrap):
        self._program, self._servers = program, bootstrap
        self.start()

    def has_reached(self, count):
        return max(self.handled, default=-1) >= count - 1

    def run(self):
        with suppress(ProgramEnded):  # the outage notices if that is not its own doing
            while not self.ending.is_set():
                library = Library(self.library_name, self._program, self._servers)
                try:
                    self.work(library)
                except (ClientError, Crash) as error:
                    self.errors.append((time.monotonic(), str(error)))
                    closing = threading.Thread(target=_close, args=[library], daemon=True)
                    closing.start()
                    closing.join(CLOSE_S)
                    self.ending.wait(RESTART_S)

    def work(self, library):
        raise NotImplementedError

    def record_faults(self, output):
        """Return what is wrong with the records, given the numbers in the worker's topic."""
        raise NotImplementedError


class Subscriber(Worker):
    """A consumer in a group, which commits automatically."""

    role, has_group = "subscribe", True

    def work(self, library, **options):
        options |= {"group": self.key, "untuned": True, "auto_commit": True}
        consumer = library.consumer(self.input, start=None, **options)
        while not self.ending.is_set():
            if found := consumer.do("poll", wait_ms=POLL_MS):
                self.handled.append(int(found[2]))

    def record_faults(self, output):
        return _sequence_faults(self.handled)


class Assignee(Subscriber):
    """A consumer that uses a group's offsets without joining it."""

    role = "assign"

    def work(self, library):
        super().work(library, assign=self.input_partitions)


class Producer(Worker):
    """An idempotent producer. It does not send a record again once the library has given up."""

    role, has_output = "produce", True
    sent = COMMITTED

    def work(self, library):
        producer = library.producer(idempotent=True, untuned=True)
        while not self.ending.wait(0.1):
            for number in range(self.sent, self.wanted):
                self.sent = number + 1
                producer.write(f"{number}{PADDING}", topic=self.key)
                self.handled.append(number)

    def record_faults(self, output):
        faults = _order_faults(output)
        if set(range(COMMITTED, max(self.handled, default=0))) - {*self.handled, *output}:
            faults.add("drops")
        return faults | {"loses"} if set(self.handled) - set(output) else faults


class Copier(Worker):
    """A loop that copies records in transactions, together with their offsets."""

    role, has_group, has_output = "copy", True, True

    def work(self, library):
        options = {"transactional_id": self.key, "untuned": True}
        reading = {"start": None, "group": self.key, "isolation": "read_committed"}
        if library.name == "franz-go":  # both are one client
            consumer = library.consumer(**reading, **options)
            producer = library.producer(consumer=consumer.id, **options)
        else:  # the last transaction must have ended before the offsets are read
            producer = library.producer(**options)
            consumer = library.consumer(**reading, **options)
        while not self.ending.is_set():
            if numbers := _arrived(consumer):
                producer.do("begin")
                for number in numbers:
                    producer.write(f"{number}{PADDING}", topic=self.key)
                position = {"topic": INPUT, "partition": 0, "offset": numbers[-1] + 1}
                producer.do("send_offset", consumer=consumer.id, group=self.key, **position)
                producer.do("commit_transaction")
                self.handled += numbers

    def record_faults(self, output):
        faults = _sequence_faults(output)
        return faults | {"loses"} if set(self.handled) - set(output) else faults


def workers_of(libraries):
    return [
        kind(library, phase)
        for library in libraries
        for kind in (Assignee, Subscriber, Producer, Copier)
        for phase in (STARTING, WORKING)
        # In these two, only the members of a group use its offsets.
        if not (kind is Assignee and library in ("franz-go", "kafkajs"))
    ]


def _arrived(consumer):
    """Wait for a record, and return its number with those of the records that follow at once."""
    numbers = []
    while found := consumer.do("poll", wait_ms=None if numbers else POLL_MS):
        numbers.append(int(found[2]))
    return numbers


def _close(library):
    for client in library.clients[::-1]:
        with suppress(ClientError, Crash, ProgramEnded):  # the first error is the one to report
            client.close()


def _sequence_faults(numbers):
    """Compare numbers with the sequence that begins at the committed offset."""
    faults = _order_faults([*range(COMMITTED), *numbers])
    if min(numbers, default=COMMITTED) < COMMITTED:
        faults.add("rewinds")
    missing = set(range(COMMITTED, max(numbers, default=0))) - set(numbers)
    return faults | {"skips"} if missing else faults


def _order_faults(numbers):
    firsts = list(dict.fromkeys(numbers))
    found = {"repeats": len(firsts) < len(numbers), "reorders": firsts != sorted(firsts)}
    return {fault for fault, holds in found.items() if holds}
