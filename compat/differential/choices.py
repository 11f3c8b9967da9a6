"""Intended differences between kbroker and Apache Kafka.

A choice matches steps, fields and both values by patterns, so that it hides no other difference. It
applies when the first broker responds as Kafka does and the second as kbroker.
"""

from dataclasses import dataclass
from fnmatch import fnmatchcase
from functools import lru_cache
from typing import TYPE_CHECKING

from kbroker.compat.compare import ABSENT, SILENT

if TYPE_CHECKING:
    from kbroker.compat.compare import Difference


@dataclass(frozen=True)
class Choice:
    """`left` and `right` are patterns of the values, as text; < > stand for square brackets."""

    name: str
    step: str
    path: str
    left: str = "*"
    right: str = "*"

    def speaks_of(self, difference: Difference) -> bool:
        """Return whether this choice's pattern matches the difference's step."""
        return fnmatchcase(f"{difference.scenario}: {difference.step}", self.step)

    def covers(self, difference: Difference) -> bool:
        return (
            self.speaks_of(difference)
            and fnmatchcase(plain(difference.path), self.path)
            and fnmatchcase(plain(str(difference.left)), self.left)
            and fnmatchcase(plain(str(difference.right)), self.right)
        )


def plain(text: str) -> str:
    """Replace square brackets with < >, since brackets are special in patterns."""
    return text.replace("[", "<").replace("]", ">")


