"""`topics export`, `load` and `copy` move what was chosen, whole or not at all."""

import json
import subprocess
import sys
import time

import pytest

from kbroker.cli.topics import transfer
from kbroker.client.records import ranges
from kbroker.client.records.producer import Producer
from kbroker.common.inputs import UserError
from kbroker.compat.kit.waiting import TIMEOUT_S, attempts
from kbroker.harness.control.seed import read_seed
from kbroker.local.secure.clients import command_config
from kbroker.local.secure.registry import LOGIN_VARIABLE
from kbroker.testing import broker
from tests.kbroker.cli.topics.topic_contents import contents, framed, new_name, topics, values
from tests.kbroker.services.registry import shop
from tests.kbroker.services.registry.clients import Http, record
from tests.kit.signals import needs_posix

pytestmark = pytest.mark.slow

DAY_MS = 86_400_000


@pytest.fixture
def topic():
    return new_name()


@pytest.fixture
def export(shell, source):
    def run(*words, status=0):
        bootstrap = f"--bootstrap={source.bootstrap}"
        return shell.run("topics", "export", *words, bootstrap, status=status)

    return run


@pytest.fixture
def load(shell, target):
    def run(seed, *words, status=0):
        text = seed if isinstance(seed, str | bytes) else "\n".join(map(json.dumps, seed))
        bootstrap = f"--bootstrap={target.bootstrap}"
        return shell.run("topics", "load", *words, bootstrap, typed=text, status=status)

    return run


def now_ms():
    return time.time_ns() // 1_000_000


@pytest.mark.parametrize(
    ("options", "expected"),
    [
        (["--last=3"], b"bcd"),
        (["--last=9"], b"abcd"),
        (["--last=0"], b""),
        (["--since=2000", "--until=4000"], b"bc"),
        (["--until=4000", "--last=1"], b"c"),
        (["--since=5000"], b""),
    ],
)
def test_a_selection_counts_records_and_not_offsets(move, source, target, topic, options, expected):
    a, b, c, d = ({"value": v, "timestamp": 1000 * n} for n, v in enumerate("abcd", 1))
    aborted = {"transaction": "abort", "records": [{"value": "x", "timestamp": 3500}]}
    source.produce(topic, [a, b, c, {"gap": 50}, d, aborted])

    move(topic, *options)

    assert b"".join(values(target, topic)) == expected


def test_a_second_run_is_refused_unless_it_appends(move, source, target, topic):
    source.produce(topic, ["a", "b"])
    assert move(topic).endswith(f" 2 records into {topic}.\n")

    assert f"`kbroker topics delete {topic} " in move(topic, status=1)
    assert values(target, topic) == [b"a", b"b"]

    move(topic, then=["--append"])
    assert values(target, topic) == [b"a", b"b"] * 2


def test_the_printed_cure_deletes_the_targets_topic_and_not_the_sources(
    move, shell, source, target, topic, monkeypatch
):
    monkeypatch.setenv("KAFKA_BOOTSTRAP_SERVERS", source.bootstrap)
    source.produce(topic, ["a"])
    target.produce(topic, ["b"])

    shell.run(*move(topic, status=1).split("`")[1].split()[1:])

    assert (topic in topics(source), topic in topics(target)) == (True, False)


def test_an_empty_topic_gets_the_partitions_and_configs_that_it_lacks(move, source, target, topic):
    source.create_topics([f"{topic}:3:segment.ms=111111,segment.jitter.ms=1"])
    source.produce(topic, ["a"], partition=2)
    target.create_topics([f"{topic}:1:segment.ms=222222"])

    move(topic)

    assert contents(target, topic) == contents(source, topic)
    configs = target.configs.get(topic=topic)
    assert (configs["segment.ms"], configs["segment.jitter.ms"]) == ("222222", "1")


