"""The usual admin and start-up calls of each stock client succeed with strict mode and chaos."""

import subprocess
import sys
from contextlib import ExitStack

import pytest

from kbroker.compat.kit.waiting import attempts
from kbroker.testing import broker
from tests.interop.foreign.environments import go_program, node_program

from .programs import has_committed_all, java_command
from .seeds import SETTINGS
from .start_up import NAME, VALUES

pytestmark = [pytest.mark.own_broker, pytest.mark.full]

GO_CLIENTS = ("franz-go", "sarama", "kafka-go")


def command_of(client, folder):
    if client == "java":
        return java_command("StartUp", folder)
    if client == "kafkajs":
        return node_program("start_up.js", folder)
    if client in GO_CLIENTS:
        return [*go_program("startup", folder), client]
    return [sys.executable, "-m", "tests.interop.chaos.start_up", client]


@pytest.mark.parametrize(
    "client", ["kafkajs", "librdkafka", "kafka-python", "aiokafka", "java", *GO_CLIENTS]
)
def test_a_client_creates_describes_writes_and_reads_a_topic(client, tmp_path):
    command = command_of(client, tmp_path)
    # Each client gets new brokers, because strict mode refuses only the first requests.
    # There is no cluster, because its other nodes can learn of a topic after the response.
    starts = {
        "strict": broker(settings=SETTINGS | {"kbroker.strict": True}),
        "chaos": broker(settings=SETTINGS, chaos=1),
    }
    with ExitStack() as stack:
        runs = []
        for mode, start in starts.items():
            kafka = stack.enter_context(start)
            program = stack.enter_context(subprocess.Popen([*command, kafka.bootstrap]))
            stack.callback(program.kill)
            runs.append((mode, kafka, program))
        for mode, kafka, program in runs:
            for attempt in attempts(f"stalled with {mode}", interval_s=0.3):
                if NAME in kafka.groups() and has_committed_all(kafka, NAME, NAME, 1):
                    break
                attempt.result = kafka.chaos()
                assert program.poll() is None, f"failed with {mode}: {attempt.result}"
            assert {each.value for each in kafka.records(NAME)} == set(VALUES)
            assert program.poll() is None
