"""Turns a scenario into tests of each library, and compares their findings with `matrix.toml`.

A scenario is an application that makes one mistake if `is_faulty`, and otherwise its correct twin.
It returns whether the mistake was really made, which it tells without the checker.
"""

import re
import tomllib
from pathlib import Path

import pytest

from kbroker.harness.check.libraries import LIBRARIES, spelled
from kbroker.harness.check.libraries.changes import GENERAL

from .libraries import GROUP, Unsupported

MATRIX = tomllib.loads((Path(__file__).parent / "matrix.toml").read_text())
SETTINGS = {
    "offsets.topic.num.partitions": 1,
    "transaction.state.log.num.partitions": 1,
    "group.min.session.timeout.ms": 100,
}
# Settings in Java's spelling that every library's user may be told of.
BROKER_SETTINGS = re.compile(r"\b(retention\.(ms|bytes)|cleanup\.policy)\b")


def scenario(*, fix=None, quick=(), **broker):
    """Make the tests of the row of `matrix.toml` that has the function's name, without "test_".

    `fix` is a change that the finding must spell for the library. Only those in `quick` are
    not marked `full`. Other arguments are for the broker.
    """

    def make_test(application):
        row = MATRIX["rows"][application.__name__.removeprefix("test_")]
        libraries = [
            pytest.param(name, marks=() if name in quick else pytest.mark.full)
            for name in MATRIX["libraries"]
        ]

        @pytest.mark.own_broker
        @pytest.mark.kafka(check=True, settings=SETTINGS, **broker)
        @pytest.mark.parametrize("is_faulty", [True, False], ids=["faulty", "corrected"])
        @pytest.mark.parametrize("library", libraries, indirect=True)
        def test(kafka, library, is_faulty):
            try:
                is_made = application(kafka, library, is_faulty)
            except Unsupported:
                if library.name not in row.get("cannot", ()):
                    raise
                is_made = False
            library.close()
            is_faulty |= library.name in row.get("unfixed", ())
            judge(row, library.name, is_faulty, is_made, kafka.findings(clear=True), fix)

        return test

    return make_test


def judge(row, name, is_faulty, is_made, findings, fix):
    got_through = bool(is_made) and name in row.get("rarely", ())
    is_possible = is_faulty and (got_through or name not in row.get("cannot", ()))
    is_seen = is_possible and name not in row.get("unseen", ())
    expected = {(row["rule"], row.get("levels", {}).get(name, row["level"]))} if is_seen else set()
    found = {
        (each.rule, each.level)
        for each in findings
        if each.level != "note"
        or (each.rule, "note") in expected
        or each.rule == row["rule"] == "risky-setting"
    }
    print(*findings, sep="\n")
    assert bool(is_made) == is_possible, f"the mistake was made: {bool(is_made)}"
    assert found == expected, f"found {found}, not {expected}"
    assert "secret" not in repr(findings)
    for finding in findings:
        if finding.rule == row["rule"] and is_seen:
            check_spelling(finding.fix, name, fix(name) if callable(fix) else fix)


def check_spelling(fix, name, change):
    own = {each: spelled(each, name) for each in GENERAL}
    assert change is None or own[change] in fix
    for clause in sorted(own.values(), key=len, reverse=True):
        fix = fix.replace(clause, "")
    others = [spelled(each, library) for library in LIBRARIES for each in GENERAL]
    assert [clause for clause in others if clause in fix] == []
    if name not in ("java", "librdkafka"):
        assert not re.search(r"\b[a-z]+(\.[a-z]+)+\b", BROKER_SETTINGS.sub("", fix)), fix


def fill(kafka, records, partitions=1):
    kafka.create_topics({"in": partitions, "out": 1})
    for partition in range(partitions):
        kafka.produce(
            "in", [f"secret {partition}-{n}" for n in range(records)], partition=partition
        )


def values(kafka, topic="out"):
    return [each.value.decode() for each in kafka.records(topic)]


def committed(kafka, partition=0):
    group = kafka.groups().get(GROUP)
    return group.offsets.get(("in", partition)) if group else None


def members(kafka):
    """Return the members of the group if it is stable, and otherwise none."""
    group = kafka.groups().get(GROUP)
    return group.members if group and group.state == "Stable" else []


def evict_instead_of_committing(kafka, consumer, offset):
    if consumer.library.name == "franz-go":
        # It keeps its position if a commit, and not a heartbeat, is the first to be refused.
        kafka.evict(GROUP)
    else:
        kafka.faults.add(api="OffsetCommit", evict=True, count=1)
        consumer.try_commit(offset)


def poll_until_reading(kafka, consumer):
    """Poll until the consumer is a member with a position, and return the records that came."""

    def is_reading():
        joins = kafka.requests(api="SyncGroup", last=1)
        fetches = kafka.requests(api="Fetch", last=1)
        return members(kafka) and fetches and fetches[0].time > joins[0].time

    return consumer.poll_until(is_reading)
