"""`packaging/build` arranges what its tools write. The tools are imitated; full tests run them."""

import hashlib
import runpy
import sys
import zipfile
from pathlib import Path
from xml.etree import ElementTree

import pytest

from kbroker import __version__
from tests.interop.libraries.stranger import ROOT

JAR = f"kbroker-linux-x86_64-{__version__}.jar"


@pytest.fixture
def script():
    """Provide the script's variables."""
    return runpy.run_path(str(ROOT / "packaging/build"))["main"].__globals__


def imitate(*command):
    """Write the files that a tool would."""
    match [Path(command[0]).name, *map(str, command[1:])]:
        case [_, tool, folder, "--pack"] if tool == str(ROOT / "packaging/archive/build"):
            Path(folder, "kbroker").mkdir(exist_ok=True)
        case ["mvn", "-B", "-q", "-f", source, "package", "-Dmaven.test.skip=true"]:
            Path(source, "target").mkdir()
            for ending in ("", "-sources"):
                Path(source, f"target/kbroker-test-{__version__}{ending}.jar").write_text(ending)
        case [_, tool, work] if tool.endswith("platform-jar") and Path(work, "kbroker").is_dir():
            with zipfile.ZipFile(Path(work, JAR), "w") as jar:
                jar.writestr("META-INF/maven/io.kbroker/kbroker-linux-x86_64/pom.xml", "its own")
        case ["node", tool, work] if Path(tool).is_file() and Path(work, "kbroker").is_dir():
            Path(work, "kbroker.tgz").write_text("package")
        case [_, tool, output, *options] if tool == str(ROOT / "packaging/go_module.py"):
            Path(output, "options").write_text(" ".join(options))
        case [_, "-m", "venv", work]:
            Path(work, "bin").mkdir()
        case ["pip", *_, "install", "build"]:
            Path(command[0]).with_name("pyproject-build").touch()
        case ["pyproject-build", "--outdir", output, source] if Path(command[0]).exists():
            Path(output, "kbroker.whl").write_text(source)
        case ["pip", *_, wheel] if wheel.endswith(".whl[all]"):
            Path(command[0]).with_name("kbroker").touch()
        case [_, tool, program] if tool.endswith("smoke_test.py") and Path(program).exists():
            Path(program).write_text("tried")
        case ["pip", *_, "uninstall", "--yes", "kbroker"]:
            assert Path(command[0]).with_name("kbroker").read_text() == "tried"
        case ["build", "--engine", "podman", tag] if tag == f"kbroker:{__version__}":
            pass
        case ["podman", "save", "--output", path, _]:
            Path(path).touch()
        case ["gzip", path]:
            Path(path).rename(f"{path}.gz")
        case _:
            pytest.fail(f"unexpected command: {command}")


@pytest.fixture
def build(script, tmp_path, monkeypatch):
    """Provide a function that builds on a machine without Docker, and returns the folder."""
    script["run"] = lambda *command, **_: imitate(*command)
    monkeypatch.setattr("shutil.which", lambda name: name != "docker")

    def build(*words):
        monkeypatch.setattr(sys, "argv", ["build", str(tmp_path / "new/dist"), *words])
        script["main"]()
        return tmp_path / "new/dist"

    return build


def names(folder):
    return {each.name for each in folder.iterdir()}


@pytest.mark.parametrize(
    ("parts", "folders"),
    [
        ("", "kbroker maven npm go python"),
        ("java", "kbroker maven"),
        ("node", "kbroker npm"),
        ("go", "kbroker go"),
        ("python image", "python image"),
        ("program", "kbroker"),
    ],
)
def test_each_part_has_its_folder_and_a_library_brings_the_program(build, capsys, parts, folders):
    dist = build(*parts.split())

    assert names(dist) - {".built"} == set(folders.split())
    printed = {Path(line).name for line in capsys.readouterr().out.splitlines()}
    assert printed == set(folders.split()) - {"kbroker"}
    assert names(build(*parts.split())) - {".built"} == set(folders.split())


def test_each_artifact_has_its_checksums(build):
    build()
    dist = build("image")
    maven = [*dist.glob("maven/**/*.jar"), *dist.glob("maven/**/*.pom")]
    others = [dist / "npm/kbroker.tgz", dist / "python/kbroker.whl", *dist.glob("image/*.tar.gz")]

    assert (len(maven), len(others)) == (6, 3)
    assert (dist / "python/kbroker.whl").read_text() == str(ROOT)
    for algorithm, paths in (("sha1", maven), ("sha256", maven + others)):
        for path in paths:
            digest = hashlib.new(algorithm, path.read_bytes()).hexdigest()
            assert Path(f"{path}.{algorithm}").read_text() == f"{digest}  {path.name}\n"


def test_the_maven_repository_has_each_pom_and_chooses_the_platform_jar(build):
    group = build("java") / "maven/io/kbroker"

    def pom(artifact):
        return (group / artifact / __version__ / f"{artifact}-{__version__}.pom").read_text()

    assert pom("kbroker-test") == (ROOT / "packaging/java/pom.xml").read_text()
    assert pom("kbroker-linux-x86_64") == "its own"
    assert (group / "kbroker-linux-x86_64" / __version__ / JAR).exists()
    profiles = ElementTree.fromstring(pom("kbroker-program")).findall(".//{*}profile")
    tags = ("name", "arch", "artifactId", "version")
    assert [[each.findtext(f".//{{*}}{tag}") for tag in tags] for each in profiles] == [
        ["linux", "amd64", "kbroker-linux-x86_64", __version__],
        ["linux", "aarch64", "kbroker-linux-aarch64", __version__],
        ["mac os x", "x86_64", "kbroker-macos-x86_64", __version__],
        ["mac os x", "aarch64", "kbroker-macos-aarch64", __version__],
        [None, "amd64", "kbroker-windows-x86_64", __version__],
    ]
    assert profiles[-1].findtext(".//{*}family") == "windows"  # whose os.name has its release


def test_the_go_module_gets_a_path_only_if_one_is_given(build):
    assert (build("go") / "go/options").read_text() == ""
    assert (build("--go-module", "a.test/k", "go") / "go/options").read_text() == "--path=a.test/k"


def test_a_folder_that_cannot_be_created_is_reported(build, tmp_path):
    (tmp_path / "new").touch()
    with pytest.raises(SystemExit, match=r"packaging/build: .*Not a directory"):
        build("go")


def test_a_step_gets_the_interpreter_and_a_quiet_one_shows_output_only_if_it_fails(script, capfd):
    script["PYTHON"] = "chosen"
    talk = "echo $PYTHON; echo error >&2"

    script["run"]("sh", "-c", talk)
    assert capfd.readouterr() == ("chosen\n", "error\n")
    script["run"]("sh", "-c", talk, is_quiet=True)
    with pytest.raises(SystemExit, match=r"^chosen\nerror\npackaging/build: failed with 4: sh -c"):
        script["run"]("sh", "-c", f"{talk}; exit 4", is_quiet=True)
    assert capfd.readouterr() == ("", "")
