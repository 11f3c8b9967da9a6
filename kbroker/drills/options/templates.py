"""Reads the file of a --template, and writes its copy with the same encoding and mode."""

import stat
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from kbroker.common.inputs import UserError
from kbroker.common.text import decode_with_encoding
from kbroker.common.text_files import read_bytes

_OWNER_ONLY: Final = 0o600


@dataclass(frozen=True, slots=True)
class FileTemplate:
    text: str  # with its byte order mark and its line ends
    encoding: str = "utf-8"
    mode: int = 0o644


def read_template(path: str) -> FileTemplate:
    """Read a template. Raises UserError."""
    content = read_bytes(path, "--template")
    try:
        # The bytes of Latin-1 and the like pass unchanged, and placeholders are ASCII.
        _, encoding = decode_with_encoding(content, errors="surrogateescape")
    except UnicodeError as error:
        raise UserError(f"--template {path}, {error}") from error
    text = content.decode(encoding, "surrogateescape")  # again, since the copy keeps the mark
    return FileTemplate(text, encoding, Path(path).stat().st_mode & 0o777)


def write_template(path: str, template: FileTemplate) -> None:
    """Write `template` to `path`, unless the file has that content already. Raises UserError.

    A running instance of the service may be reading or watching the file. An existing file's
    permissions for other users are never widened, since it may hold a password.
    """
    file, content = Path(path), template.text.encode(template.encoding, "surrogateescape")
    try:
        if file.exists():
            mode = template.mode & (file.stat().st_mode | stat.S_IRWXU)
        else:
            mode = template.mode
            file.touch(_OWNER_ONLY)
        if file.read_bytes() != content:
            _set_mode(file, mode | stat.S_IWUSR)
            file.write_bytes(content)
        _set_mode(file, mode)
    except OSError as error:
        raise UserError(f"--template: cannot write {path}: {error.strerror}.") from error


def _set_mode(file: Path, mode: int) -> None:
    if stat.S_IMODE(file.stat().st_mode) != mode:
        file.chmod(mode)
