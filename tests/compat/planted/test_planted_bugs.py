"""Each public bug that the proxy plants in kbroker is reported as one cause with a fitting rank."""

import re

import pytest

from kbroker.compat.command.pytest_checks import SUITE
from kbroker.wire.api_keys import API_TABLE
from tests.compat.command.running import checks, compat

from .bugs import BUGS
from .proxy import behind_proxy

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
NEEDS_DISPOSABLE = "a_user_has_only_one_mechanism"
# These hide other bugs, or stall the tests of clients. Each is planted alone, for these checks.
ALONE = {
    "aborted_transactions_are_always_null": (
        *("transactions.records", "behaviour.read_committed", "clients.transactions"),
    ),
    "a_fetch_without_records_has_null": ("fetch.offsets", "clients.transactions"),
    "a_write_with_acks_0_gets_a_response": ("produce.no_acks", "behaviour.produce_limits"),
}


@pytest.fixture
def causes_of(new_broker, tmp_path):
    """Provide a function that plants bugs, and checks that each is one cause and no other is."""

    def run(names, newest, *words):
        bugs = {name: BUGS[name] for name in names if newest.get(BUGS[name].apis[0]) != -1}
        plants = [(api, one.plant) for one in bugs.values() for api in one.apis]
        with behind_proxy(new_broker, plants, newest) as bootstrap:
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
@pytest.mark.parametrize("newest", [{}, OLD], ids=["new versions", "old versions"])
def test_each_of_many_bugs_in_one_broker_is_one_cause(causes_of, newest):
    causes_of([name for name in BUGS if name not in (NEEDS_DISPOSABLE, *ALONE)], newest)


@pytest.mark.full
def test_a_bug_in_credentials_is_one_cause_on_a_disposable_broker(causes_of):
    causes_of([NEEDS_DISPOSABLE], OLD, "--disposable", *checks("authentication.scram_users"))
