"""`kbroker spread`, against a broker in another thread."""

import json
import os
import sys
from typing import TYPE_CHECKING

import pytest

from kbroker.cli import main

if TYPE_CHECKING:
    from .conftest import Terminal


def test_spread_copies_a_topic_to_more_partitions_and_back_returns_the_group(
    terminal: Terminal,
) -> None:
    terminal.run("topics", "create", "jobs:2")
    terminal.run("produce", "jobs", typed="".join(f"{number}\n" for number in range(100)))
    out = terminal.run("spread", "jobs", "jobs-wide", "--partitions", "5x", "--group", "workers")
    last = json.loads(out.splitlines()[-1])
    assert (last["records"], last["offsets"], last["offsets_total"]) == (100, 100, 100)
    assert last["is_finished"]
    (wide,) = terminal.run_json("topics", "describe", "jobs-wide")
    assert wide["partition_count"] == 10
    assert wide["configs"]["retention.ms"] == "-1"

    # A different partition count is refused, and the same count resumes the copy.
    error = terminal.run("spread", "jobs", "jobs-wide", "--partitions", "9", status=1)
    assert "Topic 'jobs-wide' has 10 partitions, not 9." in error
    out = terminal.run("spread", "jobs", "jobs-wide", "--partitions", "10")
    assert json.loads(out.splitlines()[-1])["records"] == 0

    read = terminal.run(
        "consume", "jobs-wide", "--group", "workers", "--from-beginning", "--max=100"
    )
    assert sorted(map(int, read.split())) == list(range(100))
    out = terminal.run("spread", "jobs", "jobs-wide", "--group", "workers", "--back", "--delete")
    assert json.loads(out.splitlines()[-1]) == {"lag": 0, "is_finished": True}
    assert "There is no topic" in terminal.run("topics", "describe", "jobs-wide", status=1)
    (group,) = terminal.run_json("groups", "describe", "workers")
    assert [each["lag"] for each in group["partitions"] if each["topic"] == "jobs"] == [0, 0]


@pytest.mark.parametrize(
    ("words", "sentence"),
    [
        ("orders orders", "SOURCE and TARGET are the same topic."),
        ("orders wide --commit", "--commit needs --group."),
        ("orders wide --back", "--back needs --group."),
        ("orders wide --delete", "--delete is only for --back."),
        (
            "orders wide --group g --back --by-key",
            "--back cannot be combined with --partitions, --by-key or --commit.",
        ),
        ("nowhere wide --partitions 10x", "There is no topic 'nowhere'."),
        (
            "orders wide",
            "There is no topic 'wide'. --partitions 10x creates it with ten times the partitions "
            "of 'orders'.",
        ),
        (
            "orders wide --partitions ten",
            "--partitions ten: expected a number, or a factor such as 10x.",
        ),
        (
            "orders wide --partitions 0x",
            "--partitions 0x: expected a number, or a factor such as 10x.",
        ),
    ],
)
def test_invalid_spread_arguments_are_explained(
    terminal: Terminal, words: str, sentence: str
) -> None:
    assert terminal.run("spread", *words.split(), status=1) == f"kbroker: {sentence}\n"


def test_a_script_moves_a_group_without_offsets_only_with_from_beginning(terminal):
    name = "fresh"
    terminal.run("topics", "create", f"{name}:1")
    terminal.run("produce", name, typed="a\nb\n")
    words = ["spread", name, f"{name}-wide", "--partitions=2", f"--group={name}", "--commit"]
    assert f"Group '{name}' has no offsets in '{name}'" in terminal.run(*words, status=1)
    assert f"{name}-wide" not in terminal.run("topics", "list")
    terminal.run_with_errors(*words, "--from-beginning")
    read = terminal.run("consume", f"{name}-wide", f"--group={name}", "--max=2", "--timeout=30")
    assert sorted(read.split()) == ["a", "b"]


