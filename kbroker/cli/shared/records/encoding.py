"""The options of `produce` for schemas, and the encoding of its records.

With a registry, text for a topic that has a subject is encoded or refused, unless it is `--raw`.

If `produce --json` is given no registry, it looks for a topic's subject in the cluster's topic
`_schemas`, and refuses an object or a list if the subject is there. It refuses an exported schema
id that no registry can check too, unless the export is of this cluster.
"""

import time
from contextlib import contextmanager, suppress
from functools import partial, reduce
from typing import TYPE_CHECKING, Any, Final, cast

import trio

from kbroker.cli.shared.options.arguments import at_least
from kbroker.client.errors import ClientError
from kbroker.client.record_json.forms import (
    DECIMAL_FORMS,
    PARTS,
    Form,
    GivenRecord,
    SchemaContext,
    is_exported,
    is_json,
    json_parts,
    likely_schema_id,
    without_schema,
)
from kbroker.client.records.reading import Isolation, Reader
from kbroker.client.records.schema_ids import schema_id_in
from kbroker.common.inputs import UserError
from kbroker.services.registry import SCHEMAS_TOPIC

from .decoding import add_registry_url, connect_registry, registry_client, registry_url

if TYPE_CHECKING:
    import argparse
    from collections.abc import Callable, Collection, Iterator

    from kbroker.client.cluster import Cluster
    from kbroker.client.record_json.notes import Notes
    from kbroker.services.registry.choosing import Chooser

    _Encode = Callable[[GivenRecord], GivenRecord]

PAUSE_S: Final = 0.1
LOOKUP_S: Final = 10.0  # to read the cluster's own subjects, or the original of an exported record
_IMPLIES: Final = "implies --encode, unless --json, --raw or a subject is given"
_OPTIONS: Final = [f"{part}_{each}" for part in PARTS for each in ("subject", "version", "message")]
_HINTS: Final = ("decimals", "skip_rules")  # options for keys and values alike
_WITHOUT_REGISTRY: Final = {
    Form.FRAMED: "To keep the schema ids without a check, add --keep-schema-ids.",
    **{
        each: "To store the records without a schema, add --raw."
        for each in Form
        if each.is_implied
    },
}


def add_encode(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--encode",
        action="store_true",
        help="values are JSON, to be encoded with the latest schema of the subject TOPIC-value "
        "(the default if a registry is given and has that subject)",
    )
    parser.add_argument(
        "--raw",
        action="store_true",
        help="store keys and values that name no schema unchanged, although the registry has the "
        "subject TOPIC-key or TOPIC-value (default: they are encoded or refused, unless they have "
        "a schema id)",
    )
    for part in reversed(PARTS):
        parser.add_argument(
            f"--{part}-subject",
            metavar="SUBJECT",
            help=f"{part}s are JSON, to be encoded with a schema of this subject",
        )
        parser.add_argument(
            f"--{part}-version",
            metavar="N",
            type=at_least(1),
            help=f"the version of the {part}s' subject (default: the latest)",
        )
        parser.add_argument(
            f"--{part}-message",
            metavar="NAME",
            help=f"the Protobuf message of the {part}s (default: the first in the schema)",
        )
    parser.add_argument(
        "--decimals",
        choices=DECIMAL_FORMS,
        help='the string of an Avro decimal is text such as "12.50", or bytes as Java writes them; '
        f"{_IMPLIES} (default: text, but bytes in a named branch of a union)",
    )
    parser.add_argument(
        "--skip-rules",
        action="store_true",
        default=None,
        help="write JSON unchanged although a rule of its schema encrypts or changes it; "
        f"{_IMPLIES} (default: it is refused)",
    )
    parser.add_argument(
        "--keep-schema-ids",
        action="store_true",
        help="with --json: do not check the schema ids of exported records against the registry",
    )
    add_registry_url(parser, _IMPLIES)


