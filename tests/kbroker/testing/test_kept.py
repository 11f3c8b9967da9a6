"""A failed test's report, its kept data, and `kbroker open`."""

import json
import os
import shutil
import subprocess
import sys
import time
import zipfile
from contextlib import closing, contextmanager
from pathlib import Path
from urllib.error import HTTPError
from urllib.request import Request, urlopen

import pytest
import trio
import trio.testing
from confluent_kafka import Consumer, Producer, TopicPartition

from kbroker.client.admin.transactions import list_transactions
from kbroker.common.inputs import UserError
from kbroker.harness.control.failure_report import report_lines
from kbroker.harness.control.hosting import open_hub
from kbroker.harness.control.kept import archive
from kbroker.harness.control.kept.opening import opened
from kbroker.harness.control.operations import perform
from kbroker.local import kept_files
from kbroker.services.registry.decoding import Decoder
from kbroker.system.current_run import RUN
from kbroker.testing import broker, cluster

from .failed_tests import EMPTY, NODE, SMALL, counts, edited, report
from .inner import Session

KBROKER = [sys.executable, "-m", "kbroker"]
# The command `kbroker`, which fails if it is not tuned like other brokers' processes.
TUNED_WHEN_READY = """
import gc, sys
from kbroker.cli import main, open as command
from kbroker.system.tuning import PROCESS

def checked_print(text, **options):
    assert not text.startswith("ready") or (gc.isenabled() and PROCESS.is_own)
    print(text, **options)

command.print = checked_print
sys.exit(main())
"""
WEEK_S = 7 * 86_400


@pytest.fixture
def kept(tmp_path, monkeypatch):
    monkeypatch.setenv("KBROKER_TEST_KEEP_DIR", str(tmp_path / "kept"))
    return tmp_path / "kept"


@contextmanager
def console(file):
    """Run `kbroker open`, and yield a function that calls its console."""

    def call(name, **arguments):
        headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/json"}
        try:
            response = urlopen(Request(f"{url}api/{name}", json.dumps(arguments).encode(), headers))
        except HTTPError as error:
            response = error
        with response:
            return response.read().decode()

    command = [sys.executable, "-c", TUNED_WHEN_READY, "open", file]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        try:
            url, token = process.stdout.readline().split()[1].split("#token=")
            yield call
        finally:
            process.terminate()
    assert process.returncode == 0 or os.name == "nt"


@pytest.mark.kafka(topics=["orders:2", "prices:1:cleanup.policy=compact"], settings=SMALL)
def test_the_report_counts_records_marks_automatic_topics_and_explains_refusals(kafka):
    aborted = {"transaction": "abort", "records": ["x"]}
    kafka.produce("orders", ["a", {"gap": 5}, aborted, "b"])
    producer = Producer(kafka.client_settings())
    producer.produce("ordrs", b"a")
    producer.produce("prices", b"has no key")
    assert producer.flush(30) == 0

    lines = report(kafka)
    assert counts(lines) == [
        "  orders: 3 records, 1 aborted",
        "  ordrs: 1 record (created automatically)",
        "  prices: 0 records",
    ]
    assert lines[lines.index("Topics:") + 1].startswith("  ordrs")
    assert "without a key" in lines[lines.index("Refused batches:") + 1]
    del producer
    kafka.reset()
    assert "Refused batches:" not in report(kafka)


@pytest.mark.kafka(topics=["orders:2"], settings=SMALL)
def test_the_report_names_the_records_of_partitions_without_a_commit(kafka):
    kafka.produce("orders", [{"value": "a", "partition": each} for each in (0, 1, 1)])
    with closing(Consumer(kafka.client_settings() | {"group.id": "g"})) as consumer:
        consumer.commit(offsets=[TopicPartition("orders", 0, 1)], asynchronous=False)
    assert report(kafka)[-2].endswith("lag 2: 2 in orders-1 (no commit)")


@pytest.mark.kafka(topics=["orders"], secure=True)
def test_the_report_names_the_user_whose_batch_an_acl_has_refused(kafka):
    kafka.acls.add("alice", ["describe"], topic="orders")
    producer = Producer(kafka.client_settings(user="alice"))
    producer.produce("orders", b"a")
    assert producer.flush(30) == 0
    lines = report(kafka)
    refusal = lines[lines.index("Refused batches:") + 1]
    assert refusal.startswith("  orders-0 refused")
    assert refusal.endswith("User:alice lacks the permission Write on the topic")


