"""Checks the results of valid records with unusual text, such as non-ASCII letters or quotes.

The baseline run has no such ("awkward") records to compare with. A service may reject one, and may
hash, lower-case, transliterate or strip its text. So only damage that nobody intends is an error:
signs of a wrong charset, or JSON that an unescaped character has broken. Two texts that merely
become equal are a warning.
"""

import json
from dataclasses import replace
from itertools import combinations
from typing import TYPE_CHECKING, Final, NamedTuple

from kbroker.common.text import count_text
from kbroker.drills.seed.texts import CONTROL

from .compare.outputs import is_of_lines, place_name
from .compare.renderings import renderings_on
from .explain.diagnosis.contents import ENDLESS, GARBLED, MERGED, UNESCAPED
from .explain.findings import finding_of
from .grade.cases import Case
from .grade.facts import Fact
from .grade.levels import regraded

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from kbroker.drills.events.observations import Observations
    from kbroker.drills.report_types import DrillFinding

    from .compare.ledger import Page
    from .compare.outputs import Output
    from .compare.renderings import Rendering
    from .explain.diagnosis.mistakes import Mistake

REPLACEMENT: Final = "\ufffd"
_ESCAPED: Final = ('"', "\\")  # in JSON
RETRIES_MAX: Final = 50  # times the results of the control; stock retries end sooner


class _Harm(NamedTuple):
    mistake: Mistake
    what: str  # a clause
    output: Output
    is_proof: bool = False


class _Sent(NamedTuple):
    """A record with unusual characters inserted, and how those appear in its results.

    `control` is the same record with harmless text inserted. `renderings` covers only the outputs
    in which the control has results.
    """

    characters: str
    page: Page
    control: Page
    renderings: list[Rendering]
    is_rejected: bool  # it has no result in any of those outputs


def garbled_in(awkward: Sequence[Page]) -> list[Case]:
    """Return a `Case` for each bug, such as a wrong charset, revealed by unusual input text."""
    sent = [*_sent_in(awkward)]
    harms = [harm for each in sent for harm in _harms_of(each)]
    harms = harms or [harm for pair in combinations(sent, 2) for harm in _merged(*pair)]
    cases = []
    for mistake in dict.fromkeys(each.mistake for each in harms):
        alike = [each for each in harms if each.mistake is mistake]
        shown = [each for each in alike if each.is_proof] or alike
        outputs = [*dict.fromkeys(each.output for each in shown)]
        finding = _finding(f"{shown[0].what}: {outputs[0]}", mistake, outputs)
        facts = Fact.of({Fact.MAY_CHANGE_RESULTS: not shown[0].is_proof})
        cases.append(Case(finding, outputs, facts))
    return cases


def uncompared_in(observed: Observations, awkward: Sequence[Page]) -> list[str]:
    """Return a line for the report's "Not checked" list if the service rejected unusual texts."""
    sent = [*_sent_in(awkward)]
    rejected = [each for each in sent if each.is_rejected]
    if not rejected or observed.end != "finished":
        return []
    share = f"{len(rejected)} of {count_text(len(sent), 'record')}"
    return [
        f"The results of {observed.scenario.bad_record}, since the service has rejected {share}."
    ]


def garbled_without_fault(baseline: Page) -> list[DrillFinding]:
    """Return a warning if results of the baseline run have U+FFFD, and its input has none."""

    def has_replacement(*contents: bytes | None) -> bool:
        joined = b" ".join(filter(None, contents))
        return REPLACEMENT.encode() in joined or b"\\ufffd" in joined.lower()

    outputs = [each for each in baseline.outputs if has_replacement(*each.contents)]
    if not outputs or any(has_replacement(each.key, each.value) for each in baseline.copy.records):
        return []
    message = (
        f"U+FFFD, the replacement for undecodable bytes, is in {count_text(len(outputs), 'result')}"
        f" but not in the input, and the drills take such results as right: {outputs[0]}"
    )
    finding = replace(_finding(message, GARBLED, outputs), id=GARBLED.id)
    return [regraded(finding, Fact.MAY_CHANGE_RESULTS)]


