"""Reads the tables of `impact.toml`."""

import re
import tomllib
from functools import cache, lru_cache
from pathlib import Path
from typing import Any


@lru_cache(maxsize=1 << 14)
def lookup(table_name: str, name: str) -> Any:
    """Return the first entry of a table whose pattern matches the whole name, or None."""
    entries = table(table_name).items()
    return next((value for pattern, value in entries if re.fullmatch(pattern, name)), None)


@cache
def table(name: str) -> dict[str, Any]:
    return dict(tomllib.loads(Path(__file__).with_name("impact.toml").read_text("utf-8"))[name])
