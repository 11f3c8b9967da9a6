"""How transcripts and pytest's results become checks, and that nobody is blamed wrongly."""

import pickle
import re
import subprocess
import sys
from pathlib import Path

import pytest

from kbroker.compat.command.fairness import differing_fields, renumbered
from kbroker.compat.command.pytest_checks import mismatches
from kbroker.compat.command.testing import SHARED_FIXTURES, SUITE
from kbroker.compat.compare import NOTE
from kbroker.compat.differential.peer import NOT_SENT, Entry
from kbroker.compat.fatal import FatalRequest
from kbroker.compat.kit.waiting import TIMEOUT_S
from kbroker.compat.reports.areas import area_of_api, area_of_test
from kbroker.compat.reports.results import (
    NULL_OR_EMPTY,
    ORDER,
    OTHER_VALUES,
    Field,
    Obstacle,
    Outcome,
    selects,
)
from kbroker.wire.errors import ErrorCode

from .transcripts import CREATE_TOPICS, FETCH, KAFKA, PRODUCE, READ, WRITE, answered, judged

EQUAL, DIFFERENT, NOT_SUPPORTED, NOT_JUDGED = Outcome


def outcomes(checks):
    return [check.outcome for check in checks]


def test_each_api_version_of_a_scenario_is_a_check_with_its_own_outcome():
    write, read = judged([WRITE, READ], [WRITE, answered(READ, high_watermark=2)])
    assert (write.id, write.area, write.outcome) == ("a.b/Produce/v13", "produce", EQUAL)
    assert (read.id, read.area, read.outcome) == ("a.b/Fetch/v12", "fetch", DIFFERENT)
    assert read.differences[0].fields == (Field("high_watermark", 1, 2),)
    assert read.differences[0].after == ""


def test_a_version_that_is_not_advertised_is_not_supported_even_if_it_is_answered():
    checks = judged([WRITE, READ], [WRITE, READ], served=KAFKA | {FETCH: range(4, 12)})
    assert outcomes(checks) == [EQUAL, NOT_SUPPORTED]
    assert checks[1].reason == "Fetch v12 is not advertised"


@pytest.mark.parametrize(
    ("step", "fields", "outcome"),
    [
        ("write", {"base_offset": 1}, DIFFERENT),
        ("v13 write", {"base_offset": 1}, NOT_SUPPORTED),
        ("write", {"error_code": "UNSUPPORTED_COMPRESSION_TYPE"}, NOT_SUPPORTED),
    ],
)
def test_another_version_is_judged_unless_the_step_depends_on_its_own(step, fields, outcome):
    theirs = Entry(step, "Produce", 13, {}, WRITE.answer)
    ours = Entry(step, "Produce", 13, {}, WRITE.answer | fields, sent_as=6)
    assert outcomes(judged([theirs], [ours], served=KAFKA | {PRODUCE: range(3, 7)})) == [outcome]


def test_a_version_that_kafka_does_not_advertise_either_is_compared():
    probe = Entry("too new", "Fetch", 99, "00", "closed")
    assert outcomes(judged([probe], [Entry("too new", "Fetch", 99, "00", "answered")])) == [
        DIFFERENT
    ]


def test_a_scenario_that_did_not_run_is_not_supported_only_if_it_lacks_an_api():
    lacking = judged([READ], None, served={FETCH: KAFKA[FETCH]}, reason="why")
    assert [(c.outcome, c.reason) for c in lacking] == [
        (NOT_SUPPORTED, "Produce is not advertised")
    ]
    assert [(c.outcome, c.reason) for c in judged([READ], None, reason="why")] == [
        (NOT_JUDGED, "why")
    ]


def test_the_steps_after_an_early_end_are_not_judged_and_not_equal():
    again = Entry("read again", "Fetch", 12, {}, {})
    closed = Entry("write", "Produce", 13, {}, "closed")
    write, read = judged([READ, WRITE, again], [READ, closed], end="NoAnswer: x", latest=closed)[
        ::-1
    ]
    assert (write.outcome, read.outcome) == (DIFFERENT, NOT_JUDGED)
    assert (read.not_compared, read.differences) == (["read again"], [])


