"""Faults in which a broker expires something, such as a connection, a transaction or offsets.

Each triggers the broker's own expiry code without the wait. The comment above a fault names the
config key and Kafka's class.
"""

import signal
from dataclasses import replace
from typing import TYPE_CHECKING, Final

from kbroker.drills.faults.context import Unreached
from kbroker.drills.faults.fault import (
    AFTER_FATAL,
    MAY_REPLAY,
    Does,
    Exemption,
    Fault,
    Need,
    Start,
    applied,
    performed,
    signalled,
)
from kbroker.drills.faults.moments import Site
from kbroker.drills.faults.profile import HEARTBEAT_S, TIMER_S
from kbroker.drills.faults.sizes import Size, Unit, around, lasting

from .changes import (
    COMMITS,
    IN_CLASSIC_GROUP,
    IN_GROUP,
    IN_TRANSACTIONS,
    OUTSIDE_SHARE_GROUPS,
    SECOND_JOINED,
    WAS_MET,
    WRITES,
    configured,
    counted,
    idle_fault,
    inputs_of,
    is_alone,
    outputs_of,
)
from .inputs import FROM_A_TOPIC

if TYPE_CHECKING:
    from kbroker.drills.faults.context import Context

LOGIN_S: Final = 3.0  # a broker refuses a renewal within a second of the last
DELETED: Final = Size("deleted", Unit.OFFSETS, 100, (1, 100_000, 1_000_000_000))
_OF_TIMEOUTS: Final = (
    *("PRODUCER_FENCED", "INVALID_PRODUCER_EPOCH", "INVALID_TXN_STATE", "TRANSACTION_ABORTABLE"),
)
_NO_TRANSACTION: Final = "no transaction was open"
_NO_PRODUCER: Final = "no partition knew the service's producer"


async def _close_connections(context: Context) -> None:
    await context.reach()
    await counted(context, "expire.connections", "no connection was idle")
    context.remark("the brokers closed the idle connections")
    await context.sleep(TIMER_S / 4)  # or the next request would mostly cross the close
    await context.feed.write()


# connections.max.idle.ms: Selector.maybeCloseOldestConnection
IDLE_CONNECTIONS: Final = idle_fault(
    name="idle-connections",
    clause="the brokers close the idle connections",
    manual="The brokers close the connections that have no request and no member.",
    in_production="a connection is not used for connections.max.idle.ms, ten minutes by default",
    action=_close_connections,
    evidence=(performed("no connection was closed", "expire.connections"),),
    exemptions=Exemption.DUPLICATES | Exemption.RESTARTS,
    promise=4,
    is_absorbed=True,
)


def _with_logins_of(seconds: float) -> dict[str, str]:
    return {"connections.max.reauth.ms": f"{seconds * 1000:.0f}"}


# Some clients renew a login at a share of its time, and others a fixed time before its end.
LOGIN: Final = applied(
    lasting(LOGIN_S, around(10, 30, 60), words=f"{LOGIN_S:g} s"),
    lambda fault, seconds: replace(fault, broker_settings=_with_logins_of(seconds)),
)


async def _outlast_login(context: Context) -> None:
    await context.reach()
    await context.sleep(context.size(LOGIN) + TIMER_S)
    context.brokers.note_change()
    context.remark("the first logins had expired")
    await context.feed.write()
    await context.brokers.wait_met("Fetch", "Produce")


# connections.max.reauth.ms (KIP-368): KafkaChannel.serverAuthenticationSessionExpired
EXPIRED_LOGIN: Final = idle_fault(
    name="expired-login",
    clause=f"its logins expire after {LOGIN_S:g} s",
    past=f"each login lasted only {LOGIN_S:g} s",
    manual=f"With `--secure`, each login lasts {LOGIN_S:g} s. A client must renew it, or loses its "
    "connection.",
    in_production="the brokers have connections.max.reauth.ms, as many managed services do",
    needs=(Need("the brokers need no login: add --secure", lambda _, profile: profile.logs_in),),
    broker_settings=_with_logins_of(LOGIN_S),
    action=_outlast_login,
    sizes=(LOGIN,),
    evidence=(WAS_MET,),
    exemptions=Exemption.DUPLICATES | Exemption.RESTARTS,
    promise=4,
    is_absorbed=True,
)


async def _forget_producers(context: Context) -> None:
    await context.reach()
    topics = outputs_of(context)
    found = [await context.brokers.perform("expire.producers", topic=each) for each in topics]
    if not any(each["count"] for each in found):
        raise Unreached(_NO_PRODUCER)
    context.remark("the partitions forgot the service's producer")
    await context.feed.write()
    await context.brokers.wait_met("Produce")