@pytest.mark.slow
@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_an_artifact_opened_a_week_later_expires_nothing(kept, tmp_path, monkeypatch, protocol):
    topics = [
        "short:1:retention.ms=1",
        "prices:1:cleanup.policy=compact,segment.ms=1,min.cleanable.dirty.ratio=0",
        *("orders:1", "empty:2"),
    ]
    # Retention and compaction are overdue, but the test's broker does not get to them.
    waits = {"log.initial.task.delay.ms": 120_000, "log.cleaner.backoff.ms": 120_000}
    with broker(topics, settings=SMALL | waits | {"offsets.retention.minutes": 1}) as kafka:
        kafka.produce("short", ["deleted", "a", "b"])
        kafka.delete_records("short", before=1)
        for second in (1, 2, 3):
            kafka.produce("prices", [{"key": "k", "value": "v", "timestamp": second * 1000}])
        kafka.produce("orders", ["a" * 5000, "b"])  # enough for an index entry
        kafka.produce("orders", [{"transaction": "abort", "records": ["x"]}])
        keys = kafka.client_settings() | {"group.protocol": protocol, "enable.auto.commit": False}
        keys["auto.offset.reset"] = "earliest"
        gone, member = (Consumer(keys | {"group.id": each}) for each in ("gone", "billing"))
        for each in (gone, member):
            each.subscribe(["orders"])
            each.commit(each.poll(30), asynchronous=False)
        gone.close()
        producer = Producer(kafka.client_settings() | {"transactional.id": "payments"})
        producer.init_transactions(30)
        producer.begin_transaction()
        producer.produce("orders", b"open")
        producer.flush(30)
        lines = report(kafka, "test_it")
        producer.commit_transaction(30)  # keeping has not disturbed the broker
        member.close()
        del producer  # or it would go on dialling the port
    expected = counts(lines)
    assert {"  short: 2 records", "  prices: 3 records", "  rdkafka: orders-0"} < set(expected)
    shutil.unpack_archive(shutil.make_archive(tmp_path / "artifact", "zip", kept), tmp_path / "far")
    shutil.rmtree(kept)
    (file,) = (tmp_path / "far").iterdir()
    content, now_ns, clock = file.read_bytes(), time.time_ns, trio.testing.MockClock(rate=1)
    monkeypatch.setattr(time, "time_ns", lambda: now_ns() + WEEK_S * 10**9)
    manifest = archive.extract_archive(str(file), copy := str(tmp_path / "copy"))

    assert sum(each.stat().st_size for each in Path(copy).rglob("*")) < 1 << 20

    async def look():
        async with open_hub(None, has_tap=False) as hub, opened(hub, manifest, copy):
            for _ in range(3):
                assert counts(await report_lines(hub)) == expected
                async with hub.client() as client:
                    assert "Ongoing" in [each.state for each in await list_transactions(client)]
                clock.jump(WEEK_S)
                await trio.sleep(0.3)
            assert (await perform(hub, "configs.get", {"topic": "short"}))["configs"][
                "retention.ms"
            ] == "1"

    trio.run(look, clock=clock)
    assert file.read_bytes() == content


@pytest.mark.slow
def test_a_secure_cluster_without_a_majority_opens_read_only_with_its_schemas(kept):
    with cluster(topics=["orders:3"], node_ids=[4, 5, 7], secure=True, registry=True) as kafka:
        path = "/subjects/orders-value/versions"
        assert Decoder(kafka.registry_url).request("POST", path, {"schema": '"string"'})[0] == 200
        kafka.stop(4)
        kafka.produce("orders", [{"value": b"\0\0\0\0\1\6abc", "partition": i} for i in range(3)])
        kafka.kill(5)
        password = kafka.client_settings()["sasl.password"].encode()
        assert report(kafka, "test_it")[-1].startswith("The data is kept.")
    (file,) = kept.iterdir()
    with zipfile.ZipFile(file) as files:
        assert not any(password in files.read(name) for name in files.namelist())
        logs = {files.read(f"{node}/0/orders-0/{0:020}.log") for node in (4, 5, 7)}
        assert len(logs) == 1  # so even an unclean election of node 4 loses nothing

    with console(file) as call:
        assert "cannot be changed" in call("topics.delete", topic="orders")
        assert "cannot be changed" in call("records.produce", topic="orders", record=[None, None])
        assert call("records", topic="orders").count(r"\"abc\"") == 3
        assert json.loads(call("about"))["is_read_only"]
        assert "orders-value" in call("schemas")
        states = [each["state"] for each in json.loads(call("cluster"))["nodes"]]
        assert states == ["stopped", "killed", "running"]
        page = json.loads(call("story"))
        assert (page["test"], page["rows"][-1]["text"]) == ("test_it", "kill(node=5)")


@pytest.mark.slow
def test_pytest_keeps_only_failed_tests_in_a_private_directory(tmp_path):
    source = """
import pytest
from kbroker.testing import broker
def test_passes(kafka): pass
@pytest.mark.xfail
def test_expected(kafka): assert False
def test_fails(kafka, monkeypatch):
    monkeypatch.chdir("tmp")
    assert False
def test_block():
    with broker(): pytest.fail("no")
def test_raises():
    with pytest.raises(KeyError), broker(): raise KeyError
@pytest.mark.xfail
def test_expected_block():
    with broker(): assert False
@pytest.fixture
def service(kafka):
    yield
    raise KeyError
def test_teardown(service): pass
"""
    output = Session(tmp_path, source).run("--kafka-keep-dir=kept")
    files = list((tmp_path / "kept").iterdir())
    assert sorted(e.name.split("-")[-2] for e in files) == [
        "test_block",
        "test_fails",
        "test_teardown",
    ]
    assert all(str(each) in output for each in files)
    if os.name == "posix":
        assert not any(each.stat().st_mode & 0o077 for each in (*files, tmp_path / "kept"))


