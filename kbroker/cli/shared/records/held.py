"""Keeps records that wait for the end of their input, in memory and then in a temporary file."""

import marshal
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from kbroker.common.inputs import UserError

if TYPE_CHECKING:
    from collections.abc import Iterator
    from typing import IO


HELD_IN_MEMORY_BYTES: Final = 16 << 20


class Held[ChunkT]:
    """Records that are not sent yet. If the disk fails, its methods raise UserError."""

    def __init__(self, cure: str) -> None:
        self._cure = cure
        self._file: IO[bytes] | None = None
        self._sizes: list[int] = []

    def __bool__(self) -> bool:
        return bool(self._sizes)

    def add(self, chunk: ChunkT) -> int:
        """Keep a chunk, and return its size. It must have only built-in types, for `marshal`."""
        from tempfile import SpooledTemporaryFile

        # The file outlives this call, and `close` closes it.
        self._file = self._file or SpooledTemporaryFile(HELD_IN_MEMORY_BYTES)  # noqa: SIM115
        try:
            self._sizes.append(self._file.write(marshal.dumps(chunk)))  # type: ignore[arg-type]
            self._file.flush()
        except OSError as error:
            raise self._failure(error) from error
        return self._sizes[-1]

    def chunks(self) -> Iterator[ChunkT]:
        """Yield the chunks as they were added."""
        if self._file is None:
            return
        try:
            self._file.seek(0)
            for size in self._sizes:
                yield marshal.loads(self._file.read(size))
        except OSError as error:
            raise self._failure(error) from error

    def close(self) -> None:
        if self._file is not None:
            with suppress(OSError):  # it repeats a write that has failed
                self._file.close()

    def _failure(self, error: OSError) -> UserError:
        return UserError(
            f"Cannot keep the records in a temporary file: {error.strerror}. {self._cure}"
        )