CHOICES: tuple[Choice, ...] = (
    # Apache Kafka responds that the topic does not exist yet.
    Choice("created topics", "metadata.auto_created: v* asked", "topics*"),
    Choice("created topics", "streams_topologies.failed_creation: * joins", "*.status_detail"),
    # Apache Kafka leaves these members of streams groups without their tasks.
    Choice("tasks are kept", "streams_groups.errors: * has missed its tasks", "*_tasks", "None"),
    Choice(
        "tasks are kept", "streams_groups.static_members: * process joins", "active_tasks", "<>"
    ),
    # An exception inside Apache Kafka; a clear error here.
    Choice("a clear error", "streams_topologies.unusable: malformed * joins", "error_*"),
    Choice("a clear error", "consumer_groups.errors: no name", "*.error_code", "UNKNOWN_S*"),
    Choice("a clear error", "consumer_groups.regexes: *", "error_message", "*internal error."),
    Choice(
        "a clear error", "share_groups.offsets: g: no name", "groups<0>.error_code", "UNKNOWN_S*"
    ),
    Choice(
        "a clear error",
        "share_groups.offsets: g: no name",
        "groups<0>.error_message",
        "*unexpected*",
    ),
    *(
        Choice("a clear error", step, path, left)
        for step in (
            "share_delivery.sessions: * three an unknown topic id",
            "share_groups.odd_fields: boundary ShareFetch *batches=??",
            "topic_ids.unknown: * Share*",  # its authorizer fails on a topic without a name
        )
        for path, left in (
            ("error_code", "UNKNOWN_SERVER_ERROR"),
            ("acquisition_lock_timeout_ms", "0"),
            ("responses", "<>"),
        )
    ),
    Choice(
        "a clear error",
        "share_delivery.sessions: uninitialized: *",
        "*.error_code",
        "UNKNOWN_SERVER_ERROR",
        "UNKNOWN_TOPIC_OR_PARTITION",
    ),
    Choice("a clear error", "metadata.by_id: * null name, no id", "*"),
    Choice("a clear error", "boundaries.*: Metadata v* topics.name=None", "*"),
    Choice("a clear error", "boundaries.*: CreateDelegationToken v3 owner_*_type=None", "*"),
    Choice("a clear error", "metadata.described: name '' 0", "topics<0>.*"),
    Choice("a clear error", "boundaries.*: WriteTxnMarkers v* markers.producer_*=-1", "markers.*"),
    Choice(
        "a clear error",
        "configs.unknown_operations: v* (('retention.ms', *, '5'),)",
        "responses<*>.error_*",
        "UNKNOWN_SERVER_ERROR",
        "INVALID_REQUEST",
    ),
    Choice(
        "a clear error",
        "configs.unknown_operations: v* (('retention.ms', *, '5'),)",
        "responses<*>.error_message",
        "None",
        "Unknown operations type *",
    ),
    # Apache Kafka stays silent or throws. kbroker returns a clear error or a response.
    *(
        Choice("a clear error", f"groups.unreadable: {step}", "", SILENT)
        for step in ("garbage", "too many topics", "a negative count")
    ),
    *(
        Choice("a clear error", f"twice_admin.altered_configs: {step}", "", SILENT)
        for step in ("the same", "around another")
    ),
    *(
        Choice("a clear error", f"twice_groups.protocols: {step}", "", SILENT)
        for step in ("the same", "other metadata")
    ),
    Choice("a clear error", "group_offsets.committed: fetch v? no groups", "", SILENT),
    # Apache Kafka 3.9 drops the error, and responds without any partition.
    Choice(
        "a clear error",
        "rights.*: OffsetFetch v1 *",
        "topics.*",
        ABSENT,
        "*GROUP_AUTHORIZATION_FAILED*",
    ),
    Choice(
        "a clear error", "coordinators.groups: v1 offsets", "topics.*", ABSENT, "*NOT_COORDINATOR*"
    ),
    Choice("a clear error", "produce.bad_batches: null", "", SILENT),
    Choice(
        "a clear error",
        "produce.bad_batches: length of 2 GiB",
        "responses.*.error_code",
        "UNKNOWN_SERVER_ERROR",
        "INVALID_RECORD",
    ),
    Choice(
        "a clear error",
        "produce.codecs: codec *",
        "responses.*.error_code",
        "UNKNOWN_SERVER_ERROR",
        "UNSUPPORTED_COMPRESSION_TYPE",
    ),
    Choice(
        "a clear error",
        "produce.not_compressed: *",
        "responses.*.error_code",
        "UNKNOWN_SERVER_ERROR",
        "INVALID_RECORD",
    ),
    *(
        Choice("a clear error", step, path, "*UNKNOWN_SERVER_ERROR*", "*INVALID_REQUEST*")
        for step in (
            "fetch.offsets: * isolation *",
            "offsets.listed: * isolation *",
            "boundaries.*: ListOffsets * isolation_level=*",
            "boundaries.*: ListOffsets v0 *.max_num_offsets=-*",
        )
        for path in ("*error_code", "*.partitions")
    ),
    Choice("a clear error", "fetch.offsets: * isolation *", "*.records", "None", "<>"),
    Choice("a clear error", "boundaries.*: Fetch v* isolation_level=*", "*"),
    Choice(
        "a clear error", "old_formats.*: exception: *", "responses.*.error_code", "UNKNOWN_SERVER_*"
    ),
    # Apache Kafka 3.9 sends the batch after a marker twice, or nothing if only the marker fits.
    *(
        Choice("past markers", f"old_formats.markers: v? {step}", "responses*.records*")
        for step in ("a marker and a record", "only a marker fits")
    ),
    # Apache Kafka picks the session's cache shard with an id that overflows.
    *(
        Choice("a clear error", f"boundaries.*: Fetch v* session_id=*{session}", "*")
        for session in (2**31 - 1, 2**31)
    ),
    Choice(
        "a clear error",
        "configs.resources: v* 4 '*' log.cleaner.threads=0",
        "responses<*>.error_message",
        "/ by zero",
        "log.cleaner.threads must be at least 1",
    ),
    # kbroker treats negative limits as zero. Apache Kafka's exception changes every field.
    Choice("a clear error", "boundaries.*: Fetch v* *max_bytes=-*", "*"),
    Choice("a clear error", "fetch.limits: * -1", "*"),
    *(
        Choice("no guessing", f"frames.{step}", "", "answered", "closed")
        for step in (
            "of_*: * with a tag twice*",
            "of_*: * with tags out of order*",
            "of_*: * with 2 GiB of tags*",  # which Apache Kafka reads as -1, and none
            "of_*: Metadata v* ff at 0",
            "of_*: DescribeDelegationToken v[01] ff at 0",
            "of_*: DescribeLogDirs v[01] ff at 0",
            "of_*: OffsetFetch v[2-5] ff at 3?",
        )
    ),
    # Apache Kafka's numbers overflow.
    Choice(
        "a clear error",
        "boundaries.there: DescribeTopicPartitions * cursor.partition_index=2147483647",
        "next_cursor",
        "*-2147*",
        "None",
    ),
    Choice(
        "fixed listeners",
        "configs.resources: v* advertised.listeners=*",
        "responses<*>.error_message",
        "*Advertised listeners cannot be altered*",
        "Cannot update these configs dynamically*",
    ),
    *(
        Choice("no false upgrade", "features.one_level: v1 kraft.version to 1, type 1", *values)
        for values in (
            ("results<*>.error_code", "NONE", "INVALID_UPDATE_VERSION"),
            ("results<*>.error_message", "None", "*when the cluster is formatted."),
        )
    ),
    # The controller of a node alone is reached within the process.
    Choice("a node alone", "admin.quorum: v2 *", "nodes<*>.listeners", right="<>"),
    # There are no thread pools whose size could change too fast.
    *(
        Choice(
            "no thread pools",
            f"configs.resources: v* 4 '*' {key}=*",
            "responses<*>.error_*",
            "*",
            "[Nn][oO][Nn][Ee]",
        )
        for key in (
            "num.io.threads",
            "num.network.threads",
            "background.threads",
            "num.recovery.threads.per.data.dir",
            "num.replica.fetchers",
            "log.cleaner.threads",
        )
    ),
    # kbroker words the errors of records differently.
    Choice(
        "own words",
        "produce.*",
        "responses.*.record_errors*.batch_index_error_message",
        "* *",
        "* *",
    ),
    Choice("own words", "produce.*", "responses.*.error_message", "* *", "records of a batch*"),
    # Apache Kafka names the request in some of these responses, and kbroker in more.
    Choice(
        "named requests",
        "logins.*: * after SaslHandshake v1",
        "*error_message",
        right="Unexpected Kafka request of type *",
    ),
    # The documentation texts are our own. Only their presence is compared.
    Choice("own documentation", "configs.*", "results<*>.configs.*.documentation", "* *", "* *"),
    Choice(
        "a clear error",
        "topics.more_partitions: * to 100000",
        "results.*.error_code",
        "UNKNOWN_SERVER_ERROR",
    ),
    Choice(
        "a clear error", "topics.more_partitions: * to 100000", "results.*.error_message", "None"
    ),
)