def test_a_scenario_that_stops_after_an_unrelated_difference_reports_the_stop_too():
    worded = answered(WRITE, error_message="other words")
    stuck = Entry("preparation", "Fetch", 12, {}, "silent")
    write, read = judged([WRITE, READ], [worded], end="NoAnswer: x (until)", latest=stuck)
    assert (write.outcome, read.outcome) == (DIFFERENT, NOT_JUDGED)
    (stop,) = read.differences
    assert (stop.is_preparation, stop.after) == (True, "Produce at “write”")
    assert read.reason == "a.b stopped after a difference in Produce"


def test_a_failed_preparation_is_blamed_on_its_own_api():
    refused = Entry("preparation", "CreateTopics", 7, {}, {"error_code": "POLICY_VIOLATION"})
    (check,) = judged([READ], [], end="AssertionError: 44 (create_topic)", latest=refused)
    (difference,) = check.differences
    assert (check.outcome, check.reason) == (NOT_JUDGED, "a preparation failed at CreateTopics")
    assert (difference.api, difference.is_preparation) == ("CreateTopics", True)
    assert difference.place == "AssertionError in create_topic"


@pytest.mark.parametrize(
    ("end", "version", "reason"),
    [
        ("NotServed: CreateTopics is not advertised (last)", 4, "CreateTopics is not advertised"),
        ("NoAnswer: preparation (answer)", 7, "CreateTopics v7 is not advertised"),
        ("IndexError: no topics (create_topic)", 4, "CreateTopics v7 is not advertised"),
        ("UnsupportedFieldError: FetchRequest.x is set (f)", 4, "needs a newer version of Fetch"),
    ],
)
def test_a_preparation_that_needs_another_version_is_no_difference(end, version, reason):
    latest = Entry("preparation", "CreateTopics", version, {}, "closed")
    served = KAFKA | {CREATE_TOPICS: range(2, 5)}
    (check,) = judged([READ], [], served=served, end=end, latest=latest)
    assert (check.outcome, check.reason, check.differences) == (NOT_SUPPORTED, reason, [])


def test_checks_that_a_fatal_request_keeps_from_a_verdict_are_held_by_the_crash():
    unsent = Entry("write", "Produce", 13, {}, f"{NOT_SENT}: {FatalRequest()}")
    after_a_step = judged([WRITE, READ], [unsent, answered(READ, high_watermark=0)])
    after_a_preparation = judged([READ], [], end=f"FatalRequest: {FatalRequest()} (answer)")
    found = [(one.outcome, one.obstacle) for one in (*after_a_step, *after_a_preparation)]
    assert found == [(NOT_JUDGED, Obstacle.CRASH)] * 3


def test_a_difference_after_a_write_that_could_not_be_sent_is_not_judged():
    served, other = KAFKA | {PRODUCE: range(3, 13)}, answered(READ, high_watermark=0)
    assert outcomes(judged([WRITE, READ], [other], served=served)) == [NOT_SUPPORTED, NOT_JUDGED]
    assert outcomes(judged([READ, WRITE], [other], served=served)) == [DIFFERENT, NOT_SUPPORTED]
    independent = judged([WRITE, READ], [other], served=served, name="boundaries.there")
    assert outcomes(independent) == [NOT_SUPPORTED, DIFFERENT]


def test_a_read_that_could_not_be_sent_excuses_nothing():
    served, other = KAFKA | {FETCH: range(4, 5)}, answered(WRITE, base_offset=9)
    assert outcomes(judged([READ, WRITE], [other], served=served)) == [NOT_SUPPORTED, DIFFERENT]


def test_withheld_steps_leave_a_check_equal_unless_they_are_all_of_it():
    unsafe = Entry("unsafe", "Fetch", 12, {}, {})
    checks = judged([READ, unsafe, WRITE], [READ], withheld=lambda entry: entry is not READ)
    assert [(c.outcome, c.reason) for c in checks] == [
        (EQUAL, ""),
        (NOT_JUDGED, "needs --disposable"),
    ]


