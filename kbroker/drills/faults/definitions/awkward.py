"""Faults that add valid but unusual input: special characters, binary keys, or a huge record."""

from functools import partial
from typing import TYPE_CHECKING, Final

from kbroker.drills.faults.context import Unreached
from kbroker.drills.faults.fault import AFTER_FATAL, Exemption, Need, Start

from .inputs import FROM_A_TOPIC, OF_BAD_RECORD, WITH_IDS, unusual_input

if TYPE_CHECKING:
    from kbroker.drills.faults.context import Context

# Letters of two, three and four bytes. The two of each pair stay different in lower case, in every
# normal form of Unicode, without their accents, and when they are transliterated.
CHARACTERS: Final = ("é", "ü", "東", "京", "\U00020bb7", "\U0002000b", '"', "\\", "'")
BYTES: Final = ("\udcfe", "\udcff")  # 0xFE and 0xFF, which UTF-8 never has
RECORD_BYTES_MAX: Final = 8 << 20  # the drill keeps the record, and each of its results
NO_SETUP: Final = "its results could break --results or --invariant: add a --setup to remove them"

# A stored record outlives its round, and a command that fails at it would fail all later drills.
# An invariant may miss a record that a service has rejected.
_NEEDS: Final = (
    FROM_A_TOPIC,
    WITH_IDS,
    Need(NO_SETUP, lambda _, profile: not profile.has_lasting_invariant),
)
# Any --results can print a name, but not every one can print a megabyte or binary data.
_UNPRINTABLE: Final = (*_NEEDS, Need(NO_SETUP, lambda _, profile: not profile.has_lasting_results))

_awkward: Final = partial(
    unusual_input,
    is_alone=True,  # it waits for the results of its controls, and padding would not fit
    start=Start.LAST,  # a later fault may deliver the records again
    promise=40,  # no other fault reaches the code that handles their content
)


async def _insert_largest(context: Context) -> None:
    async def limit_of(topic: str) -> int:
        configs = (await context.brokers.perform("configs.get", topic=topic))["configs"]
        if (limit := int(configs["max.message.bytes"])) > RECORD_BYTES_MAX:
            raise Unreached(f"{topic} takes records of more than {RECORD_BYTES_MAX >> 20} MiB")
        return limit

    await context.feed.insert_longest_text(
        lambda text: text.part == "value" and text.is_words and not text.has_id, limit_of
    )


AWKWARD_TEXT: Final = _awkward(
    name="awkward-text",
    clause="valid records have letters beyond ASCII, quotes and a backslash in a text",
    past="records with unusual characters in a text were put amid the input",
    manual="Valid records have letters beyond ASCII, quotes and a backslash in a text.",
    in_production="a customer is called O'Brien or Müller",
    bad_record="a text with unusual characters",
    needs=_NEEDS,
    prepare=lambda context: context.feed.insert_characters(lambda text: text.is_words, CHARACTERS),
    exemptions=Exemption.DUPLICATES,
)
BINARY_KEY: Final = _awkward(
    name="binary-key",
    clause="records have keys that are not UTF-8",
    past="records with keys that are not UTF-8 were put amid the input",
    manual="Records have keys that are not UTF-8.",
    in_production="a producer uses binary keys, such as numbers or UUIDs",
    bad_record="a key that is not UTF-8",
    needs=_UNPRINTABLE,
    prepare=lambda context: context.feed.insert_characters(lambda text: text.part == "key", BYTES),
    exemptions=OF_BAD_RECORD,  # a correct service may assume that its keys are text
)
LARGEST_RECORD: Final = _awkward(
    name="largest-record",
    clause="a valid record just fits its topic",
    past="a record that just fits its topic was put amid the input",
    manual="A text is so long that its record just fits the topic's `max.message.bytes`.",
    in_production="a producer sends a record that is just within the limit of the topic",
    bad_record="a record of the largest size",
    needs=_UNPRINTABLE,
    prepare=_insert_largest,
    # Stock frameworks are documented to exit at a result that is too large.
    exemptions=AFTER_FATAL | Exemption.EXITS,
)
