"""No drill blames a service that is written as its framework's documentation recommends."""

import re

import pytest

from kbroker.drills.catalogue import NAMED
from kbroker.drills.run.rounds.round_runner import CUT_SHORT
from tests.interop.runner import drill

from . import services

pytestmark = pytest.mark.full

NEEDS_READ_COMMITTED = {"aborted-input"}
NEED_TWO_TOPICS = {"quiet-topic"}
NEED_TEXTS = {"binary-key", "largest-record"}  # an order has only an id, and not all keep its key
NEED_TRANSACTIONS = {"aborted", "fenced"}
NEED_WRITES = {"lost-response", "refused-write", "short-outage", "slow-write", "crash-during-write"}

# The drills that each service need not reach. An idempotent producer is spared `refused-write`.
UNREACHABLE = {
    services.spring_kafka: NEED_TRANSACTIONS | NEEDS_READ_COMMITTED | {"refused-write"},
    services.kafka_streams: {"refused-write"},
    services.kafkajs: NEED_TRANSACTIONS,
    services.franz_go: NEED_TRANSACTIONS | NEEDS_READ_COMMITTED | {"refused-write"},
    services.confluent_kafka: NEED_TRANSACTIONS | NEED_WRITES,
}

# The scenarios that a client fails with any settings: see docs/client-bugs.md.
FAILED = {services.kafkajs: ["idle+first-node-silent"]}

# The faults at which this version of a client loses records in any scenario (docs/client-bugs.md).
LOSING = {services.confluent_kafka: {"format-1"}}

# The faults after which a service is rightly warned, in any scenario.
WARNED = {
    services.spring_kafka: {
        "damaged-batch",  # it never seeks past it: see docs/client-bugs.md
        "binary-key",  # it reads its keys as strings
    },
    services.kafka_streams: {
        "binary-key",  # it reads its keys as strings
        *("no-timestamps", "format-0"),  # it stops at a record without a timestamp
        "recreated-input",  # it stops committing: see docs/client-bugs.md
        # An order that comes again is added to its total again.
        *("upstream-duplicates", "expired-offsets", "rewound-offsets", "deleted-group"),
    },
    # librdkafka commits no offset below its last commit, and misreads the old formats in this
    # version: see docs/client-bugs.md.
    services.confluent_kafka: {"recreated-input", "format-0", "format-1"},
    # After UNKNOWN_MEMBER_ID to a join, it keeps its partitions until the next assignment has come.
    # A commit that waited for that rebalance is then one for another member's partition.
    services.franz_go: {"rebalance-timeout"},
    services.kafkajs: {
        *("snappy", "snappy-raw", "lz4", "zstd"),  # each needs a plugin
        "unclean-election",  # it sends no leader epochs: see docs/client-bugs.md
        # A mirror lacks the markers of earlier rounds, so its offsets are lower. KafkaJS keeps its
        # position until it rejoins, and only then handles the records that it has passed.
        "mirror-failover",
    },
}


def has_repeated_a_slow_call(result):
    """Return True if the only warning is a true one: a busy machine made Go's client time out."""
    rules = {each.rule for each in result.findings if each.level == "warning"}
    return rules == {"duplicated"} and "Client.Timeout exceeded" in result.output


def pytest_generate_tests(metafunc):
    metafunc.parametrize("round_number", range(1, metafunc.config.getoption("rounds") + 1))


@pytest.mark.parametrize("service", UNREACHABLE, ids=lambda each: each.__name__)
def test_a_correct_service_passes_the_essential_faults_and_a_default_search(service, round_number):
    skip = FAILED.get(service, [])
    report = drill(services.with_orders(service), order=round_number, skip=skip).report

    failed = [each.name for each in report.drills if each.result in ("failed", "inconclusive")]
    assert [e for e in failed if LOSING.get(service, set()).isdisjoint(re.split("[+:]", e))] == []
    assert report.missing_essentials == []
    named = [each for each in report.drills if each.name in NAMED]
    tried = [
        each for each in named if all(scenario.result != "untried" for scenario in each.scenarios)
    ]
    # On a busy machine, the budget may end within a backlog.
    unreached = {e.name for e in tried if e.result == "not reached" and e.reason != CUT_SHORT}
    assert unreached <= UNREACHABLE[service] | NEED_TWO_TOPICS | NEED_TEXTS
    # Spring Kafka's documented default is to stop the listener after an authorization error.
    known = {"denied-fetch"} if service is services.spring_kafka else set()
    warned = (each for each in report.drills if each.has_warning)
    warned = (e for e in warned if WARNED.get(service, set()).isdisjoint(e.name.split("+")))
    assert {each.name for each in warned if not has_repeated_a_slow_call(each)} <= known


def test_the_kafka_python_service_passes_the_essential_faults(round_number):
    # A search would reach `empty-markers`, where kafka-python always fails (docs/client-bugs.md).
    report = drill(services.with_orders(services.kafka_python), order=round_number, budget=0).report

    assert not report.has_failed
    assert report.missing_essentials == []