def test_records_without_a_timestamp_do_not_hide_an_old_one(move, source, target, topic):
    old = {"value": "old", "timestamp": now_ms() - 30 * DAY_MS}
    source.produce(topic, [old, {"batch": ["undated"], "timestamps": False}])

    move(topic)

    assert [each.value for each in target.records(topic)] == [b"old", b"undated"]
    assert int(target.configs.get(topic=topic)["retention.ms"]) > 30 * DAY_MS


def test_configs_that_would_refuse_or_change_records_apply_only_afterwards(
    move, source, target, topic
):
    source.create_topics([f"{topic}:1:message.timestamp.after.max.ms={2 * DAY_MS}"])
    times = [now_ms() - DAY_MS, now_ms() + DAY_MS]
    source.produce(topic, [{"value": "v" * 5000, "timestamp": each} for each in times])
    strict = {"max.message.bytes": "1000", "message.timestamp.type": "LogAppendTime"}
    strict |= {f"message.timestamp.{each}.max.ms": "1000" for each in ("before", "after")}
    source.configs.set(strict, topic=topic)

    move(topic)

    assert contents(target, topic) == contents(source, topic)
    assert target.configs.get(topic=topic) == source.configs.get(topic=topic)


@pytest.mark.parametrize("own", ["", "retention.ms=60000,retention.bytes=10"])
def test_the_retention_is_raised_for_old_records(move, source, target, topic, own):
    source.create_topics([f"{topic}:1:{own}"])
    source.produce(topic, [{"value": "old", "timestamp": now_ms() - 30 * DAY_MS}])

    move(topic)

    configs = target.configs.get(topic=topic)
    assert 30 * DAY_MS < int(configs["retention.ms"]) < 38 * DAY_MS
    assert configs["retention.bytes"] == "-1" or int(configs["retention.bytes"]) > 70


def test_a_topic_that_has_records_keeps_its_retention_and_refuses_expired_ones(
    move, source, target, topic
):
    source.produce(topic, [{"value": "old", "timestamp": 5}])
    target.produce(topic, ["new"])

    assert "add --allow-expired. No record was stored" in move(topic, then=["--append"], status=1)
    move(topic, then=["--append", "--allow-expired"])

    assert values(target, topic) == [b"new", b"old"]
    assert int(target.configs.get(topic=topic)["retention.ms"]) == 7 * DAY_MS


def test_a_compacted_topic_is_not_given_a_record_without_a_key(move, source, target, topic):
    source.produce(topic, [{"key": "k", "value": "v"}, "without a key"])
    source.configs.set({"cleanup.policy": "compact"}, topic=topic)

    assert "cleanup.policy=delete. No record was stored" in move(topic, status=1)

    target.create_topics([f"{topic}:1:cleanup.policy=delete"])
    move(topic)
    assert contents(target, topic) == contents(source, topic)


def test_a_failure_deletes_the_created_topics_and_counts_what_stays(
    move, shell, source, target, topic
):
    created, failing = new_name(), new_name()
    for each in (topic, created, failing):
        source.produce(each, ["v"])
    target.create_topics([topic])
    target.faults.add(api="Produce", topic=failing, error="INVALID_RECORD", count=1)

    error = move(created, topic, failing, status=1)

    assert f"At least 1 record was stored in '{topic}'" in error
    assert created not in topics(target)
    shell.run(*error.split("`")[1].split()[1:])
    move(created, topic, failing)
    assert [len(values(target, each)) for each in (created, topic, failing)] == [1, 1, 1]


@needs_posix("SIGTERM")
def test_a_copy_that_is_terminated_deletes_the_created_topics(source, target, topic):
    stuck = new_name()
    for each in (topic, stuck):
        source.produce(each, ["v"])
    command = [sys.executable, "-m", "kbroker", "topics", "copy", topic, stuck]
    command += f"--bootstrap={source.bootstrap}", f"--to-bootstrap={target.bootstrap}"
    with (
        target.faults.add(api="Produce", topic=stuck, error="NOT_ENOUGH_REPLICAS"),
        subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as process,
    ):
        for _ in attempts("the first topic is copied"):
            if topic in topics(target) and values(target, topic):
                break
        process.terminate()
        error = process.communicate(timeout=TIMEOUT_S)[1]

    assert process.returncode == 1
    assert "Stopped by SIGTERM. No record was stored" in error
    assert not {topic, stuck} & set(topics(target))


