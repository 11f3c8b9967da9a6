"""The README's two commands, in their form for PowerShell."""

import re
import tomllib
from xml.etree import ElementTree

import pytest

from .supplies import REPOSITORY

pytestmark = pytest.mark.full


def command(name):
    page = (REPOSITORY / "docs" / "platforms.md").read_text(encoding="utf-8")
    pattern = rf"^<!-- command: {name} on Windows -->\n```powershell\n(.*?)^```$"
    (block,) = re.findall(pattern, page, re.S | re.M)
    return block


def test_the_first_command_writes_and_reads_a_record(windows, clone):
    assert "b'tea'" in windows.powershell(command("start"), clone)


def test_the_second_command_passes_tests_in_each_of_its_folders(windows, clone, monkeypatch):
    # Wine's console prints the control codes of pytest's progress, which would bury a failure.
    options = "--junit-xml=report.xml -p no:terminalprogress"
    # Under Wine a node can take a minute to start, and one test waits for four starts in a row.
    monkeypatch.setenv("PYTEST_ADDOPTS", f"{options} -o faulthandler_timeout=900")

    windows.powershell(command("test"), clone, timeout_s=7200)

    assert paths_without_a_passed_test(clone) == []


def paths_without_a_passed_test(clone):
    settings = tomllib.loads((clone / "pyproject.toml").read_text(encoding="utf-8"))
    cases = ElementTree.parse(clone / "report.xml").iter("testcase")
    passed = " ".join(each.get("classname") for each in cases if len(each) == 0)
    return [
        path
        for path in settings["tool"]["pytest"]["ini_options"]["testpaths"]
        if path.removesuffix(".py").replace("/", ".") not in passed
    ]
