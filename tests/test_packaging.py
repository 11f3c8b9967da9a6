"""A build has exactly the checkout's modules and the pinned libraries, and is kept if it works."""

import os
import re
import runpy
import shutil
import subprocess
import sys
import sysconfig
import tarfile
import tomllib
import zipfile
from pathlib import Path
from types import ModuleType

import pytest
from packaging.requirements import Requirement
from packaging.specifiers import SpecifierSet
from packaging.utils import canonicalize_name

from tests.kit.signals import needs_posix

ROOT = Path(__file__).parents[1]
SETTINGS = tomllib.loads((ROOT / "pyproject.toml").read_text("utf-8"))
PROJECT = SETTINGS["project"]
EXTRAS = PROJECT["optional-dependencies"]
PYTHONS = re.findall(r"Python :: (3\.\d+)", " ".join(PROJECT["classifiers"]))
PLATFORM_MARKERS = ("sys_platform", "platform_system", "os_name", "platform_machine")
PLATFORMS = [
    ("linux", "Linux", "posix", "x86_64"),
    ("linux", "Linux", "posix", "aarch64"),
    ("darwin", "Darwin", "posix", "x86_64"),
    ("darwin", "Darwin", "posix", "arm64"),
    ("win32", "Windows", "nt", "AMD64"),
]
RENEW = "run: python packaging/versions.py"
WORKING_PROGRAM = """
echo "$@" "$KAFKA_BOOTSTRAP_SERVERS" >> "$0.calls"
case $1 in
    run) until [ "$1" = -- ]; do shift; done; shift; exec "$@" ;;
    produce) { cat; echo; } >> "$0.records" ;;
    consume) cat "$0.records" ;;
esac
"""


def test_every_source_folder_is_a_listed_package():
    settings = SETTINGS["tool"]["setuptools"]
    found = [
        ".".join((package, *Path(folder).relative_to(ROOT / top).parts))
        for package, top in settings["package-dir"].items()
        for folder, _, files in os.walk(ROOT / top)  # does not follow the links in kbroker/
        if any(not name.startswith(".") and ".pyc" not in name for name in files)
    ]
    assert settings["packages"] == sorted(found)


def test_the_extra_all_names_every_extra_that_is_not_for_contributors():
    features = set(EXTRAS) - {"all", "bench", "dev", "docs", "test"}
    assert EXTRAS["all"] == [f"kbroker[{each}]" for each in sorted(features)]


def pinned_lines():
    return (ROOT / "packaging/versions.txt").read_text("utf-8").splitlines()[1:]


def required(lines, environment):
    """Yield the requirements that apply, with kbroker's own extras replaced by their contents."""
    for each in map(Requirement, lines):
        if each.name == "kbroker":
            for extra in each.extras:
                yield from required(EXTRAS[extra], environment)
        elif each.marker is None or each.marker.evaluate(environment):
            yield each


def test_the_pinned_file_has_only_exact_versions_and_no_urls():
    for line in pinned_lines():
        assert re.fullmatch(r"[\w-]+==[\w.]+( ; [^/@#]+)?", line)


@pytest.mark.parametrize("platform", PLATFORMS, ids=lambda each: f"{each[0]}-{each[-1]}")
@pytest.mark.parametrize("python", PYTHONS)
def test_the_pinned_versions_satisfy_pyproject(platform, python):
    environment = dict(zip(PLATFORM_MARKERS, platform, strict=True))
    environment |= {"python_version": python, "python_full_version": f"{python}.0"}
    pins = list(required(pinned_lines(), environment))
    versions = {each.name: str(each.specifier).removeprefix("==") for each in pins}
    tools = SETTINGS["build-system"]["requires"] + SETTINGS["dependency-groups"]["archive"]

    assert len(versions) == len(pins), f"a library has two versions; {RENEW}"
    for each in required([*PROJECT["dependencies"], *EXTRAS["all"], *tools], environment):
        version = versions.get(canonicalize_name(each.name))
        assert version, f"{each} is not pinned; {RENEW}"
        assert version in each.specifier, f"{each} is pinned to {version}; {RENEW}"


@pytest.mark.parametrize("python", PYTHONS)
def test_lz4_is_required_only_by_the_pythons_for_which_it_has_wheels(python):
    names = {each.name for each in required(PROJECT["dependencies"], {"python_version": python})}
    assert names & {"lz4", "cramjam"} == {"cramjam" if python == "3.15" else "lz4"}


