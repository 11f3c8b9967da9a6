"""Clusters at the feature levels of older releases: the records written, and upgrades."""

import re
from typing import TYPE_CHECKING

import pytest

from kbroker.common.releases.release import NAMES
from kbroker.compat.apache import chosen
from kbroker.compat.brokers import ApacheKafka, Kbroker
from kbroker.compat.tool_process import run_tool
from tests.interop.files.using import LATER, levels, metadata_version_of, use

if TYPE_CHECKING:
    from pathlib import Path

    from kbroker.compat.brokers import BrokerProcess
    from tests.interop.files.using import Records

RELEASES = ("3.4", "3.5", "3.6", "3.7", "3.8", "4.0", "4.1", "4.2", *NAMES)


@pytest.mark.parametrize(
    "release",
    [
        pytest.param("3.3"),
        *(
            pytest.param(release, marks=pytest.mark.full)
            for release in RELEASES
            if release not in LATER
        ),
    ],
)
def test_an_older_releases_cluster_is_served_upgraded_and_handed_to_apache_kafka(
    tmp_path: Path, release: str
) -> None:
    apache = ApacheKafka(tmp_path, release=release)
    apache.format()
    kbroker = Kbroker(tmp_path)
    sent: Records = {}
    try:
        kbroker.start()
        at_first = levels(kbroker)
        assert at_first["metadata.version"] == metadata_version_of(release)
        use(kbroker, "at the old levels", sent)
        kbroker.restart()
        use(kbroker, "after a restart", sent)
        assert levels(kbroker) == at_first
        bootstrap = ("--bootstrap-server", kbroker.bootstrap)
        run_tool("features", *bootstrap, "upgrade", "--release-version", chosen().name)
        raised = levels(kbroker)
        use(kbroker, "at the new levels", sent)
        kbroker.stop()

        apache.start()
        assert levels(apache) == raised
        use(apache, "by Apache Kafka", sent)
        apache.stop()

        kbroker.start()
        assert levels(kbroker) == raised
        use(kbroker, "and back", sent)
        kbroker.stop()
    finally:
        kbroker.kill()
        apache.kill()


@pytest.mark.full
@pytest.mark.parametrize("release", ["3.3", *(each for each in RELEASES if each not in LATER)])
def test_metadata_record_versions_match_apache_kafka_at_each_release_level(
    tmp_path: Path, release: str
) -> None:
    apache = ApacheKafka(tmp_path / "apache", release=release)
    ApacheKafka(tmp_path / "kbroker", release=release).format()
    brokers: list[BrokerProcess] = [apache, Kbroker(tmp_path / "kbroker")]
    written: list[dict[str, set[str]]] = []
    for broker in brokers:
        try:
            broker.start()
            use(broker, "first", {})
            broker.restart()
            use(broker, "second", {})
            broker.stop()
        finally:
            broker.kill()
        log = broker.data / "__cluster_metadata-0" / f"{0:020}.log"
        text = run_tool("dump-log", "--cluster-metadata-decoder", "--files", str(log))
        versions: dict[str, set[str]] = {}
        for kind, version in re.findall(r'payload: \{"type":"(\w+)","version":(\d+)', text):
            versions.setdefault(kind, set()).add(version)
        written.append(versions)
    theirs, ours = written
    # No-op records only show followers that the leader is alive, and a single node has none.
    theirs.pop("NO_OP_RECORD", None)
    assert ours == theirs
