"""Each public bug that the proxy plants in kbroker is reported as one cause with a fitting rank."""

import re

import pytest

from kbroker.compat.command.pytest_checks import SUITE
from kbroker.wire.api_keys import API_TABLE
from tests.compat.command.running import checks, compat

from .bugs import BUGS, DATA, committed
from .proxy import behind_proxy, three_behind_proxies
from .selections import ALONE, HINTS, NEEDS_DISPOSABLE, OF_CLUSTERS, RARE, TOGETHER

# The newest versions of Apache Kafka 2.8, for the APIs that most checks need. -1 drops an API.
OLD = {
    **{"Produce": 9, "Fetch": 12, "ListOffsets": 6, "Metadata": 11, "OffsetCommit": 8},
    **{"OffsetFetch": 7, "FindCoordinator": 3, "JoinGroup": 7, "LeaveGroup": 4, "ListGroups": 4},
    **{"DescribeGroups": 5, "InitProducerId": 4},
    **{api.name: -1 for api in API_TABLE.values() if "Share" in api.name},
}
# The lack of new versions is a cause too. kbroker's baseline has its own differences only as they
# are in the newest versions.
OF_OLD_VERSIONS = "ApiVersions: (max_version|api_keys)|Apache Kafka fails internally"
# A broken invariant has no field by which it could join the cause of a step.
NO_WORKLOAD = "--skip=workload"


@pytest.fixture
def causes_of(new_broker, tmp_path):
    """Provide a function that plants bugs, and checks that each is one cause and no other is."""

    def run(names, newest, *words, is_cluster=False):
        bugs = {name: BUGS[name] for name in names if newest.get(BUGS[name].apis[0]) != -1}
        plants = [(api, one.plant) for one in bugs.values() for api in one.apis]
        with (
            three_behind_proxies(tmp_path, plants)
            if is_cluster
            else behind_proxy(new_broker, plants, newest)
        ) as bootstrap:
            ended = compat(
                tmp_path, bootstrap, "--baseline", SUITE / "kbroker-baseline.toml", *words
            )
        assert ended.status == 1, ended.out + ended.err
        causes = [one for one in ended.report["findings"] if not one["accepted"]]
        ranks = {}
        for one in causes:
            if newest and re.search(OF_OLD_VERSIONS, one["title"]):
                continue
            said = f"{one['title']}. {one['why']}"
            name = next((n for n in bugs if re.search(bugs[n].title, said)), said)
            ranks.setdefault(name, []).append(one["severity"])
        assert ranks == {name: [one.rank] for name, one in bugs.items()}
        return causes

    return run


def test_an_ignored_validate_only_is_one_cause_that_shows_the_dry_run(causes_of):
    (cause,) = causes_of(["validate_only_is_ignored"], OLD, *checks("topics.created"))
    assert cause["example"]["preparation"][-1]["request"]["validate_only"]
    assert cause["sent_by"] == ["Java", "librdkafka", "aiokafka", "KafkaJS"]


@pytest.mark.full
@pytest.mark.parametrize("name", ALONE)
def test_a_bug_with_slight_and_grave_symptoms_is_one_grave_cause(causes_of, name):
    causes_of([name], {}, "--request-timeout=5", *checks(*ALONE[name]))


@pytest.mark.full
@pytest.mark.parametrize("name", RARE)
def test_a_rare_bug_is_one_cause_and_fails_only_its_own_check(causes_of, name):
    (cause,) = causes_of([name], {}, "--request-timeout=10", *checks(*RARE[name]))
    assert cause["count"] == 1


@pytest.mark.full
def test_an_undisclosed_default_of_three_partitions_is_no_cause(new_broker, tmp_path):
    def hide_the_setting(call):
        yield
        for result in call.response.results:
            result.configs = [one for one in result.configs if one.name != "num.partitions"]

    def with_three(settings):
        return new_broker(settings | {"num.partitions": "3"})

    chosen = checks(
        *("topics.created", "metadata.auto_created", "behaviour.topics"),
        *("clients.admin_kafka_python", "clients.positions"),
    )
    with behind_proxy(with_three, [("DescribeConfigs", hide_the_setting)], {}) as bootstrap:
        ended = compat(tmp_path, bootstrap, "--baseline", SUITE / "kbroker-baseline.toml", *chosen)
    assert ended.status == 0, ended.out + ended.err
    assert not [why for _, why in ended.outcomes().values() if "num.partitions" in (why or "")]


@pytest.mark.full
@pytest.mark.parametrize("newest", [{}, OLD], ids=["new versions", "old versions"])
def test_each_of_many_bugs_in_one_broker_is_one_cause(causes_of, newest):
    causes_of(TOGETHER, newest, NO_WORKLOAD)


@pytest.mark.full
def test_no_excuse_of_a_cluster_hides_one_of_many_bugs(causes_of):
    causes_of(TOGETHER + HINTS, {}, NO_WORKLOAD, is_cluster=True)


@pytest.mark.full
def test_leader_hints_that_bypass_a_proxy_fail_the_run(causes_of):
    causes_of(HINTS, {}, *checks("behaviour.leaders"), is_cluster=True)


@pytest.mark.full
def test_a_test_that_sees_the_other_brokers_is_judged(causes_of):
    causes_of(OF_CLUSTERS, {}, *checks(*OF_CLUSTERS.values()), is_cluster=True)


@pytest.mark.full
def test_a_bug_in_credentials_is_one_cause_on_a_disposable_broker(causes_of):
    causes_of([NEEDS_DISPOSABLE], OLD, "--disposable", *checks("authentication.scram_users"))


@pytest.mark.full
@pytest.mark.parametrize("timeout_s", [4, 6], ids=["a short limit of calls", "the usual wait"])
def test_an_offset_that_a_test_awaits_in_vain_risks_data(new_broker, tmp_path, timeout_s):
    def offsets_are_lost(call):
        yield
        for one in committed(call):
            one.committed_offset = -1

    test = "behaviour.unstable_offsets/test_the_last_offset_committed_within_a_transaction_wins"
    with behind_proxy(new_broker, [("OffsetFetch", offsets_are_lost)], {}) as bootstrap:
        ended = compat(tmp_path, bootstrap, f"--request-timeout={timeout_s}", *checks(test))
    (cause,) = ended.report["findings"]
    assert cause["severity"] == DATA
    assert cause["why"].startswith("The wrong value is that of committed_offset in OffsetFetch")
    assert "result: expected [(0, 6), (0, -1)], got [(0, -1), (0, -1)]" in ended.out