# producer.id.expiration.ms: ProducerStateManager.removeExpiredProducers
EXPIRED_PRODUCER: Final = idle_fault(
    name="expired-producer",
    clause="the partitions forget the producer",
    manual="The partitions of the results forget the idempotent producer.",
    in_production="a partition gets no write for producer.id.expiration.ms, a day by default",
    needs=(
        WRITES,
        Need(
            "no producer was idempotent",
            lambda _, p: p.has_transactions or (-1 in p.acks and not p.has_refusable_writes),
        ),
    ),
    singles_out=True,
    action=_forget_producers,
    evidence=(performed(_NO_PRODUCER, "expire.producers"), WAS_MET),
    exemptions=AFTER_FATAL,
    promise=2,
    is_absorbed=True,
)


async def _time_out(context: Context) -> None:
    await context.reach()
    await counted(context, "expire.transactions", _NO_TRANSACTION)
    context.remark("the transaction timed out, and was aborted")
    await context.release()
    await context.brokers.wait_met(errors=_OF_TIMEOUTS)


# transaction.timeout.ms: TransactionCoordinator.abortTimedOutTransactions
TRANSACTION_TIMEOUT: Final = Fault(
    name="transaction-timeout",
    clause="its transaction times out",
    manual="The open transaction times out, so the coordinator aborts it.",
    in_production="slow work or a pause keeps a transaction open for transaction.timeout.ms",
    at=(Site.WRITE, Site.COMMIT, Site.END),
    goes_with=is_alone,
    needs=(
        IN_TRANSACTIONS,
        Need(
            "its commits are in no transaction",
            lambda scenario, p: (
                scenario.moment.callee is not Site.COMMIT or p.has_transactional_offsets
            ),
        ),
    ),
    action=_time_out,
    evidence=(performed(_NO_TRANSACTION, "expire.transactions"), WAS_MET),
    exemptions=AFTER_FATAL,
    promise=6,
)


async def _forget_transactional_ids(context: Context) -> None:
    await context.reach()
    await context.brokers.wait_consumed()
    await counted(context, "expire.transactional_ids", "no transactional id was known")
    context.remark("the coordinator forgot the transactional id")
    await context.feed.write()
    await context.brokers.wait_met(errors=("INVALID_PRODUCER_ID_MAPPING", *_OF_TIMEOUTS))


# transactional.id.expiration.ms: TransactionStateManager.removeExpiredTransactionalIds
EXPIRED_TRANSACTIONAL_ID: Final = idle_fault(
    name="expired-transactional-id",
    clause="the coordinator forgets the transactional id",
    manual="The coordinator forgets the producer's transactional id.",
    in_production="a producer makes no transaction for transactional.id.expiration.ms, a week by "
    "default",
    needs=(IN_TRANSACTIONS,),
    singles_out=True,
    action=_forget_transactional_ids,
    evidence=(performed("no transactional id expired", "expire.transactional_ids"), WAS_MET),
    exemptions=AFTER_FATAL,
    promise=4,
)


async def _delete_unread(context: Context) -> None:
    """Make retention delete offsets that the service has not read, then produce more input.

    The service cannot know what the deleted offsets held, so they hold no records that are checked.
    """
    perform, count = context.brokers.perform, int(context.size(DELETED))
    for topic, index in context.feed.partitions:
        await perform("produce", topic=topic, records=[{"gap": count}], partition=index)
    for topic in inputs_of(context):
        await perform("expire.records", topic=topic)
    context.remark(f"retention deleted {count} unread offsets of each partition")
    await context.feed.write()


async def _reach_with_retention(context: Context) -> None:
    await context.reach()
    for topic in inputs_of(context):
        found = (await context.brokers.perform("configs.get", topic=topic))["configs"]
        if int(found["retention.ms"]) < 0 or "delete" not in found["cleanup.policy"]:
            raise Unreached(f"{topic} has no retention by time")
    await context.brokers.wait_consumed()


async def _overtake_reader(context: Context) -> None:
    await _reach_with_retention(context)
    async with context.brokers.holding_fetches():
        await _delete_unread(context)
    # A share group goes on at the first offset that is left, without an error.
    errors = () if context.profile.has_share_group else ("OFFSET_OUT_OF_RANGE",)
    await context.brokers.wait_met(errors=errors)


async def _overtake_stopped_reader(context: Context) -> None:
    await _reach_with_retention(context)
    await context.processes.shut_down()
    await _delete_unread(context)
    await context.processes.start()
    await context.brokers.wait_met("Fetch", "ListOffsets")  # some clients check their offset first


_RETENTION_RAN: Final = performed("retention deleted nothing", "expire.records")
# retention.ms and retention.bytes: UnifiedLog.deleteOldSegments
RETENTION: Final = idle_fault(
    name="retention",
    clause="retention deletes input that the service has not read",
    manual="Retention deletes offsets that the service has not read. The later input remains.",
    in_production="a consumer lags by more than retention.ms or retention.bytes",
    needs=(FROM_A_TOPIC,),
    action=_overtake_reader,
    sizes=(DELETED,),
    start=Start.LAST,
    evidence=(_RETENTION_RAN, WAS_MET),
    # With auto.offset.reset=none, it rightly refuses to go on.
    exemptions=AFTER_FATAL | Exemption.EXITS | Exemption.WRONG_RESULTS,
    promise=8,
)
RETENTION_WHILE_STOPPED: Final = replace(
    RETENTION,
    name="retention-while-stopped",
    clause="retention deletes unread input while the service is stopped",
    manual="The service is stopped, retention passes its committed offsets, and it starts again.",
    in_production="a service is stopped for longer than retention.ms",
    action=_overtake_stopped_reader,
    does=Does.RESTART | Does.STOP_GRACEFULLY,
    evidence=(signalled(signal.SIGTERM), _RETENTION_RAN, WAS_MET),
)


