"""Names the service bugs that valid records with unusual text reveal, such as a wrong charset."""

from typing import Final

from .mistakes import Mistake

GARBLED: Final = Mistake(
    "text-garbled",
    "Text is decoded or encoded with the wrong charset, or in pieces that split a character.",
    "use UTF-8 wherever text becomes bytes and back, also for the database and in --results",
)
UNESCAPED: Final = Mistake(
    "text-unescaped",
    "A text is put into JSON without being escaped.",
    "write JSON with a serializer, and do not join it from strings",
)
MERGED: Final = Mistake(
    "text-merged",
    "The service drops or replaces characters, so different texts become equal.",
    "unless that is intended, keep text in UTF-8, and keep keys as bytes",
)
ENDLESS: Final = Mistake(
    "retried-without-end",
    "A record that can never succeed is retried again and again.",
    "limit the retries, and then send the record to a dead-letter topic",
)
