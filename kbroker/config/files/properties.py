"""Loads and writes configuration files in Java's .properties format."""

import logging
import re
from typing import TYPE_CHECKING

from kbroker.common.text import decode_with_encoding
from kbroker.config.errors import ConfigError
from kbroker.storage.checkpoint.java_properties import ESCAPES, MalformedEscape, parse

if TYPE_CHECKING:
    from collections.abc import Mapping

_ESCAPED = {ord(plain): "\\" + letter for letter, plain in ESCAPES.items()} | {92: "\\\\"}
_JAVA_ENCODING = "iso-8859-1"
_PATH_LINE = r"(?m)^[ \t]*([\w.]+\.(?:dirs?|file|location|path))[ \t=:](.*)"
_LONE_BACKSLASH = r"\\(?!u[0-9a-fA-F]{4})\w"


def parse_properties(text: str) -> dict[str, str]:
    """Parse properties; a repeated key's last value wins. Raises ConfigError on a bad escape."""
    try:
        return parse(text)
    except MalformedEscape as error:
        raise ConfigError(str(error)) from None


def load_properties(path: str) -> dict[str, str]:
    """Return the keys and values of a file. Raises ConfigError if it cannot be read.

    The file is read as ISO 8859-1, as Kafka does, unless a byte order mark names its encoding.
    """
    try:
        with open(path, "rb") as file:
            content = file.read()
        text, encoding = decode_with_encoding(content, _JAVA_ENCODING)
        _warn_of_backslashes(path, text)
        properties = parse(text)
    except OSError as error:
        raise ConfigError(f"Cannot read {path}: {error.strerror}.") from error
    except (UnicodeError, MalformedEscape) as error:
        raise ConfigError(f"Cannot read {path}: {error}") from None
    if encoding == _JAVA_ENCODING and not content.isascii():
        _warn_of_utf8(path, content, properties)
    warn_of_quotes(path, properties)
    return properties


def warn_of_quotes(source: str, properties: Mapping[str, str]) -> None:
    if quoted := [key for key, text in properties.items() if text[:1] == text[-1:] == '"']:
        logging.getLogger("kbroker").warning(
            "%s: as in Apache Kafka, the quotes are part of the value of %s",
            source,
            ", ".join(quoted),
        )


def _warn_of_backslashes(path: str, text: str) -> None:
    """Name the keys whose values look like paths of Windows, which the escapes garble."""
    if "\\" not in text:
        return
    keys = [
        key
        for key, value in re.findall(_PATH_LINE, text)
        if re.search(_LONE_BACKSLASH, value.replace("\\\\", "/"))
    ]
    if keys:
        logging.getLogger("kbroker").warning(
            "%s: as in Apache Kafka, a backslash is an escape, which garbles %s; write a path as "
            "C:/data or C:\\\\data",
            path,
            ", ".join(keys),
        )


def _warn_of_utf8(path: str, content: bytes, properties: Mapping[str, str]) -> None:
    """Name the keys whose values look like UTF-8, but not the values, which may be secrets.

    Decoding them as UTF-8 would move an existing broker to other, empty directories.
    """
    meant = parse_properties(content.decode("utf-8", "replace"))
    keys = [
        key for key, text in meant.items() if text != properties.get(key) and "\ufffd" not in text
    ]
    if keys:
        logging.getLogger("kbroker").warning(
            "%s looks like UTF-8 but is read as ISO 8859-1, as in Apache Kafka, which garbles %s; "
            "write characters outside ASCII as \\uXXXX, and rename any directory already created",
            path,
            ", ".join(keys),
        )


def properties_text(properties: Mapping[str, str]) -> str:
    """Format properties as ASCII lines that `parse_properties` reads back unchanged."""
    return "".join(
        f"{_escaped(key, ' =:#!')}={_escaped(value)}\n" for key, value in properties.items()
    )


def _escaped(text: str, marks: str = "") -> str:
    """Escape text for a properties file, including a leading space and any of `marks`."""
    text = text.translate(_ESCAPED | {ord(mark): "\\" + mark for mark in marks})
    if text.startswith(" "):
        text = "\\" + text
    units = text.encode("utf-16-be", "surrogatepass")
    return "".join(
        chr(unit) if unit < 127 else f"\\u{unit:04x}"
        for unit in (int.from_bytes(units[at : at + 2], "big") for at in range(0, len(units), 2))
    )
