"""Data directories that a broker refuses at startup: its message, and that they stay unchanged.

Cases that can be set up on the real disk use it. OS errors come from the simulated disk.
"""

import errno
import os
import re
import shutil
from typing import TYPE_CHECKING

import pytest
import trio

from kbroker.broker.node.broker import Broker
from kbroker.broker.node.errors import StartupError
from kbroker.broker.node.settings import BrokerSettings
from kbroker.config import BrokerConfig
from kbroker.config.parsers.topic_spec import TopicSpec
from tests.kit.signals import IS_WINDOWS, needs_posix
from tests.sim.simulator.broker import DATA, Machine

from .real_start import LISTENER, start

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

METADATA = "__cluster_metadata-0"
META = "cluster.id=c\nnode.id=1\nversion=1\n"
AN_ID = "directory.id=rCUFuPcPiZICsNkzaIPKHA\n"
RESTORE = (
    f"Do not delete {{data}}/{METADATA}, which is the only record of the topics: keep a copy of "
    "this node's log directories, and restore them all from one backup"
)
REBUILD = "Move only that file out of the log directory, and the next start rebuilds it"
NO_LOG_DIR = "{data} cannot be a log directory: "
TOO_LONG = ".+" if IS_WINDOWS else "File name too long"  # Windows uses the user's language
WITH_LINKS = needs_posix("symbolic links")


