"""Finds how unusual characters that the drill inserted into an input appear in the results."""

import json
import re
from typing import TYPE_CHECKING, Final, NamedTuple

from kbroker.drills.seed.texts import insertions_in

from .outputs import fields_of

if TYPE_CHECKING:
    from collections.abc import Collection

    from .ledger import Page
    from .outputs import Output

RESULTS_MAX: Final = 100  # of one page
_ESCAPES: Final = re.compile(r"(?:\\u[0-9a-fA-F]{4})+")


class Rendering(NamedTuple):
    """The form, with any escapes, in which characters inserted into an input appear in a result."""

    output: Output
    characters: str


def text_of(output: Output) -> str:
    """Return a result's fields as one text, in which JSON has no escapes for letters."""
    text = " ".join(fields_of(output).values())
    text = _ESCAPES.sub(lambda found: json.loads(f'"{found[0]}"'), text)
    return text.encode(errors="backslashreplace").decode()  # JSON allows unpaired surrogates


def renderings_on(page: Page, sources: Collection[str]) -> list[Rendering]:
    """Return how the characters inserted into an input record appear in its results.

    Only results from the topics or --results commands in `sources` are searched.
    """
    outputs = [each for each in page.outputs if each.source in sources][:RESULTS_MAX]
    return [Rendering(each, found) for each in outputs for found in insertions_in(text_of(each))]
