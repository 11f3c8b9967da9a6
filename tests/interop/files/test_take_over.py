"""Apache Kafka and kbroker take each other's data directory over, again and again.

After each change everything that a client can see is what it was, though the one before was killed.
"""

from typing import TYPE_CHECKING

import pytest

from kbroker.compat.behaviour.topic_requests import assert_none, await_leaders, make_topic, produce
from kbroker.compat.brokers import ApacheKafka, Kbroker
from kbroker.compat.clients.java_client import JavaClient
from kbroker.compat.clients.librdkafka import Librdkafka
from kbroker.compat.kit.batches import batch
from tests.interop.files.contents import GROUPS, NEWER_GROUPS, RESOURCES, Contents
from tests.interop.files.dumping import dump
from tests.interop.files.seen import look
from tests.interop.files.taking_over import SETTINGS, assert_all_there, ready
from tests.kit.unguarded import connect_unguarded

if TYPE_CHECKING:
    from pathlib import Path

    from kbroker.compat.brokers import BrokerProcess
    from tests.interop.files.seen import Seen

pytestmark = pytest.mark.full

TURNS = 4
KINDS: tuple[type[BrokerProcess], ...] = (Kbroker, ApacheKafka)


@pytest.mark.parametrize("end", ["stopped", "killed"])
@pytest.mark.parametrize("first", KINDS, ids=lambda kind: kind.name)
def test_kbroker_and_apache_kafka_take_over_each_others_data_after_a_stop_or_kill(
    request: pytest.FixtureRequest,
    tmp_path: Path,
    first: type[BrokerProcess],
    end: str,
    java_classes: Path,
) -> None:
    # Imported here: pytest has no filter yet for their warnings when it loads a module.
    from kbroker.compat.clients.aiokafka_client import Aiokafka
    from kbroker.compat.clients.kafka_python import KafkaPython

    second = KINDS[1 - KINDS.index(first)]
    java = JavaClient(java_classes)
    request.addfinalizer(java.close)
    contents = Contents([KafkaPython(), Aiokafka(), java, Librdkafka()])
    before: Seen | None = None
    apache_was_here = False
    for turn in range(TURNS):
        broker = (first, second)[turn % 2](tmp_path, SETTINGS)
        try:
            broker.start()
            with connect_unguarded(broker.host, broker.port) as raw:
                if before is not None:
                    ready(raw, before)
                    found = look(raw, groups=GROUPS, resources=RESOURCES)
                    assert_all_there(before, found)
                    if broker.name == "apache" and apache_was_here:
                        assert found.group_types.items() >= NEWER_GROUPS.items()
                contents.add(broker, raw)
                before = look(raw, groups=GROUPS, resources=RESOURCES)
                apache_was_here |= broker.name == "apache"
            if end == "stopped":
                broker.stop()
        finally:
            broker.kill()
        if end == "stopped":
            assert_sound(tmp_path / "data", broker.name)


@pytest.mark.parametrize("end", ["stopped", "killed"])
def test_apache_kafka_opens_unwritten_partitions_and_those_that_kbroker_has_just_recovered(
    tmp_path: Path, end: str
) -> None:
    ours, apache = Kbroker(tmp_path, SETTINGS), ApacheKafka(tmp_path, SETTINGS)
    try:
        ours.start()
        for turn, finish in enumerate((ours.stop, ours.kill)):
            with connect_unguarded(ours.host, ours.port) as raw:
                make_topic(raw, f"topic-{turn}", 2)
                assert_none(produce(raw, "topic-0", batch(b"value")).error_code)
            finish()
            ours.start()
        with connect_unguarded(ours.host, ours.port) as raw:
            make_topic(raw, "new", 2)
            before = look(raw, groups=(), resources=())
        (ours.stop if end == "stopped" else ours.kill)()
        assert list(ours.data.glob("topic-0-0/*.snapshot.deleted"))
        apache.start()
        with connect_unguarded(apache.host, apache.port) as raw:
            for name, topic in before.topics.items():
                await_leaders(raw, name, 2, topic.topic_id)
            assert_all_there(before, look(raw, groups=(), resources=()))
        assert not list(apache.data.glob("*-stray"))
        assert not list(apache.data.glob("topic-0-0/*.snapshot.deleted"))
    finally:
        ours.kill()
        apache.kill()


def assert_sound(data: Path, stopped: str) -> None:
    """Check with dump-log the files that the broker named `stopped` has left."""
    # Apache Kafka 4.4 does not trim the indexes of its metadata log, and its dump-log refuses them.
    untrimmed = set(data.glob("__cluster_metadata-0/*index")) if stopped == "apache" else set()
    for pattern, options in (
        ("[!_]*/*.log", ("--deep-iteration",)),
        ("__cluster_metadata-0/*.log", ("--cluster-metadata-decoder",)),
        ("*/*.index", ("--index-sanity-check",)),
        ("*/*.timeindex", ("--index-sanity-check",)),
        ("*/*.snapshot", ()),
    ):
        files = [file for file in data.glob(pattern) if not file.parent.name.endswith("-delete")]
        dump(sorted(set(files) - untrimmed), *options, gaps=True)
    offsets = dump(sorted(data.glob("__consumer_offsets-*/*.log")), "--offsets-decoder")
    assert '"group":"simple"' in "".join(offsets.values())
