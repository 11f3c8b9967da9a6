"""One application at a time, on a kbroker that a proxy gives bugs, limits or delays."""

import re
import time
from math import inf

import pytest

from kbroker.compat import login
from kbroker.compat.workload import clients, running
from kbroker.compat.workload.applications import Failure
from kbroker.compat.workload.settings import Setting as S
from kbroker.testing import broker as own_broker
from kbroker.testing import cluster
from kbroker.wire.errors import ErrorCode
from tests.compat.planted.bugs import PRODUCED, each
from tests.compat.planted.proxy import behind_proxy

from . import plants
from .short_runs import conditions_at, failure_of

pytestmark = pytest.mark.slow

UNTIL_IT_FAILS = {"seconds": 100}
# The APIs of each plant, the failure, the settings that show it, and the times.
BUGS = {
    plants.a_connection_is_closed_after_256_writes_with_acks_0: (
        *("Produce", "CONNECTIONS", [S.ACKS_0, S.MANY_WRITES], {}),
    ),
    plants.a_member_expires_while_its_join_waits: (
        *("JoinGroup", "MEMBERS JoinGroup UNKNOWN_MEMBER_ID"),
        *([S.CLASSIC_GROUP, S.SLOW_MEMBER], UNTIL_IT_FAILS),
    ),
    plants.the_hundredth_write_with_acks_0_is_dropped: (
        *("Produce", "ONCE", [S.ACKS_0], {"patience_s": 8}),
    ),
    plants.writes_with_acks_0_are_dropped_once_their_client_has_closed: (
        *("Produce", "ONCE", [S.ACKS_0], {"patience_s": 8}),
    ),
    plants.offsets_cannot_join_a_transaction_while_a_rebalance_completes: (
        *("JoinGroup SyncGroup AddOffsetsToTxn", "ACCEPTED AddOffsetsToTxn REBALANCE_IN_PROGRESS"),
        *([S.CLASSIC_GROUP, S.TRANSACTIONAL_COMMITS, S.KAFKAJS_VERSIONS], UNTIL_IT_FAILS),
    ),
    plants.a_repeated_batch_gets_the_offset_0: (
        "Produce",
        "ONCE",
        [S.IDEMPOTENT, S.RECONNECTS],
        {},
    ),
    plants.incremental_fetches_omit_aborted_transactions: (
        *(
            "Fetch",
            "ISOLATED",
            [S.TRANSACTIONAL, S.READ_COMMITTED, S.FETCH_SESSION, S.MANY_WRITES],
            {},
        ),
    ),
    plants.null_values_become_empty: ("Produce", "UNCHANGED", [S.VARIED_RECORDS, S.LZ4], {}),
    plants.a_batch_over_the_limit_is_withheld: (
        *("Fetch", "ADVANCES", [S.LARGE_RECORDS, S.SMALL_FETCHES], {"patience_s": 8}),
    ),
    plants.partitions_are_read_in_the_order_of_their_numbers: (
        *("Fetch", "ADVANCES", [S.SMALL_FETCHES, S.MANY_WRITES], {}),
    ),
    plants.committed_offsets_are_cached: (
        *("OffsetFetch", "COMMITS", [S.PERIODIC_COMMITS], UNTIL_IT_FAILS),
    ),
    plants.commits_are_refused: (
        *("OffsetCommit", "ACCEPTED OffsetCommit REBALANCE_IN_PROGRESS"),
        *([S.CLASSIC_GROUP, S.CHANGING_MEMBERS, S.REBALANCE_COMMITS], UNTIL_IT_FAILS),
    ),
    plants.every_member_gets_the_first_assignment: (
        *("ConsumerGroupHeartbeat", "ONE_OWNER"),
        *([S.CONSUMER_GROUP, S.CHANGING_MEMBERS], UNTIL_IT_FAILS),
    ),
    plants.the_high_watermark_stops_at_127: ("Fetch", "OFFSETS", [S.MANY_WRITES], {}),
    plants.the_fiftieth_write_gets_no_response: (
        "Produce",
        "RESPONSES Produce",
        [],
        {"timeout_s": 5},
    ),
}


@pytest.fixture(scope="module")
def proxied(start_broker):
    """Provide the address of a proxy, and the list of its plants."""
    brokers, planted = [], {}

    def new_broker(settings):
        brokers.append(start_broker(settings))
        return brokers[0]

    def dispatching(api):
        def plant(call):
            call.memory = planted.get("memory")
            yield from planted[api](call) if api in planted else [None]

        return api, plant

    apis = {"Heartbeat", *(api for apis, *_ in BUGS.values() for api in apis.split())}
    with behind_proxy(new_broker, [dispatching(api) for api in apis], {}) as bootstrap:
        yield bootstrap, planted
    brokers[0].wipe()


@pytest.fixture
def with_plant(proxied):
    """Provide a function that plants one bug, and returns the broker's address."""
    bootstrap, planted = proxied

    def plant(apis, bug):
        planted.update(dict.fromkeys(apis.split(), bug), memory={})
        return bootstrap

    yield plant
    planted.clear()


@pytest.mark.parametrize("bug", BUGS)
def test_a_planted_bug_breaks_its_invariant(with_plant, monkeypatch, bug):
    monkeypatch.setattr(clients, "LATE_S", inf)  # a busy machine would leave some not judged
    monkeypatch.setattr(clients, "HEARTBEAT_GAP_S", inf)
    api, kind, settings, times = BUGS[bug]
    failure = failure_of(with_plant(api, bug), *settings, **{"patience_s": 60} | times)
    assert failure.kind.startswith(kind), failure.detail


