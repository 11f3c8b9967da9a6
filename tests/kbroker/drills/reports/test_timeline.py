import pytest

from kbroker.drills.reports.timeline import timeline

from .outcomes import drill, moment, styled, words, work

CRASH = [
    moment(0, "process", "started", actor="instance 1"),
    moment(4.0, "fetch", "offsets 0 to 4"),
    moment(4.1, "commit", "offset 5"),
    moment(4.2, "process", "SIGKILL", actor="instance 1"),
    moment(4.3, "write", "offset 0", "a timeout"),
]


def drawn(moments, **fields):
    return timeline(drill("a", timeline=moments, **fields))


def place(element, name="x"):
    return float(element.get(name).removesuffix("%"))


def test_an_empty_timeline_says_so():
    assert words(drawn([])) == "No fetch, write or commit was recorded."


def test_fetches_writes_and_commits_always_have_a_lane_and_other_kinds_when_needed():
    def lanes(*kinds):
        return list(map(words, styled(drawn([moment(0, each) for each in kinds]), "lane-name")))

    assert lanes("fetch") == ["fetches", "writes", "commits"]
    others = lanes("fault", "process", "group", "transaction")[3:]
    assert others == ["transactions", "group", "process", "fault"]


def test_each_mark_is_in_its_lane_and_in_the_order_of_time():
    figure = drawn(CRASH)
    lanes = {place(each, "y"): each.text for each in styled(figure, "lane-name")}
    marks = sorted(styled(figure, "mark"), key=lambda each: place(each, "x1"))
    assert [
        (lanes[(place(each, "y1") + place(each, "y2")) / 2], each.get("class")) for each in marks
    ] == [
        ("process", "mark process"),
        ("fetches", "mark fetch"),
        ("commits", "mark commit"),
        ("process", "mark bad"),
        ("writes", "mark bad"),
    ]
    assert (place(marks[0], "x1"), place(marks[-1], "x1")) == (0, 100)
    assert words(marks[1]) == "4.000 s fetch offsets 0 to 4 · billing"
    assert max(lanes) < place(styled(figure, "tick")[0], "y") < place(figure.find("svg"), "height")


def test_the_numbers_in_the_picture_are_those_of_the_list():
    figure = drawn(CRASH)
    assert [(words(each), each.get("class")) for each in styled(figure, "number")] == [
        ("1", "number fetch"),
        ("2", "number commit"),
        ("3", "number bad"),
        ("4", "number bad"),
    ]
    assert list(map(words, figure.find("ol"))) == [
        "4.000 s fetch offsets 0 to 4 · billing",
        "4.100 s commit offset 5 · billing",
        "4.200 s process SIGKILL · instance 1",
        "4.300 s write offset 0 : a timeout · billing",
    ]


def test_the_crash_has_a_line_and_a_name_at_its_number():
    figure = drawn(CRASH)
    (line,), (flag,) = styled(figure, "turn"), styled(figure, "flag")
    assert flag.text == "SIGKILL"
    assert line.get("x1") == flag.get("x") == styled(figure, "number")[2][0].get("cx")


@pytest.mark.parametrize(("time", "anchor"), [(-0.01, "start"), (0.1, "middle"), (0.21, "end")])
def test_a_failed_request_is_named_by_its_failure_within_the_picture(time, anchor):
    figure = drawn([*work(20), moment(time, "write", failure="NOT_ENOUGH_REPLICAS_AFTER_APPEND")])
    (flag,) = styled(figure, "flag")
    assert (flag.text, flag.get("text-anchor")) == ("NOT_ENOUGH_REPLICAS…", anchor)
    assert len(styled(figure, "turn")) == 1


def test_a_timeline_without_fault_marks_nothing():
    figure = drawn(work(5))
    assert not [each for style in ("blow", "flag", "keys", "bad") for each in styled(figure, style)]


def test_many_faults_get_only_twelve_lines():
    assert len(styled(drawn([moment(at, "fault") for at in range(99)]), "blow")) == 12


def test_a_pause_is_shaded_and_has_its_length():
    figure = drawn([moment(0.5, "process", "started"), *CRASH[1:]])
    (pause,), (name,) = styled(figure, "pause"), styled(figure, "pause-name")
    assert name.text == "3.5 s"
    assert (place(pause), pause.get("width")) == (0, styled(figure, "number")[0][0].get("cx"))


def test_the_axis_has_the_first_and_the_last_time_and_none_that_collide():
    ticks = styled(drawn(work(11, start=7)), "tick")
    assert [each.text for each in ticks] == ["7.000 s", "7.030 s", "7.060 s", "7.100 s"]
    assert list(map(place, ticks)) == [0, 30, 60, 100]


def test_crowded_moments_share_marks_but_hide_no_failure_and_are_all_in_the_text():
    failures = [moment(at, "write", failure="a timeout") for at in range(1, 9)]
    figure = drawn(work(1000) + failures)
    marks = styled(figure, "mark")
    assert 200 < len(marks) <= 3 * 121 + 8
    assert [each.get("class") for each in marks[-8:]] == ["mark bad"] * 8
    assert any(words(each).endswith("(and 3 more)") for each in marks)
    assert figure.find("details/summary").text == "1008 moments as text"
    assert len(figure.find("details/ul")) == 1008


def test_moments_that_were_left_out_are_counted():
    assert "It lacks 12 further moments" in words(drawn(CRASH, moments_left_out=12))
    assert "further" not in words(drawn(CRASH))
