"""Consumer groups whose members come and go, with every assignor of every client."""

from typing import TYPE_CHECKING

import pytest

from kbroker.compat.brokers import Kbroker
from kbroker.compat.checking import CHECKS
from kbroker.compat.clients.conftest import create_topic
from kbroker.compat.clients.librdkafka import Librdkafka
from kbroker.compat.clients.member import (
    ASSIGNORS,
    CONSUMER_PROTOCOL_SETTINGS,
    Member,
    await_that,
    shared_out,
)
from kbroker.compat.clients.records import Record, now_ms
from kbroker.compat.marks import Sees

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path

    from kbroker.compat.brokers import Broker
    from kbroker.compat.fixtures import NewBroker

    NewMember = Callable[..., Member]

pytestmark = [
    pytest.mark.shows("JoinGroup", "SyncGroup", "Heartbeat", "Fetch"),
]

PARTITIONS = 6
RECORDS = 600

# One of each client, and each assignor once, for every change; the rest on demand.
CI_ASSIGNORS = {
    ("kafka-python", "cooperative-sticky"),
    ("aiokafka", "roundrobin"),
    ("librdkafka", "cooperative-sticky"),
    ("java", "sticky"),
}


@pytest.fixture(scope="module")
def broker(broker: Broker, request: pytest.FixtureRequest) -> Iterator[Broker]:
    """Run kbroker with --check even without --kafka-check: rebalances invite false alarms."""
    if CHECKS.is_on or not isinstance(broker, Kbroker):
        yield broker
        return
    with CHECKS.switched_on():
        checked = request.getfixturevalue("start_broker")({})
    yield checked
    checked.wipe()


@pytest.fixture
def new_member(java_classes: Path) -> Iterator[NewMember]:
    """Provide a factory of group members that are killed when the test ends."""
    members: list[Member] = []

    def new(client: str, bootstrap: str, group: str, topic: str, **options: str) -> Member:
        member = Member(client, bootstrap, group, topic, java_classes=java_classes, **options)  # type: ignore[arg-type]
        members.append(member)
        return member

    yield new
    for member in members:
        member.kill()


def produce(bootstrap: str, topic: str) -> None:
    """Produce RECORDS more records, evenly over the partitions."""
    records = [
        Record(partition=i % PARTITIONS, value=b"%d" % i, timestamp_ms=now_ms())
        for i in range(RECORDS)
    ]
    Librdkafka().produce(bootstrap, topic, records)


def assert_all_consumed_and_committed(
    bootstrap: str, group: str, topic: str, members: list[Member], rounds: int
) -> None:
    """Wait until the members have consumed every record and committed the end offsets."""
    end = rounds * RECORDS // PARTITIONS
    expected = {(partition, offset) for partition in range(PARTITIONS) for offset in range(end)}

    def positions() -> set[int]:
        found = (Librdkafka().committed(bootstrap, group, topic, p) for p in range(PARTITIONS))
        return {-1 if one is None else one.offset for one in found}

    def seen() -> set[tuple[int, int]]:
        return {place for member in members for place in member.offsets}

    await_that(lambda: seen() == expected and positions() == {end}, members)


@pytest.mark.parametrize(
    ("client", "assignor"),
    [
        pytest.param(*pair, marks=() if pair in CI_ASSIGNORS else pytest.mark.full)
        for pair in ASSIGNORS
    ],
)
def test_partitions_are_reassigned_as_members_join_leave_and_crash(
    broker: Broker,
    new_member: NewMember,
    new_topic: Callable[..., str],
    unique: Callable[[str], str],
    client: str,
    assignor: str,
) -> None:
    topic, group = new_topic(PARTITIONS), unique("group")
    place = (broker.bootstrap, group, topic)
    produce(broker.bootstrap, topic)

    first = new_member(client, *place, assignor=assignor)
    await_that(lambda: shared_out([first], PARTITIONS), [first])
    second = new_member(client, *place, assignor=assignor)
    await_that(lambda: shared_out([first, second], PARTITIONS), [first, second])
    produce(broker.bootstrap, topic)

    third = new_member(client, *place, assignor=assignor)
    await_that(lambda: shared_out([first, second, third], PARTITIONS), [first, second, third])
    second.stop()
    await_that(lambda: shared_out([first, third], PARTITIONS), [first, third])
    produce(broker.bootstrap, topic)

    third.kill()  # it is removed when its session times out
    await_that(lambda: shared_out([first], PARTITIONS), [first])
    assert_all_consumed_and_committed(*place, [first, second, third], rounds=3)