@pytest.mark.slow
@pytest.mark.parametrize(("status", "options"), [(0, []), (3, []), (3, ["--nodes", "2"])])
def test_run_keeps_the_data_only_if_its_command_fails(tmp_path, status, options):
    words = [*KBROKER, "run", "--topic", "t", "--keep-dir", tmp_path, *options, "--"]
    words += [sys.executable, "-c", f"exit({status})"]
    result = subprocess.run(words, capture_output=True, text=True)
    assert result.returncode == status
    assert ("t: 0 records\nTo have the clients checked" in result.stderr) is bool(status)
    assert ("--check.\nThe data is kept." in result.stderr) is bool(status)
    assert len(list(tmp_path.iterdir())) == bool(status)


def test_a_directory_that_cannot_be_written_is_reported_with_the_failure(kept, monkeypatch):
    monkeypatch.setattr(RUN, "test", None)  # as without pytest
    kept.write_text("a file")
    with pytest.raises(KeyError, match=r"The data was not kept.*exists"), broker():
        raise KeyError


def test_only_the_oldest_files_of_earlier_runs_are_deleted(tmp_path, monkeypatch):
    monkeypatch.setattr(kept_files, "KEPT_MAX", 2)

    def write(age_s):
        before = set(tmp_path.iterdir())
        kept_files.publish(archive.write_archive(str(tmp_path), EMPTY, {}), 1000)
        (path,) = set(tmp_path.iterdir()) - before
        os.utime(path, (1000 - age_s,) * 2)
        return path

    write(9).rename(tmp_path / "renamed.kbroker")
    write(8).write_text("the user's own")
    (tmp_path / "directory.kbroker").mkdir()
    (tmp_path / "notes.txt").touch()
    others = set(tmp_path.iterdir())
    own = [write(age_s) for age_s in (2, 1, 0, 0)]
    pending = archive.write_archive(str(tmp_path), EMPTY, {})
    assert "keeps no more" in kept_files.publish(pending, 1000)
    assert set(tmp_path.iterdir()) == others | set(own[2:])


def test_open_explains_a_file_that_it_cannot_read(tmp_path, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr(archive, "FORMAT", 2)
        newer = Path(archive.write_archive(str(tmp_path), EMPTY, {}))
    (tmp_path / "cut").write_bytes(newer.read_bytes()[:50])
    errors = {newer.name: "newer", "cut": "damaged", "gone": "Only the newest", ".": "Name one"}
    for name, text in errors.items():
        with pytest.raises(UserError, match=text):
            archive.extract_archive(str(tmp_path / name), str(tmp_path / "copy"))


@pytest.mark.parametrize(
    ("changes", "text"),
    [
        ({"nodes": []}, "no node"),
        ({"nodes": [NODE, NODE]}, "twice"),
        ({"nodes": [NODE._replace(id=2)]}, "are missing"),
        ({"time_ms": 10**30}, "out of range"),
        ({"time_ms": float("inf")}, "damaged"),
    ],
)
def test_open_refuses_a_manifest_that_is_wrong(tmp_path, changes, text):
    with pytest.raises(UserError, match=text):
        archive.extract_archive(str(edited(tmp_path, **changes)), str(tmp_path / "copy"))


def test_open_explains_an_encrypted_file_and_a_zipped_artifact(tmp_path):
    file = edited(tmp_path)
    content = bytearray(file.read_bytes())
    content[content.index(b"PK\1\2") + 8] |= 1  # the flags of the first entry
    file.write_bytes(content)
    with zipfile.ZipFile(artifact := tmp_path / "artifact.zip", "w") as files:
        files.write(file, file.name)
    for path, text in ((file, "encrypted"), (artifact, "Unzip it")):
        with pytest.raises(UserError, match=text):
            archive.extract_archive(str(path), str(tmp_path / "copy"))


def test_open_takes_no_path_or_address_from_a_file(tmp_path):
    keys = {"log.dir": "elsewhere", "listeners": "PLAINTEXT://:1", "log.retention.ms": "5"}
    file = edited(tmp_path, nodes=[NODE._replace(keys=keys)])
    (node,) = archive.extract_archive(str(file), str(tmp_path / "copy")).nodes
    assert node.keys == {"log.retention.ms": "5"}


@pytest.mark.slow
@pytest.mark.kafka(nodes=3, settings={"default.replication.factor": 1, "min.insync.replicas": 1})
def test_the_report_names_partitions_without_a_leader(kafka_cluster):
    kafka_cluster.create_topics({"orders": 3})
    kafka_cluster.stop(3)
    assert "  orders: 1 partition without a running leader" in report(kafka_cluster)
