"""A start on stored data names the topics that differ, and changes none."""

import json
import re
import signal
import subprocess
from contextlib import contextmanager

import pytest
import trio

from kbroker.client.cluster import connect
from kbroker.client.command_config import connect_with
from kbroker.compat.kit.waiting import TIMEOUT_S
from kbroker.config.parsers.topic_spec import TopicSpec
from kbroker.local.cluster.topic_differences import compare_with_cluster
from kbroker.local.interpreter import kbroker_command
from kbroker.system.commands import split
from kbroker.testing import cluster
from tests.kit.signals import APART, signal_until_it_ends

pytestmark = pytest.mark.slow

WARNING = r"topic (\w+) exists and is left unchanged: (.*)\. To apply that.*: kbroker (.*)"
SAME = "--topic=same:1:min.cleanable.dirty.ratio=0.50,cleanup.policy=delete"
KEEPING = "orders:1:retention.ms=-1"  # so that the stored policy deletes nothing
EDITED = ["--topic=orders:3:cleanup.policy=compact", "--topic=wide:1"]
SEED = [
    {"topic": "orders", "partitions": 3, "configs": {"cleanup.policy": "compact"}},
    {"topic": "wide", "partitions": 1},
    {"topic": "same", "partitions": 9},  # --topic overrides it
    {"topic": "undescribed", "partition": 0, "value": "v"},
]


@contextmanager
def started(*words):
    """Run the command during the block, and yield the warnings of its start."""
    command = kbroker_command(*words, "--port=0", "--data=data")
    with open("errors", "wb") as errors:
        process = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=errors, **APART)
    try:
        ready = process.stdout.readline()
        with open("errors", encoding="utf-8") as errors:
            assert ready.startswith(b"ready: "), errors.read()
            yield re.findall(WARNING, errors.read())
    finally:
        signal_until_it_ends(process, signal.SIGTERM)


@pytest.mark.parametrize(
    ("command", "edit", "variable"),
    [
        (["serve"], EDITED[:1], "wide:1:3"),
        (["serve"], ["--seed=seed.jsonl"], "orders:3:1:compact"),
        (["cluster", "start", "--nodes=1"], EDITED, ""),
        (["cluster", "start", "--nodes=1"], ["--seed=seed.jsonl"], ""),
    ],
)
def test_each_difference_is_named_with_a_command_that_applies_it(
    command, edit, variable, shell, tmp_path, monkeypatch
):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "seed.jsonl").write_text("\n".join(map(json.dumps, SEED)), "utf-8")
    first = [f"--topic={each}" for each in (KEEPING, "wide:2", "same", "undescribed:2")]
    with started(*command, *first) as warnings:
        assert warnings == []
    monkeypatch.setenv("KAFKA_CREATE_TOPICS", variable)
    with started(*command, SAME, *edit) as warnings:
        assert [each[:2] for each in warnings] == [
            ("orders", "it has 1 partition, not 3"),
            ("orders", "its cleanup.policy is delete, not compact"),
            ("wide", "it has 2 partitions, not 1"),
        ]
        for *_, advice in warnings:
            shell.run(*split(advice))  # `topics alter` fails if the start has added partitions
    with started(*command, SAME, *edit) as warnings:
        assert warnings == []


@pytest.mark.parametrize("command", [["serve"], ["cluster", "start", "--nodes=1"]])
def test_a_detached_start_prints_only_its_own_warnings(command, shell, tmp_path):
    data = f"--data={tmp_path}"
    (tmp_path / "kbroker.log").write_text("2020-01-01 00:00:00,000 WARNING kbroker: old\n", "utf-8")
    for topic in ("orders", "orders:3"):
        words = kbroker_command(*command, "--detach", "--port=0", data, f"--topic={topic}")
        done = subprocess.run(words, capture_output=True, text=True, timeout=TIMEOUT_S)
        shell.run("stop", data)
    (line,) = done.stderr.splitlines()
    assert "it has 1 partition, not 3" in line


def test_other_replicas_are_named_only_if_there_are_enough_brokers(caplog):
    async def compare(address):
        async with connect([address], connect_with(None), "test") as client:
            for replicas in (None, -1, 1, 2, 3):
                wanted = TopicSpec("orders", 1, {}, replicas=replicas)
                await compare_with_cluster([wanted], client, address)

    with cluster(2, ["orders"], {"default.replication.factor": 1}) as kafka:
        trio.run(compare, (kafka.nodes[0].host, kafka.nodes[0].port))
    ((_, difference, advice),) = re.findall(WARNING, caplog.text)
    assert difference == "it has 1 replica, not 2"
    assert advice.startswith("topics delete orders")


@pytest.mark.parametrize(
    ("command", "edit"),
    [
        (["serve"], "--seed=seed.jsonl"),
        (["cluster", "start", "--nodes=1"], "--seed=seed.jsonl"),
        (["cluster", "start", "--nodes=3"], "--topic=old:1:retention.ms=-1"),
    ],
)
def test_a_longer_retention_is_refused_before_retention_runs_and_its_cure_keeps_the_records(
    command, edit, tmp_path, monkeypatch
):
    monkeypatch.chdir(tmp_path)
    old = [{"topic": "old", "allow_expired": True}, {"topic": "old", "value": "v", "timestamp": 1}]
    (tmp_path / "seed.jsonl").write_text(json.dumps(old), "utf-8")
    with started(*command, "--seed=seed.jsonl", f"--set=log.initial.task.delay.ms={2**60}"):
        pass
    old[0]["configs"] = {"retention.ms": -1}
    (tmp_path / "seed.jsonl").write_text(json.dumps(old), "utf-8")
    words = [*command, edit, "--set=log.initial.task.delay.ms=0"]

    again = kbroker_command(*words, "--port=0", "--data=data")
    refused = subprocess.run(again, capture_output=True, text=True, timeout=TIMEOUT_S)
    assert refused.returncode != 0
    cure = re.search(r"topic old exists .* repeat this start with (\S+ \S+)\. ", refused.stderr)
    with started(*words, *cure[1].split()) as warnings:
        assert warnings == []
    segments = list(tmp_path.glob("data/**/old-0/*.log"))
    assert {(each.name, each.stat().st_size > 0) for each in segments} == {(f"{0:020}.log", True)}
