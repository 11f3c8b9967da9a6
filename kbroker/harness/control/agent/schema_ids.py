"""The file with the highest schema id of each context, which outlives the topic `_schemas`.

Apache Kafka ignores it. Its name ends like those of Kafka's checkpoints, so that resets and
snapshots treat it as data.
"""

import json
from typing import TYPE_CHECKING, Final

from kbroker.harness.control.errors import ControlError
from kbroker.storage.errors import StorageError

if TYPE_CHECKING:
    from kbroker.storage.disk.interface import Disk

FILE_NAME: Final = "kbroker.schema-ids-checkpoint"


def keep(disk: Disk, directory: str, last_ids: dict[str, int]) -> dict[str, int]:
    """Raise the file's ids to the given ones, and return them all. Blocks. Raises ControlError."""
    path = f"{directory}/{FILE_NAME}"
    try:
        stored = json.loads(disk.read_file(path)) if disk.exists(path) else {}
        if not (isinstance(stored, dict) and all(type(e) is int for e in stored.values())):
            raise ValueError("it is not a JSON object of ids")
        if higher := {name: n for name, n in last_ids.items() if n > stored.get(name, 0)}:
            disk.write_file_atomic(path, json.dumps(stored | higher).encode())
    except ValueError as error:
        raise ControlError(f"{path} is damaged: {error}. Delete it.") from error
    except StorageError as error:
        raise ControlError(str(error)) from error
    return stored | higher
