"""The error messages that the user pages quote are still those of the code.

test_drill_pages.py checks the messages of the checker and of the drills.
"""

import errno
import os
import re

from tests.manual import blocks, found_in, source, spans, user_pages

# A message is put together from several strings, with names, numbers and paths between them.
# These are the names in the pages' examples that look like ordinary words.
NAMES = r"\b(?:data(?= is| cannot)|billing|web|kbroker|CreateTopics)\b"
GAP = rf"[:;,.?](?:\s|$)|[()]|\S*[\d/_-]\S*|\w+\.\w+|{NAMES}"
# The pages show Linux's words for errors, one of which Windows lacks.
ERROR_TEXTS = ("Operation not supported", *map(os.strerror, errno.errorcode))


def quoted_messages():
    """Return the messages of the troubleshooting page, and the command's errors on any page."""
    page = user_pages()["docs/troubleshooting.md"]
    inline = [each for each in spans(page) if re.match(r"(?!kbroker |pip )(\w+ ){2}", each)]
    errors = [line for _, line in found_in(user_pages(), r"\nkbroker: (.*)")]
    return [*"".join(blocks(page, "text")).splitlines(), *inline, *errors]


def text_of_the_code():
    """Return the source with adjacent string literals joined, and the system's error texts."""
    code = source("kbroker/", "storage/", "controller/", suffix=".py")
    joined = re.sub(r'"\n\s*f?"', "", code)
    return "\n".join([joined, source("packaging/node/lib/"), *ERROR_TEXTS])


def has_phrase(code, phrase):
    """Return True if the code has the phrase, or its start before a `{}` and a string for it."""
    cuts = (space.end() for space in re.finditer(" ", phrase))
    return phrase in code or any(
        f'"{phrase[cut:]}' in code and f"{phrase[:cut]}{{" in code for cut in cuts
    )


def test_the_code_has_each_phrase_of_the_quoted_messages():
    parts = (part for message in quoted_messages() for part in re.split(GAP, message))
    phrases = {part.strip() for part in parts if len(part.split()) > 2}
    code = text_of_the_code()
    assert len(phrases) > 15
    assert {each for each in phrases if not has_phrase(code, each)} == set()
