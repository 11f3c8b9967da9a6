"""What all calls of the console share: their context, common parameters and paging."""

from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Annotated, Final

import trio

from kbroker.client.cluster import Cluster
from kbroker.client.errors import ClientError
from kbroker.client.record_json.forms import GivenRecord
from kbroker.harness.control.interfaces import Decoded
from kbroker.harness.control.messages import Fields
from kbroker.harness.control.signatures import About

ROWS_MAX: Final = 50
OPTIONAL_TIMEOUT_S: Final = 3.0

Page = Annotated[int, About("the number of the page", minimum=1)]
Search = Annotated[str, About("text to search for, in any case")]
# Takes a key or value and the header with its schema id, if any. Raises ValueError.
Decode = Callable[[bytes, bytes | None], Awaitable[Decoded | None]]
# Encodes the keys and values that are JSON. Raises UserError.
Encode = Callable[[Sequence[GivenRecord]], Awaitable[list[GivenRecord]]]


@dataclass(slots=True)
class Context:
    """The client of one call, and the warnings that its page will show."""

    cluster: Cluster
    decode: Decode | None = None
    warnings: list[str] = field(default_factory=list)
    encode: Encode | None = None

    @contextmanager
    def optional(self, what: str) -> Iterator[None]:
        """Turn a failure of the block into a warning, so that the rest of the page is shown."""
        try:
            with trio.fail_after(OPTIONAL_TIMEOUT_S):
                yield
        except trio.TooSlowError:
            self.warnings.append(f"Cannot show {what}: no response in {OPTIONAL_TIMEOUT_S:g} s.")
        except ClientError as error:
            self.warnings.append(f"Cannot show {what}. {error}")


def paged[T](rows: Sequence[T], page: int) -> tuple[Sequence[T], Fields]:
    """Return the rows of a page, or of the last if there are fewer, and the pager's fields."""
    pages = max(1, -(-len(rows) // ROWS_MAX))
    page = min(page, pages)
    shown = rows[(page - 1) * ROWS_MAX : page * ROWS_MAX]
    return shown, {"page": page, "pages": pages, "total": len(rows)}


def matches(search: str, text: str) -> bool:
    return search.casefold() in text.casefold()
