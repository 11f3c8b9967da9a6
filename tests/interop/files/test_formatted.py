"""kbroker, and then Apache Kafka, take over directories that any release formatted or wrote.

Up to 4.3, `kafka-storage format` puts the bootstrap records in `bootstrap.checkpoint`, and from 4.4
on in a snapshot. Up to 3.6 it gives a directory no id.
"""

import re
from typing import TYPE_CHECKING

import pytest
from confluent_kafka import KafkaException

from kbroker.compat.brokers import ApacheKafka, Kbroker
from kbroker.compat.clients.conftest import create_topic
from kbroker.compat.clients.librdkafka import Librdkafka
from kbroker.compat.clients.records import CODECS, Position, sample_records
from kbroker.compat.kit.waiting import comes_to
from kbroker.compat.tool_process import run_tool
from tests.interop.files.using import LATER, PARTITIONS, levels, metadata_version_of, use
from tests.interop.quorum.node_requests import listed_brokers

if TYPE_CHECKING:
    from pathlib import Path

    from kbroker.compat.brokers import BrokerProcess
    from tests.interop.files.using import Records

pytestmark = [pytest.mark.full, pytest.mark.java]

SCRAM = ("--add-scram", "SCRAM-SHA-256=[name=alice,password=secret]")
# No listener that a controller would have to be reached at, as format --standalone wants it.
DYNAMIC = {"controller.quorum.voters": "", "controller.quorum.bootstrap.servers": "127.0.0.1:1"}


def first_records(data: Path) -> list[str]:
    """Return the batch after the first LeaderChange, as Apache Kafka's dump-log decodes it."""
    log = data / "__cluster_metadata-0" / f"{0:020}.log"
    text = run_tool("dump-log", "--cluster-metadata-decoder", "--files", str(log))
    batches = re.split(r"^baseOffset: ", text, flags=re.MULTILINE)[2:]
    return re.findall(r"payload: (.*)", batches[0])


# The version of the tool, the release at whose levels the cluster begins, and options.
FORMATTED = (
    ("4.4.0", "3.3", ()),
    ("4.4.0", "3.9", SCRAM),
    ("4.4.0", "4.0", ("--standalone",)),
    ("4.4.0", "4.3", SCRAM),
    ("4.4.0", "4.4", ("--standalone", *SCRAM)),
    ("4.3.0", "3.3", ()),
    ("4.3.0", "3.9", ("--standalone", *SCRAM)),
    ("4.3.0", "4.3", SCRAM),
)


@pytest.mark.parametrize(
    ("version", "release", "options"),
    [row for row in FORMATTED if row[1] not in LATER],
)
def test_a_cluster_starts_with_the_feature_levels_that_kafka_storage_formatted(
    tmp_path: Path, version: str, release: str, options: tuple[str, ...]
) -> None:
    settings = DYNAMIC if "--standalone" in options else {}
    apache = ApacheKafka(tmp_path / "ours", settings, release=release)
    theirs = ApacheKafka(tmp_path / "theirs", settings, release=release)
    kbroker = Kbroker(tmp_path / "ours")
    sent: Records = {}
    try:
        ApacheKafka(tmp_path / "ours", settings, release=release, version=version).format(*options)
        kbroker.start()
        at_first = levels(kbroker)
        assert at_first["metadata.version"] == metadata_version_of(release)
        use(kbroker, "by kbroker", sent)
        kbroker.stop()

        apache.start()
        assert levels(apache) == at_first
        use(apache, "by Apache Kafka", sent)
        assert_alice(apache, is_there=SCRAM[0] in options)
        apache.stop()

        kbroker.start()
        assert levels(kbroker) == at_first
        use(kbroker, "and back", sent)
        kbroker.stop()

        theirs.format(*options)
        theirs.start()
        assert levels(theirs) == at_first
        theirs.stop()
        assert without_secrets(first_records(kbroker.data)) == without_secrets(
            first_records(theirs.data)
        )
    finally:
        for broker in (kbroker, apache, theirs):
            broker.kill()


def assert_alice(broker: BrokerProcess, *, is_there: bool) -> None:
    bootstrap = ("--bootstrap-server", broker.bootstrap)
    users = run_tool("configs", *bootstrap, "--describe", "--entity-type", "users")
    assert ("SCRAM-SHA-256=iterations=4096" in users and "alice" in users) is is_there, users


def without_secrets(payloads: list[str]) -> list[str]:
    """Remove SCRAM salts and keys, which differ for each formatting."""
    return [re.sub(r'"(salt|storedKey|serverKey)":"[^"]*"', r'"\1"', each) for each in payloads]


def write(broker: BrokerProcess, codec: str, sent: Records) -> None:
    """Produce and commit like `use`, with a client that also supports old brokers."""
    client = Librdkafka()
    topic = create_topic(broker.bootstrap, codec, PARTITIONS, retention_ms="-1")
    sent[topic] = sample_records(PARTITIONS)
    client.produce(broker.bootstrap, topic, sent[topic], codec=codec, idempotent=True)
    where = (next(iter(sent)), 0, Position(len(sent), ""))

    def commits() -> bool:
        try:
            client.commit(broker.bootstrap, "group", *where, wait=True)
        except KafkaException:  # the coordinator is not there at once
            return False
        return True

    comes_to(commits, True)


@pytest.mark.parametrize("end", ["stopped", "killed"])
@pytest.mark.parametrize("version", ["3.3.2", "3.6.2"])
def test_a_directory_written_by_an_old_kafka_is_served_and_handed_back(
    tmp_path: Path, version: str, end: str
) -> None:
    old = ApacheKafka(tmp_path, version=version)
    apache = ApacheKafka(tmp_path)
    kbroker = Kbroker(tmp_path)
    meta = tmp_path / "data" / "meta.properties"
    sent: Records = {}
    try:
        old.start()
        # Kafka 3.3 serves before it lists itself, and librdkafka then waits for a controller.
        comes_to(lambda: listed_brokers(old), {1})
        for codec in CODECS:
            write(old, codec, sent)
        if end == "stopped":
            old.stop()
        old.kill()
        assert "directory.id" not in meta.read_text()

        kbroker.start()
        release = version.rpartition(".")[0]
        assert levels(kbroker) == {"metadata.version": metadata_version_of(release)}
        use(kbroker, "by kbroker", sent)
        kbroker.stop()
        (directory_id,) = re.findall("directory.id=.*", meta.read_text())

        apache.start()
        use(apache, "by Apache Kafka", sent)
        apache.stop()

        kbroker.start()
        use(kbroker, "and back", sent)
        kbroker.stop()
        assert re.findall("directory.id=.*", meta.read_text()) == [directory_id]
    finally:
        for broker in (old, apache, kbroker):
            broker.kill()