async def _compact_unread(context: Context) -> None:
    await context.reach()
    await context.brokers.wait_consumed()
    if (following := context.feed.next_key()) is None:
        raise Unreached("the input has no keys")
    (topic, index), key = following
    policy = {"cleanup.policy": "compact", "min.compaction.lag.ms": "0"}
    async with context.brokers.holding_fetches(), configured(context, [topic], policy):
        older = [{"key": key, "value": b"superseded"}] * 3
        await context.brokers.perform("produce", topic=topic, records=older, partition=index)
        await context.feed.write_one()
        await context.brokers.perform("compact", topic=topic)
        context.remark(
            f"compaction removed the record at the service's position in {topic}-{index}"
        )
    await context.brokers.wait_met("Fetch")


# min.compaction.lag.ms and max.compaction.lag.ms: LogCleaner
COMPACTION: Final = idle_fault(
    name="compaction",
    clause="compaction removes the records at the service's position",
    manual="The input is compacted, so that the offset which the service fetches next is gone.",
    in_production="the service lags behind the compaction of its input",
    needs=(FROM_A_TOPIC,),
    action=_compact_unread,
    does=Does.USE_PORTIONS,
    start=Start.LAST,
    evidence=(performed("nothing was compacted", "compact"), WAS_MET),
    exemptions=Exemption.DUPLICATES | Exemption.SHIFTS,
    is_absorbed=True,
)


async def _forget_offsets(context: Context) -> None:
    await context.reach()
    await context.brokers.wait_consumed()
    await context.processes.shut_down()
    await counted(context, "expire.offsets", "no offset was committed")
    context.remark("the group's offsets expired")
    await context.feed.write()
    await context.processes.start()
    await context.brokers.wait_met("OffsetFetch")


# offsets.retention.minutes: OffsetMetadataManager.cleanupExpiredOffsets
EXPIRED_OFFSETS: Final = idle_fault(
    name="expired-offsets",
    clause="the group's offsets expire while the service is stopped",
    manual="The service is stopped, its committed offsets expire, and it starts again.",
    in_production="a service is stopped for offsets.retention.minutes, a week by default",
    needs=(FROM_A_TOPIC, COMMITS, OUTSIDE_SHARE_GROUPS),
    action=_forget_offsets,
    does=Does.RESTART | Does.STOP_GRACEFULLY,
    start=Start.OWN,
    evidence=(signalled(signal.SIGTERM), performed("no offset expired", "expire.offsets"), WAS_MET),
    # Without offsets, even a transactional service writes duplicates.
    exemptions=Exemption.RESTARTS | Exemption.STOPS | MAY_REPLAY,
    promise=2,
)


async def _miss_rebalance(context: Context) -> None:
    await context.reach()
    with context.holding(Site.HEARTBEAT):  # from which the first would learn of the rebalance
        await context.processes.add_second()
    with context.holding(Site.JOIN) as rejoin:
        await context.feed.write(0.5)
        await rejoin.wait(2 * HEARTBEAT_S + TIMER_S)
        groups = context.brokers.groups
        found = [await context.brokers.perform("expire.rebalance", group=each) for each in groups]
    if not any(each["count"] for each in found):
        raise Unreached("the rebalance was over too soon")
    context.remark("the rebalance timed out, and went on without instance 1")
    await context.brokers.wait_met(errors=("UNKNOWN_MEMBER_ID",))
    await context.wait_settled()
    await context.processes.keep_both_busy()


# The rebalance timeout of JoinGroup: GroupMetadataManager.completeClassicGroupJoin
REBALANCE_TIMEOUT: Final = idle_fault(
    name="rebalance-timeout",
    clause="a second instance joins, and the first rejoins too late",
    manual="A second instance joins, and the rebalance times out before the first has rejoined.",
    in_production="a member needs longer than max.poll.interval.ms to rejoin in a rebalance",
    needs=(IN_GROUP, IN_CLASSIC_GROUP._replace(missing="only members of a classic group rejoin")),
    action=_miss_rebalance,
    does=Does.STOP_GRACEFULLY | Does.START_SECOND,
    evidence=(SECOND_JOINED, performed("no rebalance timed out", "expire.rebalance"), WAS_MET),
    exemptions=Exemption.DUPLICATES | Exemption.RESTARTS,
    promise=3,
)
