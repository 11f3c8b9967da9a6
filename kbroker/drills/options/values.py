"""Parses the option values with a syntax of their own: --shard, --link, --env and --template."""

import os
import re
from pathlib import Path
from typing import TYPE_CHECKING, Final, NamedTuple

from kbroker.common.inputs import UserError, parse_address
from kbroker.drills.faults.moments import RESERVED_NAMES
from kbroker.harness.control.errors import InvalidArgument

from .templates import FileTemplate, read_template

if TYPE_CHECKING:
    from collections.abc import Iterable

    from .services import LinkTarget


# Without "job": links could have that name first, and such a link keeps its placeholder.
OWN_PLACEHOLDERS: Final = ("bootstrap", "instance", "port", "registry")
TEMPLATE_SUFFIX: Final = ".in"
_LINK_NAME: Final = re.compile(r"[a-z][a-z0-9_]*")


class Shard(NamedTuple):
    """One of the parts into which the jobs of a CI matrix divide the scenarios."""

    number: int  # from 1
    total: int

    def __str__(self) -> str:
        return f"{self.number}/{self.total}"


def parse_shard(text: str) -> Shard:
    """Read the value of --shard. Raises InvalidArgument."""
    found = re.fullmatch(r"([0-9]{1,6})/([0-9]{1,6})", str(text))
    if found is None or not 1 <= int(found[1]) <= int(found[2]):
        raise InvalidArgument(
            f"--shard {text} is no part of a whole. Write 2/8 for the second of eight."
        )
    return Shard(int(found[1]), int(found[2]))


def parse_links(texts: Iterable[str]) -> dict[str, tuple[str, int]]:
    """Parse each `--link NAME=HOST:PORT`, a server that a service calls. Raises InvalidArgument."""
    links = {}
    for text in texts:
        name, address = _split_link(text)
        if name in links:
            raise InvalidArgument(f"--link {name} is given twice.")
        try:
            links[name] = parse_address(address, f"--link {name}")
        except UserError as error:
            raise InvalidArgument(str(error)) from error
        if not all(links[name]):
            raise InvalidArgument(f"--link {text}: the host and the port are both needed.")
    return links


def parse_service_links(texts: Iterable[str]) -> dict[str, LinkTarget]:
    """Parse a service's `link` values: HOST:PORT or a service's name. Raises InvalidArgument."""
    links: dict[str, LinkTarget] = {}
    for text in texts:
        name, target = _split_link(text)
        links |= parse_links([text]) if ":" in target else {name: target}
    return links


def _split_link(text: str) -> tuple[str, str]:
    name, equals, target = text.partition("=")
    if not equals or not _LINK_NAME.fullmatch(name) or "://" in target:
        raise InvalidArgument(
            "--link: expected NAME=HOST:PORT with a name of lower-case letters, digits and _, as "
            "in db=localhost:5432."
        )
    if name in RESERVED_NAMES or name in OWN_PLACEHOLDERS:
        raise InvalidArgument(f"--link {name}: the drills use this name. Choose another.")
    return name, target


def parse_variables(texts: Iterable[str]) -> dict[str, str]:
    """Parse the values of --env. Raises InvalidArgument, which quotes no possible secret."""
    pairs = [each.partition("=") for each in texts]
    if not all(name and equals and "\0" not in name + text for name, equals, text in pairs):
        raise InvalidArgument("--env: expected NAME=VALUE.")
    return {name: text for name, _, text in pairs}


def read_templates(paths: Iterable[str], directory: str | None = None) -> dict[str, FileTemplate]:
    """Return the files of --template by the paths that they are written to. Raises UserError.

    `paths` are relative to `directory`. The returned paths are relative to the current folder.
    """
    found = {}
    for path in (os.path.join(directory or "", each) for each in paths):
        if Path(path).suffix != TEMPLATE_SUFFIX:
            raise InvalidArgument(
                f"--template {path}: the name must end in {TEMPLATE_SUFFIX}, as config.json.in "
                "does. The file that is written has the rest of the name."
            )
        found[path.removesuffix(TEMPLATE_SUFFIX)] = read_template(path)
    return found
