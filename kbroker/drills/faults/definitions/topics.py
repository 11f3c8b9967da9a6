"""The faults of topics that an operator changes ("Modifying topics" in Kafka's guide)."""

from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Final

from kbroker.common.patterns import Pattern
from kbroker.drills.faults.context import Unreached
from kbroker.drills.faults.fault import (
    AFTER_LOST_OFFSETS,
    MAY_DROP,
    MAY_STOP,
    OTHER_RESULTS,
    OUTAGE_S,
    Concerns,
    Does,
    Exemption,
    Fault,
    Need,
    Start,
    performed,
)
from kbroker.drills.faults.moments import Site
from kbroker.drills.faults.sizes import around, lasting

from .changes import (
    WAS_MET,
    WRITES,
    WRITES_WITH_ACKS,
    configured,
    idle_fault,
    inputs_of,
    is_alone,
    outputs_of,
)
from .inputs import FROM_A_TOPIC

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from kbroker.drills.faults.context import Context

# Most clients look for new partitions every 5 minutes, and sarama every 10. One that has not found
# them in a shorter wait is restarted.
SLOWEST_REFRESH_S: Final = 630.0
DISCOVERY: Final = lasting(10, (315, SLOWEST_REFRESH_S), words="")
MATCHING_S: Final = 30.0  # a coordinator matches patterns every 10 s, and a heartbeat follows
# No client retries these errors, so only the service's own retries can outlast them.
REFUSING: Final = lasting(OUTAGE_S, (0.3, 1, *around(10, 30)))
# After this, a client asks for metadata at once, and not only in some minutes.
_LEADER_MOVED: Final = {"error": "NOT_LEADER_OR_FOLLOWER", "count": 1}
_WAS_CONFIGURED: Final = performed("no topic was changed", "configs.set")


async def _grow_input(context: Context) -> None:
    await context.reach()
    await context.wait_settled()  # so that no record of a key is overtaken in the new partition
    perform, (topic,) = context.brokers.perform, inputs_of(context)
    await perform("add_partitions", topic=topic)
    new = context.feed.use_new_partition(topic)
    context.remark(f"{topic} got the partition {new[1]}, and some keys moved there")
    await context.feed.write()
    rule = await perform("faults.add", api="Fetch", **_LEADER_MOVED)
    wait_s = context.size(DISCOVERY)
    is_found = await context.brokers.wait_met("Fetch", where=new, limit_s=wait_s)
    await perform("faults.remove", rule=rule["id"])
    if not is_found and wait_s < SLOWEST_REFRESH_S:
        await context.processes.restart_to_find(new)
        await context.brokers.wait_met("Fetch", where=new)


MORE_PARTITIONS: Final = idle_fault(
    name="more-partitions",
    clause="the input gets another partition",
    manual="The input gets another partition, with records. A service is restarted if any of its "
    f"groups has not found it after {DISCOVERY.default:g} s, unless the size is "
    f"{SLOWEST_REFRESH_S:g} s.",
    in_production="an operator adds partitions to a topic",
    needs=(
        FROM_A_TOPIC,
        Need(
            "the service reads several topics or keeps a changelog, so it may need their "
            "partition counts to match",
            lambda _, profile: profile.reads_one_topic,
        ),
    ),
    action=_grow_input,
    does=Does.STOP_GRACEFULLY | Does.USE_PORTIONS,
    sizes=(DISCOVERY,),
    start=Start.LAST,
    evidence=(performed("no partition was added", "add_partitions"), WAS_MET),
    exemptions=Exemption.DUPLICATES | Exemption.RESTARTS | OTHER_RESULTS,
    promise=12,
)


def _names_like(topic: str) -> Iterator[str]:
    """Yield variants of a topic name: with a suffix, or with another last or first character."""
    yield from (f"{topic}{each}" for each in ("-drill", ".drill", "_drill", "x", "9"))
    yield from (f"{topic[:-1]}{each}" for each in "xzXZ98")
    yield from (f"{each}{topic[1:]}" for each in "xzXZ98")


