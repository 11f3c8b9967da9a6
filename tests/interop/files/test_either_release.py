"""Apache Kafka and kbroker, each as either release, take over each other's directories.

A broker that does not know the cluster's feature levels refuses the directory, unchanged.
"""

from typing import TYPE_CHECKING

import pytest

from kbroker.common.releases.release import RELEASES
from kbroker.compat.brokers import ApacheKafka, BrokerError, Kbroker
from tests.interop.files.using import levels, metadata_version_of, use

if TYPE_CHECKING:
    from pathlib import Path

    from tests.interop.files.using import Records

pytestmark = [pytest.mark.full, pytest.mark.java]

K43, K44, A43, A44 = "kbroker 4.3", "kbroker 4.4", "apache 4.3", "apache 4.4"
# The formatting broker, the release of the feature levels, and the brokers that run in turn.
TURNS = (
    # 4.3 does not read what 4.4 leaves, so it comes after one that has started on it.
    (A44, "3.3", (K44, A43, K43, A44, K44)),
    (A44, "3.9", (K43, A44, K44, A43, K43)),
    (A44, "4.2", (K44, A43, K43, A44, K44)),
    (A44, "4.3", (K43, A43, K44, A44, K43)),
    (A44, "4.4", (K44, A44, K44)),
    (A43, "3.3", (K43, A44, K44, A43, K43)),
    (A43, "3.9", (K44, A43, K43, A44, K44)),
    (A43, "4.2", (K43, A43, K44, A44, K43)),
    (A43, "4.3", (K44, A44, K43, A43, K44)),
    (K44, "3.3", (A44, K43, A43, K44)),
    (K44, "4.2", (K43, A43, K44, A44)),
    (K44, "4.3", (A44, K44, A43, K43)),
    (K44, "4.4", (A44, K44, A44)),
    (K43, "3.3", (A43, K44, A44, K43)),
    (K43, "4.2", (K44, A44, K43, A43)),
    (K43, "4.3", (A43, K43, A44, K44)),
)


def broker(who: str, folder: Path) -> Kbroker | ApacheKafka:
    kind, name = who.split()
    if kind == "kbroker":
        return Kbroker(folder, release=RELEASES[name])
    return ApacheKafka(folder, version=RELEASES[name].version)


@pytest.mark.parametrize(("formatted_by", "release", "turns"), TURNS)
def test_a_log_directory_passes_between_releases_of_kbroker_and_apache_kafka(
    tmp_path: Path, formatted_by: str, release: str, turns: tuple[str, ...]
) -> None:
    broker(formatted_by, tmp_path).format("--release-version", release)
    sent: Records = {}
    found = []
    for number, who in enumerate(turns):
        each = broker(who, tmp_path)
        try:
            each.start()
            found.append(levels(each))
            use(each, f"{number} {who}", sent)
            each.stop()
        finally:
            each.kill()
    assert found == [found[0]] * len(turns)
    assert found[0]["metadata.version"] == metadata_version_of(release)


def test_an_older_release_refuses_a_directory_with_newer_feature_levels(tmp_path: Path) -> None:
    sent: Records = {}
    turns = ((K44, False), (K43, True), (A43, True), (A44, False), (K44, False))
    for number, (who, is_refused) in enumerate(turns):
        each = broker(who, tmp_path)
        try:
            if is_refused:
                with pytest.raises(BrokerError, match="ended at start"):
                    each.start()
            else:
                each.start()
                use(each, f"{number} {who}", sent)
                each.stop()
        finally:
            each.kill()
        if who == K43:
            assert "metadata.version is at level 33" in each.log_tail()