def test_a_load_that_runs_out_of_memory_says_so(load, target, topic, monkeypatch):
    def fail(*_):
        raise MemoryError

    monkeypatch.setattr(Producer, "write", fail)

    assert "does not fit into the memory" in load([{"topic": topic, "value": "v"}], status=1)
    assert topic not in topics(target)


def test_records_behind_an_open_transaction_are_counted(shell, source, export, topic, monkeypatch):
    monkeypatch.setattr(ranges, "TRANSACTION_WAIT_S", 0.2)
    opened = {"transaction": "open", "id": topic, "records": [{"value": "b", "timestamp": 2000}]}
    source.produce(topic, [{"value": "a", "timestamp": 1000}, opened, "c", "d"])
    consume = "consume", topic, f"--bootstrap={source.bootstrap}"
    copy = "topics", "copy", topic, f"--rename={topic}=never", consume[-1]

    for error in (
        export(topic, status=1),
        shell.run(*copy, status=1),
        shell.run(*consume, "--until-end", status=1),
        shell.run(*consume, "--until-end", "--timeout=0", status=1),
        shell.run(*consume, "--until=now", status=1),
    ):
        assert f"holds back 3 records of {topic}-0" in error
        assert "--until 2000." in error
    assert export(topic, "--until=2000").count('"offset"') == 1
    assert shell.run(*consume, "--until=2000") == "a\n"
    assert shell.run(*consume, "--until-end", "--max=1") == "a\n"
    assert shell.run(*consume, "--until-end", "--isolation-level=read_uncommitted").count("\n") == 4


def test_a_single_record_of_an_open_transaction_is_noticed(source, export, topic, monkeypatch):
    monkeypatch.setattr(ranges, "TRANSACTION_WAIT_S", 0)
    source.produce(topic, ["a", {"transaction": "open", "id": topic, "records": ["b"]}])

    assert "holds back 1 record of" in export(topic, status=1)


def test_a_transaction_that_ends_in_time_is_waited_for(shell, source, topic, monkeypatch):
    source.produce(topic, [{"transaction": "open", "id": topic, "records": ["a"]}, "b"])
    look_up, endings = ranges.offsets_for, [{"transaction": "commit", "id": topic}]

    async def end_after_first_look(*arguments):
        found = await look_up(*arguments)
        if endings:
            source.produce(topic, [endings.pop()])
        return found

    monkeypatch.setattr(ranges, "offsets_for", end_after_first_look)

    assert shell.run("consume", topic, "--until-end", f"--bootstrap={source.bootstrap}") == "a\nb\n"


def test_an_export_that_was_cut_anywhere_is_refused(source, target, export, load, topic, tmp_path):
    source.produce(topic, ["a", "b"])
    whole, path = export(topic), tmp_path / "seed"
    for size in range(1, len(whole) - 1):
        path.write_text(whole[:size], "utf-8")
        with pytest.raises(UserError, match=r"cut short|line 1 "):
            read_seed(str(path))
    lines = whole.splitlines(keepends=True)

    assert "cut short" in load("".join(lines[:-1]), status=1)
    assert "cut short" in load("".join(lines[:-1]) + whole, status=1)
    assert "first lines are missing" in load("".join(lines[2:]), status=1)
    assert "empty" in load("", status=1)
    assert topic not in topics(target)


def test_an_export_may_be_edited_joined_and_saved_in_any_way(source, target, export, load, topic):
    other = new_name()
    source.produce(topic, ["é", "b"])
    source.produce(other, ["c"])
    first = export(topic).splitlines(keepends=True)
    del first[-2]
    text = "".join(first) + export(other) + json.dumps({"topic": topic, "value": "d"})

    load(text.replace("\n", "\r\n").encode("utf-16"))

    assert (values(target, topic), values(target, other)) == (["é".encode(), b"d"], [b"c"])


