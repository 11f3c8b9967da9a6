"""Bugs that only one scenario of a drill shows. Each fails there, and its twin passes."""

import os
import subprocess
from contextlib import nullcontext
from dataclasses import replace
from functools import partial

import pytest

from tests.interop.chaos.programs import JVM
from tests.interop.foreign import environments
from tests.interop.runner import drill
from tests.kit.jars import streams_libs

from .catalogue import MISTAKES
from .commands import ORDERS, as_service, in_rounds
from .mistake import Mistake
from .programs import HERE

pytestmark = pytest.mark.full

reported_once = partial(Mistake, family="librdkafka", evidence="one report")
LEADER_ACK = reported_once(
    id="leader-ack-only",
    bug="The producer has acks=1, so a leader that is cut off acknowledges records that are lost.",
    sources="https://blog.hibsbod.com/2023/02/26/story-of-our-kafka-message-loss",
    output="topic",
)
FULL_QUEUE = reported_once(
    id="full-queue-awaited-without-poll",
    bug="It waits for room in the producer's queue, in the only thread whose polls make room.",
    sources="syslog-ng/syslog-ng#3305",
    output="topic",
)
FULL_SEGMENT = reported_once(
    id="full-segment-drops-row",
    bug="The row that finds a segment full starts the next one, but is not stored in it.",
    sources="apache/pinot#66",
)
(CONCURRENT,) = (each for each in MISTAKES if each.id == "handlers-run-concurrently")


def with_a_slow_order(folder, *, is_twin):
    orders = [ORDERS[0] | {"cents": 100_000}, *ORDERS[1:]]
    return as_service(CONCURRENT, folder, is_twin=is_twin, orders=orders)


def totals_in_streams(folder, *, is_twin):
    """Return the options of a Streams application, after timothyrenner/kafka-streams-ex#1."""
    libs = f"{streams_libs()}/*"

    def build(sources, target):
        subprocess.run(["javac", "-cp", libs, "-d", target, *sources], check=True)

    classes = environments.built("mistakes-streams", sorted(HERE.glob("streams/*.java")), build)
    java = [*JVM, "-cp", f"{classes}{os.pathsep}{libs}", "CacheOutlivesTask"]
    promises = replace(LEADER_ACK, expect="exactly-once", ordered=True)
    return as_service(promises, folder, is_twin=is_twin) | {
        "command": [*java, *(["--twin"] if is_twin else [])],
        "setup": "rm -rf state-{job}",
        "env": {"STATE_DIR": "state-{job}/{instance}"},
    }


# The slowest come first. A hang is confirmed by waiting out the patience several times.
CASES = {
    FULL_QUEUE.id: (partial(in_rounds, FULL_QUEUE), "idle+backlog", "stuck"),
    "cache-outlives-task": (totals_in_streams, "first.commit+eviction", "wrong"),
    LEADER_ACK.id: (partial(in_rounds, LEADER_ACK), "write+isolated-node", "lost"),
    FULL_SEGMENT.id: (partial(in_rounds, FULL_SEGMENT), "idle+backlog", "lost"),
    CONCURRENT.id: (with_a_slow_order, "baseline", "reordered"),
}


@pytest.mark.parametrize(("options_in", "scenario", "harm"), CASES.values(), ids=CASES)
def test_a_bug_fails_its_scenario_with_the_expected_harm_and_its_twin_passes(
    options_in, scenario, harm
):
    def report(*, is_twin):
        return drill(
            lambda folder: nullcontext(options_in(folder, is_twin=is_twin)), only=[scenario]
        ).report

    assert [each.harm for each in report(is_twin=False).bugs] == [harm]
    assert {each.result for each in report(is_twin=True).drills} == {"ok"}
