import pytest
import trio
import trio.testing

from kbroker.client.connection import CLIENT_ID
from kbroker.drills.events.log import EventLog
from kbroker.drills.faults.definitions import FAULTS
from kbroker.drills.faults.events import CallArrived, LinkEffect
from kbroker.drills.faults.moments import SITE_OF_API, Site
from kbroker.drills.run.services.interceptor import Call, Interceptor
from kbroker.harness.control.chaos.facts import Facts
from kbroker.harness.control.chaos.scout import Scout
from kbroker.harness.control.rules import Effect
from tests.kbroker.drills.samples import DB, scenario

COMMIT = Facts("OffsetCommit", "app", ["in"], ["g"])
FETCH = Facts("Fetch", "app", ["in"], [])


def write(partition=0, sequence=None, **fields):
    batches = () if sequence is None else (("out", partition, 7, 0, sequence),)
    usual = {"acks": -1, "places": (("out", partition),), "batches": batches}
    return Facts("Produce", "app", ["out"], [], **usual | fields)


def start(nursery, call, *arguments):
    """Make a call in the background, and return the list that gets its outcome."""
    outcomes = []

    async def make():
        outcomes.append(await call(*arguments))

    nursery.start_soon(make)
    return outcomes


def arrivals(interceptor):
    """Return a list that gets the callee of each call that the interceptor logs."""
    callees = []
    interceptor.log.listeners.append(
        lambda event: isinstance(event, CallArrived) and callees.append(event.callee)
    )
    return callees


async def test_a_trap_holds_only_its_call_until_that_is_released_with_a_fault(nursery):
    interceptor = Interceptor(EventLog())
    callees = arrivals(interceptor)
    with interceptor.trap(lambda call: call.callee is Site.COMMIT, 2) as trap:
        assert [await interceptor.on_request(each) for each in (COMMIT, FETCH)] == [None, None]
        rules = start(nursery, interceptor.on_request, COMMIT)
        await trio.testing.wait_all_tasks_blocked()
        assert (trap.sprung.is_set(), rules, await interceptor.on_request(COMMIT)) == (
            True,
            [],
            None,
        )
        trap.call.release(FAULTS["reset"])
    await trio.testing.wait_all_tasks_blocked()
    assert [(each.filter.api, each.effect) for each in rules] == [
        ("OffsetCommit", Effect(disconnect="before"))
    ]
    assert callees == [Site.COMMIT, Site.FETCH, Site.COMMIT, Site.COMMIT]


async def test_a_call_that_is_still_held_after_the_block_goes_on_unharmed(nursery):
    interceptor = Interceptor(EventLog())
    with interceptor.trap(lambda call: call.callee == DB) as trap:
        faults = start(nursery, interceptor.on_link, DB, (), "")
        await trap.sprung.wait()
    await trio.testing.wait_all_tasks_blocked()
    assert faults == [LinkEffect()]


async def test_a_trap_that_has_not_sprung_is_gone_after_its_block(autojump_clock):
    interceptor = Interceptor(EventLog())
    with interceptor.trap(lambda _: True):
        pass
    with trio.fail_after(1):
        assert await interceptor.on_link(DB, (), "") == LinkEffect()


@pytest.mark.parametrize(
    ("facts", "sites"),
    [
        (COMMIT._replace(client_id=CLIENT_ID), []),
        (COMMIT._replace(api="Metadata"), [Site.METADATA]),
        (COMMIT._replace(api="OffsetForLeaderEpoch"), []),
        (COMMIT._replace(api="TxnOffsetCommit"), [Site.COMMIT]),
        (COMMIT._replace(api="CreateTopics"), [Site.CREATE]),
        (COMMIT._replace(api="CreateTopics", is_dry_run=True), []),
        (COMMIT._replace(api="DescribeConfigs"), [Site.DESCRIBE_TOPICS]),
        (COMMIT._replace(api="DescribeConfigs", topics=[]), [Site.DESCRIBE_CLUSTER]),
        (COMMIT._replace(api="EndTxn"), []),
        (COMMIT._replace(api="EndTxn", commits_transaction=True), [Site.END]),
        (COMMIT._replace(api="InitProducerId"), [Site.PRODUCER_ID]),
        (COMMIT._replace(api="InitProducerId", transactional_id="t"), [Site.INIT]),
    ],
)
async def test_only_the_services_requests_that_can_be_moments_are_counted(facts, sites):
    interceptor = Interceptor(EventLog())
    callees = arrivals(interceptor)
    await interceptor.on_request(facts)
    assert callees == sites


