"""Small file systems, for the tests that fill a disk."""

import subprocess
from contextlib import contextmanager

import pytest


@contextmanager
def tmpfs(folder, options):
    """Create a folder and mount a tmpfs on it, which takes root. `options` are mount's."""
    folder.mkdir()
    command = ["mount", "-t", "tmpfs", "-o", options, "tmpfs", folder]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    if done.returncode:
        pytest.fail(f"a tmpfs cannot be mounted (it takes root): {done.stderr.strip()}")
    try:
        yield folder
    finally:
        subprocess.run(["umount", "--lazy", folder], check=True)
