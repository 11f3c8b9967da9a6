"""A build has exactly the checkout's modules and the pinned libraries, and is kept if it works."""

import os
import re
import runpy
import shutil
import subprocess
import sys
import sysconfig
import tomllib
import zipfile
from pathlib import Path

import pytest
from packaging.requirements import Requirement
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


def test_a_wheel_has_nothing_that_an_earlier_build_has_left(tmp_path):
    shutil.copytree(ROOT / "packaging/python", tmp_path / "packaging/python")
    command = SETTINGS["tool"]["setuptools"]["cmdclass"]["bdist_wheel"]
    (tmp_path / "pyproject.toml").write_text(
        'project = {name = "kbroker", version = "1"}\n'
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


@pytest.fixture
def archive_build(tmp_path, monkeypatch):
    """Provide the variables of packaging/archive/build, set to pack an empty source."""
    monkeypatch.delenv("KBROKER_VERSIONS", raising=False)
    monkeypatch.setattr(sys, "argv", ["build", str(tmp_path), "--pack"])
    script = runpy.run_path(str(ROOT / "packaging/archive/build"))["main"].__globals__
    script["copy_source"] = Path.mkdir
    return script


@needs_posix("sh")
@pytest.mark.parametrize(
    ("program", "message"),
    [("echo No module named attr >&2; exit 1", "No module named attr"), ("", "read back as ''")],
    ids=["crashes", "reads nothing"],
)
def test_a_program_that_fails_leaves_no_artifact(archive_build, tmp_path, capfd, program, message):
    def freeze(work, source, folder):
        (folder / "_internal").mkdir(parents=True)
        text = f'#!/bin/sh\n[ "$1" != --version ] || exec echo kbroker 1\n{program}\n'
        (folder / "kbroker").write_text(text, "utf-8")
        (folder / "kbroker").chmod(0o755)

    archive_build["freeze"] = freeze
    with pytest.raises(SystemExit, match="smoke_test"):
        archive_build["main"]()

    assert message in capfd.readouterr().err
    assert list(tmp_path.iterdir()) == []


def test_an_unknown_choice_of_versions_is_refused(archive_build, monkeypatch):
    monkeypatch.setenv("KBROKER_VERSIONS", "latest")
    with pytest.raises(SystemExit, match="must be pinned or newest, not 'latest'"):
        archive_build["main"]()
