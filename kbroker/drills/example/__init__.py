"""The examples of `kbroker drill --example`: a service and a system, with input and options."""

from importlib import resources
from typing import TYPE_CHECKING, Final, NamedTuple

from kbroker.common.inputs import UserError

from .client import provide_client

if TYPE_CHECKING:
    from pathlib import Path

FOLDER: Final = "kbroker-example"
OPTIONS_FILE: Final = "drill.toml"
FILES: Final = ("billing.py", "orders.jsonl", OPTIONS_FILE)
DRILL: Final = "crash-after-commit"  # a whole search would find the bug too, but takes minutes
SYSTEM_DRILL: Final = "orders:commit+reset+sigkill"
PATIENCE_S: Final = 15.0  # for those two drills, whose loss is otherwise waited out for a minute


class Example(NamedTuple):
    package: str
    files: tuple[str, ...]
    folder: str  # to which they are written
    subject: str
    drill: str


SERVICE: Final = Example(__name__, FILES, FOLDER, "billing.py", DRILL)
SYSTEM: Final = Example(
    f"{__name__}.system",
    ("orders.py", "payments.py", "shipping.py", "shop.py", "checkouts.jsonl", OPTIONS_FILE),
    "kbroker-example-system",
    "orders, payments and shipping",
    SYSTEM_DRILL,
)


def write_example(folder: Path, example: Example = SERVICE) -> list[str]:
    """Write the files that a folder lacks, and return their names. Raises UserError.

    The folder also gets the example's client, if that is missing.
    """
    missing = [each for each in example.files if not (folder / each).exists()]
    try:
        folder.mkdir(exist_ok=True)
        for name in missing:
            (folder / name).write_bytes((resources.files(example.package) / name).read_bytes())
    except OSError as error:
        raise UserError(f"Cannot write the example to {folder}: {error.strerror}.") from error
    provide_client(folder)
    return missing