async def errors(interceptor, *requests):
    rules = [await interceptor.on_request(each) for each in requests]
    return [each and each.effect.error for each in rules]


async def test_an_outage_refuses_all_calls_of_its_kind_until_it_ends():
    interceptor = Interceptor(EventLog())
    interceptor.begin_fault(Call(Site.COMMIT, COMMIT), FAULTS["down"])
    loading = "COORDINATOR_LOAD_IN_PROGRESS"
    assert await errors(interceptor, COMMIT, write(), COMMIT) == [loading, None, loading]
    interceptor.end_fault()
    assert await errors(interceptor, COMMIT) == [None]


async def test_an_outage_of_one_partition_spares_the_others_even_in_the_same_request():
    interceptor = Interceptor(EventLog())
    interceptor.begin_fault(Call(Site.WRITE, write(1)), FAULTS["partition-down"])
    assert await errors(interceptor, write(0), write(1)) == [None, "NOT_ENOUGH_REPLICAS"]
    rule = await interceptor.on_request(write(places=(("out", 0), ("out", 1))))
    assert (rule.filter.topic, rule.filter.partition) == ("out", 1)


async def test_the_stored_batches_of_other_partitions_do_not_prolong_the_outage_of_one():
    def both(sequence):
        return write(1, batches=(("out", 1, 7, 0, 5), ("out", 2, 7, 0, sequence)))

    interceptor = Interceptor(EventLog())
    interceptor.begin_fault(Call(Site.WRITE, both(0)), FAULTS["partition-down"])
    assert await errors(interceptor, both(0)) == ["NOT_ENOUGH_REPLICAS"]
    interceptor.end_fault()
    assert await errors(interceptor, both(1)) == [None]


def test_the_agents_report_each_request_that_can_be_a_moment():
    assert all(map(Scout(None, None, is_thorough=True).watches, SITE_OF_API))


async def test_after_an_outage_no_batch_overtakes_one_that_was_refused():
    interceptor = Interceptor(EventLog())
    interceptor.begin_fault(Call(Site.WRITE, write()), FAULTS["down"])
    assert all(await errors(interceptor, write(sequence=5)))
    interceptor.end_fault()
    found = await errors(interceptor, *(write(sequence=each) for each in (6, 5, 6)))
    assert found == ["NOT_ENOUGH_REPLICAS", None, None]


async def test_a_split_stores_one_write_and_fails_its_partition_and_each_other_once(nursery):
    interceptor = Interceptor(EventLog())
    with interceptor.trap(lambda _: True) as trap:
        rules = start(nursery, interceptor.on_request, write(0))
        await trap.sprung.wait()
        interceptor.begin_fault(trap.call, FAULTS["split"])
        trap.call.release(FAULTS["split"])
    await trio.testing.wait_all_tasks_blocked()
    assert (rules[0].effect.after, rules[0].filter.partition) == (True, 0)
    found = await errors(interceptor, write(0), write(1), write(1), write(2, has_first_batch=True))
    assert found == ["NOT_ENOUGH_REPLICAS", "NOT_LEADER_OR_FOLLOWER", None, None]
    interceptor.end_fault()
    assert await errors(interceptor, write(0), write(3)) == [None, None]


async def test_a_long_outage_stores_the_write_that_is_under_way_and_refuses_the_others(nursery):
    interceptor = Interceptor(EventLog())
    with interceptor.trap(lambda _: True) as trap:
        rules = start(nursery, interceptor.on_request, write())
        await trap.sprung.wait()
        interceptor.begin_fault(trap.call, FAULTS["long-down"])
        trap.call.release(FAULTS["long-down"])
    await trio.testing.wait_all_tasks_blocked()
    assert rules[0].effect == Effect("NOT_ENOUGH_REPLICAS_AFTER_APPEND", after=True)
    assert (await interceptor.on_request(write())).effect == Effect("NOT_ENOUGH_REPLICAS")


