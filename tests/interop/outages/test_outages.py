"""No stock client does worse on kbroker than on Apache Kafka, while the cluster is unhealthy."""

import pytest

from .outage import Hold, run_outage
from .recording import read_recording
from .states import STATES, FrozenFollower
from .workers import LIBRARIES, Copier, Producer, Subscriber


def stalling(recorded):
    return {name for name, faults in recorded.items() if "stalls" in faults}


def assert_no_worse(outcomes, theirs):
    # The machine's speed decides if a stalled producer's timeouts expire.
    allowed = {
        name: faults | {"drops"} if faults & {"stalls", "gives-up"} else faults
        for name, faults in theirs.items()
    }
    worse = [
        f"{name}: {outcome.faults - allowed[name]}, beyond {allowed[name] or 'no fault'}; "
        f"{outcome.details}"
        for name, outcome in outcomes.items()
        if outcome.faults - allowed[name]
    ]
    if worse:
        pytest.fail("\n".join(["worse on kbroker:", *worse]), pytrace=False)


def test_with_a_frozen_follower_two_libraries_do_no_worse_than_in_the_recording(tmp_path):
    recorded = read_recording()[FrozenFollower.name]
    libraries, hold = ("librdkafka", "aiokafka"), Hold(feed_s=10, stalling=stalling(recorded))
    assert not any(recorded[f"{each} assign starting"] for each in libraries)

    ours = run_outage(FrozenFollower, tmp_path, libraries, hold, is_ours=True)

    assert_no_worse(ours, recorded)


@pytest.mark.full
@pytest.mark.parametrize("state", STATES)
def test_no_library_does_worse_than_on_apache_kafka(state, tmp_path):
    recorded = read_recording()[state]
    hold = Hold(stalling=stalling(recorded))

    theirs = run_outage(STATES[state], tmp_path / "apache", LIBRARIES, hold, is_ours=False)
    ours = run_outage(STATES[state], tmp_path / "kbroker", LIBRARIES, hold, is_ours=True)

    # A race decides some faults, so one that Apache Kafka has in any run is allowed.
    allowed = {name: theirs[name].faults | recorded[name] for name in theirs}
    for name, faults in STATES[state].by_chance.items():
        allowed[name] |= faults
    assert_no_worse(ours, allowed)


@pytest.mark.parametrize(
    ("kind", "handled", "output", "faults"),
    [
        (Subscriber, [5, 6, 7], [], set()),
        (Subscriber, [10, 11], [], {"skips"}),
        (Subscriber, [4, 5, 6], [], {"repeats", "rewinds"}),
        (Subscriber, [5, 6, 5, 6, 7], [], {"repeats"}),
        (Producer, [5, 7], [5, 6, 7], set()),
        (Producer, [5, 7], [5, 7], {"drops"}),
        (Producer, [5, 6, 7], [5, 7], {"loses"}),
        (Producer, [5, 6], [5, 6, 6], {"repeats"}),
        (Producer, [5, 6], [6, 5], {"reorders"}),
        (Copier, [5, 7], [5, 6, 7], set()),
        (Copier, [5, 6], [5], {"loses"}),
        (Copier, [5, 7], [5, 7], {"skips"}),
        (Copier, [5, 6], [5, 5, 6], {"repeats"}),
    ],
)
def test_a_workers_records_show_its_faults(kind, handled, output, faults):
    worker = kind("java", "working")
    worker.handled = handled

    assert worker.record_faults(output) == faults
