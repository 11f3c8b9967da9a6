"""`kbroker open` with a file of release 0.22.0, as it was written and after somebody edited it."""

import json
import os
import signal
import socket
import subprocess
import sys
import zipfile
from argparse import Namespace
from pathlib import Path

import pytest
import trio

from kbroker.broker.metadata_log.batches import decoded
from kbroker.broker.node.errors import StartupError
from kbroker.cli import open as command
from kbroker.common.inputs import UserError
from kbroker.compat.kit.waiting import TIMEOUT_S
from kbroker.controller.records import encode_record
from kbroker.harness.control.failure_report import report_lines
from kbroker.harness.control.hosting import open_hub
from kbroker.harness.control.kept import archive
from kbroker.harness.control.kept.opening import opened
from kbroker.services.registry import REGISTRY_URL_VARIABLE
from kbroker.services.registry.decoding import Decoder
from kbroker.storage.checkpoint.checkpoint_files import uuid_text
from kbroker.storage.record.builder import NewRecord, build_batch
from kbroker.wire.codes import ResourceType
from kbroker.wire.records.config_record import ConfigRecord
from kbroker.wire.records.partition_record import PartitionRecord
from kbroker.wire.records.register_broker_record import BrokerEndpoint, RegisterBrokerRecord
from kbroker.wire.records.topic_record import TopicRecord
from tests.kit.signals import needs_posix

from .failed_tests import counts

ORIGINAL = Path(__file__).parents[2] / "upgrades" / "d3a08ec.kbroker"
METADATA_LOG = f"1/0/__cluster_metadata-0/{0:020}.log"
ORDERS_LOG = f"1/0/orders-0/{0:020}.log"
ID = bytes(range(16))


def edited(directory, records=(), entries=(), compression=zipfile.ZIP_DEFLATED, **fields):
    """Copy the file, with more metadata records, more entries, or other fields in its manifest."""
    with zipfile.ZipFile(ORIGINAL) as original:
        files = {name: original.read(name) for name in original.namelist()}
    files[archive.MANIFEST] = json.dumps(json.loads(files[archive.MANIFEST]) | fields)
    if records:
        *_, last = decoded(memoryview(files[METADATA_LOG]))
        new = [NewRecord(last.timestamp_ms, None, encode_record(each, 1)) for each in records]
        files[METADATA_LOG] += build_batch(
            new, base_offset=last.end_offset, leader_epoch=last.epoch
        )
    with zipfile.ZipFile(path := directory / "edited.kbroker", "w", compression) as copy:
        more = entries if isinstance(entries, dict) else dict.fromkeys(entries, b"")
        for name, content in (files | more).items():
            copy.writestr(name, content)
    return path


def topic(name, index=0):
    state = {"replicas": [1], "isr": [1], "leader": 1, "leader_epoch": 0, "partition_epoch": 0}
    return [
        TopicRecord(name=name, topic_id=ID),
        PartitionRecord(partition_id=index, topic_id=ID, **state),
    ]


def config(kind, resource, name, value):
    return ConfigRecord(resource_type=kind, resource_name=resource, name=name, value=value)


def look_at(file, directory, look=report_lines):
    """Open the file in `directory`/copy, and return the result of `look(hub)`."""
    manifest = archive.extract_archive(str(file), copy := str(directory / "copy"))

    async def run():
        async with open_hub(None, has_tap=False) as hub, opened(hub, manifest, copy):
            return await look(hub)

    return trio.run(run)


def refusal(file):
    """Run the command with its copy beside the file, and return its standard error."""
    words = [sys.executable, "-m", "kbroker", "open", file]
    variables = os.environ | {"TMPDIR": str(file.parent)}
    result = subprocess.run(words, capture_output=True, text=True, env=variables, timeout=60)
    assert (result.returncode, result.stdout) == (1, "")
    assert "Traceback" not in result.stderr
    return result.stderr


def test_the_unchanged_file_shows_what_its_test_reported(tmp_path):
    assert counts(look_at(ORIGINAL, tmp_path)) == [
        "  _schemas: 2 records",
        "  orders: 4 records, 1 aborted",
        "Group billing: Empty, 0 members, lag 2: 1 in orders-0 (no commit), 1 in orders-1",
    ]