@pytest.mark.parametrize(
    "settings",
    [
        [
            *(S.TRANSACTIONAL, S.ZSTD, S.PIPELINED, S.VARIED_RECORDS, S.PLAIN_SECOND_PRODUCER),
            *(S.RECONNECTS, S.FETCH_SESSION, S.READ_COMMITTED, S.SEEKS, S.TWO_TOPICS),
            *(S.CONSUMER_GROUP, S.STATIC_MEMBERS, S.TRANSACTIONAL_COMMITS),
        ],
        [
            *(S.IDEMPOTENT, S.SNAPPY, S.LARGE_RECORDS, S.RECONNECTS, S.IDLE, S.SMALL_FETCHES),
            *(S.RACK, S.CLASSIC_GROUP, S.STATIC_MEMBERS, S.REBALANCE_COMMITS, S.KAFKAJS_VERSIONS),
        ],
    ],
    ids=["newest versions", "old versions"],
)
def test_a_correct_broker_keeps_the_invariants(broker, settings):
    failure = failure_of(broker.bootstrap, *settings, seconds=4, patience_s=60)
    assert failure is None or failure.is_of_slowness, failure


def test_an_application_finds_its_leaders_and_coordinators_in_a_cluster():
    settings = S.TRANSACTIONAL, S.TWO_TOPICS, S.CLASSIC_GROUP, S.TRANSACTIONAL_COMMITS
    with cluster(nodes=2) as kafka:
        failure = failure_of(kafka.bootstrap.split(",")[1], *settings, patience_s=60)
    assert failure is None or failure.is_of_slowness, failure


def test_clients_log_in_over_tls_and_renew_their_sessions(monkeypatch):
    with own_broker(settings={"connections.max.reauth.ms": "5000"}, secure=True) as kafka:
        admin = login.Login(f"{kafka.secure_dir}/admin.properties")
        monkeypatch.setattr(login, "chosen", lambda: admin)
        failure = failure_of(kafka.bootstrap, S.ACKS_0, S.CLASSIC_GROUP, seconds=8, patience_s=60)
    assert failure is None or failure.is_of_slowness, failure


def test_a_member_that_expires_because_its_heartbeat_is_late_is_not_judged(with_plant):
    def delay_a_heartbeat(call):
        if plants.counted(call) == 1:
            time.sleep(8)
        yield

    failure = failure_of(with_plant("Heartbeat", delay_a_heartbeat), S.CLASSIC_GROUP, seconds=100)
    assert (failure.invariant, failure.is_of_slowness) == (None, True)
    assert "was late, which can explain that" in failure.detail
    assert failure.is_excused


def test_a_request_that_times_out_behind_writes_with_acks_0_is_not_judged(with_plant):
    def write_slowly(call):
        time.sleep(0.05)
        yield

    failure = failure_of(with_plant("Produce", write_slowly), S.ACKS_0, timeout_s=4)
    assert (failure.invariant, failure.is_of_slowness) == (None, True)


def test_an_error_that_a_cluster_in_trouble_gives_is_not_judged(with_plant):
    def lose_the_leader(call):
        yield
        for one in each(call.response, PRODUCED):
            one.error_code = ErrorCode.NOT_LEADER_OR_FOLLOWER

    failure = failure_of(with_plant("Produce", lose_the_leader))
    assert (failure.invariant, failure.detail) == (None, "Produce gets NOT_LEADER_OR_FOLLOWER")
    assert failure.is_excused


@pytest.mark.parametrize("is_excused", [False, True])
def test_an_excused_failure_is_a_difference_without_a_verdict(broker, monkeypatch, is_excused):
    def run_application(conditions, settings, seed):
        return Failure(detail="late", is_excused=is_excused and seed == "1 3")

    monkeypatch.setattr(running, "run_application", run_application)
    check = running.run_workload(conditions_at(broker.bootstrap), 1, inf)
    assert (check.outcome, check.is_excused) == ("not judged", is_excused)


def test_a_pass_in_the_second_run_names_the_failure_of_the_first(broker, monkeypatch):
    failures = {"1 3": Failure(detail="late", is_excused=True)}
    monkeypatch.setattr(running, "run_application", lambda _, __, seed: failures.pop(seed, None))
    check = running.run_workload(conditions_at(broker.bootstrap), 1, inf)
    assert check.outcome == "equal"
    assert re.fullmatch(r"1 of the .* only in a second run .* At first: late.", check.note)


def test_a_producer_that_cannot_send_half_of_its_writes_is_not_judged(with_plant):
    def write_slowly(call):
        time.sleep(0.05)
        yield

    failure = failure_of(with_plant("Produce", write_slowly), S.MANY_WRITES, patience_s=3)
    assert (failure.invariant, failure.is_of_slowness) == (None, True)


def test_the_consumer_protocol_is_left_out_if_it_is_advertised_but_turned_off(with_plant):
    def turn_it_off(call):
        yield
        call.response.error_code = ErrorCode.UNSUPPORTED_VERSION

    available = conditions_at(with_plant("ConsumerGroupHeartbeat", turn_it_off)).available()
    assert set(S) - available == {S.CONSUMER_GROUP}
