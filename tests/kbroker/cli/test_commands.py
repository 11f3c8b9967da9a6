"""`kbroker produce` and `consume` against a running broker, and their errors."""

import json
import subprocess
import sys
from typing import TYPE_CHECKING

import pytest

from kbroker.compat.kit.waiting import TIMEOUT_S

if TYPE_CHECKING:
    from pathlib import Path

    from .conftest import Terminal


def test_produced_lines_are_consumed_from_the_beginning_an_offset_or_a_time(
    terminal: Terminal,
) -> None:
    terminal.run("topics", "create", "lines", "--partitions", "1")
    terminal.run("produce", "lines", typed="one\ntwo\nthree")
    assert terminal.run("consume", "lines", "--from-beginning", "--max", "3") == "one\ntwo\nthree\n"
    assert terminal.run("consume", "lines", "--offset", "1", "--max", "1") == "two\n"
    assert terminal.run("consume", "lines", "--offset", "-1", "--max", "1") == "three\n"
    assert terminal.run("consume", "lines", "--partition", "0", "--since", "0", "--max", "1") == (
        "one\n"
    )
    assert terminal.run("consume", "lines", "--timeout", "0") == ""


@pytest.mark.parametrize("codec", ["gzip", "snappy", "lz4", "zstd"])
def test_produce_and_consume_round_trip_with_each_compression_codec(
    terminal: Terminal, codec: str
) -> None:
    terminal.run("produce", f"codec-{codec}", "--compression", codec, typed="x" * 1000 + "\n")
    out = terminal.run("consume", f"codec-{codec}", "--from-beginning", "--max", "1")
    assert out == "x" * 1000 + "\n"


def test_keys_headers_and_null_values_round_trip_through_produce_and_consume(
    terminal: Terminal,
) -> None:
    terminal.run(
        "produce",
        "keyed",
        "--key-separator",
        ":",
        "--header",
        "h=1",
        "--null",
        "NULL",
        typed="a:b\nc:NULL\n",
    )
    out = terminal.run(
        "consume", "keyed", "--from-beginning", "--max", "2", "--keys", "--headers", "--offsets"
    )
    assert out == "0:0\th=1\ta\tb\n0:1\th=1\tc\tnull\n"
    terminal.run("produce", "one.key", "--key", "k", typed="v\n")
    out = terminal.run(
        "consume", "one.key", "--from-beginning", "--max", "1", "--keys", "--separator", "="
    )
    assert out == "k=v\n"


def test_non_ascii_text_round_trips_through_produce_and_consume(terminal: Terminal) -> None:
    terminal.run("produce", "raw", typed="caf\u00e9 \u2713\n")
    assert terminal.run("consume", "raw", "--from-beginning", "--max", "1") == "café ✓\n"


def test_consume_with_a_group_resumes_at_the_committed_offset(terminal: Terminal) -> None:
    terminal.run("topics", "create", "shared", "--partitions", "2")
    terminal.run("produce", "shared", "--partition", "0", typed="1\n2\n3\n")
    words = ("consume", "shared", "--group", "g", "--from-beginning")
    assert terminal.run(*words, "--max", "2") == "1\n2\n"
    rows = [line.split() for line in terminal.run("groups", "list").splitlines()]
    assert ["g", "Empty", "classic", "consumer"] in rows
    out = terminal.run("groups", "describe", "g")
    assert out.startswith("g: Empty, classic, 0 members, lag 1\n")
    assert out.splitlines()[2].split() == ["shared", "0", "2", "3", "1", "-", "-", "-"]
    assert terminal.run(*words, "--timeout", "0.1") == "3\n"


def test_consume_with_a_group_resumes_in_partitions_of_which_it_printed_nothing(
    terminal: Terminal,
) -> None:
    terminal.run("topics", "create", "quiet:3")
    terminal.run("produce", "quiet", "--partition=0", typed="first\n")
    words = ("consume", "quiet", "--group=quiet")
    assert terminal.run(*words, "--from-beginning", "--max=1") == "first\n"
    for index in range(3):
        terminal.run("produce", "quiet", f"--partition={index}", typed=f"{index}\n")
    assert sorted(terminal.run(*words, "--until-end").split()) == ["0", "1", "2"]


def test_a_described_group_names_the_records_of_partitions_without_a_commit(
    terminal: Terminal,
) -> None:
    terminal.run("topics", "create", "partly:1")
    terminal.run("produce", "partly", typed="1\n")
    terminal.run("consume", "partly", "--group=partly", "--from-beginning", "--max=1")
    terminal.run("topics", "alter", "partly", "--partitions=3")
    terminal.run("produce", "partly", "--partition=1", typed="2\n3\n4\n")
    terminal.run("topics", "delete-records", "partly:1", "--before-offset=1")
    words = ("groups", "describe", "partly")
    title, *_, last = terminal.run(*words).splitlines()
    assert title.endswith("lag 0, and 2 unread records without a commit")
    assert last.split() == ["partly", "1", "3", "2"]
    assert terminal.run(*words, "--members").startswith(title)
    assert terminal.run(*words, "--state").split()[-2:] == ["0", "2"]
    (group,) = terminal.run_json(*words)
    assert (group["lag"], len(group["partitions"]), group["unread_without_commit"]) == (0, 1, 2)
    assert [each["unread"] for each in group["partitions_without_commit"]] == [2, 0]


