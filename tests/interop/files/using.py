"""A client that uses each broker of a data directory in turn, and checks all earlier records."""

import re
from typing import TYPE_CHECKING

from kbroker.common.releases.release import NAMES
from kbroker.compat.apache import chosen
from kbroker.compat.behaviour.groups import coordinate
from kbroker.compat.behaviour.topic_requests import await_leaders
from kbroker.compat.clients.conftest import create_topic
from kbroker.compat.clients.librdkafka import Librdkafka
from kbroker.compat.clients.records import Position, assert_same, sample_records
from kbroker.compat.tool_process import run_tool
from kbroker.wire.messages.incremental_alter_configs import (
    IncrementalAlterConfigsResponse,
)
from tests.interop.files.seen import finalized
from tests.kit.messages import set_configs
from tests.kit.unguarded import connect_unguarded

if TYPE_CHECKING:
    from kbroker.compat.brokers import BrokerProcess
    from kbroker.compat.clients.records import Record
    from kbroker.compat.raw import RawClient

PARTITIONS = 2
LATER = NAMES[NAMES.index(chosen().name) + 1 :]  # releases newer than the chosen one

type Records = dict[str, list[Record]]


def use(broker: BrokerProcess, what: str, sent: Records) -> None:
    """Check all records sent so far, and produce more to the existing topics and a new one."""
    client = Librdkafka()
    with connect_unguarded(broker.host, broker.port) as raw:
        coordinate(raw, "group")
        for topic in sent:
            await_leaders(raw, topic, PARTITIONS)
        if sent:
            first = next(iter(sent))
            found = client.committed(broker.bootstrap, "group", first, 0)
            assert found is not None
            assert found.offset == len(sent)
    for topic, records in sent.items():
        assert_same(records, client.read(broker.bootstrap, {topic: len(records)})[topic])
        more = sample_records(PARTITIONS)
        client.produce(broker.bootstrap, topic, more, codec="lz4", idempotent=True)
        records += more
    topic = create_topic(broker.bootstrap, re.sub(r"\W", "-", what), PARTITIONS)
    sent[topic] = sample_records(PARTITIONS)
    client.produce(broker.bootstrap, topic, sent[topic], codec="zstd", idempotent=True)
    where = (next(iter(sent)), 0, Position(len(sent), ""))
    client.commit(broker.bootstrap, "group", *where, wait=True)
    with connect_unguarded(broker.host, broker.port) as raw:
        set_config(raw, topic, "min.insync.replicas", "2")
        set_config(raw, topic, "retention.ms", "-1")


def set_config(raw: RawClient, topic: str, key: str, value: str) -> None:
    request = set_configs(2, topic, {key: value})
    response = raw.ask(request, 1, IncrementalAlterConfigsResponse)
    assert response.responses[0].error_code == 0, response


def levels(broker: BrokerProcess) -> dict[str, int]:
    with connect_unguarded(broker.host, broker.port) as raw:
        return finalized(raw)


def metadata_version_of(release: str) -> int:
    """Return a release's metadata.version, as Apache Kafka's tool reports it."""
    text = run_tool("features", "version-mapping", "--release-version", release)
    found = re.search(r"metadata\.version=(\d+)", text)
    assert found is not None, text
    return int(found[1])