def test_a_file_with_a_key_that_kbroker_no_longer_has_opens_whole(tmp_path):
    key = "kbroker.records.strict"
    with zipfile.ZipFile(ORIGINAL) as original:
        [node] = json.loads(original.read(archive.MANIFEST))["nodes"]
    node[1][key] = "true"
    stored = [config(ResourceType.BROKER, name, key, "true") for name in ("", "1")]
    file = edited(tmp_path, stored, nodes=[node])
    assert counts(look_at(file, tmp_path)) == counts(look_at(ORIGINAL, tmp_path / "unchanged"))


def losses_of(file, directory):
    manifest = archive.extract_archive(str(file), copy := str(directory / "copy"))

    async def run():
        async with open_hub(None, has_tap=False) as hub, opened(hub, manifest, copy) as losses:
            return losses

    return trio.run(run)


@pytest.mark.parametrize(
    ("damage", "offset"),
    [
        (lambda log: log + bytes(100), None),
        (lambda log: log[:-1], 0),
        (lambda log: log[:-1] + b"?", 0),
        (lambda log: log + b"?" * 100, 1),
    ],
)
def test_a_log_that_loses_records_when_it_opens_is_named(tmp_path, damage, offset):
    with zipfile.ZipFile(ORIGINAL) as original:
        file = edited(tmp_path, entries={ORDERS_LOG: damage(original.read(ORDERS_LOG))})
    expected = (
        f"The log of orders-0 is damaged or incomplete in this file. Its records from offset "
        f"{offset} on are lost, and the console does not show them."
    )
    assert losses_of(file, tmp_path) == ([] if offset is None else [expected])


def test_a_new_file_notes_the_end_offsets_so_that_an_emptied_log_is_named(tmp_path):
    manifest = archive.extract_archive(str(ORIGINAL), str(tmp_path / "first"))
    with zipfile.ZipFile(ORIGINAL) as original:
        names = (each for each in original.namelist() if each[-1] != "/")
        files = {name: original.read(name) for name in names if name != archive.MANIFEST}
    with zipfile.ZipFile(archive.write_archive(str(tmp_path), manifest, files)) as new:
        ends = json.loads(new.read(archive.MANIFEST))["ends"]
    (line,) = losses_of(edited(tmp_path, entries=[ORDERS_LOG], ends=ends), tmp_path)
    assert line.startswith("The log of orders-0 is damaged")


HELD_START = """
import sys
from kbroker.cli import main
from kbroker.harness.control.kept import opening

def hold(*_):
    print("held", flush=True)
    while True:
        pass

opening._settings = hold
sys.exit(main())
"""


@pytest.mark.slow
@needs_posix("SIGINT")
def test_ctrl_c_ends_a_start_that_holds_the_event_loop(tmp_path):
    words = [sys.executable, "-c", HELD_START, "open", ORIGINAL]
    variables = os.environ | {"TMPDIR": str(tmp_path)}
    with subprocess.Popen(words, stdout=subprocess.PIPE, env=variables) as process:
        try:
            assert process.stdout.readline() == b"held\n"
            process.send_signal(signal.SIGINT)
            assert process.wait(TIMEOUT_S) == 0
        finally:
            process.kill()
    assert list(tmp_path.iterdir()) == []


def test_only_the_console_can_read_the_schemas(tmp_path):
    manifest = archive.Manifest("", 0, "", True, [])
    services = command._services(Namespace(listen="0", allowed_hosts=None), manifest)

    async def look(hub):
        async with services.serving(hub, {}):
            stranger = Decoder(services._environment[REGISTRY_URL_VARIABLE])
            with pytest.raises(ValueError, match="needs the right USER:PASSWORD"):
                await trio.to_thread.run_sync(stranger.request, "GET", "/subjects")
            return await trio.to_thread.run_sync(services._registry, "GET", "/subjects")

    assert look_at(ORIGINAL, tmp_path, look) == (200, ["orders-value"])


@pytest.mark.slow
def test_a_path_as_a_topic_name_is_refused_and_the_users_partition_stays(tmp_path):
    (mine := tmp_path / "mine" / "orders-0").mkdir(parents=True)
    text = f"version: 0\ntopic_id: {uuid_text(ID[::-1])}"
    (mine / "partition.metadata").write_text(text)
    file = edited(tmp_path, topic("../../../mine/orders"))
    before = set(tmp_path.rglob("*"))
    assert refusal(file).endswith("has the invalid topic name '../../../mine/orders'.\n")
    assert set(tmp_path.rglob("*")) == before
    assert (mine / "partition.metadata").read_text() == text


