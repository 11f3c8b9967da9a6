"""The digests of a seed's lines that kbroker 0.25.0 has noted in data directories.

The names of the fields are those of that release, and must not follow the format.
"""

import hashlib
import os
from typing import TYPE_CHECKING, Final

from kbroker.harness.control.seed import read_objects

if TYPE_CHECKING:
    from collections.abc import Sequence

_DEFAULT_FIELDS: Final = frozenset(
    (
        *("key_subject", "key_version", "key_message", "decimals", "skip_rules"),
        *("value_subject", "value_version", "value_message", "keep_schema_ids"),
        *("exported_by", "key_encoding", "value_encoding", "missing_value", "large_numbers"),
    )
)
_TOPIC_FIELDS: Final = _DEFAULT_FIELDS | {"topic", "partitions", "configs", "allow_expired"}


def text_digests(paths: Sequence[str]) -> dict[str, list[str]]:
    """Return for each topic the digest after each line of its records. Raises UserError."""
    defaults: dict[str, dict[str, object]] = {}
    lines: dict[str, list[dict[str, object]]] = {}
    for path in filter(os.path.isfile, paths):  # a pipe cannot be read again
        for _, fields in read_objects(path):
            if not isinstance(fields, dict) or ("subject" in fields and "topic" not in fields):
                continue
            fields.pop("raw", None)  # it asks for what that release did without it
            if "topic" in fields and fields.keys() <= _TOPIC_FIELDS:
                defaults[fields["topic"]] = {
                    n: v for n, v in fields.items() if n in _DEFAULT_FIELDS
                }
            else:
                topic = fields.get("topic")
                above = next(reversed(defaults), "")
                lines.setdefault(topic if isinstance(topic, str) else above, []).append(fields)
    digests: dict[str, list[str]] = {}
    for topic, listed in lines.items():
        running = hashlib.sha256(ascii(sorted(defaults.get(topic, {}).items())).encode())
        for fields in listed:
            running.update(ascii(sorted(fields.items())).encode())
            digests.setdefault(topic, []).append(running.hexdigest())
    return digests
