"""The registry as the test operations, the checker and the console of its own process use it."""

import json
from contextlib import suppress
from itertools import islice
from typing import TYPE_CHECKING, Final

import trio

from kbroker.client.record_json.forms import Form, GivenRecord, JsonPart, SchemaName
from kbroker.client.record_json.notes import Notes
from kbroker.harness.control.errors import ControlError, InvalidArgument

from . import encode_seed
from .choosing import Chooser, catalogue_of
from .decoding import Decoded, decode_all_stored, decode_stored
from .encoding import encode_record, find_in, refusal
from .errors import RegistryError

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator, Sequence

    from kbroker.harness.control.seed import Seed

    from .encoding import Found
    from .state import State
    from .store import Store

KEYS_TRIED_MAX: Final = 100
# What a part of a key can become. Text may have to be a UUID, or a 64-bit number of Protobuf.
_OTHER_TEXTS: Final = ("kbroker-drill", "00000000-0000-4000-8000-000000000000", "2000000011")
_OTHER_NUMBER: Final = 2_000_000_011


class AttachedRegistry:
    """See `kbroker.harness.control.interfaces.Registry`."""

    def __init__(self, store: Store) -> None:
        self._store = store

    def encode_seed(self, seed: Seed) -> Seed:
        return encode_seed(seed)

    async def encode(self, records: Sequence[GivenRecord]) -> list[GivenRecord]:
        def find_all(state: State) -> tuple[Sequence[GivenRecord], dict[SchemaName, Found]]:
            chosen, found = records, {}
            if any(part.form is not Form.NAMED for each in records for part in each.unencoded):
                chosen = list(map(Chooser(catalogue_of(state), Notes()).choose, records))
            for part in (part for each in chosen for part in each.unencoded):
                try:
                    if part.schema not in found:
                        found[part.schema] = find_in(state, part.schema)
                except (ValueError, RegistryError) as error:
                    raise refusal(part, error) from error
            return chosen, found

        def encode_all() -> list[GivenRecord]:
            encoded = []
            for each in chosen:
                trio.from_thread.check_cancelled()
                encoded.append(encode_record(each, schemas.__getitem__))
            return encoded

        try:
            chosen, schemas = await self._store.read(find_all)
        except RegistryError as error:
            raise ControlError(str(error)) from error
        # Not in `read`, where the registry's requests would wait for it.
        return await trio.to_thread.run_sync(encode_all)

    async def decode(self, content: bytes, header: bytes | None = None) -> Decoded | None:
        return await decode_stored(self._store, content, header)

    async def decode_all(
        self, contents: Sequence[tuple[bytes | None, bytes | None]]
    ) -> list[str | ValueError | None]:
        outcomes = await self._outcomes(contents)
        return [each.text if isinstance(each, Decoded) else each for each in outcomes]

    async def other_key(self, key: bytes | None, taken: Collection[bytes | None]) -> bytes | None:
        (decoded,) = await self._outcomes([(key, None)])
        if not isinstance(decoded, Decoded):
            return None
        schema, variant = SchemaName(None, None, decoded.schema_id), decoded.variant
        for value in islice(_variations(json.loads(decoded.text)), KEYS_TRIED_MAX):
            text = json.dumps(value).encode()
            part = JsonPart(
                "key", text, schema, variant.message, variant.branches, "", 0, skips_rules=True
            )
            with suppress(InvalidArgument):  # this variation does not fit
                (record,) = await self.encode([GivenRecord(None, None, [], None, None, (part,))])
                if record.key not in taken:
                    return record.key
        return None

    async def subjects(self) -> State | None:
        return await self._store.peek()

    async def _outcomes(
        self, contents: Sequence[tuple[bytes | None, bytes | None]]
    ) -> list[Decoded | ValueError | None]:
        try:
            return await decode_all_stored(self._store, contents)
        except RegistryError as error:
            raise ControlError(str(error)) from error


def _variations(value: object) -> Iterator[object]:
    """Yield copies of a JSON value, each with another text or number in one place."""
    if isinstance(value, dict):
        for name, member in value.items():
            yield from (value | {name: each} for each in _variations(member))
    elif isinstance(value, str):
        yield from _OTHER_TEXTS
    elif type(value) in (int, float):
        yield _OTHER_NUMBER
