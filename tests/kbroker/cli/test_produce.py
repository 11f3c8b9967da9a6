"""`kbroker produce` stores a file whole or not at all, and says what it has stored of a pipe."""

import errno
import json
import subprocess
import sys
import uuid

import pytest

from kbroker.cli.shared.streams.line_input import LINE_BYTES_MAX, READ_BYTES, Source
from kbroker.cli.shared.times import now_ms
from kbroker.compat.kit.waiting import TIMEOUT_S
from tests.kit.signals import IS_WINDOWS


@pytest.fixture
def topic():
    return f"produced-{uuid.uuid4()}"


@pytest.fixture
def saved(tmp_path):
    def save(text):
        (tmp_path / "lines").write_text(text, "utf-8")
        return f"--file={tmp_path}/lines"

    return save


@pytest.fixture
def small_chunks(monkeypatch):
    monkeypatch.setattr("kbroker.cli.shared.streams.line_input.READ_BYTES", 20)


@pytest.fixture(params=["in memory", "in a file", "large", "full disk"])
def any_holding(request, monkeypatch, small_chunks):
    """Try each way in which a file's records wait for the end of the check."""

    def write(*_):
        raise OSError(errno.ENOSPC, "No space")

    if request.param == "in a file":
        monkeypatch.setattr("kbroker.cli.shared.records.held.HELD_IN_MEMORY_BYTES", 1)
    elif request.param == "large":
        monkeypatch.setattr("kbroker.cli.produce.sending.HELD_FILE_BYTES_MAX", 1)
    elif request.param == "full disk":
        monkeypatch.setattr("tempfile.SpooledTemporaryFile.write", write)


def as_lines(*records):
    return "".join(f"{json.dumps(each)}\n" for each in records)


def values(served, topic):
    return [each.value.decode() for each in served.records(topic)]


def placed(served, topic):
    return sorted((r.partition, r.key, r.value, r.timestamp) for r in served.records(topic))


@pytest.mark.parametrize(
    ("words", "good", "bad", "sentence"),
    [
        (("--key-separator", ":"), "a:b", "c", "Line 3 does not contain the key separator ':'."),
        (("--json",), '{"value": "v"}', "x", "Line 3 is not JSON: "),
        (("--json",), '{"value": "v"}', "{", "Line 3 begins a value that is not JSON: "),
        (("--json",), '{"value": "v"}', '{"key": "k"}', "Line 3 is not a record: "),
        (
            ("--json",),
            '{"value": "v"}',
            '{"value": "v", "partition": 9}',
            "Line 3: there is no partition 9. ",
        ),
        pytest.param(
            (),
            "v",
            "x" * (LINE_BYTES_MAX + READ_BYTES),
            f"Line 3 is longer than {LINE_BYTES_MAX} bytes.",
            marks=pytest.mark.slow,
        ),
    ],
)
def test_an_invalid_line_stops_a_whole_file_but_only_the_rest_of_a_pipe(
    terminal, served, topic, saved, words, good, bad, sentence
):
    text = f"{good}\n{good}\n{bad}\n{good}\n"
    terminal.run("topics", "create", topic)
    error = terminal.run("produce", topic, saved(text), *words, status=1)
    assert error.startswith(f"kbroker: {sentence}")
    assert (error.endswith(" Nothing was sent.\n"), values(served, topic)) == (True, [])

    error = terminal.run("produce", topic, saved(text), "--stream", *words, status=1)
    assert error.startswith(f"kbroker: {sentence}")
    assert " 2 records were stored. To go on without duplicates, " in error
    assert len(values(served, topic)) == 2


@pytest.mark.parametrize("words", [("--key-separator", ":"), ("--json",)])
def test_the_advice_for_an_invalid_line_after_several_chunks_stores_each_record_once(
    terminal, served, topic, words
):
    count = 2 * READ_BYTES // 200 + 10
    lines = [as_lines({"value": f"{number:200}"}) for number in range(count + 2)]
    error = terminal.run("produce", topic, *words, typed="".join(lines[:count]) + "bad", status=1)
    assert f"kbroker: Line {count + 1} " in error
    assert f" {count} records were stored. " in error
    assert f"`kbroker topics delete {topic} --bootstrap {served.bootstrap}` and start" in error
    assert error.endswith(f"its first {count} records, as with `tail -n +{count + 1}`.\n")
    terminal.run("produce", topic, *words, typed="".join(lines[count:]))
    assert len(set(values(served, topic))) == len(values(served, topic)) == len(lines)