def test_a_request_that_names_broker_1_is_not_judged_on_a_broker_with_another_id():
    step = Entry("s", "CreateTopics", 7, {"a": [{"broker_ids": [1]}]}, {"error_code": "NONE"})
    refused = answered(step, error_code="INVALID_REPLICA_ASSIGNMENT")
    assert outcomes(judged([step], [refused], node_id=0)) == [NOT_JUDGED]
    assert outcomes(judged([step], [refused])) == [DIFFERENT]
    consumer = Entry("s", "Fetch", 12, {"replica_id": -1}, {"x": 1})
    assert outcomes(judged([consumer], [answered(consumer, x=2)], node_id=0)) == [DIFFERENT]


@pytest.mark.parametrize(
    ("sent", "outcome"),
    [
        ({"broker_id": 0}, NOT_JUDGED),
        ({"replica_id": 1}, NOT_JUDGED),
        ({"replicas": [1]}, NOT_JUDGED),
        ({"replicas": None, "broker_ids": []}, DIFFERENT),
        ({"resource_type": 4, "resource_name": "1"}, NOT_JUDGED),
        ({"resource_type": 8, "resource_name": "1"}, NOT_JUDGED),
        ({"resource_type": 4, "resource_name": ""}, DIFFERENT),
        ({"resource_type": 4, "resource_name": "x"}, DIFFERENT),
        ({"resource_type": 2, "resource_name": "1"}, DIFFERENT),
    ],
)
def test_only_a_node_id_in_the_request_excuses_a_broker_with_another_id(sent, outcome):
    step = Entry("s", "Fetch", 12, sent, {"x": 1})
    assert outcomes(judged([step], [answered(step, x=2)], node_id=7)) == [outcome]


def test_another_order_is_one_difference_and_a_rack_is_none():
    first, second = {"partition_index": 0, "x": 1}, {"partition_index": 1, "x": 2}
    step = answered(READ, partitions=[first, second], brokers=[{"rack": None}])
    ours = answered(READ, partitions=[second, first], brokers=[{"rack": "a"}])
    (check,) = judged([step], [ours])
    assert check.differences[0].fields == (Field(f"partitions{ORDER}", ["0", "1"], ["1", "0"]),)


@pytest.mark.parametrize(("theirs", "ours"), [(None, ""), ("a", None), ("a", "b")])
def test_an_empty_missing_or_wrong_rack_is_a_difference(theirs, ours):
    steps = ([answered(READ, brokers=[{"rack": rack}])] for rack in (theirs, ours))
    assert outcomes(judged(*steps)) == [DIFFERENT]


def test_only_a_rack_may_have_a_value_where_kafka_has_null():
    assert differing_fields({"a": {"b": None}}, {"a": {"b": "c"}})[1] == (Field("a.b", None, "c"),)


def test_silence_in_an_advertised_version_is_a_difference_even_if_a_newer_one_is_missing():
    latest = Entry("preparation", "CreateTopics", 4, {}, "silent")
    served = KAFKA | {CREATE_TOPICS: range(2, 5)}
    (check,) = judged([READ], [], served=served, end="NoAnswer: x (answer)", latest=latest)
    assert (check.outcome, len(check.differences)) == (NOT_JUDGED, 1)


def test_one_producer_id_too_many_does_not_make_all_later_ones_differ():
    def steps(*ids):
        return [Entry(f"{i}", "Produce", 13, {}, {"producer_id": n}) for i, n in enumerate(ids)]

    (check,) = judged(steps(5, 5, 6, 7, 6), steps(1, 2, 3, 4, 4))
    assert [difference.step for difference in check.differences] == ["1", "4"]