# In short. The row marked `<!-- choice: NAME -->` in docs/differences.md or fidelity.md says more.
REASONS = {
    "past markers": "An old consumer gets the records after a transaction marker, and only once.",
    "tasks are kept": "A streams member gets its tasks again after a lost response or a rejoin.",
    "fixed listeners": "All changes of listeners at run time are refused with the same words.",
    "no false upgrade": "Kafka 3.9 cannot make a static quorum dynamic, but reports success.",
    "a node alone": "A single node reaches its controller within the process, without a listener.",
    "created topics": "A Metadata request that creates a topic gets the topic, and not an error.",
    "a clear error": "Where Kafka fails internally or is silent, kbroker gives a clear response.",
    "no guessing": "Malformed requests, such as a length below -1, close the connection.",
    "no thread pools": "kbroker has no thread pools, so it accepts any valid size for them.",
    "own words": "The messages about refused records have other words, with the same error codes.",
    "named requests": "More responses name the request that came in place of a SaslAuthenticate.",
    "own documentation": "kbroker has its own sentences for the documentation of configs.",
}


def choice_for(difference: Difference) -> Choice | None:
    candidates = _choices_of(f"{difference.scenario}: {difference.step}")
    return next((choice for choice in candidates if choice.covers(difference)), None)


@lru_cache(maxsize=1)  # a step's fields come one after another
def _choices_of(step: str) -> list[Choice]:
    return [choice for choice in CHOICES if fnmatchcase(step, choice.step)]