@pytest.mark.parametrize(
    "text",
    ['\n{"value":"v"}\nx', '[{"value":"v"},\n1]', '{"value":"v"} 1', '{\n"value":"v"}\nx'],
)
def test_tail_is_advised_only_if_each_line_is_a_record(terminal, topic, text):
    error = terminal.run("produce", topic, "--json", typed=text, status=1)
    assert error.endswith("without its first record.\n")


@pytest.mark.usefixtures("any_holding")
def test_a_file_of_several_chunks_is_stored_whole_or_not_at_all(terminal, served, topic, saved):
    text = as_lines(*({"value": str(n), "partition": n // 4, "note": n} for n in range(12)))
    error = terminal.run("produce", topic, "--json", saved(text + "x"), status=1)
    assert error.endswith(" Nothing was sent.\n")
    assert topic not in terminal.run("topics", "list")
    _, notices = terminal.run_with_errors("produce", topic, "--json", saved(text))
    assert (notices.count("ignored: note"), "created with 3 partitions" in notices) == (1, True)
    assert [each[:3:2] for each in placed(served, topic)] == sorted(
        (n // 4, b"%d" % n) for n in range(12)
    )


@pytest.mark.parametrize(("later", "stored"), [("a\nb\nunchecked\n", ["a", "b"]), ("a\n", ["a"])])
def test_a_large_file_that_changes_after_the_check_gives_no_other_lines(
    terminal, served, topic, saved, monkeypatch, later, stored
):
    monkeypatch.setattr("kbroker.cli.produce.sending.HELD_FILE_BYTES_MAX", 1)
    rewind = Source.rewind
    monkeypatch.setattr(Source, "rewind", lambda self: (saved(later), rewind(self)))
    is_shorter = len(stored) < 2
    error = terminal.run("produce", topic, saved("a\nb\n"), status=int(is_shorter))
    assert ("has become shorter" in error, values(served, topic)) == (is_shorter, stored)


@pytest.mark.usefixtures("small_chunks")
@pytest.mark.parametrize(
    ("config", "bad", "harmless", "sentence"),
    [
        ("max.message.bytes=1000", {"value": "x" * 930}, {"value": "x" * 929}, "Record 3 needs"),
        ("cleanup.policy=compact", {"key": None}, {"key": ""}, "Record 3 has no key"),
        ("message.timestamp.after.max.ms=60000", {"timestamp": 2**50}, {}, "--timestamp now"),
        (
            "message.timestamp.before.max.ms=3600000",
            {"timestamp": now_ms() - 2 * 86_400_000},
            {},
            "--timestamp now",
        ),
    ],
)
def test_a_file_with_a_record_that_the_topic_would_reject_is_not_sent(
    terminal, served, topic, saved, config, bad, harmless, sentence
):
    terminal.run("topics", "create", f"{topic}:1:{config}")
    good = {"key": "k", "value": "v", "timestamp": now_ms()}
    error = terminal.run(
        "produce", topic, "--json", saved(as_lines(good, good, good | bad)), status=1
    )
    assert (sentence in error, config in error, values(served, topic)) == (True, True, [])
    terminal.run("produce", topic, "--json", saved(as_lines(good, good, good | harmless)))
    assert len(values(served, topic)) == 3


def test_a_record_that_fits_only_when_compressed_is_sent(terminal, served, topic, saved):
    terminal.run("topics", "create", f"{topic}:1:max.message.bytes=1000")
    terminal.run("produce", topic, "--compression=zstd", saved("x" * 5000))
    assert values(served, topic) == ["x" * 5000]


def test_a_read_error_is_reported(terminal, topic, tmp_path):
    terminal.run("topics", "create", topic)
    error = terminal.run("produce", topic, "--file", str(tmp_path), status=1)
    # Windows does not even open a directory.
    why = "Permission denied" if IS_WINDOWS else "Is a directory. Nothing was sent"
    assert error == f"kbroker: --file {tmp_path}: {why}.\n"


def test_other_partitions_are_written_and_counted_when_one_rejects_a_record(
    terminal, served, topic, saved
):
    terminal.run("topics", "create", f"{topic}:2:max.message.bytes=70000")
    lines = [(0, "first"), (1, "x" * 80_000), (0, "y" * 60_000), (0, "z" * 60_000), (1, "last")]
    text = as_lines(*({"value": v, "partition": p} for p, v in lines))
    with served.faults.add(api="DescribeConfigs", error="TOPIC_AUTHORIZATION_FAILED"):
        error = terminal.run("produce", topic, "--json", saved(text), status=1)
    assert error.startswith(f"kbroker: Partition {topic}-1 rejected the records: ")
    assert " 3 records were stored. " in error
    assert f"records 1 to 5 that `kbroker consume {topic} --until-end --bootstrap " in error
    assert list(map(len, values(served, topic))) == [5, 60_000, 60_000]


def test_records_without_a_response_are_not_said_to_be_missing(
    terminal, served, topic, monkeypatch
):
    terminal.run("topics", "create", topic)
    monkeypatch.setattr("kbroker.client.cluster.ATTEMPTS_MAX", 2)
    with served.faults.add(api="Produce", disconnect="after"):
        error = terminal.run("produce", topic, typed="a\nb\n", status=1)
    assert " 0 records were stored, and up to 2 more may be. " in error
    assert values(served, topic) == ["a", "b"]


@pytest.mark.usefixtures("small_chunks")
def test_the_pipeline_copies_a_topic_of_several_partitions(terminal, served, topic):
    served.create_topics([f"{topic}:3"])
    served.produce(topic, [{"key": "k", "value": str(n), "partition": n % 3} for n in range(6)])
    printed = terminal.run("consume", topic, "--until-end", "--json")
    terminal.run(
        "produce", f"{topic}-copy", "--json", typed="".join(sorted(printed.splitlines(True)))
    )
    assert placed(served, f"{topic}-copy") == placed(served, topic)


def test_a_new_topic_gets_the_partition_of_the_option(terminal, served, topic):
    terminal.run("produce", topic, "--partition=2", typed="v")
    assert [each.partition for each in served.records(topic)] == [2]


@pytest.mark.usefixtures("small_chunks")
def test_a_new_topic_does_not_grow_after_a_key_has_chosen_a_partition(
    terminal, served, topic, saved
):
    text = as_lines({"key": "k", "value": "first"}, {"value": "second", "partition": 2})
    assert "add --repartition" in terminal.run("produce", topic, "--json", typed=text, status=1)
    assert values(served, topic) == ["first"]
    terminal.run("produce", f"{topic}-file", "--json", saved(text))


def test_a_new_topic_that_may_not_grow_gets_no_record_of_a_file(terminal, served, topic, saved):
    text = as_lines({"value": "a", "partition": 0}, {"value": "b", "partition": 1})
    with served.faults.add(api="CreatePartitions", error="TOPIC_AUTHORIZATION_FAILED"):
        error = terminal.run("produce", topic, "--json", saved(text), status=1)
    assert ("The records need 2 partitions." in error, values(served, topic)) == (True, [])


def test_a_new_schemas_topic_gets_the_configs_of_the_registry(kafka, terminal):
    words = "produce", "_schemas", "--json", f"--bootstrap={kafka.bootstrap}"
    error = terminal.run(*words, typed='{"key":"{}","value":null,"partition":1}', status=1)
    assert ("there is no partition 1" in error, "topics alter" in error) == (True, False)
    terminal.run(*words, typed='{"key":"{}","value":null,"partition":0}')
    assert kafka.configs.get(topic="_schemas")["cleanup.policy"] == "compact"


@pytest.mark.slow
@pytest.mark.skipif(sys.platform != "linux", reason="only Linux enforces ulimit -v")
@pytest.mark.parametrize("words", [(), ("--json",)])
def test_a_long_line_under_a_memory_limit_gives_a_message(served, topic, saved, words):
    served.create_topics([topic])
    path = saved(as_lines({"value": "x" * 60_000_000}))
    command = [sys.executable, "-m", "kbroker", "produce", topic, path, *words]
    limited = ["sh", "-c", 'ulimit -v 250000; exec "$@"', "sh", *command]
    limited.append(f"--bootstrap={served.bootstrap}")
    done = subprocess.run(limited, capture_output=True, text=True, timeout=TIMEOUT_S)
    assert (done.returncode, done.stderr.count("\n")) == (1, 1), done.stderr
    assert "does not fit into the memory" in done.stderr or "max.message.bytes" in done.stderr
