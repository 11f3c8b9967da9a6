"""Says how to add a missing extra to the environment that kbroker runs in.

kbroker is not on PyPI, where its name could be a stranger's, and the clone that it came from may be
gone. So the command names the extra's libraries, and leaves kbroker itself alone.
"""

import os
import re
import sys
from contextlib import suppress
from importlib.util import find_spec
from typing import Final

_OF_AN_EXTRA: Final = re.compile(r"""(.+?)\s*;\s*extra == ['"](.+)['"]""")
_OUR_EXTRA: Final = re.compile(r"kbroker\[(.+)\]")


def why_missing(feature: str, extra: str, *modules: str) -> str | None:
    """Return `needs_extra`, or None if all of `modules` are installed."""
    return None if all(map(find_spec, modules)) else needs_extra(feature, extra)


def needs_extra(feature: str, extra: str) -> str:
    """Return a message that names `feature` and ends with the command that installs `extra`."""
    from kbroker.system.commands import join

    command = join([*_installer(), *_requirements(extra)])
    return f"{feature} needs the extra {extra}. Install it: {command}"


def _installer() -> list[str]:
    if os.path.exists(f"{sys.prefix}/pipx_metadata.json"):
        return ["pipx", "runpip", os.path.basename(sys.prefix), "install"]
    if find_spec("pip") is None:  # uv creates its environments without pip
        return ["uv", "pip", "install", "--python", sys.executable]
    return [sys.executable, "-m", "pip", "install"]


def _requirements(extra: str) -> list[str]:
    from importlib.metadata import PackageNotFoundError, requires, version

    try:
        found = _libraries(extra, requires("kbroker") or [])
    except PackageNotFoundError:
        found = []
    if not found:  # it runs from a checkout
        found = [f"{os.path.dirname(os.path.dirname(os.path.dirname(__file__)))}[{extra}]"]
    if extra == "registry":
        # Otherwise pip may replace the user's protobuf to suit googleapis-common-protos.
        with suppress(PackageNotFoundError):
            found.append(f"protobuf=={version('protobuf').partition('.')[0]}.*")
    return found


def _libraries(extra: str, lines: list[str]) -> list[str]:
    found: list[str] = []
    for line in filter(None, map(_OF_AN_EXTRA.fullmatch, lines)):
        if line[2] == extra:
            ours = _OUR_EXTRA.fullmatch(line[1])
            found += _libraries(ours[1], lines) if ours else [line[1]]
    return found
