"""Feature levels in arguments: FEATURE=LEVEL, and the names of metadata.version's levels."""

from typing import TYPE_CHECKING, Final

from kbroker.common.inputs import UserError, whole_number
from kbroker.controller.features import METADATA_VERSION
from kbroker.controller.releases import metadata_level

from .arguments import parse_settings

if TYPE_CHECKING:
    from collections.abc import Iterable

    from kbroker.common.releases.release import Release

LEVEL_MAX: Final = 32_767  # an int16


def parse_levels(pairs: Iterable[str], where: str, release: Release) -> dict[str, int]:
    """Parse FEATURE=LEVEL pairs. Raises UserError, naming the option `where`, if invalid."""
    levels: dict[str, int] = {}
    for pair in pairs:
        ((name, text),) = parse_settings([pair], where).items()
        if name in levels:
            raise UserError(f"{where} {pair}: {name} is given twice.")
        level = whole_number(text, LEVEL_MAX)
        if level is None and name == METADATA_VERSION and not text.isdigit():
            level = named_level(text, pair, release)
        if level is None:
            raise UserError(f"{pair}: {text!r} is not a valid level.")
        levels[name] = level
    return levels


def named_level(text: str, where: str, release: Release) -> int:
    """Return the metadata.version for a level name or release. Raises UserError if unknown."""
    level = metadata_level(text, release)
    if level is None:
        first, *_, last = release.metadata_level_names.values()
        raise UserError(
            f"{where}: {text!r} is not a release or the name of a level from {first} to {last}."
        )
    return level
