"""A damaged side file changes no record, transaction or producer, or the broker names the file.

A damaged segment loses only its own records, and only if no other replica has them.
"""

import logging
import re
from functools import cache

import pytest

from kbroker.broker.node.errors import StartupError
from tests.sim.simulator.cluster import DATA

from .side_file_story import (
    DELETED_TO,
    LATER,
    NODES,
    ends_around_a_write,
    history,
    restart,
    values_after_a_stop_of_all,
)
from .side_files import DAMAGES, KINDS, SEGMENT_DAMAGES, damaged, kind_of, with_damaged_segments

ENDINGS = ("stop", "kill")
# These run with the quick tests. The whole matrix takes minutes.
QUICK = {
    ("leader", "stop", "partition", "leader-epoch-checkpoint"),
    ("alone", "stop", "partition", ".txnindex"),
    ("alone", "stop", "partition", ".timeindex"),
    ("alone", "kill", "partition", ".snapshot"),
    ("alone", "stop", "top", "log-start-offset-checkpoint"),
}
IN_HISTORIES = [
    (place, key)
    for place, kinds in KINDS.items()
    for key, kind in kinds.items()
    if not kind.only_in_storms
]
CASES = [
    pytest.param(
        *case, is_singly, marks=() if case in QUICK and not is_singly else pytest.mark.full
    )
    for role in NODES
    for ending in ENDINGS
    for place, key in IN_HISTORIES
    # The release decides only whether there is a bootstrap.checkpoint.
    if (role == "alone as 3.9") == (key == "bootstrap.checkpoint")
    if NODES[role] > 1 or key != "kbroker.committed"  # a node that is alone does not write it
    for case in [(role, ending, place, key)]
    for is_singly in ((False, True) if role == "alone" and place != "top" else (False,))
]
# Files without meaning for a start, which a simulated broker does not write or does not keep.
PLANTED = {
    "kbroker.pid": b"12345\n",
    "kbroker.log": b"a line\n",
    "kbroker.reserve": bytes(100),
    "kbroker.reserve.1": b"",
    "__cluster_metadata-0/quorum-state.tmp": b'{"leaderId":',
    "t-0/aside-1-00000000000000000000.log-10": b"removed bytes",
    "t-0/kbroker.gaps": b"[[1, 2, true]]",
}


@cache
def undamaged(role, ending):
    past = history(role, ending)
    return restart(role, past, past.files[0])


@pytest.mark.parametrize("ending", ENDINGS)
@pytest.mark.parametrize("role", NODES)
def test_without_damage_a_restarted_broker_remembers_its_history(role, ending):
    seen = undamaged(role, ending)
    later = LATER if NODES[role] > 1 else []
    committed = [b"old"] * (12 - DELETED_TO) + [b"new"] + [b"committed"] * 5 + [b"numbered"] * 3
    assert seen["while open"]["values"] == committed
    assert seen["t"]["values"] == [*committed, b"open", *later]
    assert seen["retries"] == [(0, offset) for offset in (45, 46, 47, 0, 1, 2)]
    assert [len(each) for each in seen["producers"]] == [2, 1]
    assert "Ongoing" in seen["transaction"]
    assert (seen["emptied"]["start"], seen["compacted"], seen["committed"]) == (3, b"6", [2])


@pytest.mark.parametrize("ending", ENDINGS)
def test_without_damage_a_restarted_broker_rebuilds_nothing(caplog, ending):
    past = history("alone", ending)
    caplog.clear()
    restart("alone", past, past.files[0])
    assert [each.getMessage() for each in caplog.records if ".storage." in each.name] == []


def test_the_list_has_every_kind_of_file_that_a_broker_writes_and_no_other():
    written = set(PLANTED)
    for role in NODES:
        for ending in ENDINGS:
            past = history(role, ending)
            written |= past.created | past.files[0].keys()
    assert set(map(kind_of, written)) - {None} == set(IN_HISTORIES)


def _variants(files, place, key, older, *, is_singly):
    """Damage all files of a kind together. With `is_singly`, also damage each by itself."""
    for damage in DAMAGES:
        together = damaged(files, place, key, damage, older)
        yield damage, together
        if is_singly:
            for path, content in files.items():
                if together.get(path) != content:
                    others = {each: files[each] for each in files if each != path}
                    yield damage, others | ({path: together[path]} if path in together else {})


