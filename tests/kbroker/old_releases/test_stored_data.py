"""Data directories that earlier releases wrote open whole. record.py adds a release."""

import json
import re
import tarfile
from pathlib import Path

import pytest
import trio
from confluent_kafka import Producer

from kbroker.testing import broker
from tests.kit.ports import free_ports

from . import more_state
from .record import SETTINGS, TIMEOUT_S, observe


def unpack(release, folder):
    with tarfile.open(Path(__file__).with_name(f"{release}.tar.xz")) as tar:
        tar.extraction_filter = getattr(tarfile, "data_filter", None)  # since Python 3.11.4
        tar.extractall(folder)


def assert_records_are_whole(bootstrap, folder):
    """Check that a client sees what it saw of the old release, and that it can write."""
    seen = json.loads((folder / "seen.json").read_text())
    assert len(seen["records"]) >= 13
    assert observe(bootstrap) == seen
    producer = Producer({"bootstrap.servers": bootstrap, "enable.idempotence": True})
    offsets = []
    producer.produce(
        "latest", "new", "key", on_delivery=lambda _, sent: offsets.append(sent.offset())
    )
    producer.flush(TIMEOUT_S)
    assert offsets == [5]


@pytest.mark.slow
@pytest.mark.parametrize("ending", ["stopped", "killed"])
@pytest.mark.parametrize("release", ["987d2f2", "845df91"])
def test_data_of_an_old_release_reads_back_unchanged_and_accepts_new_records(
    tmp_path, release, ending
):
    unpack(release, tmp_path)
    with broker(settings={**SETTINGS, "log.dirs": str(tmp_path / ending)}) as kafka:
        assert_records_are_whole(kafka.bootstrap, tmp_path)


@pytest.mark.slow
@pytest.mark.parametrize("ending", ["stopped", "killed"])
def test_users_acls_quotas_tokens_groups_and_schemas_of_a967a02_open_whole(
    tmp_path, caplog, ending
):
    unpack("a967a02", tmp_path)
    state, schemas = json.loads((tmp_path / "more.json").read_text())
    assert {kind for _, kind in state["groups"]} == {"classic", "consumer", "share", "streams"}
    ports = free_ports(2)
    settings = {**SETTINGS, **more_state.settings(*ports), "log.dirs": str(tmp_path / ending)}

    with broker(settings=settings, registry=True) as kafka:
        assert_records_are_whole(f"127.0.0.1:{ports[0]}", tmp_path)
        assert trio.run(more_state.observe, *ports) == state
        for now, then in zip(more_state.observe_registry(kafka.registry_url), schemas, strict=True):
            assert then.items() <= now.items()

    # The stored dynamic value of kbroker.scram.users has created no user.
    assert state["users"] == ["alice"]
    assert re.search(r"dynamic values .* are ignored.*: kbroker\.scram\.users", caplog.text)