def test_a_member_id_need_not_end_in_a_uuid():
    def steps(*ends):
        return [
            Entry(f"{i}", "JoinGroup", 9, {}, {"member_id": f"c-{end}"})
            for i, end in enumerate(ends)
        ]

    uuid, one, other = "-".join("a" * n for n in (8, 4, 4, 4, 12)), "b" * 32, "c" * 32
    assert outcomes(judged(steps(uuid, uuid), steps(one, one))) == [EQUAL]
    assert outcomes(judged(steps(uuid, uuid), steps(one, other))) == [DIFFERENT]


def test_a_member_id_need_not_start_with_the_client_id():
    def joined(start, leader="a"):
        own, leader = (start + "-".join(c * n for n in (8, 4, 4, 4, 12)) for c in ("a", leader))
        members = [{"member_id": own, "group_instance_id": None}]
        response = {"member_id": own, "leader": leader, "members": members}
        return [Entry("joins", "JoinGroup", 9, {}, response)]

    assert outcomes(judged(joined("client-"), joined(""))) == [EQUAL]
    assert outcomes(judged(joined("client-"), joined("", leader="b"))) == [DIFFERENT]


def test_a_difference_names_the_write_at_which_the_states_parted():
    ours = [answered(WRITE, error_code="INVALID_RECORD"), answered(READ, high_watermark=0)]
    write, read = judged([WRITE, READ], ours)
    assert (write.differences[0].after, read.differences[0].after) == ("", "Produce at “write”")


@pytest.mark.parametrize(
    ("step", "fields", "is_named"),
    [
        (WRITE, {"base_offset": 5}, True),
        (answered(WRITE, base_offset=-1), {"base_offset": 5}, False),
        (answered(WRITE, error_code="INVALID_RECORD"), {"error_code": "NONE"}, True),
        (answered(WRITE, error_code="INVALID_RECORD"), {"error_code": "CORRUPT_MESSAGE"}, False),
        (answered(READ, error_code="NONE"), {"error_code": "CORRUPT_MESSAGE"}, False),
    ],
)
def test_only_a_write_with_another_effect_is_named_by_later_differences(step, fields, is_named):
    later = Entry("later", "Fetch", 13, {}, {"x": 1})
    _, check = judged([step, later], [answered(step, **fields), answered(later, x=2)])
    assert bool(check.differences[0].after) is is_named


def test_the_steps_that_a_run_cut_off_get_its_reason_and_no_difference():
    write, read = judged([WRITE, READ], [WRITE], end="NoAnswer: x (y)", reason="out of time")
    assert (write.outcome, read.outcome) == (EQUAL, NOT_JUDGED)
    assert (read.reason, read.differences) == ("out of time", [])


@pytest.mark.parametrize(
    "api", ["ListOffsets", "Metadata", "OffsetFetch", "FindCoordinator", "ShareGroupDescribe"]
)
def test_a_read_with_another_error_is_not_named_by_later_differences(api):
    step = Entry("s", api, 1, {}, {"error_code": "NONE"})
    _, check = judged([step, READ], [answered(step, error_code="A"), answered(READ, x=2)])
    assert check.differences[0].after == ""


@pytest.mark.parametrize(
    "key", ["topic", "topic_name", "topic_id", "name", "group_id", "partition"]
)
def test_entries_in_another_order_are_compared_with_their_own_counterparts(key):
    theirs, ours = (
        [{key: "a", "x": 1}, {key: "b", "x": 2}],
        [{key: "b", "x": 3}, {key: "a", "x": 1}],
    )
    _, fields = differing_fields({"all": theirs}, {"all": ours})
    assert fields == (Field("all[1].x", 2, 3), Field("all (order)", ["a", "b"], ["b", "a"]))


@pytest.mark.parametrize(
    "name", ["member-{}", "uuid-{}", "session-{}", "topic-id-{}", "id {} of a"]
)
def test_generated_values_are_matched_by_the_step_in_which_they_first_appear(name):
    pairs = [(name.format(a), name.format(b)) for a, b in ((1, 2), (1, 2), (1, 1))]
    assert [theirs == ours for theirs, ours in renumbered(pairs)] == [True, True, False]