async def _add_matching_topic(context: Context) -> None:
    await context.reach()
    await context.wait_settled()
    patterns, inputs = [Pattern(each) for each in context.profile.patterns], inputs_of(context)
    taken = {*inputs, *context.brokers.outputs}
    matching = (
        (topic, name)
        for topic in inputs
        for name in _names_like(topic)
        if name not in taken and any(e.matches(topic) and e.matches(name) for e in patterns)
    )
    if (found := next(matching, None)) is None:
        raise Unreached("no name like that of an input topic matches the service's pattern")
    topic, name = found
    await context.brokers.perform("create_topics", topics=[f"{name}:1"])
    new = context.feed.use_new_partition(topic, of_topic=name)
    context.remark(f"{name} was created, and got the further input of {topic}")
    await context.feed.write_at_once()
    await context.brokers.wait_met("Fetch", where=new, limit_s=MATCHING_S)


# KIP-848: GroupMetadataManager.refreshRegularExpressions
MATCHING_TOPIC: Final = replace(
    MORE_PARTITIONS,
    name="matching-topic",
    clause="a new topic matches the pattern of the subscription",
    manual="With KIP-848, a topic is created whose name matches the pattern of the subscription. "
    "It has records before the service finds it.",
    in_production="a topic is added for a new tenant or region",
    needs=(
        FROM_A_TOPIC,
        Need("the brokers see no subscription by a pattern", lambda _, profile: profile.patterns),
    ),
    action=_add_matching_topic,
    sizes=(),
    lasts_s=0.0,
    does=Does.USE_PORTIONS,
    evidence=(performed("no topic was created", "create_topics"), WAS_MET),
    exemptions=MAY_STOP | MAY_DROP,
    concerns=Concerns.ALL,  # the name of a topic may decide what is right for a record
    promise=4,
)


async def _grow_outputs(context: Context) -> None:
    await context.reach()
    topics = outputs_of(context)
    for topic in topics:
        await context.brokers.perform("add_partitions", topic=topic)
    context.remark(f"{', '.join(topics)} got another partition")
    # The batch is stored, or a later one could overtake its retry.
    rule = await context.brokers.perform("faults.add", api="Produce", after=True, **_LEADER_MOVED)
    await context.feed.write(0.5)
    await context.brokers.wait_met("Metadata")
    await context.brokers.perform("faults.remove", rule=rule["id"])


MORE_OUTPUT_PARTITIONS: Final = replace(
    MORE_PARTITIONS,
    name="more-output-partitions",
    clause="the topics of the results get another partition",
    manual="The topics of the results get another partition. One write gets an error, so that the "
    "producer learns of it.",
    needs=(WRITES, Need("no write waited for replicas", lambda _, profile: profile.acks == {-1})),
    singles_out=True,
    action=_grow_outputs,
    sizes=(),
    lasts_s=0.0,
    does=Does.USE_PORTIONS,
    promise=2,
)


async def _recreate(context: Context, topics: list[str]) -> None:
    await context.reach()
    await context.brokers.wait_consumed()
    for topic in topics:
        await context.brokers.perform("recreate_topic", topic=topic)
        await context.brokers.note_truncation(topic)
    context.remark(f"{', '.join(topics)} was deleted and created again")


async def _recreate_outputs(context: Context) -> None:
    await _recreate(context, outputs_of(context))
    await context.feed.write()
    await context.brokers.wait_met("Produce")


async def _recreate_input(context: Context) -> None:
    await _recreate(context, inputs_of(context))
    # A consumer that finds new records at its old offset cannot know that it has skipped some.
    await context.brokers.wait_met("Fetch")
    await context.sleep(OUTAGE_S)


# "Adding and removing topics". KIP-516 gives the new topic another id.
RECREATED_OUTPUT: Final = idle_fault(
    name="recreated-output",
    clause="the topics of the results are deleted and created again",
    manual="The topics of the results are deleted and created again.",
    in_production="an operator empties a topic, or changes its layout, by creating it anew",
    needs=(WRITES, WRITES_WITH_ACKS),
    singles_out=True,
    action=_recreate_outputs,
    start=Start.LAST,
    evidence=(performed("no topic was created again", "recreate_topic"), WAS_MET),
    exemptions=MAY_STOP,
    promise=2,
)
RECREATED_INPUT: Final = replace(
    RECREATED_OUTPUT,
    name="recreated-input",
    clause="the input topic is deleted and created again",
    manual="The input topics are deleted and created again, so offsets begin anew.",
    needs=(FROM_A_TOPIC,),
    singles_out=False,
    action=_recreate_input,
    # After earlier rounds, the new offsets would never pass the old ones. A service that skips
    # known offsets would then skip all records, and look like one that has only stopped.
    start=Start.OWN,
    exemptions=AFTER_LOST_OFFSETS,
    concerns=Concerns.UNREAD,
)


