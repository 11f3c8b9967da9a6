"""The faults of timers and operators, on real brokers and a real service."""

import sys
from pathlib import Path

import pytest

from kbroker.drills.faults.definitions import (
    addresses,
    logins,
    nodes,
    tenants,
    timers,
    topics,
    upgrades,
)
from kbroker.drills.faults.fault import Fault
from kbroker.testing import drill

pytest.importorskip("confluent_kafka")

COPIER = [sys.executable, str(Path(__file__).with_name("copier.py"))]
OF_TRANSACTIONS = {"transaction-timeout", "expired-transactional-id", "revoked-transactional-id"}
OF_TRANSACTIONS |= {"transaction-version"}
FLAGS = {"group-version": "modern", "matching-topic": "modern pattern"}
WITH_LOGIN = [each for each in vars(logins).values() if isinstance(each, Fault)]
FAULTS = dict.fromkeys(
    each
    for module in (timers, nodes, topics, tenants, upgrades, logins, addresses)
    for each in vars(module).values()
    if isinstance(each, Fault)
)


def results_of(flags, *scenarios, **options):
    command = [*COPIER, *flags.split()]
    return drill(command, service=True, seed="seed.jsonl", only=scenarios, **options).drills[1:]


@pytest.mark.full
@pytest.mark.parametrize(
    "scenario", ["retention-while-stopped", "expired-offsets", "more-partitions"]
)
def test_a_consumer_that_resets_to_the_end_loses_records_without_a_valid_offset(folder, scenario):
    (result,) = results_of("latest", f"idle+{scenario}")
    assert "lost" in [each.rule for each in result.findings if each.level == "error"]


@pytest.mark.full
def test_a_consumer_that_resets_to_the_end_is_warned_of_a_new_topic_of_its_pattern(folder):
    (result,) = results_of("modern pattern latest", "idle+matching-topic")
    assert ("lost", "warning") in [(each.rule, each.level) for each in result.findings]


@pytest.mark.full
def test_a_service_that_stalls_in_a_recreated_topic_is_not_said_to_have_lost_records(folder):
    (result,) = results_of("forward-only", "idle+recreated-input", patience=10)
    (stuck,) = [each for each in result.findings if each.rule in ("lost", "stuck")]
    assert (stuck.rule, stuck.story[0].text) == ("stuck", "orders was deleted and created again")


@pytest.mark.full
@pytest.mark.parametrize(("bug", "errors"), [("", []), ("counting", ["duplicated"])])
def test_a_commit_that_counts_records_duplicates_some_after_gaps(folder, bug, errors):
    (result,) = results_of(f"transactional {bug}", "idle+restart-after-gaps", expect="exactly-once")
    assert [each.rule for each in result.findings if each.level == "error"] == errors
    assert result.result == ("failed" if bug else "ok")


@pytest.mark.full
@pytest.mark.parametrize("fault", FAULTS, ids=str)
def test_a_correct_service_meets_each_fault_and_passes(folder, fault):
    scenario, options = (
        f"{next(iter(fault.at))}+{fault}",
        {"secure": fault in WITH_LOGIN},
    )
    if fault.name in OF_TRANSACTIONS:
        (result,) = results_of("transactional", scenario, expect="exactly-once")
    else:
        (result,) = results_of(FLAGS.get(fault.name, ""), scenario, **options)
    assert result.result == "ok", (result.reason, result.findings)
