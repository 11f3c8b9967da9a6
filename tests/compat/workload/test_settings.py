"""Which applications a seed draws, and which settings a broker allows."""

from itertools import combinations, product
from random import Random

import pytest

from kbroker.compat.command.target import Target
from kbroker.compat.reports.results import Outcome
from kbroker.compat.workload.conditions import Conditions
from kbroker.compat.workload.running import run_workload
from kbroker.compat.workload.settings import NEED_A_GROUP, Setting, draw
from kbroker.wire.api_keys import API_TABLE, ApiKey

EVERY_API = {key: range(api.max_version + 1) for key, api in API_TABLE.items()}
del EVERY_API[ApiKey.CONSUMER_GROUP_HEARTBEAT]  # only the broker can tell whether it is turned on


def conditions(served=EVERY_API, **configs):
    settings = {name.replace("_", "."): (value, 4) for name, value in configs.items()}
    target = Target(None, {}, 1, {}, served, settings=settings)
    return Conditions(broker=None, target=target, names=iter(()), seconds=1)


@pytest.mark.parametrize("seed", [1, 2])
def test_every_possible_pair_of_values_occurs_in_few_applications(seed):
    drawn = draw(set(Setting), Random(seed))
    values = {one.key: [None, *(s for s in Setting if s.key == one.key)] for one in Setting}
    rows = [dict.fromkeys(values) | {one.key: one for one in settings} for settings in drawn]
    assert all(len({one.key for one in settings}) == len(settings) for settings in drawn)
    for first, second in combinations(values, 2):
        possible = {
            (one, other)
            for one, other in product(values[first], values[second])
            if (first, one) != ("group", None) or other not in NEED_A_GROUP
        }
        assert {(row[first], row[second]) for row in rows} == possible
    assert len(drawn) <= 30


def test_the_seed_decides_the_applications():
    some = {Setting.ACKS_0, Setting.GZIP, Setting.LZ4, Setting.RACK, Setting.SEEKS}
    assert draw(some, Random(1)) == draw(some, Random(1)) != draw(some, Random(2))


def test_a_broker_that_only_produces_and_fetches_gets_nothing_else():
    served = {ApiKey.PRODUCE: range(4), ApiKey.FETCH: range(5)}
    used = frozenset().union(*draw(conditions(served).available(), Random(1)))
    assert {one.key for one in Setting} - {one.key for one in used} == {
        *("fetch-session", "rack", "group", "members", "commits")
    }
    assert used.isdisjoint({Setting.ZSTD, Setting.IDEMPOTENT, Setting.TRANSACTIONAL})


def test_a_broker_without_create_topics_does_not_support_the_workload():
    served = {key: EVERY_API[key] for key in EVERY_API if key != ApiKey.CREATE_TOPICS}
    check = run_workload(conditions(served), 1, 0)
    assert check.outcome is Outcome.NOT_SUPPORTED
    assert check.reason == "CreateTopics v0 is not advertised"


def test_a_limit_leaves_out_only_the_settings_that_would_exceed_it():
    usual = conditions().available()
    assert usual == set(Setting) - {Setting.CONSUMER_GROUP}
    assert conditions(transaction_max_timeout_ms="3600000").available() == usual
    assert usual - conditions(message_max_bytes="100000").available() == {Setting.LARGE_RECORDS}


def test_topics_override_only_the_defaults_that_would_lose_or_refuse_records():
    assert conditions(log_retention_ms="-1", log_cleanup_policy="delete").topic_configs == {}
    hasty = conditions(log_retention_ms="1000", log_cleanup_policy="compact,delete")
    assert hasty.topic_configs == {"retention_ms": "-1", "cleanup_policy": "delete"}