@pytest.mark.parametrize(
    ("last", "problem"),
    [
        ({"value": 5}, "line 3002: value must be"),
        ({"value": "v", "partition": 2}, "has no partition 2"),
        ({"gap": 1}, "line 3002: no producer can write a gap"),
    ],
)
def test_nothing_is_stored_if_the_last_line_is_wrong(load, target, topic, last, problem):
    lines = [{"partitions": 2}, *[{"value": "v" * 200}] * 3000, last]

    assert problem in load([{"topic": topic, **each} for each in lines], status=1)

    assert topic not in topics(target)


def test_a_written_seed_is_loaded_as_a_broker_starts_with_it(shell, target, tmp_path):
    lines = [
        {"topic": "avro", "value": shop.ORDERS["avro"], "partition": 2},  # above its schema
        *shop.SCHEMA_LINES,
        *shop.RECORD_LINES,
        {"topic": "json", "transaction": "commit", "records": [{"value": shop.ORDERS["json"]}]},
        {"topic": "json", "transaction": "abort", "records": [{"value": shop.ORDERS["json"]}]},
    ]
    path = shop.write_seed(tmp_path, lines)
    writing = f"--bootstrap={target.bootstrap}", f"--registry-url={target.registry_url}"

    assert "--registry-url" in shell.run("topics", "load", path, writing[0], status=1)
    shell.run("topics", "load", path, *writing, "--rename=proto=renamed")

    with broker(seed=path, registry=True) as seeded:
        for old, new in (("avro", "avro"), ("proto", "renamed"), ("json", "json")):
            loaded, expected = (
                [(r.partition, r.offset, r.decoded_value) for r in kafka.records(name, decode=True)]
                for kafka, name in ((target, new), (seeded, old))
            )
            assert sorted(loaded) == sorted(expected)


def test_schema_ids_are_not_exported_without_their_schemas_in_silence(source, export, topic):
    numbers = new_name()
    source.produce(topic, [framed(7, b"*")])
    windowed = (1).to_bytes(4) + now_ms().to_bytes(8)
    source.produce(numbers, [{"key": each, "value": "v"} for each in (windowed[4:], windowed)])
    source.produce(numbers, [framed(n << 8 | 9, b"\1 by chance") for n in range(1, 20)])

    assert "add --registry-url URL" in export(topic, status=1)
    assert '"offset"' in export(topic, "--keep-schema-ids")
    assert '"offset"' in export(numbers)
    registry = f"--registry-url={source.registry_url}"
    assert "cannot be combined" in export(topic, "--keep-schema-ids", registry, status=1)


def test_a_registry_without_the_topics_schemas_is_refused(shell, source, target, topic):
    source.produce(topic, [framed(7777, b"*")])
    reading = f"--bootstrap={source.bootstrap}", f"--registry-url={source.registry_url}"
    error = shell.run(
        "topics", "copy", topic, *reading, f"--to-bootstrap={target.bootstrap}", status=1
    )

    assert "give --keep-schema-ids in place of" in error
    assert topic not in topics(target)


def test_a_broken_record_in_a_topic_with_schemas_causes_only_a_warning(shell, source, topic):
    Http(source.registry_url).register(f"{topic}-value", record(a="int"))
    source.produce(topic, [framed(7777, b"*"), {"value": {"a": 1}}])
    reading = f"--bootstrap={source.bootstrap}", f"--registry-url={source.registry_url}"

    text, errors = shell.run_with_errors("topics", "export", topic, *reading)

    assert text.count('"offset"') == 2
    assert "schema id 7777" in errors


def test_produce_names_the_command_that_loads_an_export(shell, source, export, topic):
    source.produce(topic, ["a"])
    produce = "produce", new_name(), "--json", f"--bootstrap={source.bootstrap}"

    assert "`kbroker topics load`" in shell.run(*produce, typed=export(topic), status=1)