@pytest.mark.parametrize(("reply", "status"), [("y", 0), ("", 1), ("no", 1)])
def test_a_user_at_a_terminal_is_asked_before_a_group_without_offsets_is_moved(
    terminal, monkeypatch, reply, status
):
    name = f"asked-{reply}"
    terminal.run("topics", "create", f"{name}:1")
    words = ["spread", name, f"{name}-wide", "--partitions=2", f"--group={name}", "--commit"]
    keyboard, screen = pytest.importorskip("pty").openpty()
    with open(keyboard, "wb", 0) as typing, open(screen) as stdin, open(os.dup(screen), "w") as out:
        typing.write(f"{reply}\n".encode())
        with monkeypatch.context() as patch:
            patch.setattr(sys, "stdin", stdin)
            patch.setattr(sys, "stdout", out)
            assert main(words) == status
    assert (f"{name}-wide" in terminal.run("topics", "list")) is (status == 0)


def test_a_script_whose_output_is_a_terminal_but_whose_input_is_not_is_not_asked(
    terminal, monkeypatch, capfd
):
    terminal.run("topics", "create", "unasked:1")
    words = ["spread", "unasked", "unasked-wide", "--partitions=2", "--group=unasked", "--commit"]
    keyboard, screen = pytest.importorskip("pty").openpty()
    with (
        open(keyboard, "rb"),
        open(screen, "w") as out,
        open(os.devnull) as stdin,
        monkeypatch.context() as patch,
    ):
        patch.setattr(sys, "stdin", stdin)
        patch.setattr(sys, "stdout", out)
        assert main(words) == 1
    assert "--from-beginning" in capfd.readouterr().err


def test_a_resumed_run_must_have_the_options_of_the_first(terminal):
    terminal.run("topics", "create", "resumed:1")
    terminal.run("produce", "resumed", "--key=k", typed="a\n")
    words = ("spread", "resumed", "resumed-wide")
    terminal.run(*words, "--partitions=2", "--group=owner", "--by-key")
    assert "began with --by-key" in terminal.run(*words, status=1)
    terminal.run(*words, "--by-key")
    assert "with --group owner" in terminal.run(*words, "--by-key", "--group=other", status=1)
    assert "group 'owner'" in terminal.run(*words, "--back", "--delete", "--group=other", status=1)
    terminal.run("topics", "alter", "resumed-wide", "--partitions=3")
    assert "partitions were added" in terminal.run(*words, "--by-key", status=1)


def spread_without_group(terminal, name):
    """Spread two records, and return the words of that command with --group."""
    terminal.run("topics", "create", f"{name}:1")
    terminal.run("produce", name, typed="a\nb\n")
    terminal.run("spread", name, f"{name}-wide", "--partitions=2")
    return "spread", name, f"{name}-wide", f"--group={name}"


def follow(terminal, refusal):
    terminal.run(*refusal.rpartition("run: kbroker ")[2].split())


def test_a_backlog_that_a_group_has_skipped_is_not_deleted_and_can_be_read(terminal):
    words = spread_without_group(terminal, "skipped")
    consume = ("consume", "skipped-wide", "--group=skipped", "--until-end")
    to_end = ("skipped", "--topic=skipped-wide", "--to-latest", "--execute")
    terminal.run("groups", "reset-offsets", *to_end)  # as a consumer with default settings commits
    refusal = terminal.run(*words, "--back", "--delete", status=1)
    assert terminal.run(*words, status=1) == refusal
    follow(terminal, refusal)
    assert sorted(terminal.run(*consume).split()) == ["a", "b"]
    terminal.run(*words, "--back", "--delete", "--from-beginning")
    assert "skipped-wide" not in terminal.run("topics", "list")


def test_a_group_that_is_named_before_it_reads_the_target_skips_nothing(terminal):
    words = spread_without_group(terminal, "named")
    follow(terminal, terminal.run(*words, "--back", status=1))
    read = terminal.run("consume", "named-wide", "--group=named", "--until-end")
    assert sorted(read.split()) == ["a", "b"]
    terminal.run(*words, "--back", "--delete")