async def test_a_rejection_hits_only_writes_that_get_a_response_and_only_until_it_ends():
    interceptor = Interceptor(EventLog())
    interceptor.begin_filter(FAULTS["rejection"])
    found = await errors(
        interceptor, write(), COMMIT, write(acks=0), write()._replace(client_id=CLIENT_ID)
    )
    interceptor.end_filters()
    assert found == ["TOPIC_AUTHORIZATION_FAILED", None, None, None]
    assert await errors(interceptor, write()) == [None]


async def test_flakiness_also_hits_requests_that_are_no_moments_until_it_ends():
    interceptor, sync = Interceptor(EventLog()), COMMIT._replace(api="SyncGroup")
    interceptor.begin_filter(FAULTS["flaky"])
    assert await errors(interceptor, COMMIT, sync) == ["NOT_COORDINATOR"] * 2
    interceptor.end_filters()
    assert await interceptor.on_request(sync) is None


@pytest.mark.parametrize(
    ("call_fault", "facts", "effect"),
    [
        ("delayed", write(), Effect()),
        ("lost-response", write(), Effect(disconnect="after")),
        ("timed-out", write(), Effect("REQUEST_TIMED_OUT", after=True)),
        ("timed-out", COMMIT, Effect("COORDINATOR_NOT_AVAILABLE", after=True)),
        ("refused", FETCH, Effect("NOT_LEADER_OR_FOLLOWER")),
        ("refused", COMMIT, Effect("NOT_COORDINATOR")),
        ("refused", COMMIT._replace(api="OffsetFetch"), Effect("COORDINATOR_LOAD_IN_PROGRESS")),
        ("down", write(acks=1), Effect("NOT_LEADER_OR_FOLLOWER")),
        ("short", FETCH, Effect(max_bytes=1)),
        ("denied", FETCH, Effect("TOPIC_AUTHORIZATION_FAILED")),
        ("abortable", write(version=9), Effect("INVALID_TXN_STATE")),
        ("abortable", write(version=11), Effect("TRANSACTION_ABORTABLE")),
    ],
)
def test_a_fault_gets_an_effect_that_apache_kafka_can_have_on_that_request(
    call_fault, facts, effect
):
    assert FAULTS[call_fault].call_fault.effect(facts) == effect


def test_a_write_with_acks_1_can_meet_an_isolated_node():
    call = Call(Site.WRITE, write(acks=1))
    assert Interceptor(EventLog()).is_fit(call, scenario("write+isolated-node"))


@pytest.mark.parametrize(
    ("name", "facts", "is_fit"),
    [
        ("write+refused", write(), True),
        ("write+refused", write(has_producer_id=True), False),
        ("write+lost-response", write(acks=0), False),
        ("write+reset", write(acks=0), True),
        ("write+delayed+sigkill", write(acks=0), True),
        ("db.1+reset", None, True),
        ("db.1+refused", None, False),
        ("db.1+record-down+sigkill", None, False),
    ],
)
def test_no_call_is_chosen_that_even_a_correct_client_would_not_survive(name, facts, is_fit):
    assert Interceptor(EventLog()).is_fit(Call(Site.WRITE, facts), scenario(name)) is is_fit


async def test_a_condition_hits_other_apis_in_its_partition_until_it_ends():
    interceptor = Interceptor(EventLog())
    interceptor.begin_fault(Call(Site.WRITE, write(1)), FAULTS["no-leader"])
    epochs = Facts("OffsetForLeaderEpoch", "app", ["out"], [], places=(("out", 0), ("out", 1)))
    rule = await interceptor.on_request(epochs)
    assert (rule.filter.partition, rule.effect.error) == (1, "NOT_LEADER_OR_FOLLOWER")
    interceptor.end_fault()
    assert await errors(interceptor, epochs, write(1)) == [None, None]


async def test_a_condition_that_waits_for_a_lookup_ends_at_the_latest_with_its_round():
    interceptor = Interceptor(EventLog())
    interceptor.begin_fault(Call(Site.COMMIT, COMMIT), FAULTS["old-coordinator"])
    interceptor.end_fault()
    assert await errors(interceptor, COMMIT) == ["NOT_COORDINATOR"]
    interceptor.forget_fault()
    assert await errors(interceptor, COMMIT) == [None]
