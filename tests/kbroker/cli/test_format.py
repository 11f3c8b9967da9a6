"""`kbroker format`: the initial contents of a new cluster's directories."""

from typing import TYPE_CHECKING

import pytest

from kbroker.storage.checkpoint.checkpoint_files import read_meta_properties
from kbroker.storage.disk.os_disk import OsDisk
from kbroker.testing import BrokerFailed, broker

if TYPE_CHECKING:
    from pathlib import Path

    from .conftest import Terminal

SNAPSHOT = f"__cluster_metadata-0/{0:020}-{0:010}.checkpoint"


def levels(shell: Terminal, data: Path, release: str = "4.4") -> dict[str, int]:
    """Start a broker on the directory and return its feature levels. Raises BrokerFailed."""
    with broker(settings={"kbroker.release": release, "log.dirs": str(data)}) as kafka:
        found = shell.run_json("cluster", "features", "describe", "--bootstrap", kafka.bootstrap)
    return {each["name"]: each["level"] for each in found["features"] if each["level"]}


def formatted(shell: Terminal, data: Path, *options: str) -> str:
    return shell.run("format", "--data", str(data), *options)


def test_format_writes_the_default_feature_levels_of_the_release(
    shell: Terminal, tmp_path: Path
) -> None:
    data = tmp_path / "data"
    assert formatted(shell, data) == (
        f"Formatted the metadata directory {data} with metadata.version 4.4-IV2.\n"
    )
    assert (data / SNAPSHOT).exists()
    assert levels(shell, data) == {
        "metadata.version": 33,
        "eligible.leader.replicas.version": 1,
        "group.version": 1,
        "share.version": 2,
        "streams.version": 1,
        "transaction.version": 2,
    }


def test_format_as_4_3_writes_a_bootstrap_checkpoint_with_that_releases_levels(
    shell: Terminal, tmp_path: Path
) -> None:
    data = tmp_path / "data"
    assert "4.3-IV0" in formatted(shell, data, "--as", "4.3")
    assert (data / "bootstrap.checkpoint").exists()
    assert not (data / SNAPSHOT).exists()
    found = levels(shell, data, "4.3")
    assert (found["metadata.version"], found["share.version"]) == (30, 1)
    assert levels(shell, data, "4.4") == found


@pytest.mark.parametrize(
    ("options", "expected"),
    [
        (["--release-version", "3.9"], {"metadata.version": 21}),
        (
            ["--release-version", "4.0-IV1"],
            {"metadata.version": 23, "group.version": 1},
        ),
        (
            ["--feature", "metadata.version=23", "--feature", "group.version=0"],
            {"metadata.version": 23},
        ),
    ],
)
def test_format_sets_the_feature_levels_given_in_its_options(
    shell: Terminal, tmp_path: Path, options: list[str], expected: dict[str, int]
) -> None:
    formatted(shell, tmp_path / "data", *options)
    assert levels(shell, tmp_path / "data") == expected


@pytest.mark.parametrize(("level", "options"), [(0, []), (1, ["--standalone"])])
def test_kraft_version_is_accepted_if_it_matches_the_quorum(shell, tmp_path, level, options):
    keys = ["listeners=PLAINTEXT://:0,C://127.0.0.1:9093", "controller.listener.names=C"]
    options = [*options, *(f"--set={key}" for key in keys)]
    formatted(shell, tmp_path, f"--feature=kraft.version={level}", *options)
    snapshot = (tmp_path / SNAPSHOT).read_bytes()
    assert b"kraft.version" not in snapshot  # Apache Kafka writes no FeatureLevelRecord for it
    assert (b"127.0.0.1" in snapshot) == bool(level)  # the voter


def test_a_broker_does_not_start_on_a_metadata_version_newer_than_its_release(
    shell: Terminal, tmp_path: Path
) -> None:
    formatted(shell, tmp_path / "data")
    with pytest.raises(BrokerFailed, match=r"level 33, from a later Kafka.* supports 7 to 30"):
        levels(shell, tmp_path / "data", "4.3")


