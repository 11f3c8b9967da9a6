"""A start on stored data names the topics that differ, and changes none."""

import json
import re
import signal
import subprocess
from contextlib import contextmanager

import pytest

from kbroker.local.interpreter import kbroker_command
from kbroker.system.commands import split
from tests.kit.signals import APART, signal_until_it_ends

pytestmark = pytest.mark.slow

WARNING = r"topic (\w+) exists and is left unchanged: (.*)\. To apply that.*: kbroker (.*)"
SAME = "--topic=same:1:min.cleanable.dirty.ratio=0.50,cleanup.policy=delete"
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
    first = [f"--topic={each}" for each in ("orders", "wide:2", "same", "undescribed:2")]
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
