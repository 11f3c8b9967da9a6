import shlex
from dataclasses import replace

import pytest

from kbroker.drills.accepting.tables import read_accepted, read_kept
from kbroker.drills.faults.definitions import FAULTS
from kbroker.drills.faults.fault import Does, applied
from kbroker.drills.faults.names import parse_scenario
from kbroker.drills.faults.scenarios import why_illegal
from kbroker.drills.faults.sizes import CLIENT_TIMEOUTS_S, DURATIONS_S, Size, Unit
from kbroker.drills.plan.planning import chosen_drills, scenario_named
from kbroker.harness.control.errors import InvalidArgument
from tests.kbroker.drills.samples import scenario

DOWN = FAULTS["down"]


@pytest.mark.parametrize("fault", [each for each in FAULTS.values() if each.sizes], ids=str)
def test_each_value_of_a_size_has_a_plain_name_and_a_sentence_of_its_own(fault):
    assert len({each.name for each in fault.sizes}) == len(fault.sizes)
    for size in fault.sizes:
        faults = [fault.sized({size: each}) for each in size.steps]
        assert len({each.clause for each in faults}) == len(faults) > 1
        for each in faults:
            name = f"idle+{each}"
            assert scenario(name).faults == (each,)
            assert shlex.quote(name) == name
            assert "," not in name
            assert each.plain is fault


def test_a_size_changes_the_fault_and_its_sentence():
    found = scenario("write+down:lasts=48s+sigkill")
    assert (found.lasts_s, found.size(DOWN.sizes[0])) == (48, 48)
    assert found.sentence.startswith("A write fails, as do all like it for 48 seconds, and ")
    assert found.plain == scenario("write+down+sigkill") != found
    assert found.parts == [scenario("write+down:lasts=48s"), scenario("write+sigkill")]


@pytest.mark.parametrize(
    ("name", "spelled"),
    [
        ("write+down:lasts=3s", "write+down"),
        ("write+down:lasts=0.50", "write+down:lasts=0.5s"),
        ("write+down:lasts=3000ms", "write+down"),
        ("write+down:lasts=2m", "write+down:lasts=120s"),
        ("write+down:lasts=1.1m", "write+down:lasts=66s"),
        ("write+down:lasts=PT1M", "write+down:lasts=60s"),
        ("idle+trickle:gap=20ms", "idle+trickle:gap=0.02s"),
    ],
)
def test_a_scenario_has_one_spelling(name, spelled):
    assert (str(scenario(name)), scenario(name)) == (spelled, scenario(spelled))
    assert read_kept([{"scenarios": [name]}], []) == [spelled]
    (accepted,) = read_accepted([{"scenarios": [name], "harm": "lost", "reason": "known"}], [])
    assert accepted.scenarios == [spelled]
    assert [each.name for each in chosen_drills([name, spelled], [], [])] == [spelled]
    assert chosen_drills([spelled], [name], []) == []


def test_a_definition_can_derive_other_fields_from_a_size():
    count = applied(Size("count", Unit.TIMES, 1, (10,)), lambda t, n: replace(t, promise=n))
    found = replace(DOWN, sizes=(*DOWN.sizes, count)).sized({count: 10}).sized({DOWN.sizes[0]: 8})
    assert (str(found), found.promise, found.lasts_s) == ("down:lasts=8s:count=10", 10, 8)
    assert found.clause.endswith("for 8 seconds (count: 10 times)")
    assert count.parse("1.5") is count.parse("1s") is None


@pytest.mark.parametrize(
    "sizes",
    [
        "",
        "lasts",
        "lasts=",
        "last=3s",
        "lasts=-1s",
        "lasts=nan",
        "lasts=inf",
        "lasts=300.5ms",
        "lasts=2x",
        "lasts=1s:lasts=2s",
    ],
)
def test_a_misspelled_size_gets_the_right_spelling(sizes):
    name = f"write+down:{sizes}"
    assert parse_scenario(name, []) is None
    with pytest.raises(InvalidArgument, match="Write them as in down:lasts=3s"):
        scenario_named(name, [])
    with pytest.raises(InvalidArgument, match="Write them as in down:lasts=3s"):
        read_kept([{"scenarios": [name]}], [])


@pytest.mark.parametrize("value", ["0", "313s", "1h"])
def test_a_size_beyond_its_limits_is_illegal(value):
    assert (
        why_illegal(scenario(f"write+down:lasts={value}")) == "down takes lasts from 0.3s to 312s"
    )


@pytest.mark.parametrize("timeout_s", CLIENT_TIMEOUTS_S)
def test_durations_lie_just_below_and_just_above_each_default_timeout(timeout_s):
    near = [e for e in DURATIONS_S if abs(e - timeout_s) <= max(2, timeout_s / 20)]
    assert min(near) < timeout_s < max(near)


@pytest.mark.parametrize(
    ("name", "words"),
    [
        ("write+down:lasts=1s", "for 1 second."),
        ("idle+backlog:copies=400", "400 copies of the seed file come at once."),
        ("idle+trickle:gap=0.02s", "one by one, 0.02 seconds apart."),
        ("idle+large:bytes=20000", "a header of 20000 bytes."),
    ],
)
def test_a_sentence_has_the_value_of_a_size_in_place_of_the_default(name, words):
    assert scenario(name).sentence.endswith(words)


def test_a_pair_lasts_as_long_as_its_longer_fault():
    assert scenario("write+down:lasts=32s+sigterm").lasts_s == 32


@pytest.mark.parametrize(
    ("name", "is_drawn"),
    [("idle+trickle", False), ("idle+trickle:gap=2s", True), ("write+down+trickle", True)],
)
def test_a_load_is_drawn_at_random_unless_it_is_alone_and_has_its_default_size(name, is_drawn):
    assert scenario(name).is_drawn == is_drawn


def test_a_backlog_does_not_replace_the_input_that_a_fault_needs():
    needing = [each for each in FAULTS.values() if each.prepare or Does.USE_PORTIONS in each.does]
    assert not any(scenario(f"idle+{each}+backlog").begins_with_backlog for each in needing)
    assert scenario("idle+sigkill+backlog").begins_with_backlog
