"""Builds kbroker, installs it in new virtual environments, and runs tests against those installs.

The tests run from a copy of tests/ that has no source beside it, so they use the install.
"""

import hashlib
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import tomllib
import zipfile
from pathlib import Path

from .pythons import CACHE, NEWEST, OLDEST, find_or_install
from .wheels import check_wheels

ROOT = Path(__file__).resolve().parents[3]
LINKED = ("wire", "storage", "controller", "compat")
# What a build or the tests read.
SOURCES = (
    *("kbroker", *LINKED, "packaging/python", "packaging/versions.txt", "tests"),
    *("pyproject.toml", "MANIFEST.in", "README.md", "LICENSE"),
)
# The first test fails if the command line has a command that these do not run.
EVERY_COMMAND = (
    "tests/kbroker/cli/test_standard_streams.py::test_every_command_exits_with_the_expected_status_and_no_traceback",
    "tests/kbroker/cli/test_standard_streams.py::test_every_control_command_works",
)
SYSTEM_TESTS = (
    *("tests/kbroker/broker/server", "tests/kbroker/drills/links/test_relay_faults.py"),
    "tests/storage/disk/test_disk.py",
)
FIRST_RECORD = (
    "echo hello | kbroker produce t --compression lz4 && kbroker consume t --from-beginning --max 1"
)
START_LOG = """
import logging, sys, kbroker.testing
logging.basicConfig(level=logging.INFO, stream=sys.stdout)
with kbroker.testing.broker(in_process=True):
    pass
"""
RECORD_TESTS = (
    "tests/storage/record/test_compression.py",
    "tests/storage/log/test_validator.py",
    "tests/storage/log/test_wrong_max_timestamp.py",
    "tests/storage/cleaner",
)
CHECKS = (
    *("fetch.waiting", "behaviour.headers"),
    "clients.groups/test_a_second_holder_of_an_instance_id_fences_the_first[librdkafka]",
)
# All that use a stock client.
CLIENT_CHECKS = (
    *("clients", "behaviour.compaction", "behaviour.consumer_groups", "behaviour.share_groups"),
)
OLD_PYTEST = ("pytest==8.0.0", "pluggy==1.3.0")  # the lowest that the plugin supports
TOO_OLD_PYTEST = ("pytest==7.4.4", "pluggy==0.13.1")  # this pluggy lacks `wrapper=True`
SCANNER = "compiled_scanner.*"
NO_COMPILER = {"CC": "/no/compiler"}
TIMEOUT_S = 900


