"""Data directories that earlier releases wrote open whole. record.py adds a release."""

import json
import tarfile
from pathlib import Path

import pytest
from confluent_kafka import Producer

from kbroker.testing import broker

from .record import SETTINGS, TIMEOUT_S, observe


@pytest.mark.slow
@pytest.mark.parametrize("ending", ["stopped", "killed"])
@pytest.mark.parametrize("release", ["987d2f2", "845df91"])
def test_data_of_an_old_release_reads_back_unchanged_and_accepts_new_records(
    tmp_path, release, ending
):
    with tarfile.open(Path(__file__).with_name(f"{release}.tar.xz")) as tar:
        tar.extraction_filter = getattr(tarfile, "data_filter", None)  # since Python 3.11.4
        tar.extractall(tmp_path)
    seen = json.loads((tmp_path / "seen.json").read_text())
    assert len(seen["records"]) >= 13

    with broker(settings={**SETTINGS, "log.dirs": str(tmp_path / ending)}) as kafka:
        assert observe(kafka.bootstrap) == seen
        producer = Producer({"bootstrap.servers": kafka.bootstrap, "enable.idempotence": True})
        offsets = []
        producer.produce(
            "latest", "new", "key", on_delivery=lambda _, sent: offsets.append(sent.offset())
        )
        producer.flush(TIMEOUT_S)
        assert offsets == [5]