async def _purge(context: Context) -> None:
    await context.reach()
    await context.brokers.wait_consumed()
    for topic in (*inputs_of(context), *context.brokers.outputs):
        found = (await context.brokers.perform("configs.get", topic=topic))["configs"]
        if "delete" in found["cleanup.policy"]:
            await context.brokers.perform("delete_records", topic=topic)
    context.remark("all records that the service had handled or written were deleted")
    await context.feed.write()
    await context.brokers.wait_met("Fetch", "Produce")


# kafka-delete-records.sh. The fault `retention` covers the deletion of unread records.
DELETED_RECORDS: Final = replace(
    RECREATED_OUTPUT,
    name="deleted-records",
    clause="all records so far are deleted",
    manual="The input that the service has handled is deleted, and so are its results.",
    in_production="retention or an operator empties a topic that the service has caught up with",
    needs=(),
    singles_out=False,
    action=_purge,
    evidence=(performed("no topic allows the deletion of records", "delete_records"), WAS_MET),
    exemptions=Exemption.DUPLICATES | Exemption.RESTARTS,
    promise=1,
)


async def _refuse_writes(configs: Mapping[str, str], error: str, context: Context) -> None:
    await context.reach()
    async with configured(context, outputs_of(context), configs):
        context.remark(f"the topics of the results got {', '.join(map('='.join, configs.items()))}")
        await context.release()
        await context.feed.write(0.5)
        await context.sleep(context.size(REFUSING))
    await context.brokers.wait_met(errors=(error,))


# With less, a transaction's marker is refused too, and Apache Kafka never ends that transaction.
_MARKER_BYTES: Final = "78"
# UnifiedLog.analyzeAndValidateRecords
SIZE_LIMIT: Final = Fault(
    name="size-limit",
    clause=f"max.message.bytes is too low for {OUTAGE_S:g} seconds",
    manual=f"For {OUTAGE_S:g} s, `max.message.bytes` is too low for any result above 10 bytes.",
    in_production="a result exceeds a limit of its topic",
    at=(Site.WRITE,),
    goes_with=is_alone,
    action=partial(_refuse_writes, {"max.message.bytes": _MARKER_BYTES}, "MESSAGE_TOO_LARGE"),
    sizes=(REFUSING,),
    does=Does.FAIL_WRITES_FOR_GOOD,
    evidence=(_WAS_CONFIGURED, WAS_MET),
    exemptions=MAY_STOP | MAY_DROP,  # the error blames the record, which no retry would change
)
_NO_SKEW: Final = {"message.timestamp.before.max.ms": "0", "message.timestamp.after.max.ms": "0"}
# LogValidator.validateTimestamp
TIMESTAMP_LIMIT: Final = replace(
    SIZE_LIMIT,
    name="timestamp-limit",
    clause=f"its timestamps are out of range for {OUTAGE_S:g} seconds",
    manual=f"For {OUTAGE_S:g} s, the topics of the results accept no timestamp but the present.",
    action=partial(_refuse_writes, _NO_SKEW, "INVALID_TIMESTAMP"),
)


async def _rewrite_batches(configs: Mapping[str, str], context: Context) -> None:
    await context.reach()
    async with configured(context, [*inputs_of(context), *context.brokers.outputs], configs):
        context.remark(f"the topics got {', '.join(map('='.join, configs.items()))}")
        await context.feed.write()
        await context.brokers.wait_met("Fetch", "Produce")
        await context.wait_settled()


# LogValidator.validateMessagesAndAssignOffsets. Some clients need a plugin for the other codecs.
RECOMPRESSION: Final = idle_fault(
    name="recompression",
    clause="the brokers begin to compress batches with gzip",
    manual="The input and the results get `compression.type=gzip` for a while.",
    in_production="an operator sets compression.type to save disk space",
    action=partial(_rewrite_batches, {"compression.type": "gzip"}),
    evidence=(_WAS_CONFIGURED, WAS_MET),
    exemptions=Exemption.NOTHING,
    is_absorbed=True,
)
APPEND_TIME: Final = replace(
    RECOMPRESSION,
    name="append-time",
    clause="the brokers begin to replace the timestamps of records",
    manual="The input and the results get `message.timestamp.type=LogAppendTime` for a while.",
    in_production="an operator sets message.timestamp.type=LogAppendTime",
    action=partial(_rewrite_batches, {"message.timestamp.type": "LogAppendTime"}),
    exemptions=OTHER_RESULTS,
    is_absorbed=False,
)
