"""A record's decoded parts, which filters compare and rows show."""

from typing import TYPE_CHECKING, Final, NamedTuple

import trio

from kbroker.harness.control.record_texts import BINARY, binary_number

if TYPE_CHECKING:
    from collections.abc import Callable, Container, Iterator

    from kbroker.client.records.reading import ConsumedRecord
    from kbroker.harness.control.interfaces import Decoded


# Larger ones are searched in a thread, since the console may share its event loop with a broker.
_RECORD_BYTES_INLINE_MAX: Final = 16 << 10  # escapes take up to a second for each MiB


class Uncompared(NamedTuple):
    """The result of a condition that could not be checked for a record."""

    reason: str


class Part(NamedTuple):
    """A key, value or header. With a schema id, it has either `decoded` or `error`."""

    content: bytes | None
    decoded: Decoded | None = None
    error: str | None = None

    @property
    def text(self) -> str | None:
        if self.decoded is not None:
            return self.decoded.text
        return None if self.content is None else self.content.decode(errors="replace")

    @property
    def is_binary(self) -> bool:
        return self.decoded is None and BINARY.search(self.text or "") is not None

    @property
    def is_avro(self) -> bool:
        return self.decoded is not None and self.decoded.schema_type == "AVRO"

    @property
    def number(self) -> int | None:
        return binary_number(self.content) if self.content and self.decoded is None else None

    @property
    def size(self) -> int:
        return max(len(self.content or b""), len(self.decoded.text) if self.decoded else 0)

    def spellings(self, shows_hex: bool, numbers: Container[int] | None = None) -> Iterator[str]:
        """Yield the stored text, and then each way in which the page shows it.

        With `numbers`, other binary numbers are only in hex.
        """
        if self.content is None:
            return
        yield self.content.decode(errors="replace")
        if self.decoded is not None:
            yield self.decoded.text
        if shows_hex or self.is_binary:
            yield self.content.hex(" ")
            if (number := self.number) is not None and (numbers is None or number in numbers):
                yield f"{number} ({self.content.hex(' ')})"


class Selected(NamedTuple):
    record: ConsumedRecord
    key: Part
    value: Part

    async def compute[T](self, function: Callable[[Selected], T]) -> T:
        """Call a function of this record, in a thread if the record is large."""
        size = sum(1 + len(name) + len(each or b"") for name, each in self.record.headers)
        if size + self.key.size + self.value.size <= _RECORD_BYTES_INLINE_MAX:
            return function(self)
        return await trio.to_thread.run_sync(function, self, abandon_on_cancel=True)