def test_produce_says_when_it_creates_the_topic(terminal: Terminal) -> None:
    notice = "Topic 'ordrs' did not exist, and was created with 1 partition.\n"
    assert terminal.run_with_errors("produce", "ordrs") == ("", notice)
    assert terminal.run_with_errors("produce", "ordrs") == ("", "")


def test_consume_with_a_group_asks_for_stable_offsets(kafka) -> None:
    kafka.produce("orders", [b"tea"])
    words = ["consume", "orders", "--group", "g", "--from-beginning", "--max", "1"]
    command = [sys.executable, "-m", "kbroker", *words, "--bootstrap", kafka.bootstrap]
    subprocess.run(command, check=True, capture_output=True, timeout=TIMEOUT_S)
    assert {each.body["require_stable"] for each in kafka.requests(api="OffsetFetch")} == {True}


def test_consume_resets_a_committed_offset_that_is_below_the_log_start_offset(
    terminal: Terminal,
) -> None:
    terminal.run("topics", "create", "trimmed", "--partitions", "1")
    terminal.run("produce", "trimmed", typed="1\n2\n3\n")
    words = ("consume", "trimmed", "--group", "late", "--from-beginning")
    assert terminal.run(*words, "--max", "1") == "1\n"
    terminal.run("topics", "delete-records", "trimmed", "--before-offset", "2")
    assert terminal.run(*words, "--max", "1") == "3\n"


@pytest.mark.parametrize(
    ("words", "sentence"),
    [
        (("consume", "nope"), "There is no topic 'nope'."),
        (("consume", "orders", "--partition", "9"), "the partitions of orders are 0 to 2."),
        (("produce", "orders", "--partition", "9"), "the partitions of orders are 0 to 2."),
        (("produce", "a b"), "INVALID_TOPIC_EXCEPTION"),
        pytest.param(
            ("consume", "orders", "--max", "1", "--timeout", "0"),
            "Only 0 of 1 record arrived",
            marks=pytest.mark.slow,
        ),
        (("groups", "describe", "nope"), "There is no group 'nope'."),
        (("topics", "create", "x", "--replicas", "3"), "INVALID_REPLICATION_FACTOR"),
        (("topics", "list", "--bootstrap", "127.0.0.1:1"), "No broker answers at 127.0.0.1:1"),
    ],
)
def test_a_failed_command_prints_one_error_line(
    terminal: Terminal, words: tuple[str, ...], sentence: str
) -> None:
    error = terminal.run(*words, status=1)
    assert error.startswith("kbroker: ")
    assert sentence in error
    assert error.count("\n") == 1


def test_consume_stops_at_the_log_end_or_at_a_given_time(terminal: Terminal) -> None:
    terminal.run("topics", "create", "times:2:retention.ms=-1")
    for hour in range(4):
        time = f"2024-01-01T0{hour}:00:00Z"
        for partition in ("0", "1"):
            terminal.run(
                "produce", "times", "--timestamp", time, "--partition", partition, typed=f"{hour}\n"
            )
    words = ("consume", "times", "--from-beginning")
    assert sorted(terminal.run(*words, "--until-end").split()) == list("00112233")
    assert sorted(terminal.run(*words, "--until", "2024-01-01T02:00:00Z").split()) == list("0011")
    between = ("--since", "2024-01-01T01:00:00Z", "--until", "2024-01-01T03:00:00Z")
    assert sorted(terminal.run("consume", "times", *between).split()) == list("1122")
    for end in (["--until-end"], ["--until", "now"], ["--until-end", "--max", "9"]):
        assert sorted(terminal.run("consume", "times", *end).split()) == list("00112233")
    for start in ("--offset=latest", "--group=without-commits"):
        assert terminal.run("consume", "times", start, "--until-end") == ""
    assert terminal.run("consume", "times", "--offset", "earliest", "--max", "1") == "0\n"
    assert (
        terminal.run(
            *words, "--partition", "1", "--until-end", "--isolation-level", "read_uncommitted"
        )
        == "0\n1\n2\n3\n"
    )


def test_consume_with_a_group_and_until_end_commits_its_offsets(terminal: Terminal) -> None:
    terminal.run("topics", "create", "ended:3")
    terminal.run("produce", "ended", typed="1\n2\n3\n")
    words = ("consume", "ended", "--group", "ending", "--from-beginning", "--until-end")
    assert sorted(terminal.run(*words).split()) == ["1", "2", "3"]
    assert terminal.run(*words) == ""
    (group,) = terminal.run_json("groups", "describe", "ending")
    assert group["lag"] == 0


