"""The lists from which the troubles of drills are derived, with one module for each source.

A module has `ENTRIES`, and a function `table` that reads the keys which they must cover from one of
the project's own tables. For a source without such a table, it returns nothing. Running this
package prints the counts and what is missing.
"""

from importlib import import_module
from pkgutil import iter_modules
from typing import NamedTuple


class Entry(NamedTuple):
    """Things that a client must treat alike. Exactly one of the last three fields is set."""

    keys: tuple[str, ...]  # of the table, or a few words for something that no table has
    troubles: tuple[str, ...] = ()
    reason: str = ""
    missing: str = ""


def covered(keys, *troubles):
    """Name the troubles that put a service through one key, or through each of a list."""
    return Entry(_as_tuple(keys), troubles=troubles)


def ruled_out(keys, reason):
    """Say in a sentence why no application can meet these, or their source cannot cause them."""
    return Entry(_as_tuple(keys), reason=reason)


def missing(keys, limit):
    """Quote the sentence in which the reference admits that drills lack these keys."""
    return Entry(_as_tuple(keys), missing=limit)


def sources():
    """Return the modules of this package that list a source, by their names."""
    names = (e.name for e in iter_modules(__path__) if not e.name.startswith(("_", "test_")))
    return {name: import_module(f"{__name__}.{name}") for name in names}


def _as_tuple(keys):
    return (keys,) if isinstance(keys, str) else tuple(keys)