def test_a_scenario_that_stops_at_a_step_with_another_error_has_only_that_difference():
    refused = answered(WRITE, error_code="INVALID_RECORD")
    _, read = judged([WRITE, READ], [refused], end="KeyError: x (y)", latest=refused)
    assert (read.reason, read.differences) == ("a.b stopped after a difference in Produce", [])
    other = answered(WRITE, base_offset=5)
    _, read = judged([WRITE, READ], [other], end="KeyError: x (y)", latest=other)
    assert [one.is_preparation for one in read.differences] == [True]


def test_steps_that_are_missing_on_an_older_broker_are_not_supported():
    (check,) = judged([READ], [], served=KAFKA | {PRODUCE: range(3, 13)})
    assert (check.outcome, check.reason) == (NOT_SUPPORTED, "Produce v13 is not advertised")


def test_derived_values_count_for_the_main_api_and_raw_frames_for_the_protocol():
    steps = [WRITE, READ, READ, Entry("derived", NOTE, 0, None, 1)]
    assert [(check.area, check.steps) for check in judged(steps, steps)] == [
        ("produce", 1),
        ("fetch", 2),
        ("fetch", 1),
    ]
    assert {check.area for check in judged(steps, steps, name="frames.a")} == {"protocol"}


def test_each_api_is_counted_in_its_area():
    apis = {
        "protocol": "ApiVersions frames",
        "cluster": "Metadata DescribeCluster DescribeLogDirs UpdateFeatures",
        "topics": "CreateTopics DeleteTopics CreatePartitions DeleteRecords",
        "configs": "DescribeConfigs IncrementalAlterConfigs",
        "produce": "Produce InitProducerId",
        "fetch": "Fetch ListOffsets OffsetForLeaderEpoch",
        "groups": "JoinGroup Heartbeat FindCoordinator",
        "consumer-groups": "ConsumerGroupHeartbeat",
        "offsets": "OffsetCommit OffsetFetch OffsetDelete",
        "transactions": "TxnOffsetCommit ListTransactions",
        "share-groups": "ShareFetch ShareGroupHeartbeat",
        "streams-groups": "StreamsGroupHeartbeat",
        "security": "CreateAcls AlterClientQuotas AlterUserScramCredentials RenewDelegationToken "
        "SaslHandshake",
    }
    expected = {api: area for area, names in apis.items() for api in names.split()}
    assert {api: area_of_api(api) for api in expected} == expected


def test_each_test_is_counted_in_the_area_of_its_module():
    modules = {
        "protocol": "framing handshake headers versions",
        "cluster": "leaders log_dirs",
        "topics": "topics",
        "configs": "configs settings",
        "produce": "produce_limits duplicates dense_offsets log_append_time strict_records "
        "compaction",
        "fetch": "fetch session_evictions list_offsets leader_epochs",
        "groups": "groups coordinators members",
        "consumer-groups": "consumer_groups",
        "offsets": "offset_commits expiry",
        "transactions": "markers read_committed timeouts_and_fencing unstable_offsets",
        "share-groups": "share_groups",
    }
    expected = {module: area for area, names in modules.items() for module in names.split()}
    assert {module: area_of_test(f"behaviour.{module}/test_a") for module in expected} == expected
    assert area_of_test("clients.groups/test_a") == "clients"


def test_a_word_selects_whole_parts_of_an_id():
    words = ["fetch", "fetch.offsets", "fetch.offsets/Fetch/v12", "fetch.offsets/Fetch/v1", "fet"]
    assert [selects(word, "fetch.offsets/Fetch/v12") for word in words] == [1, 1, 1, 0, 0]


def test_the_name_of_a_test_selects_all_its_parameters_but_no_longer_name():
    names = ["test_a", "test_a[6]", "test_ab", "test_ab[6]"]
    assert [name for name in names if selects("a.b/test_a", f"a.b/{name}")] == names[:2]


