"""A disk whose syncs are as slow as a laptop's, for real processes on Linux."""

import subprocess
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from pathlib import Path

SYNC_MS = 10  # public reports give 5 to 19 ms for Apple's disks

# The sleeps overlap freely, and take the place of the real syncs.
_SOURCE = f"""
#include <unistd.h>
int fsync(int) {{ usleep({SYNC_MS} * 1000); return 0; }}
int fdatasync(int file) {{ return fsync(file); }}
"""


def slow_disk_environment(folder: Path) -> dict[str, str]:
    """Compile a library into the folder, and return the variables that make a process use it."""
    library = str(folder.absolute() / "slow_disk.so")
    command = ["gcc", "-std=gnu23", "-shared", "-fPIC", "-o", library, "-x", "c", "-"]
    subprocess.run(command, input=_SOURCE, text=True, check=True)
    return {"LD_PRELOAD": library}
