"""`packaging/build` writes every artifact, and refuses what it cannot do before it begins."""

import gzip
import hashlib
import platform
import re
import sys

import pytest

from kbroker import __version__
from tests.interop.libraries.archive import archives_python
from tests.interop.libraries.pages import follow
from tests.interop.libraries.stranger import ROOT
from tests.interop.libraries.toolchains import attempt, output_of

# Stands in for Docker. tests/interop/image builds the real image.
ENGINE = """#!/bin/sh
echo "$@" >> "$0.log"
[ "$1" != "$FAILING" ] || exit 3
[ "$1" != save ] || echo "layers of $4" > "$3"
"""


def build(folder, *words, **variables):
    return attempt(folder, sys.executable, ROOT / "packaging/build", *words, **variables)


@pytest.mark.parametrize(
    ("words", "message"),
    [
        (["dist", "rust"], "there is no part rust"),
        (["java"], "name the folder first"),
        (["dist", "java", "--go-module", "example.com/k"], "--go-module needs the part go"),
        (["dist", "--base", "python"], "--base needs the part image"),
        (["dist", "node"], "The part node needs node and npm"),
        (["dist"], "The part java needs mvn"),
    ],
)
def test_a_mistake_or_a_missing_tool_is_named_before_anything_is_written(tmp_path, words, message):
    done = build(tmp_path, *words, PATH=tmp_path)

    assert done.returncode != 0
    assert message in done.stdout
    assert list(tmp_path.iterdir()) == []


def test_a_subfolder_that_no_build_has_written_is_kept(tmp_path):
    (tmp_path / "go" / "src").mkdir(parents=True)

    done = build(tmp_path, ".", "go")

    assert done.returncode == 1
    assert "is not from an earlier build" in done.stdout
    assert (tmp_path / "go" / "src").exists()


def test_a_part_replaces_its_earlier_files_unless_it_fails(tmp_path):
    (engine := tmp_path / "engine").write_text(ENGINE)
    engine.chmod(0o755)
    words = ("dist", "image", "--engine", engine, "--base", "own-base")
    output_of(build(tmp_path, *words))
    (stale := tmp_path / "dist/image/stale").touch()

    failed = build(tmp_path, *words, FAILING="save")
    assert failed.returncode == 1
    assert "failed with 3" in failed.stdout
    assert stale.exists()

    output_of(build(tmp_path, *words))
    assert not stale.exists()
    saved = tmp_path / f"dist/image/kbroker-{__version__}-{platform.machine()}.tar.gz"
    assert gzip.decompress(saved.read_bytes()).decode() == f"layers of kbroker:{__version__}\n"
    assert "BASE=own-base" in (tmp_path / "engine.log").read_text()


def test_the_release_workflow_builds_only_with_this_command():
    workflow = (ROOT / ".github/workflows/release.yml").read_text()

    scripts = set(re.findall(r"packaging/\S+", workflow))
    assert {each for each in scripts if not each.endswith(".yaml")} == {"packaging/build"}


def test_the_parts_that_the_nightly_workflow_builds_with_the_newest_versions_exist():
    workflow = (ROOT / ".github/workflows/nightly.yml").read_text()

    named = set(re.findall(r"part: (\S+), versions: newest", workflow))
    assert named
    assert named <= set(output_of(attempt(ROOT, "bash", ".ci/full", "--list")).split())


@pytest.mark.full
def test_the_command_of_the_page_writes_every_artifact_with_its_checksum(clone):
    dist = clone / "dist"
    built_at = (dist / "kbroker/kbroker").stat().st_mtime_ns

    follow("platforms.md", "build", clone, clone=clone)

    assert (dist / "kbroker/kbroker").stat().st_mtime_ns == built_at
    assert (dist / "go/go.mod").is_file()
    counts = {"*.tar.gz": 1, "npm/*.tgz": 2, "python/*.tar.gz": 1}
    counts |= {"python/*-py3-none-any.whl": 1, "python/*-cp3*.whl": 1}
    assert any(dist.glob("kbroker/**/compiled_scanner.*"))
    counts |= {"maven/**/*.jar": 3, "maven/**/*.pom": 3}
    assert {pattern: len(list(dist.glob(pattern))) for pattern in counts} == counts
    for path in (each for pattern in counts for each in dist.glob(pattern)):
        digest = hashlib.sha256(path.read_bytes()).hexdigest()
        assert path.with_name(f"{path.name}.sha256").read_text() == f"{digest}  {path.name}\n"


@pytest.mark.full
def test_a_program_of_another_source_is_not_kept(clone, tmp_path):
    # An interpreter that cannot create an environment shows whether a build begins.
    (python := tmp_path / "python").write_text(
        f'#!/bin/sh\n[ "$1" = -m ] || exec "{archives_python()}" "$@"\necho building; exit 1\n'
    )
    python.chmod(0o755)
    command = (clone, "packaging/build", "dist", "program")
    output_of(attempt(*command, PYTHON=python))

    (added := clone / "storage" / "added.py").touch()
    try:
        assert "building" in attempt(*command, PYTHON=python).stdout
    finally:
        added.unlink()