def test_the_json_output_of_consume_is_produced_back_unchanged(
    terminal: Terminal, tmp_path: Path
) -> None:
    terminal.run("topics", "create", "first:3:retention.ms=-1")
    terminal.run("topics", "create", "second:3:retention.ms=-1")
    raw = bytes(range(256)).replace(b"\n", b"").replace(b"\r", b"")
    terminal.run("produce", "first", typed=raw + b"\n" + "schön ✓\n".encode())
    terminal.run(
        "produce",
        "first",
        "--key-separator",
        ":",
        "--null",
        "-",
        "--header",
        "a=1",
        "--header",
        "b=",
        "--timestamp",
        "1700000000000",
        "--compression",
        "gzip",
        typed="k:v\nk:-\n-:\n",
    )
    given = {"value": {"base64": "/w=="}, "headers": {"x": None, "y": {"base64": "/w=="}}}
    terminal.run("produce", "first", "--json", typed=json.dumps(given) + "\n")
    lines = terminal.run("consume", "first", "--from-beginning", "--until-end", "--json")
    records = [json.loads(line) for line in lines.splitlines()]
    assert len(records) == 6
    assert {"base64": "/w=="} in [record["value"] for record in records]
    assert [["x", None], ["y", {"base64": "/w=="}]] in [record["headers"] for record in records]
    assert [r["timestamp"] for r in records if r["key"] == "k"] == [1_700_000_000_000] * 2
    file = tmp_path / "records"
    file.write_text(lines, "utf-8")
    terminal.run("produce", "second", "--json", "--file", str(file))
    again = terminal.run("consume", "second", "--from-beginning", "--until-end", "--json")
    assert sorted(again.replace('"topic":"second"', '"topic":"first"').splitlines()) == sorted(
        lines.splitlines()
    )


def test_produce_with_repartition_ignores_the_partition_in_a_json_line(terminal: Terminal) -> None:
    terminal.run("topics", "create", "narrow:1")
    line = '{"value": "v", "partition": 5}\n'
    error = terminal.run("produce", "narrow", "--json", typed=line, status=1)
    assert "Line 1: there is no partition 5. The partitions of narrow are 0 to 0." in error
    terminal.run("produce", "narrow", "--json", "--repartition", "--key", "k", typed=line)
    out = terminal.run("consume", "narrow", "--from-beginning", "--until-end", "--verbose")
    assert out.split("\t")[1:] == ["0:0", "-", "k", "v\n"]


@pytest.mark.parametrize(
    ("line", "sentence"),
    [
        ("x", "Line 1 is not JSON"),
        ("{", "Line 1 begins a value that does not end."),
        ("[1]", 'Line 1 is not a record: it must be an object with a "value".'),
        ('{"key": "k"}', 'Line 1 is not a record: it must be an object with a "value".'),
        ('{"value": 1}', "Line 1: value must be a string, an object, an array, null or"),
        ('{"value": {"base64": "x"}}', "Line 1: value is not valid base64"),
        ('{"value": "\\ud800"}', "Line 1: value contains half of a surrogate pair."),
        ('{"value": null, "headers": [["a"]]}', "Line 1: each header must be [name, value]."),
        ('{"value": null, "headers": 1}', "Line 1: headers must be"),
        ('{"value": null, "timestamp": -1}', "Line 1: timestamp must be a whole number"),
        ('{"value": null, "partition": true}', "Line 1: partition must be a whole number"),
    ],
)
def test_produce_rejects_a_json_line_that_is_not_a_record(
    terminal: Terminal, line: str, sentence: str
) -> None:
    assert sentence in terminal.run("produce", "orders", "--json", typed=line + "\n", status=1)


def test_produce_reads_json_arrays_and_indented_objects(terminal: Terminal) -> None:
    terminal.run("topics", "create", "layouts:1")
    array = json.dumps([{"value": "a"}, {"value": "b"}], indent=2)
    typed = f'{array}\n\ufeff{{\n  "value": "c"\n}}\n[{{"value": "d"}}, {{"value": "e"}}]'
    terminal.run("produce", "layouts", "--json", typed=typed)
    out = terminal.run("consume", "layouts", "--from-beginning", "--until-end")
    assert out.split() == list("abcde")


def test_produce_works_without_idempotence(terminal: Terminal) -> None:
    terminal.run("produce", "plain", "--no-idempotence", "--acks", "all", typed="x\n")
    assert terminal.run("consume", "plain", "--from-beginning", "--until-end") == "x\n"


def test_produce_accepts_lines_longer_than_its_read_buffer(
    terminal: Terminal, tmp_path: Path
) -> None:
    file = tmp_path / "lines"
    lines = ["x" * 300_000, "", "y", "z" * 262_144]
    file.write_text("\n".join(lines), "utf-8")
    terminal.run("produce", "long", "--file", str(file), "--partition", "0")
    out = terminal.run("consume", "long", "--from-beginning", "--until-end")
    assert out.split("\n") == [*lines, ""]