def _sent_in(awkward: Sequence[Page]) -> Iterator[_Sent]:
    pages = [(each, each.insertion) for each in awkward if each.insertion]
    controls = {e.place: page for page, e in pages if e.characters == CONTROL}
    for page, (place, characters) in pages:
        if page is not (control := controls[place]):
            sources = {each.source for each in control.outputs}
            is_rejected = sources.isdisjoint(each.source for each in page.outputs)
            yield _Sent(characters, page, control, renderings_on(page, sources), is_rejected)


def _harms_of(sent: _Sent) -> Iterator[_Harm]:
    characters, outputs = sent.characters, sent.page.outputs
    # Results that differ, and are each too short to hold the text, are its chunks and no retries.
    chunks = {each for each in outputs if len(each.value or b"") < len(characters)}
    if len(outputs) - len(chunks) > RETRIES_MAX * len(sent.control.outputs):
        yield _Harm(ENDLESS, f"One record has {len(outputs)} results", outputs[-1])
    has_json = {each.source for each in sent.control.outputs if _is_json(each)}
    for output, made in sent.renderings:
        # The command of --results may print in another charset, or take out backslashes.
        is_stored = not is_of_lines(output.source)
        what = f"The text {_shown(characters)} has become {_shown(made)}"
        if _is_letter(characters) and REPLACEMENT in made:
            # Some services replace the letters of four bytes, which their database cannot store.
            yield _Harm(GARBLED, what, output, characters <= "\uffff")
        elif _is_letter(characters) and made in _misread(characters):
            yield _Harm(GARBLED, what, output, is_stored)
        elif _is_letter(characters) and set(made) == {"?"}:
            # A service may replace a letter on purpose, but not each of its bytes.
            is_per_byte = len(made) == len(characters.encode())
            yield _Harm(GARBLED, what, output, is_stored and is_per_byte)
        elif (
            made == characters in _ESCAPED and output.source in has_json and _is_broken_json(output)
        ):
            what = f"With {characters} in a text, a result is no valid JSON"
            yield _Harm(UNESCAPED, what, output, is_stored or characters == '"')


def _merged(one: _Sent, other: _Sent) -> Iterator[_Harm]:
    """Yield a problem for each output in which two different inserted texts came out the same."""
    if one.control is not other.control:
        return
    for source in dict.fromkeys(each.output.source for each in one.renderings):
        ones, others = (
            [e for e in s.renderings if e.output.source == source] for s in (one, other)
        )
        if {each.characters for each in ones} == {each.characters for each in others}:
            pair = f"{_shown(one.characters)} and {_shown(other.characters)}"
            yield _Harm(MERGED, f"The texts {pair} have the same result", ones[0].output)


def _is_letter(characters: str) -> bool:
    return len(characters) == 1 and characters.isalpha()


def _misread(letter: str) -> set[str]:
    """Return what a letter's UTF-8 bytes look like when decoded as Latin-1 or Windows-1252."""
    return {letter.encode().decode(each, "replace") for each in ("latin-1", "cp1252")}


def _is_json(output: Output) -> bool:
    return _begins_as_json(output) and not _is_broken_json(output)


def _begins_as_json(output: Output) -> bool:
    return output.contents[1].lstrip().startswith((b"{", b"["))


def _is_broken_json(output: Output) -> bool:
    try:
        json.loads(output.contents[1].decode(errors="replace"))
    except ValueError, RecursionError:
        return _begins_as_json(output)
    return False


def _shown(characters: str) -> str:
    return f"[{characters.encode(errors='surrogateescape').decode(errors='backslashreplace')}]"


def _finding(message: str, mistake: Mistake, outputs: Sequence[Output]) -> DrillFinding:
    sources = sorted({place_name(each.source) for each in outputs})
    return finding_of("wrong", message, mistake, outputs, sources=sources)
