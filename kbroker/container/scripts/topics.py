"""`kafka-topics`: creates, lists, describes, alters and deletes topics."""

from typing import TYPE_CHECKING

from kbroker.client.errors import BrokerError
from kbroker.common.inputs import UserError
from kbroker.wire.errors import ErrorCode

from .options import UNSUPPORTED, Syntax, integer, parse, topic_pattern
from .session import admin_target, reason_of, with_cluster

if TYPE_CHECKING:
    from collections.abc import Sequence

    from kbroker.client.cluster import Cluster, Topic

    from .options import Options

ACTIONS = ("list", "describe", "create", "alter", "delete")
FILTERS = (
    "under-replicated-partitions",
    "under-min-isr-partitions",
    "at-min-isr-partitions",
    "unavailable-partitions",
)
SYNTAX = Syntax(
    "kafka-topics",
    flags=" ".join((*ACTIONS, *FILTERS))
    + " topics-with-overrides if-exists if-not-exists exclude-internal",
    values="bootstrap-server zookeeper command-config topic topic-id partitions "
    "replication-factor replica-assignment config",
    unsupported={
        **UNSUPPORTED,
        "delete-config": "Use kafka-configs.",
        "partition-size-limit-per-response": "Leave it out.",
    },
)
# The actions that an option can be used with.
ACTIONS_OF = {
    "config": ("create",),
    "partitions": ("create", "alter"),
    "replication-factor": ("create",),
    "replica-assignment": ("create", "alter"),
    "if-exists": ("alter", "delete", "describe"),
    "if-not-exists": ("create",),
    "exclude-internal": ("list", "describe"),
    **dict.fromkeys((*FILTERS, "topics-with-overrides"), ("describe",)),
}
REPLICAS_MAX = 32767


def run(words: Sequence[str]) -> int:
    options = parse(SYNTAX, words)
    action = options.one_of(*ACTIONS)
    _check(options, action)
    target = admin_target(options)
    task = {
        "list": _list,
        "describe": _describe,
        "create": _create,
        "alter": _alter,
        "delete": _delete,
    }[action]
    try:
        with_cluster(target, lambda cluster: task(cluster, options))
    except UserError as error:
        print(f"Error while executing topic command : {reason_of(error)}")
        return 1
    return 0


def _check(options: Options, action: str) -> None:
    for name, actions in ACTIONS_OF.items():
        if action not in actions:
            options.exclude(name, action)
    options.exclude("topics-with-overrides", *FILTERS)
    if action == "create":
        options.exclude("replica-assignment", "partitions", "replication-factor")
    if action == "alter":
        options.required("partitions")
    if action not in ("list", "describe"):
        options.required("topic")
    elif "if-exists" in options and not options.among("topic", "topic-id"):
        raise UserError("--topic or --topic-id is required to describe a topic")


async def _matching(cluster: Cluster, options: Options, pattern: str | None) -> list[Topic]:
    """Return the topics that match a regular expression, or all if it is None, sorted by name."""
    expression = topic_pattern(pattern)
    await cluster.retry(lambda: cluster.refresh(None))
    return [
        topic
        for name, topic in sorted(cluster.topics.items())
        if expression.fullmatch(name) and not (topic.is_internal and "exclude-internal" in options)
    ]


async def _existing(cluster: Cluster, options: Options) -> list[Topic]:
    """Return the topics of --topic. Raises UserError if there is none, unless that is allowed."""
    pattern = options.get("topic")
    topics = await _matching(cluster, options, pattern)
    if pattern and not topics and "if-exists" not in options:
        raise UserError(f"Topic '{pattern}' does not exist as expected")
    return topics


async def _list(cluster: Cluster, options: Options) -> None:
    topics = await _matching(cluster, options, options.get("topic"))
    print("\n".join(topic.name for topic in topics))


async def _describe(cluster: Cluster, options: Options) -> None:
    from kbroker.wire.uuids import uuid_text

    from .topic_descriptions import print_topics

    topic_id = options.get("topic-id")
    by_name = topic_id in (None, uuid_text(bytes(16)))
    if by_name:
        topics = await _existing(cluster, options)
    else:
        every = await _matching(cluster, options, None)
        topics = [topic for topic in every if uuid_text(topic.topic_id) == topic_id]
        if not topics and "if-exists" not in options:
            raise UserError(f"TopicId '{topic_id}' does not exist as expected")
    # Kafka's tool looks an id up with a Metadata request, which has no eligible leaders.
    await print_topics(
        cluster,
        topics,
        options.among(*FILTERS),
        only_overrides="topics-with-overrides" in options,
        with_elr=by_name,
    )


async def _create(cluster: Cluster, options: Options) -> None:
    from kbroker.client.admin.topics import create_topic

    name, configs, assignment = options.required("topic"), _configs(options), _assignment(options)
    partitions, replicas = options.number("partitions"), options.number("replication-factor")
    if "." in name or "_" in name:
        print(
            "WARNING: Due to limitations in metric names, topics with a period ('.') or underscore "
            "('_') could collide. To avoid issues it is best to use either, but not both."
        )
    if replicas is not None and not 1 <= replicas <= REPLICAS_MAX:
        raise UserError(f"The replication factor must be between 1 and {REPLICAS_MAX} inclusive")
    if partitions is not None and partitions < 1:
        raise UserError("The partitions must be greater than 0")
    try:
        await create_topic(cluster, name, partitions, replicas, configs, assignment=assignment)
    except BrokerError as error:
        if error.code is not ErrorCode.TOPIC_ALREADY_EXISTS or "if-not-exists" not in options:
            raise
    else:
        print(f"Created topic {name}.")


async def _alter(cluster: Cluster, options: Options) -> None:
    from kbroker.client.admin.topics import add_partitions

    count = integer(options.required("partitions"), "option partitions")
    assignment = _assignment(options)
    refusals = []
    for topic in await _existing(cluster, options):
        new = assignment[len(topic.partitions) :] if assignment else None
        try:
            await add_partitions(cluster, topic.name, count, new)
        except BrokerError as error:
            refusals.append(error)  # Kafka's tool changes the other topics all the same
    if refusals:
        raise refusals[0]


async def _delete(cluster: Cluster, options: Options) -> None:
    from kbroker.client.admin.topics import delete_topic

    refusals = []
    for topic in await _existing(cluster, options):
        try:
            await delete_topic(cluster, topic.name)
        except BrokerError as error:
            refusals.append(error)
    if refusals:
        raise refusals[0]


def _configs(options: Options) -> dict[str, str]:
    configs = {}
    for text in options.all("config"):
        parts = [part.strip() for part in text.split("=")]
        if len(parts) != 2 or not parts[1]:
            raise UserError(
                "requirement failed: Invalid topic config: all configs to be added must be in the "
                'format "key=val".'
            )
        configs[parts[0]] = parts[1]
    return configs


def _assignment(options: Options) -> list[list[int]]:
    """Parse the replicas of each partition, such as `1:2,2:3`. The broker checks the rest."""
    text = options.get("replica-assignment")
    return [
        [integer(broker.strip(), "option replica-assignment") for broker in partition.split(":")]
        for partition in (text.split(",") if text else ())
    ]
