from kbroker.drills.faults.definitions.calls import FLAKY_S
from kbroker.drills.faults.flakiness import PAUSE_S, SLOW_S, Flakiness
from kbroker.harness.control.chaos.cautions import Cautions
from kbroker.harness.control.chaos.facts import Facts
from kbroker.harness.control.rules import Effect

WRITE = Facts("Produce", "app", ["out"], [], acks=-1)
COMMIT = Facts("OffsetCommit", "app", ["in"], ["g"], offered={("in", 0): 5}, committed={})


def effects(request, times):
    cautions = Cautions()
    cautions.note(COMMIT)
    flakiness = Flakiness(cautions)
    return [flakiness.effect_for(request, each) for each in times]


def hundredths(seconds):
    return [each / 100 for each in range(int(100 * seconds))]


def test_a_round_is_long_enough_for_each_fault_of_a_write():
    found = {(e.error, e.after, e.disconnect) for e in effects(WRITE, hundredths(FLAKY_S))}
    assert found == {
        (None, False, None),
        (None, False, "after"),
        ("REQUEST_TIMED_OUT", True, None),
        ("NOT_ENOUGH_REPLICAS_AFTER_APPEND", True, None),
        ("NOT_ENOUGH_REPLICAS", False, None),
        *(("NOT_LEADER_OR_FOLLOWER", is_stored, None) for is_stored in (True, False)),
    }


def test_the_request_after_a_failed_one_gets_through_however_late_it_comes():
    assert [each != Effect() for each in effects(WRITE, range(4))] == [True, False] * 2


def test_requests_that_follow_a_failure_closely_get_through():
    assert set(effects(WRITE, hundredths(PAUSE_S))[1:]) == {Effect()}


def test_an_offset_fetch_fails_once_and_its_retry_is_delayed():
    assert effects(COMMIT._replace(api="OffsetFetch"), [0, 0]) == [
        Effect("COORDINATOR_LOAD_IN_PROGRESS"),
        Effect(delay=SLOW_S),
    ]


def test_no_member_is_evicted_and_no_write_with_acks_0_fails():
    assert not any(each.evict for each in effects(COMMIT, hundredths(FLAKY_S)))
    assert set(effects(WRITE._replace(acks=0), hundredths(FLAKY_S))) == {Effect()}


def test_a_join_gets_each_fault_once_so_that_a_rebalance_ends():
    found = effects(COMMIT._replace(api="JoinGroup"), range(10))
    assert [each for each in found if each != Effect()] == [
        Effect("NOT_COORDINATOR"),
        Effect(delay=SLOW_S),
        Effect("COORDINATOR_LOAD_IN_PROGRESS"),
    ]