@pytest.mark.java
def test_clients_of_all_kinds_share_a_group(
    broker: Broker,
    new_member: NewMember,
    new_topic: Callable[..., str],
    unique: Callable[[str], str],
) -> None:
    topic, group = new_topic(PARTITIONS), unique("group")
    place = (broker.bootstrap, group, topic)
    members: list[Member] = []
    for client in ("java", "librdkafka", "kafka-python", "aiokafka"):
        members.append(new_member(client, *place, assignor="range"))
        await_that(lambda: shared_out(members, PARTITIONS), members)
    produce(broker.bootstrap, topic)
    assert_all_consumed_and_committed(*place, members, rounds=1)
    rest = members[:]
    while len(rest) > 1:
        rest.pop(0).stop()
        await_that(lambda: shared_out(rest, PARTITIONS), rest)
    produce(broker.bootstrap, topic)
    assert_all_consumed_and_committed(*place, members, rounds=2)


@pytest.mark.parametrize(
    "client",
    [
        pytest.param("kafka-python", marks=pytest.mark.full),
        pytest.param("aiokafka", marks=pytest.mark.full),
        pytest.param("librdkafka"),
        pytest.param("java"),
    ],
)
@pytest.mark.shows(
    "JoinGroup.MEMBER_ID_REQUIRED", "JoinGroup.FENCED_INSTANCE_ID", "Heartbeat.FENCED_INSTANCE_ID"
)
def test_a_static_member_that_restarts_within_its_session_causes_no_rebalance(
    broker: Broker,
    new_member: NewMember,
    new_topic: Callable[..., str],
    unique: Callable[[str], str],
    client: str,
) -> None:
    """KIP-345."""
    # kafka-python 3.0.13 repeats a join that ends between two polls. If the leader does that, the
    # group rebalances, on Apache Kafka too.
    restarted = "follower" if client == "kafka-python" else "leader"
    topic, group = new_topic(PARTITIONS), unique("group")
    place = (broker.bootstrap, group, topic)
    options = {"session_timeout_ms": 60_000}
    leader = new_member(client, *place, instance="leader", **options)
    await_that(lambda: shared_out([leader], PARTITIONS), [leader])
    follower = new_member(client, *place, instance="follower", **options)
    await_that(lambda: shared_out([leader, follower], PARTITIONS), [leader, follower])
    one, two = (leader, follower) if restarted == "leader" else (follower, leader)
    part = one.assignment

    one.kill()
    quiet_since = len(two.events)
    again = new_member(client, *place, instance=restarted, **options)
    await_that(lambda: again.assignment == part, [again, two])
    produce(broker.bootstrap, topic)
    assert_all_consumed_and_committed(*place, [again, two], rounds=1)

    again.stop()  # a static member does not leave
    third = new_member(client, *place, instance=restarted, **options)
    await_that(lambda: third.assignment == part, [third, two])
    rebalances = [e for e in two.events[quiet_since:] if e["event"] in ("assigned", "revoked")]
    assert not rebalances


@pytest.mark.parametrize("client", ["java", "librdkafka"])
@pytest.mark.shows(
    "JoinGroup.MEMBER_ID_REQUIRED", "JoinGroup.FENCED_INSTANCE_ID", "Heartbeat.FENCED_INSTANCE_ID"
)
def test_a_second_holder_of_an_instance_id_fences_the_first(
    broker: Broker,
    new_member: NewMember,
    new_topic: Callable[..., str],
    unique: Callable[[str], str],
    client: str,
) -> None:
    place = (broker.bootstrap, unique("group"), new_topic(PARTITIONS))
    old = new_member(client, *place, instance="same")
    await_that(lambda: shared_out([old], PARTITIONS), [old])
    new = new_member(client, *place, instance="same")
    await_that(lambda: bool(old.said("error")), [new])
    assert "fenced" in old.said("error")[0]["message"].lower()
    await_that(lambda: shared_out([new], PARTITIONS), [new])


