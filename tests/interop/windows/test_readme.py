"""The README's two commands, in their form for PowerShell."""

import re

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


def test_the_second_command_passes_the_tests(windows, clone):
    shown = windows.powershell(command("test"), clone, timeout_s=7200)

    (summary,) = re.findall(r"^\d+ passed.*", shown, re.M)
    print(summary)
    assert int(summary.split()[0]) > 13_000  # without the folders that on_windows.py skips
