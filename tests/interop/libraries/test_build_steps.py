"""What `packaging/build` prints, and what its steps for the libraries write."""

import hashlib
import re
import runpy
import sys
from xml.etree import ElementTree

import pytest

from kbroker import __version__
from tests.interop.libraries.archive import archives_python
from tests.interop.libraries.stranger import ROOT
from tests.interop.libraries.toolchains import attempt, run

BUILD = (sys.executable, ROOT / "packaging/build")
# An interpreter whose bundle.py warns, writes an empty folder, and exits with $STATUS.
PYTHON = """#!/bin/sh
case "$*" in
"-m venv "*) mkdir -p "$3/bin" && cp "$0" "$3/bin" ;;
*/bundle.py*) echo SyntaxWarning >&2; mkdir -p "$4/_internal"; exit $STATUS ;;
esac
"""


@pytest.mark.parametrize("status", ["0", "3"])
def test_steps_are_named_and_the_output_of_bundling_is_shown_only_if_it_fails(tmp_path, status):
    (python := tmp_path / "python").write_text(PYTHON)
    python.chmod(0o755)

    done = attempt(tmp_path, *BUILD, "dist", "program", PYTHON=python, STATUS=status)

    assert re.match(r"Installing .*\nCompiling .*\nBundling ", done.stdout)
    assert ("SyntaxWarning" in done.stdout) == (status == "3")
    assert ("Testing the program" in done.stdout) == (status == "0")


def test_a_step_gets_the_interpreter_and_a_quiet_one_shows_output_only_if_it_fails(capfd):
    script = runpy.run_path(str(ROOT / "packaging/build"))["main"].__globals__
    script["PYTHON"] = "chosen"
    talk = "echo $PYTHON; echo error >&2"

    script["run"]("sh", "-c", talk)
    assert capfd.readouterr() == ("chosen\n", "error\n")
    script["run"]("sh", "-c", talk, is_quiet=True)
    with pytest.raises(SystemExit, match=r"^chosen\nerror\npackaging/build: failed with 4: sh -c"):
        script["run"]("sh", "-c", f"{talk}; exit 4", is_quiet=True)
    assert capfd.readouterr() == ("", "")


def test_a_folder_that_cannot_be_created_is_reported(tmp_path):
    (tmp_path / "file").touch()
    done = attempt(tmp_path, *BUILD, "file/dist", "go")
    assert re.fullmatch(r"packaging/build: .*Not a directory.*\n", done.stdout)


@pytest.fixture(scope="module")
def output(clone):
    """Build the three libraries into the clone's dist/, and provide the build's output."""
    return run(clone, "packaging/build", "dist", "java", "node", "go", PYTHON=archives_python())


@pytest.mark.full
def test_the_lines_at_the_end_install_each_library(clone, output, tmp_path):
    lines = re.findall(r"(?m)^(?:cp|npm|go|export) .*", output)
    (tmp_path / ".m2").mkdir()
    project = ["go mod init example.com/shop", "echo {} > package.json"]
    uses = ["go list -m kbroker.test/kbroker", "command -v kbroker", "npm ls kbroker"]

    said = run(tmp_path, "bash", "-ec", "\n".join([*project, *lines, *uses]), HOME=tmp_path)

    assert f"=> {clone}/dist/go\n{clone}/dist/kbroker/kbroker\n" in said
    assert (tmp_path / ".m2/repository/io/kbroker/kbroker-test" / __version__).is_dir()
    dependencies = re.search(r"<dependency>.*</dependency>", output, re.S)[0]
    assert dependencies in (ROOT / "docs/java.md").read_text()


@pytest.mark.full
@pytest.mark.usefixtures("output")
def test_the_maven_repository_has_checksums_and_chooses_the_platform_jar(clone):
    group = clone / "dist/maven/io/kbroker"
    files = [*group.rglob("*.jar"), *group.rglob("*.pom")]
    assert len(files) == 6
    for path in files:
        digest = hashlib.sha1(path.read_bytes()).hexdigest()
        assert path.with_name(f"{path.name}.sha1").read_text() == f"{digest}  {path.name}\n"

    (pom,) = group.glob(f"kbroker-program/{__version__}/*.pom")
    profiles = ElementTree.parse(pom).findall(".//{*}profile")
    tags = ("name", "arch", "artifactId", "version")
    assert [[each.findtext(f".//{{*}}{tag}") for tag in tags] for each in profiles] == [
        ["linux", "amd64", "kbroker-linux-x86_64", __version__],
        ["linux", "aarch64", "kbroker-linux-aarch64", __version__],
        ["mac os x", "x86_64", "kbroker-macos-x86_64", __version__],
        ["mac os x", "aarch64", "kbroker-macos-aarch64", __version__],
        [None, "amd64", "kbroker-windows-x86_64", __version__],
    ]
    assert profiles[-1].findtext(".//{*}family") == "windows"  # whose os.name has its release
