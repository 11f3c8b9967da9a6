import pytest

from kbroker.drills.reports.scale import scale_of

from .outcomes import moment, work

KILL = moment(0.105, "process", "SIGKILL")


def at_times(*times):
    return scale_of([moment(each, "fetch") for each in times])


def test_moments_are_sorted_and_placed_by_time_from_the_first_to_the_last():
    scale = at_times(60.2, 60.0, 60.05)
    assert [each.time for each in scale.moments] == [60.0, 60.05, 60.2]
    assert scale.places == pytest.approx([0, 0.25, 1])
    assert (scale.turn, scale.keys, scale.pauses) == (None, [], [])


def test_moments_at_one_time_keep_their_order_and_stand_in_the_middle():
    scale = scale_of([moment(1, "write"), moment(1, "commit")])
    assert ([each.kind for each in scale.moments], scale.places) == (
        ["write", "commit"],
        [0.5, 0.5],
    )
    assert at_times(3).places == [0.5]


def test_a_long_idle_start_takes_little_room():
    scale = scale_of([moment(0, "process", "started"), *work(30, start=60)])
    assert scale.pauses == [0]
    assert 0.05 < scale.places[1] < 0.15


@pytest.mark.parametrize(
    ("times", "pauses"),
    [
        ([0, 1, 2, 3, 4], []),
        ([0, 0.001, 0.2], []),
        ([0, 0.01, 1.01, 1.02, 9], [1, 3]),
        ([*range(20), 24], [19]),
        ([*range(20), 23], []),
        ([0, 1, 2, 3, 6], [3]),
    ],
)
def test_only_gaps_that_dwarf_the_others_are_shortened(times, pauses):
    assert at_times(*times).pauses == pauses


def test_at_most_five_pauses_are_shortened():
    assert at_times(0, *(10**power for power in range(9))).pauses == [4, 5, 6, 7, 8]


@pytest.mark.parametrize(
    ("others", "expected"),
    [
        ([KILL], "SIGKILL"),
        ([moment(0.1, "process", "exited", failure="status 1")], "exited"),
        ([moment(0.1, "process", "started")], None),
        ([moment(0, "fault", "rule"), moment(0.2, "fault", "later")], "rule"),
        ([moment(0, "fault", "rule"), moment(0.1, "write", "hit", "a timeout")], "hit"),
        ([moment(0, "fault", "rule"), KILL], "SIGKILL"),
        ([KILL, moment(0.2, "write", "hit", "a timeout")], "SIGKILL"),
        ([KILL, moment(0.1, "write", "hit", "a timeout")], "hit"),
    ],
)
def test_the_turn_is_the_first_crash_or_failure_or_else_the_first_fault(others, expected):
    scale = scale_of(work(30) + others)
    assert (None if scale.turn is None else scale.moments[scale.turn].text) == expected


def test_the_key_moments_show_how_far_the_application_was_and_where_it_went_on():
    others = [moment(0.001, "transaction", "begun"), moment(0.101, "group", "joined"), KILL]
    scale = scale_of(work(30) + others)
    assert [(scale.moments[at].kind, scale.moments[at].text) for at in scale.keys] == [
        ("transaction", "begun"),
        ("commit", "offset 8"),
        ("fetch", "offset 9"),
        ("write", "offset 10"),
        ("process", "SIGKILL"),
        ("fetch", "offset 12"),
        ("write", "offset 13"),
    ]


def test_the_key_moments_have_the_first_four_faults_and_always_the_turn():
    faults = [moment(at, "fault") for at in range(9)]
    assert scale_of([*faults, moment(9, "commit", failure="x")]).keys == [0, 1, 2, 3, 9]
    assert scale_of([moment(at, "commit", failure="x") for at in range(9)]).keys == [0, 1, 2, 3]


def test_key_moments_are_moved_apart_and_further_within_a_lane():
    scale = scale_of([*work(2000), moment(9.9999, "write", failure="a lost response")])
    assert scale.places == sorted(scale.places)
    assert (scale.places[0], scale.places[-1]) == (0, 1)
    kinds = [scale.moments[at].kind for at in scale.keys]
    assert kinds == ["write", "commit", "fetch", "write", "write", "fetch"]
    places = [scale.places[at] for at in scale.keys]
    assert all(0.04 < places[at + 1] - places[at] < 0.05 for at in (0, 1, 2, 4))
    assert 0.08 < places[4] - places[3] < 0.1


def test_key_moments_that_are_far_apart_stay_where_they_are():
    scale = scale_of([moment(0, "fetch"), moment(0.05, "fault"), moment(0.2, "fetch")])
    assert scale.places == pytest.approx([0, 0.25, 1])