@pytest.mark.parametrize("macos", [13, 14, 15])
def test_a_mac_gets_no_google_re2_whose_wheels_need_a_later_macos(macos):
    environment = {"sys_platform": "darwin", "python_version": "3.14"}
    environment["platform_version"] = f"Darwin Kernel Version {macos + 9}.6.0: Mon Jul 29 21:14:30"
    found = [e for e in required(PROJECT["dependencies"], environment) if e.name == "google-re2"]
    assert all("1.1.20261208" in each.specifier for each in found) == (macos >= 15)


@pytest.mark.parametrize("page", ["README.md", "docs/platforms.md"])
def test_the_manual_names_each_supported_python(page):
    assert f"Python {' or '.join(PYTHONS)}" in (ROOT / page).read_text("utf-8")


def test_a_wheel_has_nothing_that_an_earlier_build_has_left(tmp_path):
    shutil.copytree(ROOT / "packaging/python", tmp_path / "packaging/python")
    command = SETTINGS["tool"]["setuptools"]["cmdclass"]["bdist_wheel"]
    (tmp_path / "pyproject.toml").write_text(
        'project = {name = "kbroker", version = "1", requires-python = ">=3"}\n'
        f'tool.setuptools = {{packages = ["kbroker"], cmdclass.bdist_wheel = "{command}"}}\n',
        "utf-8",
    )
    interrupted = f"build/bdist.{sysconfig.get_platform()}/wheel/kbroker/interrupted.py"
    for name in ("kbroker/kept.py", "build/lib/kbroker/deleted.py", interrupted):
        (tmp_path / name).parent.mkdir(parents=True)
        (tmp_path / name).touch()

    build = [sys.executable, "-c", "import setuptools.build_meta as b; b.build_wheel('.')"]
    subprocess.run(build, cwd=tmp_path, env=os.environ | {"KBROKER_COMPILE": "never"}, check=True)

    with zipfile.ZipFile(tmp_path / "kbroker-1-py3-none-any.whl") as wheel:
        assert [each for each in wheel.namelist() if each.endswith(".py")] == ["kbroker/kept.py"]


def test_the_sdist_has_the_files_that_its_tests_read_and_no_build_output(tmp_path):
    read = {".ci/step", ".github/workflows/ci.yml", "packaging/build", "packaging/go/go.mod"}
    output = {"docs/examples/junit/target/A.class", "packaging/node/node_modules/a/index.js"}
    for name in read | output:
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).touch()
    shutil.copy(ROOT / "MANIFEST.in", tmp_path)
    (tmp_path / "pyproject.toml").write_text(
        'project = {name = "kbroker", version = "1"}\ntool.setuptools.packages = []\n', "utf-8"
    )

    build = [sys.executable, "-c", "import setuptools.build_meta as b; b.build_sdist('.')"]
    subprocess.run(build, cwd=tmp_path, check=True)

    with tarfile.open(tmp_path / "kbroker-1.tar.gz") as sdist:
        packed = {each.removeprefix("kbroker-1/") for each in sdist.getnames()}
    assert packed & (read | output) == read


@pytest.fixture
def archive_build(tmp_path, monkeypatch):
    """Provide the variables of packaging/archive/build, set to pack an empty source."""
    monkeypatch.delenv("KBROKER_VERSIONS", raising=False)
    monkeypatch.delenv("KBROKER_COMPILE", raising=False)
    monkeypatch.setattr(sys, "argv", ["build", str(tmp_path), "--pack"])
    script = runpy.run_path(str(ROOT / "packaging/archive/build"))["main"].__globals__
    script["copy_source"] = Path.mkdir
    return script


def assemble_as(program):
    """Return a replacement for the build's `assemble`, whose program is this shell code."""

    def assemble(work, source, folder):
        (folder / "_internal").mkdir(parents=True)
        shutil.copy(source / "versions.txt", folder / "_internal")
        text = f'#!/bin/sh\n[ "$1" != --version ] || exec echo kbroker 1\n{program}\n'
        (folder / "kbroker").write_text(text, "utf-8")
        (folder / "kbroker").chmod(0o755)

    return assemble


@needs_posix("sh")
@pytest.mark.parametrize(
    ("program", "message"),
    [("echo No module named attr >&2; exit 1", "No module named attr"), ("", "read back as ''")],
    ids=["crashes", "reads nothing"],
)
def test_a_program_that_fails_leaves_no_artifact(archive_build, tmp_path, capfd, program, message):
    archive_build["assemble"] = assemble_as(program)
    with pytest.raises(SystemExit, match="smoke_test"):
        archive_build["main"]()

    assert message in capfd.readouterr().err
    assert list(tmp_path.iterdir()) == []