@pytest.fixture(scope="module")
def template(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Create a data directory that a broker has used and shut down cleanly."""
    path = tmp_path_factory.mktemp("template") / "data"
    trio.run(start, path)
    return path


@pytest.fixture
def used(tmp_path: Path, template: Path) -> Path:
    return shutil.copytree(template, tmp_path / "data")


def tree(folder: Path) -> dict[str, bytes | str | None]:
    """Map every path below a folder to its content, or to its target if it is a link."""
    found: dict[str, bytes | str | None] = {}
    for path in sorted(folder.rglob("*")):
        if path.name != ".lock":
            name = str(path.relative_to(folder))
            if path.is_symlink():
                found[name] = os.readlink(path)
            else:
                found[name] = path.read_bytes() if path.is_file() else None
    return found


async def assert_refused(data: Path, sentence: str, **settings: str) -> None:
    """Assert that startup fails with `sentence` and changes no file.

    {data} and {folder} in the sentence stand for the directory and its parent.
    """
    before = tree(data.parent)
    with pytest.raises(StartupError) as refused:
        await start(data, **settings)
    expected = sentence.format(data=data, folder=data.parent) + "."
    assert str(refused.value).replace(os.sep, "/") == expected.replace(os.sep, "/")
    assert tree(data.parent) == before


def meta(text: str) -> Callable[[Path], object]:
    return lambda data: (data / "meta.properties").write_text(text, "utf-8")


def put(name: str, content: bytes) -> Callable[[Path], object]:
    return lambda data: (data / name).write_bytes(content)


def a_directory(name: str) -> Callable[[Path], object]:
    def make(data: Path) -> None:
        (data / name).unlink(missing_ok=True)
        (data / name).mkdir()

    return make


def copied(name: str, size: int, *, to: str) -> Callable[[Path], object]:
    """Return a function that copies the first `size` bytes of a file to another file."""
    return lambda data: (data / to).write_bytes((data / name).read_bytes()[:size])


def a_dangling_meta(data: Path) -> None:
    (data / "meta.properties").unlink()
    (data / "meta.properties").symlink_to("/nowhere/meta.properties")


SNAPSHOT = f"{METADATA}/{4:020}-{1:010}.checkpoint"
BEFORE_THE_LOG = f"{METADATA}/{0:020}-{0:010}.checkpoint"


@pytest.mark.parametrize(
    ("damage", "sentence"),
    [
        pytest.param(
            lambda data: (data / "meta.properties").unlink(),
            NO_LOG_DIR
            + "it has no meta.properties, which identifies its owner, but it contains Kafka's "
            "files "
            "('.kafka_cleanshutdown', '__cluster_metadata-0', 'log-start-offset-checkpoint' "
            "and 3 more). Restore that file, or choose an empty directory",
            id="meta.properties-missing",
        ),
        pytest.param(
            a_dangling_meta,
            NO_LOG_DIR + "its meta.properties is a link to a file that does not exist",
            id="meta.properties-dangling",
            marks=WITH_LINKS,
        ),
        pytest.param(
            a_directory("meta.properties"),
            NO_LOG_DIR + "'meta.properties' in it is a directory, but must be a file",
            id="meta.properties-directory",
        ),
        pytest.param(
            meta(""),
            "{data}/meta.properties: the file is empty; it must contain cluster.id, "
            "node.id and version",
            id="meta.properties-empty",
        ),
        pytest.param(
            meta("hello\n"),
            "{data}/meta.properties: no line in the file is known to Kafka; it must contain "
            "cluster.id, node.id and version",
            id="meta.properties-text",
        ),
        pytest.param(
            put("meta.properties", b"\xff\xfe\0"),
            "{data}/meta.properties: the file is not UTF-8 text",
            id="meta.properties-garbage",
        ),
        pytest.param(
            meta(META.replace("version=1", "version=2")),
            "{data}/meta.properties: unknown version '2'",
            id="meta.properties-version",
        ),
        pytest.param(
            meta("node.id=1\nversion=1\n"),
            "{data}/meta.properties: cluster.id is missing",
            id="cluster.id-missing",
        ),
        pytest.param(
            meta("cluster.id=c\nversion=1\n"),
            "{data}/meta.properties: node.id is missing",
            id="node.id-missing",
        ),
        pytest.param(
            meta(META.replace("node.id=1", "node.id=one")),
            "{data}/meta.properties: node.id is not a number: 'one'",
            id="node.id-text",
        ),
        pytest.param(
            meta(META.replace("node.id=1", "node.id=7")),
            NO_LOG_DIR + "it belongs to node 7, but this is node 1",
            id="node.id-another",
        ),
        pytest.param(
            meta("broker.id=7\ncluster.id=c\nversion=0\n"),
            NO_LOG_DIR + "it belongs to node 7, but this is node 1",
            id="broker.id-another",
        ),
        pytest.param(
            meta("broker.id=1\n"),
            NO_LOG_DIR + "its meta.properties has no cluster.id",
            id="version-0-without-cluster.id",
        ),
        pytest.param(
            meta("cluster.id=c\nversion=0\n"),
            NO_LOG_DIR + "its meta.properties has no broker.id",
            id="version-0-without-broker.id",
        ),
        pytest.param(
            meta(META + "directory.id=garbage\n"),
            "{data}/meta.properties: directory.id is not a valid Uuid: 'garbage'",
            id="directory.id-text",
        ),
        pytest.param(
            meta(META + AN_ID.replace("KHA", "KHA!!")),
            "{data}/meta.properties: directory.id is not a valid Uuid: 'rCUFuPcPiZICsNkzaIPKHA!!'",
            id="directory.id-with-more",
        ),
        pytest.param(
            meta(META + "directory.id=AAAAAAAAAAAAAAAAAAAAAA\n"),
            "{data}/meta.properties: directory.id is reserved by Kafka: AAAAAAAAAAAAAAAAAAAAAA",
            id="directory.id-reserved",
        ),
        pytest.param(
            put("bootstrap.checkpoint", b""),
            "{data}/bootstrap.checkpoint: the file is empty",
            id="bootstrap-empty",
        ),
        pytest.param(
            put("bootstrap.checkpoint", b"garbage" * 20),
            "{data}/bootstrap.checkpoint: the file is damaged: invalid magic in a "
            "record batch: 114",
            id="bootstrap-garbage",
        ),
        pytest.param(
            copied(BEFORE_THE_LOG, 83, to="bootstrap.checkpoint"),
            "{data}/bootstrap.checkpoint: no record in the file sets metadata.version",
            id="bootstrap-header-alone",
        ),
        pytest.param(
            copied(BEFORE_THE_LOG, 200, to="bootstrap.checkpoint"),
            "{data}/bootstrap.checkpoint: the file is damaged: record batch of 253 "
            "bytes is cut off "
            "after 117",
            id="bootstrap-cut-off",
        ),
        pytest.param(
            a_directory("bootstrap.checkpoint"),
            NO_LOG_DIR + "'bootstrap.checkpoint' in it is a directory, but must be a file",
            id="bootstrap-directory",
        ),
        pytest.param(
            put(BEFORE_THE_LOG, b""),
            f"{{data}}/{BEFORE_THE_LOG}: the file is empty",
            id="bootstrap-snapshot-empty",
        ),
        pytest.param(
            put(SNAPSHOT, b"garbage" * 20),
            f"{{data}}/{SNAPSHOT}: the file is damaged: invalid magic in a record batch: 114",
            id="snapshot-garbage",
        ),
        pytest.param(
            put(SNAPSHOT, b""),
            f"{{data}}/{SNAPSHOT}: the file is empty",
            id="snapshot-empty",
        ),
        pytest.param(
            copied(BEFORE_THE_LOG, 83 + 253, to=SNAPSHOT),
            f"{{data}}/{SNAPSHOT}: the file was cut off: it does not end with the "
            "footer of a snapshot",
            id="snapshot-cut-off",
        ),
        pytest.param(
            copied(f"{METADATA}/{0:020}.log", 91, to=SNAPSHOT),
            f"{{data}}/{SNAPSHOT}: the file does not begin with the header of a snapshot",
            id="snapshot-of-something-else",
        ),
        pytest.param(
            put(f"{METADATA}/quorum-state", b""),
            f"{{data}}/{METADATA}/quorum-state: not a valid quorum state: the file is empty",
            id="quorum-state-empty",
        ),
        pytest.param(
            put(f"{METADATA}/quorum-state", b"\xff"),
            f"{{data}}/{METADATA}/quorum-state: not a valid quorum state: the file is "
            "not UTF-8 text",
            id="quorum-state-garbage",
        ),
        pytest.param(
            a_directory(f"{METADATA}/quorum-state"),
            f"{{data}}/{METADATA}/quorum-state: Is a directory",
            id="quorum-state-directory",
            marks=needs_posix("the error EISDIR"),
        ),
        pytest.param(
            put(f"{METADATA}/partition.metadata", b"version: 0\ntopic_id: no"),
            f"{{data}}/{METADATA}/partition.metadata: invalid topic id: no",
            id="metadata-topic-id-garbage",
        ),
        pytest.param(
            put(f"{METADATA}/partition.metadata", b"version: 0\ntopic_id: rCUFuPcPiZICsNkzaIPKHA"),
            f"{{data}}/{METADATA}/partition.metadata: the topic id is rCUFuPcPiZICsNkzaIPKHA, but "
            "that of the metadata log is AAAAAAAAAAAAAAAAAAAAAQ",
            id="metadata-topic-id-another",
        ),
        pytest.param(
            put(f"{METADATA}/leader-epoch-checkpoint", b"garbage"),
            f"{{data}}/{METADATA}/leader-epoch-checkpoint: malformed line in a checkpoint: "
            "'garbage'",
            id="metadata-epochs-garbage",
        ),
        pytest.param(
            a_directory("recovery-point-offset-checkpoint"),
            NO_LOG_DIR + "'recovery-point-offset-checkpoint' in it is a directory, but must be a "
            "file",
            id="checkpoint-directory",
        ),
        pytest.param(
            lambda data: (data / "holiday").mkdir(),
            NO_LOG_DIR + "'holiday' in it is not the directory of a partition",
            id="strange-directory",
        ),
    ],
)
async def test_a_damaged_log_directory_stops_startup_with_a_clear_message(
    used: Path, damage: Callable[[Path], object], sentence: str
) -> None:
    damage(used)
    if sentence.startswith(f"{{data}}/{METADATA}/") and not sentence.endswith("Is a directory"):
        sentence += f". {RESTORE if '.checkpoint:' in sentence else REBUILD}"
    await assert_refused(used, sentence)


def a_file(data: Path) -> None:
    data.write_text("x")


def a_dangling_link(data: Path) -> None:
    data.symlink_to(data.parent / "gone")


def a_link_to_itself(data: Path) -> None:
    data.symlink_to(data)


def a_link_to_a_file(data: Path) -> None:
    (data.parent / "file").write_text("x")
    data.symlink_to("file")


def a_home(data: Path) -> None:
    data.mkdir()
    (data / ".bashrc").touch()
    for name in (".cache", ".config", ".ssh", "notes"):
        (data / name).mkdir()


def half_formatted(data: Path) -> None:
    (data / METADATA).mkdir(parents=True)
    (data / METADATA / f"{0:020}.log").touch()


@pytest.mark.parametrize(
    ("make", "sentence"),
    [
        (a_file, "{data}: it is not a directory"),
        pytest.param(
            a_dangling_link,
            "{data}: it is a link to {folder}/gone, which does not exist",
            marks=WITH_LINKS,
        ),
        pytest.param(
            a_link_to_itself, "{data}: it is a link that leads to itself", marks=WITH_LINKS
        ),
        pytest.param(a_link_to_a_file, "{data}: it is not a directory", marks=WITH_LINKS),
        (
            a_home,
            NO_LOG_DIR + "it has no meta.properties, so it must be new and have no subdirectories, "
            "but it contains '.cache', '.config', '.ssh' and 1 more",
        ),
        (
            half_formatted,
            NO_LOG_DIR
            + "it has no meta.properties, which identifies its owner, but it contains Kafka's "
            "files "
            "('__cluster_metadata-0'). Restore that file, or choose an empty directory",
        ),
    ],
)
async def test_an_unusable_new_log_directory_stops_startup_with_a_clear_message(
    tmp_path: Path, make: Callable[[Path], object], sentence: str
) -> None:
    make(tmp_path / "data")
    await assert_refused(tmp_path / "data", sentence)


@pytest.mark.parametrize(
    ("make", "name", "sentence"),
    [
        (a_file, "data", "{data}: {folder} is not a directory"),
        pytest.param(
            lambda folder: folder.symlink_to("gone"),
            "data",
            "{data}: {folder} is a link to gone, which does not exist",
            marks=WITH_LINKS,
        ),
        pytest.param(os.mkdir, "x" * 300, "{data}: it cannot be created: " + TOO_LONG, id="long"),
    ],
)
async def test_an_unusable_parent_of_the_log_directory_stops_startup_with_a_clear_message(
    tmp_path: Path, make: Callable[[Path], object], name: str, sentence: str
) -> None:
    path = tmp_path / "parent" / name
    make(path.parent)
    before = tree(tmp_path)
    with pytest.raises(StartupError) as refused:
        await start(path)
    assert re.fullmatch(
        sentence.format(data=re.escape(str(path)), folder=re.escape(str(path.parent))) + r"\.",
        str(refused.value),
    )
    assert tree(tmp_path) == before


def another_clusters(second: Path) -> None:
    shutil.rmtree(second / METADATA)
    meta(META + AN_ID)(second)


def a_link_to_the_first(second: Path) -> None:
    shutil.rmtree(second)
    second.symlink_to("data")


@pytest.mark.parametrize(
    ("change", "settings", "sentence"),
    [
        (
            lambda second: shutil.rmtree(second / METADATA),
            {"log.dirs": "{data},{folder}/second"},
            "{data} and {folder}/second have the same directory.id in their meta.properties: one "
            "is a copy of the other",
        ),
        (
            lambda second: shutil.rmtree(second / METADATA),
            {"log.dirs": "{folder}/second", "metadata.log.dir": "{data}"},
            "{data} and {folder}/second have the same directory.id in their meta.properties: one "
            "is a copy of the other",
        ),
        (
            another_clusters,
            {"log.dirs": "{data},{folder}/second"},
            "{folder}/second cannot be a log directory: it belongs to cluster c, but this is "
            "cluster {cluster}",
        ),
        (
            lambda second: None,
            {"log.dirs": "{data},{folder}/second"},
            "{folder}/second cannot be a log directory: it holds a metadata log, "
            "__cluster_metadata-0, but the metadata log of this broker belongs in "
            "{data} (set by metadata.log.dir, else "
            "the first of log.dirs)",
        ),
        (
            lambda second: shutil.rmtree(second / METADATA),
            {"log.dirs": "{folder}/second,{data}"},
            "{data} cannot be a log directory: it holds a metadata log, __cluster_metadata-0, but "
            "the metadata log of this broker belongs in {folder}/second (set by "
            "metadata.log.dir, else the first of "
            "log.dirs)",
        ),
        pytest.param(
            a_link_to_the_first,
            {"log.dirs": "{data},{folder}/second"},
            "log.dirs={data},{folder}/second: a directory is listed twice",
            marks=WITH_LINKS,
        ),
    ],
)
async def test_inconsistent_log_directories_stop_startup_with_a_clear_message(
    used: Path, change: Callable[[Path], object], settings: dict[str, str], sentence: str
) -> None:
    second = used.parent / "second"
    shutil.copytree(used, second)
    change(second)
    (line,) = (
        x for x in (used / "meta.properties").read_text("utf-8").splitlines() if "cluster.id" in x
    )
    cluster = line.partition("=")[2]
    paths = {key: value.format(data=used, folder=used.parent) for key, value in settings.items()}
    await assert_refused(used, sentence.replace("{cluster}", cluster), **paths)


async def test_a_zookeeper_log_directory_is_refused_and_keeps_its_partitions(
    tmp_path: Path,
) -> None:
    data = tmp_path / "data"
    (data / "orders-3").mkdir(parents=True)
    meta("broker.id=1\ncluster.id=c\nversion=0\n")(data)
    await assert_refused(
        data,
        NO_LOG_DIR + "its meta.properties is of version 0, from a Kafka with ZooKeeper, and no "
        "metadata log describes its partitions (orders-3); migrate the cluster to KRaft with Kafka "
        "3.9 first",
    )


@WITH_LINKS
async def test_a_symlink_to_the_log_directory_is_accepted_as_the_metadata_log_directory(
    used: Path,
) -> None:
    (used.parent / "link").symlink_to("data")
    await start(used, **{"log.dirs": str(used), "metadata.log.dir": f"{used.parent}/link"})
    await start(used)


async def test_a_log_directory_in_use_by_another_broker_is_refused(tmp_path: Path) -> None:
    config = BrokerConfig({"listeners": LISTENER})
    async with Broker(BrokerSettings(config=config, data_dir=str(tmp_path))):
        with pytest.raises(StartupError) as refused:
            await start(tmp_path)
    assert str(refused.value) == f"{tmp_path} is in use by another process."


@pytest.mark.parametrize(
    ("operation", "error", "path"),
    [
        ("list_dir", errno.EACCES, ""),
        ("open", errno.EACCES, "/.lock"),
        ("create", errno.EROFS, "/.lock"),
        ("open", errno.EACCES, "/meta.properties"),
        ("open", errno.EIO, "/meta.properties"),
        ("open", errno.EACCES, "/bootstrap.checkpoint"),
        ("open", errno.EACCES, f"/{METADATA}/quorum-state"),
        ("open", errno.EACCES, f"/{METADATA}/{0:020}.log"),
        ("unlink", errno.EROFS, "/.kafka_cleanshutdown"),
        ("list_dir", errno.EIO, f"/{METADATA}"),
    ],
)
async def test_an_os_error_at_startup_is_reported_with_its_path_and_reason(
    operation: str, error: int, path: str
) -> None:
    machine = Machine()
    async with machine.broker(TopicSpec("t", 1)):
        pass
    if path == "/.lock":
        machine.disk.unlink(f"{DATA}/.lock")
    machine.disk.fail_next(operation, error, f"{DATA}{path}")
    sentence = f"{DATA}{path}: {os.strerror(error)}."
    with pytest.raises(StartupError, match=f"^{re.escape(sentence)}$"):
        async with machine.broker():
            pass
    async with machine.broker():
        pass


async def test_a_full_disk_while_formatting_gives_a_short_startup_error() -> None:
    machine = Machine()
    machine.disk.capacity = 100
    with pytest.raises(StartupError, match=rf"^{DATA}/.*: No space left on device\. Free [^.]*\.$"):
        async with machine.broker():
            pass
    machine.disk.capacity = None
    async with machine.broker():
        pass


async def test_a_disk_that_fills_up_during_startup_gives_a_startup_error() -> None:
    settings = {"initial.broker.registration.timeout.ms": "1"}
    said = []
    for room in range(0, 800, 50):
        machine = Machine()
        async with machine.broker():
            pass
        machine.disk.capacity = machine.disk.used() + room
        try:
            async with machine.broker(settings=settings):
                machine.disk.capacity = None
        except StartupError as error:
            said.append(str(error))
    assert any("No space left on device" in sentence for sentence in said)
