"""The baseline file: the differences that a user has accepted."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from pathlib import Path


class BaselineError(Exception):
    """A baseline file is missing or invalid. The message names the file and the fix."""


@dataclass
class Baseline:
    text: str


def read_baseline(path: Path) -> Baseline:
    """Read a baseline, before the run starts. Raises BaselineError."""
    try:
        return Baseline(path.read_text())
    except (OSError, ValueError) as error:
        raise BaselineError(f"cannot read the baseline {path}: {error}") from error
