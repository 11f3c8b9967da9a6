"""The compiled scanner reads bytes from the network, so it must never read outside of them."""

import os
import runpy
import subprocess
import sys
import sysconfig
from pathlib import Path

import pytest

from tests.kit.seeds import read_seed

pytestmark = pytest.mark.full

ROOT = Path(__file__).parents[3]
CASES = 20_000


def sanitized(folder, *arguments):
    runtime = subprocess.check_output(["gcc", "-print-file-name=libasan.so"], encoding="utf-8")
    variables = {
        "LD_PRELOAD": runtime.strip(),
        "ASAN_OPTIONS": "detect_leaks=0:malloc_context_size=0",  # Python frees little at its exit
        "PYTHONMALLOC": "malloc",  # or small objects would share one allocation
        "PYTHONPATH": str(ROOT),
    }
    command, env = [sys.executable, *arguments], os.environ | variables
    return subprocess.run(command, cwd=folder, env=env, capture_output=True, encoding="utf-8")


def test_damaged_records_cause_no_invalid_access_and_the_same_results(tmp_path, monkeypatch):
    monkeypatch.setenv("CC", "gcc")
    monkeypatch.setenv("CFLAGS", "-fsanitize=address")
    build = runpy.run_path(str(ROOT / "packaging/python/build_commands.py"))
    module = tmp_path / (build["COMPILED"] + sysconfig.get_config_var("EXT_SUFFIX"))
    build["compile_scanner"](ROOT / build["SOURCE"], module)
    assert b"__asan_report_load1" in module.read_bytes()

    seed = str(read_seed("COMPAT_SEED", 1))
    done = sanitized(tmp_path, "-m", "tests.interop.scanner.fuzz", seed, str(CASES))
    assert (done.returncode, done.stdout) == (0, f"{CASES} cases agree\n"), done.stderr


def test_the_sanitizer_reports_a_read_behind_a_small_bytes_object(tmp_path):
    done = sanitized(tmp_path, "-c", "import ctypes; ctypes.string_at(bytes(20), 24)")
    assert "heap-buffer-overflow" in done.stderr
