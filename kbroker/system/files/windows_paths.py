"""Extended paths, with which Windows accepts long paths, and names such as `aux.events-0`."""

import ntpath
from typing import Final

_EXTENDED: Final = "\\\\?\\"
_DEVICE: Final = "\\\\.\\"


def native_path(path: str) -> str:
    """Return the extended form of a path, in which Windows interprets nothing but backslashes."""
    path = path.replace("/", "\\")
    if not path or path.startswith((_EXTENDED, _DEVICE)):
        return path
    drive, rest = ntpath.splitdrive(path)
    if not (drive and rest.startswith("\\")):
        # `abspath` gets only the beginning, since it would turn a last name `aux.x` into a device.
        start = ntpath.abspath(drive + ("\\" if rest.startswith("\\") else "") or ".")
        path = ntpath.join(start, rest.lstrip("\\"))
    path = ntpath.normpath(path)
    if path.startswith(_EXTENDED):  # the working directory was
        return path
    return f"{_EXTENDED}UNC{path[1:]}" if path.startswith("\\\\") else _EXTENDED + path