@pytest.mark.parametrize(("name", "index"), [("..\\a", 0), ("a 0 0\nb", 0), ("a\0", 0), ("a", -1)])
def test_a_partition_that_no_controller_creates_stops_the_start(tmp_path, name, index):
    with pytest.raises(StartupError, match="the metadata log has the invalid"):
        look_at(edited(tmp_path, topic(name, index)), tmp_path)


@pytest.mark.slow
def test_metadata_that_contradicts_itself_is_refused_without_a_traceback(tmp_path):
    assert "topic orders exists" in refusal(edited(tmp_path, topic("orders")))


@pytest.mark.slow
def test_terminal_codes_are_escaped_in_the_log_and_in_a_refusal(tmp_path):
    logged = config(ResourceType.BROKER, "1", "log.retention.ms", "a\x1b[1m")
    refused = config(ResourceType.TOPIC, "orders", "retention.ms", "b\x1b[1m")
    text = refusal(edited(tmp_path, [logged, refused]))
    assert r"a\x1b[1m" in text
    assert r"b\x1b[1m" in text
    assert "\x1b" not in text


def test_stored_configs_and_endpoints_choose_no_path_address_or_file_size(tmp_path):
    async def largest_file(hub):
        await report_lines(hub)
        return max(each.stat().st_size for each in tmp_path.rglob("*.log"))

    paths = ("log.dirs", "metadata.log.dir", "kbroker.pid.file")
    values = dict.fromkeys(paths, str(tmp_path / "mine")) | {"log.preallocate": "true"}
    records = [config(ResourceType.BROKER, "1", *each) for each in values.items()]
    with socket.create_server(("127.0.0.1", 0)) as server:
        host, port = server.getsockname()
        endpoint = BrokerEndpoint(name="PLAINTEXT", host=host, port=port)
        records.append(RegisterBrokerRecord(broker_id=2, end_points=[endpoint], fenced=False))
        assert look_at(edited(tmp_path, records + topic("new")), tmp_path, largest_file) < 1 << 20
        server.setblocking(False)
        with pytest.raises(BlockingIOError):
            server.accept()
    assert not (tmp_path / "mine").exists()


@pytest.mark.parametrize(
    ("changes", "text"),
    [
        ({"entries": ["1/../../a"]}, "not a plain file name"),
        ({"entries": ["1/0/..\\a"]}, "not a plain file name"),
        ({"entries": ["1/0/C:a"]}, "not a plain file name"),
        ({"entries": ["1/.. /a"]}, "not a plain file name"),
        ({"entries": [".lock"]}, "not part of a node's data"),
        ({"entries": ["1/0/a-0/b/c"]}, "not part of a node's data"),
        ({"entries": {"1/0/meta.properties": bytes(1 << 17)}}, "more than 65,536 bytes"),
        ({"entries": {"1/0/orders-0/partition.metadata": bytes(1 << 17)}}, "more than 65,536"),
        ({"compression": zipfile.ZIP_BZIP2}, "other than deflate"),
        ({"nodes": [[1, {}, [], 0]]}, "no log directory"),
        ({"nodes": [[1, {}, list(range(101)), 0]]}, "more than 100"),
        ({"nodes": [[each, {}, [0], 0] for each in range(101)]}, "more than 100 nodes"),
    ],
)
def test_a_wrong_archive_is_refused_before_anything_is_extracted(tmp_path, changes, text):
    file = edited(tmp_path, **changes)
    with pytest.raises(UserError, match=text):
        archive.extract_archive(str(file), str(tmp_path / "copy"))
    assert list(tmp_path.iterdir()) == [file]


@pytest.mark.parametrize(
    "limit",
    ["BYTES_MAX", "ENTRIES_MAX", "MANIFEST_BYTES_MAX", "LIST_FILE_BYTES_MAX", "PARSED_BYTES_MAX"],
)
def test_an_archive_beyond_a_limit_is_refused(tmp_path, monkeypatch, limit):
    monkeypatch.setattr(archive, limit, 10)
    with pytest.raises(UserError, match=r"too large|more than 10 (entries|bytes)"):
        archive.extract_archive(str(ORIGINAL), str(tmp_path))
