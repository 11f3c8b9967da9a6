"""Reads the file of a --template, and writes its copy with the same encoding and mode."""

from __future__ import annotations

import stat
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from kbroker.common.inputs import UserError
from kbroker.common.text import split_byte_order_mark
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
    encoding = split_byte_order_mark(content)[0] or _encoding_without_mark(content)
    try:
        # The bytes of Latin-1 and the like pass unchanged, and placeholders are ASCII.
        text = content.decode(encoding, "surrogateescape")
    except UnicodeDecodeError as error:
        raise UserError(f"--template {path}: the text is not {encoding.upper()}.") from error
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


def _encoding_without_mark(content: bytes) -> str:
    """Recognize UTF-16 by the zero byte in each of its ASCII characters."""
    even, odd = content[::2].count(0), content[1::2].count(0)
    if 4 * max(even, odd) <= len(content):
        return "utf-8"
    return "utf-16-be" if even > odd else "utf-16-le"
