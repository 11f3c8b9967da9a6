"""The keys of a client metrics subscription."""

from kbroker.config.definition.key import INT, LIST, Key, Keyed, Strings
from kbroker.config.definition.validators import list_of


class ClientMetricsKeys(Keyed):
    """The keys of a client metrics subscription."""

    interval_ms = Key("interval.ms", INT, 300_000, doc="How often clients push their metrics.")
    match = Key[Strings](
        "match",
        LIST,
        (),
        list_of(empty=True),
        doc="The patterns that a client must match, such as client_id=billing.",
    )
    metrics = Key[Strings](
        "metrics",
        LIST,
        (),
        list_of(empty=True),
        doc="The name prefixes of the metrics that clients are asked for.",
    )