@pytest.mark.parametrize(
    ("expected", "actual", "found"),
    [
        ({0: (9, ""), 1: (-1, [])}, {0: (9, None), 1: (-1, None)}, (NULL_OR_EMPTY,)),
        ({0: (9, "")}, {0: (8, None)}, (NULL_OR_EMPTY, OTHER_VALUES)),
        ([(ErrorCode.NONE, 1)], [(3, 1)], ("NONE -> UNKNOWN_TOPIC_OR_PARTITION",)),
        ("INVALID_RECORD", "NONE", ("INVALID_RECORD -> NONE",)),
        ([1, 2], [1], (OTHER_VALUES,)),
        ({1: 2}, {2: 2}, (OTHER_VALUES,)),
        (0, None, (OTHER_VALUES,)),
    ],
)
def test_a_failed_comparison_is_reduced_to_its_kinds_of_mismatch(expected, actual, found):
    assert mismatches(expected, actual) == found


TESTS = """
import pytest
from kbroker.compat.served import NotServed
from kbroker.wire.messages.api_versions import ApiVersionsRequest, ApiVersionsResponse
def make_topic(): raise OSError("no")
def test_passes(): pass
def test_fails(connector):
    connector.latest = ApiVersionsRequest(), 0, ApiVersionsResponse(error_code=35)
    came = 4
    assert came == 3
def test_unprepared(): make_topic()
def test_unserved(): raise pytest.skip.Exception("it lacks Fetch v4") from NotServed
def test_skipped(): pytest.skip("needs a broker of its own")
def test_client(): raise OSError("KafkaError{code=_UNSUPPORTED_FEATURE}")
@pytest.fixture
def broken(): raise OSError("no")
def test_fixture(broken): pass
def test_raises():
    try: assert 1 == 2
    except AssertionError: raise OSError("no")
"""
SESSION = """
import pickle, sys, pytest
from pathlib import Path
from kbroker.compat.command import pytest_checks
checks, folder = [], Path(sys.argv[1])
pytest_checks.SUITE = folder
from kbroker.compat.raw import Connector
class Observer(pytest_checks.Observer):
    @pytest.fixture
    def connector(self): return self._connector
observer = Observer(Connector(None), checks.append)
pytest.main([str(folder), f"--rootdir={folder}"], plugins=[observer])
(folder / "checks").write_bytes(pickle.dumps(checks))
"""


def test_a_pytest_session_gives_checks_with_what_was_expected_and_the_last_exchange(
    tmp_path, monkeypatch
):
    (tmp_path / "behaviour").mkdir()
    (tmp_path / "behaviour" / "test_fetch.py").write_text(TESTS)
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    command = [sys.executable, "-c", SESSION, str(tmp_path)]
    subprocess.run(command, cwd=Path(__file__).parents[3], check=True, timeout=TIMEOUT_S)
    checks = pickle.loads((tmp_path / "checks").read_bytes())
    expected = [EQUAL, DIFFERENT, NOT_JUDGED, NOT_SUPPORTED, NOT_JUDGED, NOT_SUPPORTED]
    assert outcomes(checks) == [*expected, NOT_JUDGED, DIFFERENT]
    assert checks[6].reason == "a preparation failed: OSError in broken"
    assert (checks[7].differences[0].fields, checks[7].differences[0].mismatches) == ((), ())
    (failed,), (unprepared,) = checks[1].differences, checks[2].differences
    assert (checks[1].id, checks[1].area) == ("behaviour.fetch/test_fails", "fetch")
    assert failed.fields == (Field("", "3", "4"),)
    assert failed.mismatches == (OTHER_VALUES,)
    assert failed.place == "AssertionError at assert came == 3"
    assert (failed.api, failed.actual["error_code"]) == ("ApiVersions", "UNSUPPORTED_VERSION")
    assert (unprepared.is_preparation, unprepared.api, unprepared.fields) == (True, "", ())


def test_every_fixture_of_module_scope_is_listed_as_shared():
    sources = "".join(path.read_text("utf-8") for path in SUITE.rglob("*.py"))
    assert set(re.findall(r'(?s)scope="module".*?def (\w+)', sources)) == {
        *SHARED_FIXTURES,
        "broker",
    }