@needs_posix("sh")
def test_a_build_tries_tls_codecs_and_schemas_without_the_builders_settings(
    archive_build, tmp_path, monkeypatch
):
    monkeypatch.setenv("KAFKA_BOOTSTRAP_SERVERS", "the-builders-broker")
    archive_build["assemble"] = assemble_as(WORKING_PROGRAM)
    archive_build["main"]()

    words = set((tmp_path / "kbroker/kbroker.calls").read_text("utf-8").split())
    assert {"--secure", "--decode"} <= words
    assert {f"--compression={each}" for each in ("gzip", "snappy", "lz4", "zstd")} <= words
    assert {f"--value-subject={each}" for each in ("AVRO", "JSON", "PROTOBUF")} <= words
    assert "the-builders-broker" not in words


@needs_posix("sh")
def test_other_versions_cause_a_new_build_whose_failure_keeps_the_earlier_program(
    archive_build, tmp_path
):
    archive_build["assemble"] = assemble_as(WORKING_PROGRAM)
    archive_build["main"]()
    archive_build["assemble"] = assemble_as("exit 1")
    archive_build["main"]()  # nothing has changed, so nothing is built

    archive_build["write_versions"] = lambda target: target.write_text("trio==1", "utf-8")
    with pytest.raises(SystemExit, match="smoke_test"):
        archive_build["main"]()

    kept = (tmp_path / "kbroker/_internal/versions.txt").read_text("utf-8")
    assert kept.splitlines()[1:] == pinned_lines()


@needs_posix("paths with slashes")
def test_a_macos_framework_is_copied_under_another_name_than_the_interpreter(tmp_path, monkeypatch):
    """Both are called Python, and the disk of a Mac ignores case."""
    framework = tmp_path / "Python.framework/Versions/3.15/Python"
    original, folder = tmp_path / "original", tmp_path / "_internal"
    for path in (framework, original, folder / "python"):
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(str(path), "utf-8")
    monkeypatch.setitem(sys.modules, "lief", ModuleType("lief"))
    names = runpy.run_path(str(ROOT / "packaging/archive/shared_libraries.py"))
    add, macos, commands = names["add_shared_libraries"], names["MacOS"], []
    macos.is_native = lambda _, path: True
    macos.find_libraries = lambda _, path: {str(framework): framework} if path == original else {}

    with monkeypatch.context() as mac:
        mac.setattr(sys, "platform", "darwin")
        mac.setattr(subprocess, "run", lambda command, check: commands.append(command))
        add({folder / "python": original}, folder)

    _, _, _, new_name, _ = commands[0]
    copy = folder / new_name.removeprefix("@loader_path/")
    assert copy.name.lower() != "python"
    assert copy.read_bytes() == framework.read_bytes()


def test_an_unknown_choice_of_versions_is_refused(archive_build, monkeypatch):
    monkeypatch.setenv("KBROKER_VERSIONS", "latest")
    with pytest.raises(SystemExit, match="must be pinned or newest, not 'latest'"):
        archive_build["main"]()


def test_a_python_that_is_too_old_for_the_archive_is_refused_before_the_build(
    archive_build, tmp_path
):
    (tmp_path / "pyproject.toml").write_text('requires-python = ">=3.99"\n', "utf-8")
    archive_build["ROOT"] = tmp_path
    with pytest.raises(SystemExit, match=r"needs Python 3\.99 or later. Set PYTHON"):
        archive_build["main"]()


def test_a_python_without_a_needed_module_is_refused_before_the_build(
    archive_build, tmp_path, monkeypatch
):
    (tmp_path / "compression.py").touch()  # it hides the package
    monkeypatch.setenv("PYTHONPATH", str(tmp_path))
    with pytest.raises(SystemExit, match=r"cannot import compression\.zstd\. Set PYTHON"):
        archive_build["main"]()


@pytest.mark.parametrize("command", ["Wheel", "EditableWheel"])
def test_a_python_that_is_too_old_is_refused_before_pip_resolves_anything(command):
    commands = runpy.run_path(str(ROOT / "packaging/python/build_commands.py"))
    distribution = commands["Distribution"]({"python_requires": SpecifierSet(">=3.99")})
    with pytest.raises(SystemExit, match=r"needs Python >=3\.99, and this is 3\.1"):
        commands[command](distribution).finalize_options()
