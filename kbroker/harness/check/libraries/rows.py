"""The dataclasses that describe client libraries, frameworks and their known bugs."""

from dataclasses import dataclass
from typing import TYPE_CHECKING, Final, Literal

from kbroker.wire.api_keys import ApiKey

if TYPE_CHECKING:
    from collections.abc import Mapping

    from .changes import Change

DIALECT_APIS: Final = (
    ApiKey.API_VERSIONS,
    ApiKey.METADATA,
    ApiKey.PRODUCE,
    ApiKey.FETCH,
    ApiKey.JOIN_GROUP,
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Library:
    """A Kafka client library and its quirks. The defaults describe the Java client."""

    name: str
    spellings: Mapping[Change, str]  # only where it differs from the general clause

    # A pattern for its software name (KIP-511) or, without one, its client id, in lower case.
    software: str = ""
    # The versions of DIALECT_APIS that it sends. They identify a library that names no software.
    dialect: tuple[set[int], ...] = ()
    # A pattern for the part of its default client id that says nothing about the application.
    stock_id: str = ""

    # The hash by which its default partitioner places a key.
    key_hash: Literal["murmur2", "CRC32", "FNV-1a"] = "murmur2"
    # It sets timestamps when it builds a request, so a retry has new ones.
    restamps_retries: bool = False
    # If one batch of a request fails, it sends the acknowledged batches again too.
    retries_whole_requests: bool = False
    # It chooses the partition anew for a retry, so a record without a key can move.
    repartitions_retries: bool = False
    # It holds later batches back during a retry. If one gets ahead all the same, the application
    # may have given the records up, and written equal ones later.
    holds_back_during_retries: bool = False
    # The fix for a retry that is overtaken, if idempotence does not prevent that.
    overtaking_fix: str = ""

    # It ignores the aborted transactions that a response lists, at any isolation level.
    passes_on_aborted_records: bool = False
    # It does not report rebalances, so correct applications commit the record in hand after one.
    hides_rebalances: bool = False
    # Its own retry of a failed commit can follow a later commit, whatever the application does.
    retries_commits_late: bool = False
    # It can commit beside a handler, so an early commit does not show a send that is not awaited.
    commits_during_waits: bool = False
    # It seeks by a commit and a new session, which looks like a commit that goes back.
    seeks_by_commit: bool = False
    # As group leader it assigns first, and then asks for the other members' topics and rejoins.
    assigns_before_metadata: bool = False
    # It resets a position by deleting its committed offset, which looks like a new group.
    resets_by_deleting_offset: bool = False
    # It compares its offset with the log's by itself, and so gets no OFFSET_OUT_OF_RANGE.
    checks_offset_range: bool = False
    # It asks for both ends of a log at every start, so the requests do not show its setting.
    lists_both_ends: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class Framework:
    """A framework built on a client library. Its fix advice overrides the library's."""

    name: str
    libraries: tuple[str, ...]  # those that it can run on
    # It repeats a general clause where its library's spelling would mislead.
    spellings: Mapping[Change, str]

    client_id: str = ""  # a pattern for the client ids that it makes up
    output: str = ""  # a pattern for what a service prints
    # Its client id replaces the default by which its only library would be recognized.
    reveals_library: bool = False
    stock_id: str = ""  # as for a library

    # A pattern for the topics that hold its state, and no results. GROUP stands for a group's id.
    inner_topics: str = ""
    # The endings of topics in which a task writes to its own partition, whatever the key.
    task_topic_suffixes: tuple[str, ...] = ()
    # A pattern for topics in which it puts bytes of its own before a value, although the
    # application's serializer has registered the topic's subject.
    wrapping_topics: str = ""


# What the trace of a harm can show. The drills' diagnosis has a test for each.
Fact = Literal[
    "never_joins",
    "never_delivered",
    "stops_at_offset_fetch",
    "untouched",
    "never_written",
    "open_transaction",
    "failed_in_transaction",
    "committed_despite_failure",
    "committed_twice",
    "taken_for_retry",
    "ignores_offsets",
    "back_at_offset_1",
]


@dataclass(frozen=True, slots=True)
class Product:
    """A library or framework with known bugs, and how to recognize it and its version."""

    name: str  # as its makers write it
    row: str  # the name of its `Library` or `Framework`; empty if only `version` identifies it
    # A pattern for its software name or client id, whose group is its version.
    version: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class Sign:
    """Conditions that tell a known library bug from an application bug with the same symptom.

    All of them must hold.
    """

    side: Literal["reader", "writer"] = "reader"  # the client that has the bug
    prints: str = ""  # a pattern for the service's output
    error: tuple[str, str] | None = None  # an API, and the error that Kafka returned to it
    fact: Fact | None = None
    is_conclusive: bool = True  # False if a mistake of the service can leave the same trace


@dataclass(frozen=True, slots=True, kw_only=True)
class KnownBug:
    """A known bug in a published client library or framework. Text fields are Markdown."""

    id: str = ""  # which reports print and `[[accept]]` takes; each bug with a `sign` has one
    product: Product
    versions: tuple[str, ...]  # in which it was seen; 2.16 stands for each 2.16.x
    symptom: str  # a clause whose subject is the product
    detail: str = ""  # sentences
    fix: str = ""  # a clause; empty if none is known
    scenarios: tuple[str, ...]
    harms: tuple[str, ...] = ()  # the rules of its findings; a test expects the first
    sign: Sign | None = None  # without one, no report names it
    program: str = ""  # of tests/interop/programs, which shows it in the first scenario
    # "fix": the test also runs the program's twin, which has the fix.
    test: Literal["", "bug", "fix"] = ""

    @property
    def subject(self) -> str:
        """The product and its versions, such as "librdkafka 2.12 and 2.16"."""
        *others, last = self.versions
        return f"{self.product.name} {' and '.join(filter(None, [', '.join(others), last]))}"