class Install:
    """A new virtual environment, and a user's project in which its commands run."""

    def __init__(self, python: Path, folder: Path, project: Path) -> None:
        self._folder = folder
        self._project = project
        self.run(python, "-m", "venv", "--without-pip", folder)
        (self._packages,) = folder.glob("lib/*/site-packages")
        self.python = folder / "bin" / "python"
        self.package = self._packages / "kbroker"

    def run(self, *command: str | Path, status: int = 0, **variables: str) -> str:
        """Run a command and return its output. Exits with that output on another status."""
        environment = {
            name: value
            for name, value in os.environ.items()
            if not name.startswith(("PYTHON", "PYTEST", "KAFKA_", "KBROKER_COMPILE"))
        }
        environment["PATH"] = f"{self._folder / 'bin'}{os.pathsep}{os.environ['PATH']}"
        done = subprocess.run(
            command,
            cwd=self._project,
            env=environment | variables,
            capture_output=True,
            text=True,
            timeout=TIMEOUT_S,
        )
        if done.returncode != status:
            raise SystemExit(f"{done.stdout}{done.stderr}failed: {' '.join(map(str, command))}")
        return done.stderr + done.stdout if status else done.stdout

    def pip(self, *words: str | Path, **variables: str) -> None:
        # The checkout's pip does it, which saves installing and compiling pip twice.
        self.run(sys.executable, "-m", "pip", "--python", self.python, *words, **variables)

    def pip_install(self, *words: str | Path, **variables: str) -> None:
        self.pip("install", "--no-compile", *words, **variables)

    def cached(self, name: str, key: object, *requirements: str) -> Path:
        """Return a folder with these libraries, which is kept with its bytecode for each `key`."""
        digest = hashlib.sha256(repr((self.run("python", "-VV"), key)).encode()).hexdigest()
        cached = CACHE / f"{name}-{digest[:12]}"
        if not cached.exists():
            CACHE.mkdir(parents=True, exist_ok=True)
            with tempfile.TemporaryDirectory(dir=CACHE) as temporary:
                target = Path(temporary, "libraries")
                self.pip_install("--target", target, *requirements)
                for own in list(target.glob("kbroker*")):
                    shutil.rmtree(own)
                if not cached.exists():  # another run may have been faster
                    target.rename(cached)
        return cached

    def add_test_libraries(self, source: Path) -> None:
        """Make the libraries of kbroker[test] importable."""
        project = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
        more = "jinja2"  # all that `kbroker compat` needs of its large extra, beyond these
        key = (project["dependencies"], project["optional-dependencies"], more)
        cached = self.cached("test-libraries", key, f"{source}[test]", more)
        (self._packages / "test-libraries.pth").write_text(f"{cached}\n")

    def check_old_pytest(self, *pins: str) -> None:
        # The plugins among the test libraries need a newer pytest.
        variables = {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
        variables["PYTHONPATH"] = str(self.cached("pytest", pins, *pins))
        tests = self._project / "old_pytest" / "test_old.py"
        said = self.run("python", "-m", "pytest", "-pkbroker.pytest_plugin", tests, **variables)
        wanted = (*(each.replace("==", "-") for each in pins), "3 passed, 1 xfailed")
        if not all(each in said for each in (*wanted, "All tests, on 3 checked brokers")):
            raise SystemExit(f"With {pins}, pytest said: {said}")

    def check_too_old_pytest(self, *pins: str) -> None:
        variables = {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
        variables["PYTHONPATH"] = str(self.cached("too-old-pytest", pins, *pins))
        said = self.run("python", "-m", "pytest", "-pkbroker.pytest_plugin", status=4, **variables)
        if "ERROR: kbroker's plugin needs pytest 8" not in said or "Traceback" in said:
            raise SystemExit(f"With {pins}, pytest said: {said}")

    def check_example(self, uv: Path) -> None:
        """Drill the example in an environment like that of uvx, without pip or kafka-python."""
        said = self.run("kbroker", "drill", "--example", status=65, UV=str(uv))
        if "Bug 1 of 1: records are lost" not in said:
            raise SystemExit(f"The example did not find its bug: {said}")
        self.run("python", "-c", "import kafka", status=1)  # the environment is unchanged

    def check_users_python(self, uv: Path, wheel: Path) -> None:
        """Exit unless a command gets this environment under uvx, and uv's own under `uv run`."""
        python = ("python", "-c", "import sys; print(sys.prefix)")
        command = ("-q", "--python", self.python, "--with", wheel, "kbroker", "run", "--", *python)
        active = str(self._folder)
        under_uvx = self.run(uv, "tool", "run", "--from", wheel, *command, VIRTUAL_ENV=active)
        under_run = self.run(uv, "run", "--no-project", *command, VIRTUAL_ENV=active)
        if under_uvx != f"{self._folder}\n" or under_run == under_uvx:
            raise SystemExit(f"uvx ran the Python in {under_uvx!r}, and uv run in {under_run!r}.")

    def pytest(self, *words: str, system: str | None = None) -> None:
        """Run tests, optionally on a system that tests/sim/systems simulates."""
        systems = str(self._project / "tests" / "sim" / "systems")
        variables = {} if system is None else {"PYTHONPATH": systems, "KBROKER_TEST_SYSTEM": system}
        print(self.run("python", "-m", "pytest", "-q", *words, **variables).splitlines()[-1])

    def check_first_record(self) -> None:
        """Do what the README's first command does after it has installed kbroker."""
        script = self._folder / "bin" / "kbroker"
        said = self.run(script, "run", "--topic=t", "--", "sh", "-c", FIRST_RECORD)
        if said != "hello\n":
            raise SystemExit(f"The record that was read back is {said!r}.")

    def check_scanner(self, expected: str = "by the compiled scanner") -> None:
        """Exit unless the log of a broker's start says `expected` of its record scanner."""
        if expected not in (said := self.run("python", "-c", START_LOG)):
            raise SystemExit(f"The start's log lacks {expected!r}: {said}")

    def check_suite_needs_its_extra(self) -> None:
        said = self.run("kbroker", "compat", "--list", status=2)
        if "needs the extra compat. Install it: " not in said:
            raise SystemExit(f"Without its extra, kbroker compat said {said!r}.")

    def check_lowest_versions(self, folder: Path) -> None:
        """Run the suite's stock clients with the lowest versions that its extra allows."""
        project = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
        wanted = [one for one in project["optional-dependencies"]["compat"] if "kbroker" not in one]
        pins = [re.sub(",.*", "", one).replace(">=", "==") for one in wanted]
        if unbounded := [one for one in pins if "==" not in one]:
            raise SystemExit(f"The extra compat gives no lowest version of {unbounded}.")
        self.check_suite(folder, CLIENT_CHECKS, PYTHONPATH=str(self.cached("lowest", pins, *pins)))

    def check_suite(self, folder: Path, checks: tuple[str, ...] = CHECKS, **variables: str) -> None:
        """Run a few checks in a project whose files would break them, if they were read."""
        for name in ("conftest.py", "compat/__init__.py", "tests/__init__.py"):
            (folder / name).parent.mkdir(parents=True, exist_ok=True)
            (folder / name).write_text("raise SystemExit('this is the project of a user')\n")
        (folder / "pytest.ini").write_text("[pytest]\naddopts = --nonsense\n")
        before = _files(folder)
        script = 'cd "$0" && exec python -m kbroker compat --report report.json "$@"'
        command = ("sh", "-c", script, folder, *(f"--check={one}" for one in checks))
        self.run("kbroker", "run", "--", *command, PYTEST_ADDOPTS="--nonsense", **variables)
        report = json.loads((folder / "report.json").read_text())
        equal = [one["id"] for one in report["checks"] if one["outcome"] == "equal"]
        if not all(any(name.startswith(word) for name in equal) for word in checks):
            raise SystemExit(f"kbroker compat found only these equal: {equal}")
        if written := _files(folder) - before - {Path("report.json")}:
            raise SystemExit(f"kbroker compat wrote {written} into a user's project.")

    def check_files(self, source: Path) -> None:
        """Exit unless exactly the files of the source packages are installed."""
        wanted = _files(source / "kbroker")
        wanted |= {name / each for name in LINKED for each in _files(source / name)}
        installed = {each for each in _files(self.package) if not each.match(SCANNER)}
        if different := (wanted - set(map(Path, LINKED))) ^ installed:
            raise SystemExit(f"Missing from the install, or extra: {sorted(map(str, different))}")


def main(work: Path, *, is_only_wheel: bool) -> None:
    clone, unzipped, project = work / "clone", work / "unzipped", work / "project"
    _copy(SOURCES, clone)
    _copy(("tests", "pyproject.toml"), project)
    shutil.copy(Path(__file__).with_name("user_tests.py"), project)
    (project / "old_pytest").mkdir()
    (project / "old_pytest" / "pytest.ini").touch()  # kbroker's own settings need a newer pytest
    shutil.copy(Path(__file__).with_name("old_pytest_tests.py"), project / "old_pytest/test_old.py")
    archive = _zip_without_links(clone, work / "kbroker.zip")
    shutil.unpack_archive(archive, unzipped)

    _begin("a wheel, on the newest Python")
    newest = Install(find_or_install(NEWEST), work / "newest", project)
    newest.pip("wheel", "--no-deps", "-w", work, clone)
    (wheel,) = work.glob("*.whl")
    newest.pip_install("--only-binary=:all:", wheel)  # no dependency may need a compiler
    newest.check_files(clone)
    newest.check_first_record()  # before the extras can hide a missing dependency
    newest.check_scanner()
    newest.check_suite_needs_its_extra()
    if is_only_wheel:
        return
    uv = newest.cached("uv", (), "uv") / "bin" / "uv"
    newest.check_example(uv)
    newest.check_users_python(uv, wheel)
    newest.add_test_libraries(wheel)
    newest.check_suite(work / "stranger")
    newest.pytest("user_tests.py", *EVERY_COMMAND)

    _begin("the wheels for other platforms")
    check_wheels(uv, clone)

    _begin("simulated macOS")
    newest.pytest("user_tests.py", *SYSTEM_TESTS, system="macos")
    _begin("a simulated system without epoll or kqueue")
    newest.pytest("user_tests.py::test_the_fixture_serves_stock_clients", system="posix")

    _begin("a zip without links, on the oldest Python")
    oldest = Install(find_or_install(OLDEST), work / "oldest", project)
    oldest.add_test_libraries(archive)
    oldest.pip_install(archive)
    oldest.check_files(clone)
    oldest.check_scanner()
    oldest.pytest("user_tests.py", *EVERY_COMMAND)

    _begin("an old release of pytest")
    oldest.check_old_pytest(*OLD_PYTEST)
    oldest.check_too_old_pytest(*TOO_OLD_PYTEST)

    _begin("the compatibility suite with its lowest versions")
    oldest.check_lowest_versions(work / "lowest")

    _begin("an editable install without links")
    shutil.rmtree(oldest.package)  # pip would leave pytest's bytecode, which hides the new install
    oldest.pip_install("--no-deps", "-e", unzipped)
    oldest.check_first_record()
    oldest.check_scanner()
    with (unzipped / "storage/record/scanner.py").open("a", encoding="utf-8") as scanner:
        scanner.write("# an edit\n")
    oldest.check_scanner("scanner.py has changed")

    _check_other_builds(newest, clone, uv)
    _begin("all installs work")


def _check_other_builds(install: Install, clone: Path, uv: Path) -> None:
    _begin("a git URL, with uv")
    git = ("git", "-C", clone, "-c", "user.name=test", "-c", "user.email=test@example.com")
    for words in (("init",), ("add", *SOURCES), ("commit", "--message=test")):
        install.run(*git, *words)
    with_uv = (uv, "pip", "install", "--python", install.python, "--no-deps", "--reinstall")
    install.run(*with_uv, f"git+{clone.as_uri()}")
    install.check_scanner()

    _begin("a clone that was built before, without a compiler")
    install.run(*with_uv, clone, status=1, KBROKER_COMPILE="always", **NO_COMPILER)
    install.pip_install("--no-deps", "--force-reinstall", clone, **NO_COMPILER)
    install.check_scanner("was not compiled")
    install.check_first_record()
    install.pytest("-m", "not slow and not full", *RECORD_TESTS)

    _begin("the pure wheel, built from the sdist")
    install.run(uv, "build", "--python", install.python, clone, KBROKER_COMPILE="never")
    (wheel,) = clone.glob("dist/*-py3-none-any.whl")
    install.run(*with_uv, wheel)
    install.check_scanner("was not compiled")


def _begin(step: str) -> None:
    print(f"-- {step} (after {sum(os.times()[:4]):.0f} CPU seconds)", flush=True)


def _copy(names: tuple[str, ...], target: Path) -> None:
    target.mkdir()
    for name in names:
        if (ROOT / name).is_dir():
            ignored = shutil.ignore_patterns("__pycache__", SCANNER)
            shutil.copytree(ROOT / name, target / name, symlinks=True, ignore=ignored)
        else:
            shutil.copy(ROOT / name, target / name)


def _files(folder: Path) -> set[Path]:
    """Return the relative paths of files and links, without following the links."""
    return {
        each.relative_to(folder)
        for each in folder.rglob("*")
        if (each.is_file() or each.is_symlink()) and each.suffix != ".pyc"
    }


def _zip_without_links(source: Path, target: Path) -> Path:
    """Store each link as a text file, which is how pip unpacks the zip of `git archive`."""
    with zipfile.ZipFile(target, "w") as archive:
        for name in sorted(_files(source)):
            path = source / name
            archive.writestr(
                str(name), os.readlink(path) if path.is_symlink() else path.read_bytes()
            )
    return target


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(prefix="kbroker-installs-") as temporary:
        main(Path(temporary), is_only_wheel="--wheel" in sys.argv)