def test_the_default_registry_belongs_to_the_default_broker(shell, target, topic, monkeypatch):
    monkeypatch.setattr(transfer, "DEFAULT_URL", target.registry_url)
    line = json.dumps({"subject": f"{topic}-value", "type": "AVRO", "schema": record(topic)})
    bootstrap = f"--bootstrap={target.bootstrap}"
    target.create_topics([topic])

    assert "--registry-url" in shell.run("topics", "load", bootstrap, typed=line, status=1)

    monkeypatch.setattr(transfer, "_LOCAL_BOOTSTRAPS", [target.bootstrap])
    assert shell.run("topics", "load", bootstrap, typed=line) == "Loaded 1 schema.\n"
    assert f'"subject":"{topic}-value"' in shell.run("topics", "export", topic, bootstrap)


def test_a_copy_within_a_cluster_needs_a_new_name_but_no_registry(shell, source, topic):
    source.produce(topic, [framed(7, b"*")])
    copy = "topics", "copy", topic, f"--bootstrap={source.bootstrap}"

    assert f"--rename {topic}=NEW" in shell.run(*copy, "--append", status=1)
    assert "no topic 'typo'" in shell.run(*copy, "--rename=typo=new", status=1)
    shell.run(*copy, f"--rename={topic}={topic}2")

    assert contents(source, f"{topic}2") == contents(source, topic)


def test_configs_of_the_sources_brokers_are_left_out(shell, source, topic):
    source.create_topics([f"{topic}:1:min.insync.replicas=2,segment.ms=111111"])

    text, errors = shell.run_with_errors(
        "topics", "export", topic, f"--bootstrap={source.bootstrap}"
    )

    assert json.loads(text.splitlines()[1])["configs"] == {"segment.ms": "111111"}
    assert "left out: min.insync.replicas" in errors


def test_a_topic_whose_configs_the_user_may_not_describe_is_moved_without_a_retention(
    shell, target, topic
):
    """It may be compacted, and then the target's default retention would delete its keys."""
    authorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
    settings = {"authorizer.class.name": authorizer, "allow.everyone.if.no.acl.found": "true"}
    with broker(topics=[f"{topic}:1:cleanup.policy=compact"], settings=settings) as guarded:
        guarded.produce(topic, [{"key": "k", "value": "v"}])
        at = f"--bootstrap={guarded.bootstrap}"
        shell.run("acls", "add", "--principal=*", f"--topic={topic}", "--operation=read", at)

        _, errors = shell.run_with_errors(
            "topics", "copy", topic, at, f"--to-bootstrap={target.bootstrap}"
        )

    assert "may not describe" in errors
    assert values(target, topic) == [b"v"]
    configs = target.configs.get(topic=topic)
    assert (configs["retention.ms"], configs["retention.bytes"]) == ("-1", "-1")


def test_the_target_of_a_copy_gets_only_its_own_logins(shell, source, topic, monkeypatch):
    Http(source.registry_url).register(f"{topic}-value", record(a="int"))
    source.produce(topic, [{"value": {"a": 1}}])
    with broker(registry=True, secure=True) as secure:
        monkeypatch.setenv(LOGIN_VARIABLE, "source:secret")
        copy = "topics", "copy", topic, f"--bootstrap={source.bootstrap}"
        copy += f"--registry-url={source.registry_url}", f"--to-bootstrap={secure.bootstrap}"
        copy += (f"--to-command-config={command_config(secure.secure_dir)}",)

        assert "with --to-registry-url" in shell.run(*copy, status=1)
        address = secure.registry_url.rpartition("@")[2].removeprefix("http://")
        error = shell.run(*copy, f"--to-registry-url=http://a:b@{address}", status=1)
        assert "USER:PASSWORD in --to-registry-url" in error
        shell.run(*copy, f"--to-registry-url=http://{address}")
        cure = shell.run(*copy, status=1).split("`")[1]

        assert f"--bootstrap {secure.bootstrap} --command-config " in cure
        assert [each.decoded_value for each in secure.records(topic, decode=True)] == [{"a": 1}]
