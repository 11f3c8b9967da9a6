"""The example gets its client without changing the user's environment."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from kbroker.common.inputs import UserError
from kbroker.drills.example import write_example
from kbroker.drills.example.client import REQUIREMENT, provide_client, put_python_on_path
from tests.kit.signals import needs_posix

pytestmark = needs_posix("the example")

# It stands in for pip, which `python -m` finds in the same way, and for its index.
PIP = """
import pathlib, sys
if __name__ == "__main__":
    if "--no-user" not in sys.argv:  # as with `user = true`
        raise SystemExit("ERROR: Can not combine '--user' and '--target'")
    target = pathlib.Path(sys.argv[sys.argv.index("--target") + 1])
    (target / "kafka.py").write_text("__version__ = '3.0.0'")
    print(*sys.argv[1:], file=open(target / "installs", "a"))
"""
OFFLINE = "if __name__ == '__main__': raise SystemExit('ERROR: no network')"
MISSING = "raise ImportError"


@pytest.fixture
def provide(tmp_path, monkeypatch):
    """Return a function that provides the client beside these modules, and lists the installs."""

    def provide(kafka, pip):
        for name, text in {"kafka.py": kafka, "pip.py": pip}.items():
            (tmp_path / "modules" / name).write_text(text)
        provide_client(folder)
        installs = folder / "installs"
        return installs.read_text().splitlines() if installs.exists() else []

    (folder := tmp_path / "example").mkdir()
    (tmp_path / "modules").mkdir()
    monkeypatch.setenv("PYTHONPATH", os.fspath(tmp_path / "modules"))
    return provide


def test_nothing_is_installed_beside_a_recent_client(provide, capsys):
    assert provide("__version__ = '3.1.0'", PIP) == []
    assert capsys.readouterr().err == ""


@pytest.mark.parametrize("kafka", [MISSING, "__version__ = '2.2.3'"])
def test_a_missing_or_old_client_is_installed_into_the_folder_once(provide, capsys, kafka):
    provide(kafka, PIP)
    (install,) = provide(kafka, PIP)
    assert install.endswith(REQUIREMENT)
    assert capsys.readouterr().err.count("Installing kafka-python") == 1


def test_a_folder_with_a_relative_path_gets_the_client(provide, tmp_path, monkeypatch):
    provide(MISSING, PIP)
    monkeypatch.chdir(tmp_path)
    write_example(Path("other"))
    assert (tmp_path / "other" / "kafka.py").exists()


def test_a_failed_install_is_an_error_with_the_command(provide):
    with pytest.raises(UserError, match="no network") as raised:
        provide(MISSING, OFFLINE)
    assert f"{sys.executable} -m pip install" in str(raised.value)


def test_after_a_failed_install_an_old_client_is_tried_with_a_warning(provide, capsys):
    provide("__version__ = '2.0.2'", OFFLINE)
    assert "may not work with the installed 2.0.2" in capsys.readouterr().err


@pytest.fixture
def other_python(tmp_path, monkeypatch):
    """Imitate `pip install --user` with a Python that is not the `python3` in its folder."""
    (folder := tmp_path / "bin").mkdir()
    (folder / "python3").write_text("#!/bin/sh\nexit 1\n")
    (folder / "python3").chmod(0o755)
    (folder / "python3.99").symlink_to(os.path.realpath(sys.executable))
    monkeypatch.setenv("PATH", os.fspath(folder))
    monkeypatch.setattr(sys, "executable", os.fspath(folder / "python3.99"))
    monkeypatch.setattr(sys, "prefix", sys.base_prefix)


def test_the_example_runs_on_kbrokers_python_if_python3_is_another(other_python):
    put_python_on_path()
    version = subprocess.check_output(
        ["python3", "-c", "import sys; print(sys.version)"], text=True
    )
    assert version.strip() == sys.version


def test_the_client_is_installed_if_only_python3_lacks_it(provide, other_python, capsys):
    assert provide("__version__ = '3.1.0'", OFFLINE) == []
    assert "may not work with python3." in capsys.readouterr().err
    assert len(provide("__version__ = '3.1.0'", PIP)) == 1


def test_writing_the_example_provides_its_client(provide, tmp_path):
    provide(MISSING, PIP)
    write_example(tmp_path / "other")
    assert (tmp_path / "other" / "kafka.py").exists()


@pytest.mark.parametrize(
    ("program", "variable", "start"),
    [
        ("uv", False, "pip install --python"),
        ("own", True, "pip install"),
        ("pip3", False, "install"),
    ],
)
def test_without_pip_another_installer_is_used(
    provide, tmp_path, monkeypatch, program, variable, start
):
    (path := tmp_path / program).write_text('#!/bin/sh\necho "$@" > installs\n')
    path.chmod(0o755)
    monkeypatch.setenv("PATH", os.fspath(tmp_path))
    monkeypatch.setenv("UV", os.fspath(path) if variable else "")
    (install,) = provide(MISSING, MISSING)
    assert install.startswith(start)


def test_without_any_installer_the_error_has_a_command(provide, tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", os.fspath(tmp_path))
    monkeypatch.delenv("UV", raising=False)
    with pytest.raises(UserError, match=r"pip3: No such file.* Install it: pip3 install"):
        provide(MISSING, MISSING)
