"""Kafka's own codecs in a long-lived Java process, and our messages in Kafka's JSON form."""

import base64
import json
from dataclasses import dataclass
from typing import TYPE_CHECKING, cast

from kbroker.compat.line_process import LineProcess
from kbroker.wire.schema import fields_of
from kbroker.wire.uuids import uuid_text

if TYPE_CHECKING:
    from kbroker.wire.message import Struct
    from kbroker.wire.schema import Field

Json = None | bool | int | float | str | list["Json"] | dict[str, "Json"]


class KafkaError(Exception):
    """Kafka's classes threw an exception, whose text this carries."""


@dataclass(frozen=True, slots=True)
class Answer:
    encoded: bytes
    shown: Json  # with `comparable` names


class KafkaCodecs(LineProcess):
    """Asks the Java program of java/Codecs.java, one line a question. Use as a context manager."""

    def parse(self, name: str, version: int, encoded: bytes) -> Answer:
        """Decode bytes with Kafka's classes. Raises KafkaError if they cannot."""
        return self._ask_message(f"parse {name} {version} {encoded.hex()}")

    def convert(self, name: str, version: int, encoded: bytes, to: int) -> bytes | None:
        """Convert an encoded message to another version. Return None if that cannot express it."""
        try:
            return bytes.fromhex(self._ask(f"convert {name} {version} {encoded.hex()} {to}"))
        except KafkaError as error:
            # A null that the other version does not allow shows as the latter.
            if "UnsupportedVersionException" in str(error) or "NullPointer" in str(error):
                return None
            raise

    def random(self, name: str, version: int, seed: int) -> Answer:
        return self._ask_message(f"random {name} {version} {seed}")

    def default(self, name: str, version: int) -> Answer:
        return self._ask_message(f"default {name} {version}")

    def _ask_message(self, question: str) -> Answer:
        encoded, _, shown = self._ask(question).partition(" ")
        return Answer(bytes.fromhex(encoded), _comparable(json.loads(shown)))

    def _ask(self, question: str) -> str:
        verdict, _, rest = self.ask_line(question).partition(" ")
        if verdict != "ok":
            raise KafkaError(rest.strip() or "the Java program has ended")
        return rest.rstrip("\n")


def as_json(value: Struct, version: int) -> Json:
    """Convert a message as Kafka's JsonConverter does: its version's fields, tagged ones if set."""
    shown: dict[str, Json] = {}
    for field in fields_of(type(value)):
        each = getattr(value, field.name)
        if version not in field.versions:
            continue
        if version in field.tagged and field.is_default(each):
            continue
        shown[field.name.replace("_", "")] = _value(field, each, version)
    return shown


def _value(field: Field, value: object, version: int) -> Json:
    if value is None:
        return None
    if field.is_array:
        return [_element(field, each, version) for each in cast("list[object]", value)]
    return _element(field, value, version)


def _element(field: Field, value: object, version: int) -> Json:
    if not isinstance(field.element, str):
        return as_json(cast("Struct", value), version)
    if field.element == "uuid":
        return uuid_text(cast("bytes", value))
    if field.element == "records":
        return ""  # shown as empty, whatever they hold
    if field.element == "bytes":
        return base64.b64encode(cast("bytes", value)).decode()
    return cast("Json", value)


def _comparable(shown: Json) -> Json:
    """Lower-case all keys, so that camel case and snake case compare equal."""
    if isinstance(shown, dict):
        return {key.lower(): _comparable(value) for key, value in shown.items()}
    if isinstance(shown, list):
        return [_comparable(value) for value in shown]
    return shown
