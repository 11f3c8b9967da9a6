"""`kbroker scripts` writes Kafka's client scripts, and replaces only its own files."""

import subprocess

import pytest

from kbroker.cli import main
from kbroker.cli.scripts import TOOLS
from kbroker.container.scripts import SCRIPTS
from tests.kit.signals import needs_posix

pytestmark = needs_posix("sh")


def test_each_written_script_is_one_of_the_images():
    assert {f"kafka-{each}" for each in TOOLS} < set(SCRIPTS)


def test_a_second_run_replaces_the_scripts_and_both_spellings_work(tmp_path):
    folder = tmp_path / "my tools/bin"
    assert main(["scripts", str(folder)]) == 0
    stale = folder / "kafka-topics"
    stale.write_text(stale.read_text().replace("exec ", "exec /moved"))
    assert main(["scripts", str(folder)]) == 0

    for name in ("kafka-topics", "kafka-topics.sh"):
        assert subprocess.check_output([folder / name, "--version"]) == b"4.4.0\n"


@pytest.mark.parametrize("kind", ["file", "link", "broken link", "directory"])
def test_a_script_that_is_not_ours_is_kept_and_nothing_is_written(tmp_path, capsys, kind):
    assert main(["scripts", str(tmp_path / "other")]) == 0
    (folder := tmp_path / "bin").mkdir()
    theirs = folder / "kafka-topics.sh"
    if kind == "file":
        theirs.write_text("#!/bin/sh\nexec java\n")
    elif kind == "directory":
        theirs.mkdir()
    else:
        theirs.symlink_to(tmp_path / "other" / (theirs.name if kind == "link" else "missing"))
    before = theirs.lstat().st_mtime_ns

    assert main(["scripts", str(folder)]) == 1

    assert f"{theirs} exists, and is not kbroker's" in capsys.readouterr().err
    assert list(folder.iterdir()) == [theirs]
    assert theirs.lstat().st_mtime_ns == before


def test_a_directory_that_cannot_be_created_is_reported(tmp_path, capsys):
    (tmp_path / "file").touch()
    assert main(["scripts", str(tmp_path / "file/bin")]) == 1
    assert "Not a directory" in capsys.readouterr().err