@pytest.mark.parametrize(
    ("options", "sentence"),
    [
        (["--release-version", "4.9"], "'4.9' is not a release or the name of a level from"),
        (["--as", "4.3", "--release-version", "4.4"], "'4.4' is not a release or the name"),
        (
            ["--as", "4.1"],
            "kbroker does not know this release of Apache Kafka; it knows 3.9, 4.3 and 4.4",
        ),
        (["--feature", "nosuch=1"], "there is no such feature. The features are metadata.version,"),
        (["--feature", "share.version=3"], "share.version=3: the level must be from 0 to 2."),
        (["--feature", "metadata.version=34"], "the level must be from 7 to 33."),
        (["--feature", "kraft.version=1"], "this level needs --standalone, --initial-controllers"),
        (["--feature", "kraft.version=2", "--standalone"], "the level must be from 0 to 1."),
        (["--feature", "kraft.version=0", "--standalone"], "cannot be used with --standalone"),
        (["--feature", "kraft.version=0", "--no-initial-controllers"], "cannot be used with"),
        (
            ["--release-version", "3.9", "--feature", "eligible.leader.replicas.version=1"],
            "this level needs metadata.version at level 23 or higher.",
        ),
        (
            ["--release-version", "4.3", "--feature", "metadata.version=30"],
            "both set the level of metadata.version. Use one of them.",
        ),
    ],
)
def test_format_with_invalid_options_explains_the_error_and_writes_nothing(
    shell: Terminal, tmp_path: Path, options: list[str], sentence: str
) -> None:
    data = tmp_path / "data"
    assert sentence in shell.run("format", "--data", str(data), *options, status=1)
    assert not data.exists()


def test_format_fails_without_a_directory(shell: Terminal) -> None:
    assert "No directory was given. Use --data, or set log.dirs." in shell.run("format", status=1)


def test_format_gives_several_log_directories_one_cluster_id_and_distinct_directory_ids(
    shell: Terminal, tmp_path: Path
) -> None:
    a, b, metadata = tmp_path / "a", tmp_path / "b", tmp_path / "metadata"
    settings = tmp_path / "server.properties"
    text = f"node.id=7\nlog.dirs={a},{b}\nmetadata.log.dir={metadata}\n"
    settings.write_text(text.replace("\\", "\\\\"), "utf-8")
    words = "format", "--config", str(settings)
    assert shell.run(*words, "--cluster-id", "mine").splitlines() == [
        f"Formatted the data directory {a} with metadata.version 4.4-IV2.",
        f"Formatted the data directory {b} with metadata.version 4.4-IV2.",
        f"Formatted the metadata directory {metadata} with metadata.version 4.4-IV2.",
    ]
    found = [read_meta_properties(OsDisk(), str(path)) for path in (a, b, metadata)]
    assert {(each.node_id, each.cluster_id) for each in found if each} == {(7, "mine")}
    assert len({each.directory_id for each in found if each}) == 3
    assert shell.run(*words) == "All of the log directories are formatted already.\n"
    # A new directory gets the cluster id of the others.
    (b / "meta.properties").unlink()
    refused = shell.run(*words, status=1)
    assert f"{a} is formatted already. Use --ignore-formatted" in refused
    assert f"the data directory {b}" in shell.run(*words, "--ignore-formatted")
    again = read_meta_properties(OsDisk(), str(b))
    assert again is not None
    assert again.cluster_id == "mine"
    assert "belongs to cluster mine" in shell.run(*words, "--cluster-id", "other", status=1)


def test_release_3_9_is_not_formatted_at_a_preview_level(shell: Terminal, tmp_path: Path) -> None:
    options = ("--data", str(tmp_path / "data"), "--as", "3.9", "--release-version", "3.3-IV2")
    assert "cannot run at the levels of KRaft's previews" in shell.run("format", *options, status=1)
    assert not (tmp_path / "data").exists()


def test_a_cluster_of_release_3_9_is_upgraded_from_its_protocol_version(
    shell: Terminal, tmp_path: Path
) -> None:
    data = tmp_path / "data"
    options = ("--as", "3.9", "--set", "inter.broker.protocol.version=3.3")
    assert "metadata.version 3.3-IV3." in formatted(shell, data, *options)
    with broker(settings={"kbroker.release": "3.9", "log.dirs": str(data)}) as kafka:
        at = ("--bootstrap", kafka.bootstrap)
        done = shell.run("cluster", "features", "upgrade", "--release-version", "3.9", *at)
        assert done == "metadata.version is at level 21 (3.9-IV0) now.\n"
        assert "1 (3.0-IV1)" in shell.run("cluster", "features", "describe", *at)
