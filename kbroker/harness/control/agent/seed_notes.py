"""The file that says which records of a seed the topics have got. Apache Kafka ignores it.

These functions block, and raise ControlError.
"""

import json
from typing import TYPE_CHECKING, Final

from kbroker.harness.control.errors import ControlError
from kbroker.storage.errors import StorageError

if TYPE_CHECKING:
    from kbroker.harness.control.calls import SeedNotes
    from kbroker.storage.disk.interface import Disk

FILE_NAME: Final = "kbroker.seed"


def read(disk: Disk, directory: str) -> SeedNotes:
    path = f"{directory}/{FILE_NAME}"
    try:
        notes = json.loads(disk.read_file(path)) if disk.exists(path) else {}
        if not (isinstance(notes, dict) and all(map(_is_note, notes.values()))):
            raise ValueError("it is not a JSON object of notes")
    except (StorageError, ValueError) as error:
        raise ControlError(
            f"Cannot read {path}: {error}. Without that file, the topics' records are compared "
            "with the seed."
        ) from error
    return notes


def write(disk: Disk, directory: str, notes: SeedNotes) -> None:
    try:
        disk.write_file_atomic(f"{directory}/{FILE_NAME}", json.dumps(notes).encode())
    except StorageError as error:
        raise ControlError(f"Cannot note the progress of the seed: {error}") from error


def _is_note(note: object) -> bool:
    match note:
        case {"written": dict(written), "writing": None | [str(), list()]}:
            kinds = (isinstance(e, list) and list(map(type, e)) for e in written.values())
            return all(each == [int, str] for each in kinds)
    return isinstance(note, str)
