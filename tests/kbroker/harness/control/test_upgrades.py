"""Nodes that restart as another release, and feature levels."""

import pytest

from kbroker.testing import InvalidArgument, broker, cluster
from kbroker.wire.api_keys import ApiKey
from kbroker.wire.messages.api_versions import ApiVersionsRequest

from .clients import Clients, ask, send, values

AS_3_9 = {"kbroker.release": "3.9", "offsets.topic.num.partitions": 1}
METADATA_VERSIONS = {"3.9": 12, "4.4": 13}  # the newest of that API


def release_of(kafka):
    request = ApiVersionsRequest(client_software_name="test", client_software_version="1")
    row = next(e for e in ask(kafka, request, 3).api_keys if e.api_key == ApiKey.METADATA)
    return next(name for name, newest in METADATA_VERSIONS.items() if newest == row.max_version)


@pytest.fixture
def old():
    with broker(topics=["t"], settings=AS_3_9) as started:
        yield started


def test_an_upgrade_keeps_the_records_and_can_be_rolled_back_until_features_are_raised(old):
    old.produce("t", [b"a"])
    assert (old.change_release("4.4"), old.change_release("4.4.0")) == (1, 0)
    assert (release_of(old), old.features.get()["transaction.version"]) == ("4.4", 0)
    old.change_release("3.9")
    assert (release_of(old), old.features.upgrade()) == ("3.9", 0)
    old.change_release("4.4")
    assert old.features.upgrade() > 1
    assert old.features.get()["transaction.version"] == 2
    with pytest.raises(InvalidArgument, match=r"Node 1 cannot run as 3\.9: .* at level"):
        old.change_release("3.9")
    assert (release_of(old), values(old, "t")) == ("4.4", [b"a"])


def test_a_reset_and_a_restore_bring_back_the_release(old):
    old.change_release("4.4")
    old.features.upgrade()
    upgraded = old.snapshot()
    old.reset()
    assert release_of(old) == "3.9"
    old.restore(upgraded)
    assert release_of(old) == "4.4"


def test_a_release_that_refuses_the_settings_changes_nothing():
    with broker(settings=AS_3_9 | {"log.segment.bytes": 1000}) as kafka:
        with pytest.raises(InvalidArgument, match=r"log\.segment\.bytes"):
            kafka.change_release("4.4")
        with pytest.raises(InvalidArgument, match=r"it knows 3\.9"):
            kafka.change_release("2.8")
        assert release_of(kafka) == "3.9"


def test_feature_levels_are_lowered_and_raised(kafka):
    kafka.features.set({"transaction.version": 1, "group.version": 0})
    assert kafka.features.get().items() >= {"transaction.version": 1, "group.version": 0}.items()
    for levels, words in (
        ({"transactions.version": 1}, "transaction.version"),
        ({"transaction.version": 9}, "9"),
        ({}, "at least one"),
    ):
        with pytest.raises(InvalidArgument, match=words):
            kafka.features.set(levels)
    assert kafka.features.upgrade() == 2


@pytest.mark.slow
def test_a_producer_writes_throughout_the_upgrade_of_a_cluster():
    with cluster(topics=["t:1"], settings=AS_3_9) as kafka, Clients(kafka) as clients:
        producer = clients.producer(enable_idempotence=True)
        kafka.change_release("4.4", 2)
        assert send(producer, "t", b"a") is None
        kafka.stop(2)
        kafka.start(2)  # in a new process
        assert list(map(release_of, kafka.nodes)) == ["3.9", "4.4", "3.9"]
        assert (kafka.features.upgrade(), kafka.change_release("4.4")) == (0, 2)
        assert kafka.features.upgrade() > 1
        assert send(producer, "t", b"b") is None
        assert values(kafka, "t") == [b"a", b"b"]