@pytest.mark.parametrize(("role", "ending", "place", "key", "is_singly"), CASES)
def test_a_damaged_side_file_changes_nothing_or_is_named_in_a_refusal(
    caplog, role, ending, place, key, is_singly
):
    past, expected = history(role, ending), undamaged(role, ending)
    files = past.files[0] | PLANTED
    tried, harm = [files], {}
    for damage, changed in _variants(files, place, key, past.older, is_singly=is_singly):
        if changed in tried:
            continue
        tried.append(changed)
        caplog.clear()
        seen = restart(role, past, changed)
        if not isinstance(seen, dict):
            assert seen is None or isinstance(seen, StartupError), damage
            errors = [each.getMessage() for each in caplog.records if each.levelno >= logging.ERROR]
            if not (KINDS[place][key].may_refuse and key in str(seen or errors)):
                harm[damage] = seen or errors
        elif key == "log-start-offset-checkpoint" and role == "alone" and damage in past.older:
            # A limit in docs/durability.md: this looks like a crash just after DeleteRecords.
            assert seen["t"]["values"] == [b"old"] * DELETED_TO + expected["t"]["values"]
            assert seen["retries"] == expected["retries"]
        elif seen != expected:
            harm[damage] = {what: value for what, value in seen.items() if value != expected[what]}
    assert len(tried) > 1
    assert not harm


def _segment_cases(role, ending, quick=None):
    """Return the damages that a start notices. After a kill it does not read older segments."""
    return [
        pytest.param(role, ending, *each, marks=() if each == quick else pytest.mark.full)
        for each in SEGMENT_DAMAGES
        if ending == "stop" or each[0] != "older"
    ]


@pytest.mark.parametrize(
    ("role", "ending", "which", "damage"),
    [*_segment_cases("alone", "stop", ("active", "outdated")), *_segment_cases("alone", "kill")],
)
def test_a_lone_broker_reports_lost_records_and_its_readers_reach_the_end(
    caplog, role, ending, which, damage
):
    past = history(role, ending)
    files = with_damaged_segments(past.files[0], which, damage)
    seen = restart(role, past, files, ends_around_a_write)
    for (end_offset, read_to), (later_end_offset, later_read_to) in seen.values():
        assert end_offset == read_to < later_end_offset == later_read_to
    assert "/t-0 has lost the records from offset" in caplog.text


@pytest.mark.parametrize(
    ("role", "ending", "which", "damage"),
    [
        case
        for case in _segment_cases("follower", "stop", ("active", "outdated"))
        + _segment_cases("leader", "kill")
        if case.values[2] != "older"  # that leaves a gap, as in Apache Kafka
    ],
)
def test_a_replica_that_has_lost_its_end_gets_the_records_back(caplog, role, ending, which, damage):
    past = history(role, ending)
    files = with_damaged_segments(past.files[0], which, damage)
    assert restart(role, past, files) == undamaged(role, ending)
    assert re.search(r"/t-0( has lost the records|/\d+\.log: removing)", caplog.text)


def test_a_leader_that_lost_its_segment_while_the_cluster_was_stopped_yields_to_a_follower():
    values = values_after_a_stop_of_all(lambda disk: disk.unlink(f"{DATA}/t-0/{0:020}.log"))
    assert values == [b"a", b"b", b"c", b"d"]


@pytest.mark.parametrize(("role", "count"), [("leader", 1), ("follower", 0)])
def test_a_replica_with_older_leader_epochs_truncates_only_if_it_has_diverged(caplog, role, count):
    """A needless truncation heals, but the replica may be elected before it has."""
    past = history(role, "stop")
    files = damaged(
        past.files[0], "partition", "leader-epoch-checkpoint", "from a stop", past.older
    )
    with caplog.at_level(logging.INFO, "kbroker.replication"):
        caplog.clear()
        restart(role, past, files)
    assert "lacks leader epoch" in caplog.text
    assert caplog.text.count("to match its leader") == count
