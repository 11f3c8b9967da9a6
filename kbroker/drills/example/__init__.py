"""The service of `kbroker drill --example`, with its input and its options."""

from __future__ import annotations

from importlib import resources
from typing import TYPE_CHECKING, Final

from kbroker.common.inputs import UserError

if TYPE_CHECKING:
    from pathlib import Path

FOLDER: Final = "kbroker-example"
OPTIONS_FILE: Final = "drill.toml"
FILES: Final = ("billing.py", "orders.jsonl", OPTIONS_FILE)
DRILL: Final = "crash-after-commit"  # a whole search would find the bug too, but takes minutes


def write_example(folder: Path) -> list[str]:
    """Write the files that a folder lacks, and return their names. Raises UserError."""
    missing = [each for each in FILES if not (folder / each).exists()]
    try:
        folder.mkdir(exist_ok=True)
        for name in missing:
            (folder / name).write_bytes(resources.files(__name__).joinpath(name).read_bytes())
    except OSError as error:
        raise UserError(f"Cannot write the example to {folder}: {error.strerror}.") from error
    return missing
