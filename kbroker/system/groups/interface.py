"""The constants that the users of groups need on every system."""

from typing import Final

SHELL: Final = "/bin/sh"
KILLED_S: Final = 10.0  # for killed processes to vanish