def schema_context(arguments: argparse.Namespace) -> SchemaContext:
    defaults = {n: value for n in _OPTIONS if (value := getattr(arguments, n)) is not None}
    hints = {n: value for n in _HINTS if (value := getattr(arguments, n)) is not None}
    is_hinted = arguments.registry_url is not None or bool(hints)
    encodes_values = arguments.encode or (
        is_hinted and not (arguments.json or arguments.raw or defaults)
    )
    defaults |= hints
    has_registry = bool(encodes_values or defaults or registry_url(arguments))
    return SchemaContext(
        arguments.topic,
        has_registry,
        defaults,
        encodes_values,
        keeps_ids=arguments.keep_schema_ids,
        is_raw=arguments.raw,
    )


class Encoder:
    """Encodes records, and turns to the registry only when one has a schema."""

    def __init__(self, arguments: argparse.Namespace, notes: Notes) -> None:
        self._arguments = arguments
        self._notes = notes
        self._connected: tuple[Chooser, _Encode] | None = None
        self._worked_s = 0.0
        self._context = schema_context(arguments)
        self._keeps_misfits = False
        self._subjects: set[str] | None = None
        self.is_own_export = False  # `choose` has found a record's original here

    @property
    def has_no_subjects(self) -> bool:
        """Whether `choose` has found that it has nothing to refuse."""
        return self._subjects == set()

    def subject_parts(self) -> Collection[str]:
        """Return the parts for which the given registry may have the topic's subject. Blocks."""
        if self._context.is_raw or not self._context.has_registry:
            return ()
        client = registry_client(self._arguments)
        try:
            return [each for each in PARTS if client.versions(f"{self._context.topic}-{each}")]
        except UserError:
            return PARTS  # a record that depends on the answer asks again, and reports the failure

    def choose(
        self,
        fields: dict[str, Any],
        record: GivenRecord,
        where: str,
        cluster: Cluster,
        chance_ids: Callable[[str], set[int]],
    ) -> GivenRecord:
        """Settle which parts of a parsed record have which schema.

        `chance_ids` gives the ids that keys or values only seem to have. Blocks, and must run in a
        Trio thread. Raises UserError, which names the line.
        """

        def is_chance(name: str, content: object) -> bool:
            is_framed = isinstance(content, bytes) and content.startswith(b"\0")
            return is_framed and schema_id_in(cast(bytes, content)) in chance_ids(name)

        if not self._context.has_registry:
            self._check_plain(fields, record, where, cluster)
            keeps_ids = fields.get("keep_schema_ids", self._context.keeps_ids) is True
            if not (keeps_ids or self.is_own_export) and is_exported(fields):
                self._check_schema_id(fields, record, where, cluster, is_chance)
        for part in record.unencoded:
            is_copy = part.form is Form.FRAMED and part.schema.subject is None
            if is_copy and is_chance(part.name, part.content):
                record = without_schema(record, part)
        return self.ask_registry(fields, record, cluster)

    def ask_registry(
        self, fields: dict[str, Any], record: GivenRecord, cluster: Cluster
    ) -> GivenRecord:
        """Settle the parts that name no schema. Blocks, and must run in a Trio thread."""
        if all(each.form is Form.NAMED for each in record.unencoded):
            return record
        from kbroker.harness.control.errors import InvalidArgument

        chooser = self._connect()[0]
        from kbroker.services.registry.choosing import Misfit  # now known to be installed

        chooser.keeps_misfits = self._keeps_misfits
        try:
            return chooser.choose(record)
        except Misfit:
            as_given = reduce(without_schema, record.unencoded, record)
            if not trio.from_thread.run(_has_original, cluster, fields, as_given):
                raise
        except UserError as error:
            hints = dict.fromkeys(_WITHOUT_REGISTRY.get(each.form) for each in record.unencoded)
            if isinstance(error, InvalidArgument) or None in hints:
                raise
            raise UserError(" ".join([str(error), *map(str, hints)])) from error
        self._keeps_misfits = True  # the cluster has them already
        return self.ask_registry(fields, record, cluster)

    def encode(self, record: GivenRecord) -> GivenRecord:
        """Return the record as bytes. Blocks. Raises UserError, which names the line."""
        return self._connect()[1](record)

    def _check_plain(
        self, fields: dict[str, Any], record: GivenRecord, where: str, cluster: Cluster
    ) -> None:
        """Raise UserError for JSON that the cluster's own registry has a subject for.

        This is for an input that is given no registry. Blocks, and must run in a Trio thread.
        """
        if self.has_no_subjects or not (
            is_exported(fields) or any(map(is_json, map(fields.get, PARTS)))
        ):
            return
        context = SchemaContext(self._arguments.topic, True, is_raw=self._context.is_raw)
        for part in json_parts(fields, record.headers, where, context):
            if not part.form.is_implied:
                continue
            if self._subjects is None:
                self._subjects = trio.from_thread.run(self._read_subjects, cluster)
            if (subject := part.subjects[0]) in self._subjects:
                raise UserError(
                    f"{where}: the cluster's schema registry has a subject {subject!r}. To encode "
                    f"the {part.name} with it, add --registry-url URL. To store it without a "
                    "schema, add --raw."
                )

    def _check_schema_id(
        self,
        fields: dict[str, Any],
        record: GivenRecord,
        where: str,
        cluster: Cluster,
        is_chance: Callable[[str, object], bool],
    ) -> None:
        """Raise UserError for an exported schema id, unless the export is of this cluster.

        The first record with an id decides for the input.
        """
        if not likely_schema_id(record):
            return
        key = None if is_chance("key", record.key) else record.key
        value = None if is_chance("value", record.value) else record.value
        if not (found := likely_schema_id(record._replace(key=key, value=value))):
            return
        self.is_own_export = trio.from_thread.run(_has_original, cluster, fields, record)
        if not self.is_own_export:
            raise UserError(
                f"{where} was exported with the schema id {found}, which may mean another schema "
                "here. To have it checked, add --registry-url URL. To keep it, add "
                "--keep-schema-ids."
            )

    async def _read_subjects(self, cluster: Cluster) -> set[str]:
        """Return those of the topic's subjects that the topic `_schemas` has."""
        problem = "It takes too long."
        with trio.move_on_after(LOOKUP_S):
            try:
                if not await cluster.has_topic(SCHEMAS_TOPIC):
                    return set()
                from kbroker.services.registry.store import read_state

                state = await read_state(cluster)
            except ClientError as error:
                problem = str(error)
            else:
                subjects = (f"{self._arguments.topic}-{part}" for part in PARTS)
                return set(filter(state.versions, subjects))
        self._notes.add(
            "subjects",
            f"JSON is stored without a schema, since {SCHEMAS_TOPIC} cannot be read: {problem} If "
            "the topic has a subject, add --registry-url URL.",
        )
        return set()

    @contextmanager
    def working(self) -> Iterator[None]:
        """Look schemas up anew if the input has paused since the last block.

        A registry that was reset meanwhile has given their ids to other schemas.
        """
        if time.monotonic() - self._worked_s >= PAUSE_S:
            self._connected = None
        yield
        self._worked_s = time.monotonic()

    def _connect(self) -> tuple[Chooser, _Encode]:
        if self._connected is None:
            catalogue = connect_registry(self._arguments, "A record with a schema").catalogue()
            from kbroker.services.registry.choosing import Chooser
            from kbroker.services.registry.encoding import encode_record

            encode = partial(encode_record, find=catalogue.find)
            self._connected = Chooser(catalogue, self._notes), encode
        return self._connected


def advise_option(topic: str, name: str, value: object) -> str:
    option = f"--{name.replace('_', '-')}"
    return f"add {option}" if value is True else f"add {option} {value}"


async def _has_original(cluster: Cluster, fields: dict[str, Any], record: GivenRecord) -> bool:
    """Return True if the cluster has an exported record at the offset that the export names."""
    topic, partition, offset = map(fields.get, ("topic", "partition", "offset"))
    if not (isinstance(topic, str) and isinstance(partition, int) and isinstance(offset, int)):
        return False
    # The caller refuses a record whose original cannot be read, and says how to go on.
    with trio.move_on_after(LOOKUP_S), suppress(ClientError):
        is_possible = 0 <= offset < 2**63 and await cluster.has_topic(topic)
        if is_possible and 0 <= partition < len((await cluster.topic(topic)).partitions):
            reader = Reader(cluster, {(topic, partition): offset}, Isolation.READ_UNCOMMITTED)
            for first, *_ in await reader.read(0):
                found = first.offset, first.key, first.value, list(first.headers)
                return found == (offset, record.key, record.value, list(record.headers))
    return False