@pytest.mark.parametrize(
    "client",
    [
        pytest.param("kafka-python", marks=pytest.mark.full),
        pytest.param("aiokafka", marks=pytest.mark.full),
        pytest.param("librdkafka"),
        pytest.param("java"),
    ],
)
def test_a_group_continues_after_a_restart_of_the_broker(
    new_broker: NewBroker, new_member: NewMember, client: str
) -> None:
    broker = new_broker()

    def crash() -> None:
        broker.kill()
        broker.start()

    topic = create_topic(broker.bootstrap, "restarted", PARTITIONS)
    place = (broker.bootstrap, "group", topic)
    members = [new_member(client, *place), new_member(client, *place)]
    await_that(lambda: shared_out(members, PARTITIONS), members)
    produce(broker.bootstrap, topic)
    assert_all_consumed_and_committed(*place, members, rounds=1)
    for rounds, restart in ((2, broker.restart), (3, crash)):
        committed = (rounds - 1) * RECORDS // PARTITIONS
        before = [len(member.offsets) for member in members]
        restart()
        produce(broker.bootstrap, topic)
        assert_all_consumed_and_committed(*place, members, rounds=rounds)
        # A commit may have failed meanwhile, and its records come again; older ones may not.
        for member, seen in zip(members, before, strict=True):
            assert all(offset >= committed for _, offset in member.offsets[seen:])


@pytest.mark.parametrize(
    "names",
    [
        pytest.param(("java", "librdkafka", "librdkafka")),
        pytest.param(("librdkafka", "java", "java"), marks=pytest.mark.full),
    ],
    ids="-".join,
)
@pytest.mark.marked(Sees.CONSUMER_GROUPS)
def test_partitions_are_reassigned_as_consumer_protocol_members_join_leave_and_crash(
    new_broker: NewBroker, new_member: NewMember, names: tuple[str, ...]
) -> None:
    broker = new_broker(CONSUMER_PROTOCOL_SETTINGS)
    place = (broker.bootstrap, "group", create_topic(broker.bootstrap, "t", PARTITIONS))
    members = [new_member(client, *place, assignor="remote-uniform") for client in names]
    await_that(lambda: shared_out(members, PARTITIONS), members)
    produce(broker.bootstrap, "t")
    members[2].stop()
    await_that(lambda: shared_out(members[:2], PARTITIONS), members)
    members[1].kill()
    broker.restart()
    produce(broker.bootstrap, "t")
    await_that(lambda: shared_out(members[:1], PARTITIONS), members)
    assert_all_consumed_and_committed(*place, members, rounds=2)


@pytest.mark.full
@pytest.mark.parametrize(
    ("client", "assignor"),
    [
        ("java", "cooperative-sticky"),
        ("librdkafka", "range"),
        ("kafka-python", "range"),
        ("aiokafka", "range"),
    ],
)
def test_a_classic_member_keeps_consuming_while_its_group_migrates(
    new_broker: NewBroker, new_member: NewMember, client: str, assignor: str
) -> None:
    broker = new_broker(CONSUMER_PROTOCOL_SETTINGS)
    place = (broker.bootstrap, "group", create_topic(broker.bootstrap, "t", PARTITIONS))
    members = [new_member(client, *place, assignor=assignor)]
    await_that(lambda: shared_out(members, PARTITIONS), members)
    members.append(new_member("librdkafka", *place, assignor="remote-range"))
    await_that(lambda: shared_out(members, PARTITIONS), members)
    produce(broker.bootstrap, "t")
    assert_all_consumed_and_committed(*place, members, rounds=1)
    members[1].stop()
    produce(broker.bootstrap, "t")
    assert_all_consumed_and_committed(*place, members, rounds=2)
