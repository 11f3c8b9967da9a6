"""Text from and for people: the encodings of the files they save, and parts of messages."""

import codecs
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Collection

    from webencodings import IncrementalDecoder

LISTED_MAX: Final = 20  # names in a suggestion


def text_decoder(unmarked: str, errors: str = "strict") -> IncrementalDecoder:
    """Return a decoder that follows a byte order mark of UTF-8 or UTF-16, and drops it.

    `unmarked` is Python's name for the encoding of bytes without a mark.
    """
    from webencodings import Encoding, IncrementalDecoder

    # Not by its label: on the web, ISO 8859-1 means Windows-1252.
    return IncrementalDecoder(Encoding(unmarked, codecs.lookup(unmarked)), errors)


def decode_with_encoding(
    content: bytes, unmarked: str = "utf-8", errors: str = "strict"
) -> tuple[str, str]:
    """Return the text of a file that a user has saved, and the name of its encoding.

    Raises UnicodeError, whose message gives the line but none of the content, which may be secret.
    """
    decoder = text_decoder(unmarked, errors)
    try:
        text = decoder.decode(content, final=True)
    except UnicodeDecodeError as error:
        before = error.object[: error.start].decode(error.encoding, errors)
        problem = f"is not {error.encoding.upper()}"
    else:
        # UTF-32, and UTF-16 without a mark, decode without an error, but to nonsense.
        if "\0" not in text:
            return text, decoder.encoding.name
        before, problem = text.partition("\0")[0], "has a null character"
    line = before.count("\n") + 1
    raise UnicodeError(f"line {line} {problem}. Save the file as UTF-8.")


def decode_text(content: bytes, errors: str = "strict") -> str:
    """Decode a file as UTF-8, or as its byte order mark says. Raises UnicodeError."""
    return decode_with_encoding(content, errors=errors)[0]


def count_text(number: int, noun: str, plural: str | None = None) -> str:
    """Return "1 record" or "2 records". `plural` is for words that do not just add an s."""
    return f"{number} {noun if number == 1 else plural or noun + 's'}"


def cut(text: str, characters_max: int) -> str:
    """Return the start of a long text, and say how much is left out."""
    more = len(text) - characters_max
    if more <= 0:
        return text
    return f"{text[:characters_max]}... ({count_text(more, 'more character')})"


def printable(text: str) -> str:
    """Escape line breaks and terminal codes, which clients can put into their ids and groups."""
    if text.isprintable():
        return text
    return "".join(each if each.isprintable() else repr(each)[1:-1] for each in text)


def printable_lines(text: str) -> str:
    """Escape all that is not printable, except line feeds."""
    return "\n".join(map(printable, text.split("\n")))


def suggestion(name: str, known: Collection[str]) -> str:
    """Return a suggestion from `known` to append to an error message, or an empty string."""
    from difflib import get_close_matches

    by_letters = {_letters(each): each for each in known}
    for close in get_close_matches(_letters(name[:200]), by_letters, n=1):
        return f" Did you mean {by_letters[close]}?"
    if 0 < len(known) <= LISTED_MAX:
        return f" Use one of: {', '.join(known)}."
    return ""


def _letters(name: str) -> str:
    return name.lower().replace("_", "")
