"""Limits on decoding one message. Only some releases of Kafka have them."""

from typing import Final, NamedTuple


class Limits(NamedTuple):
    """Decoding limits. With None, only the size of the message limits a count."""

    elements_max: int | None = None  # per array
    tagged_fields_max: int | None = None  # per section, known or not; must exceed 127


NO_LIMITS: Final = Limits()
