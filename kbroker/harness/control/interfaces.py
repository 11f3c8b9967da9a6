"""The interfaces of what plugs into the test hub: checker, drill and schema registry."""

from typing import TYPE_CHECKING, Any, Protocol

if TYPE_CHECKING:
    from collections.abc import Collection, Sequence

    from kbroker.client.record_json.forms import GivenRecord
    from kbroker.harness.check.checker import CheckOutcome
    from kbroker.harness.check.events import Event, Subjects

    from .rules import CountedRule
    from .seed import Seed


class Checks(Protocol):
    """The checker, which watches all nodes for client mistakes. `checking.py` implements it."""

    def name_framework(self, name: str, listener: str = "") -> None:
        """Word the fixes in later findings for this client framework, on one listener or on all."""

    async def catch_up(self) -> bool:
        """Check the events that the nodes have recorded so far. Return True if there were any."""

    async def outcome(self, *, is_final: bool, clear: bool = False) -> CheckOutcome:
        """Return the findings. `is_final` adds those that assume the clients have finished."""

    async def conclude(self) -> None:
        """Run the checks that assume finished clients, before the brokers' data is replaced."""

    async def start_afresh(self) -> None:
        """Forget the client activity seen so far, because the brokers' data has been replaced."""


class RequestInterceptor(Protocol):
    """Watches client requests and may inject faults into them. Selected by kbroker.drill."""

    async def begin(self) -> None:
        """Prepare to intercept. The first node is up, but serves no client until this returns."""

    async def provoke(self, described: tuple[Any, ...], *, is_whole: bool) -> CountedRule | None:
        """Return the fault rule to apply to a request, or None.

        `described` is the request's API, client id, topics and so on: a `Facts` as a plain tuple.
        `is_whole` is True if the cluster has several nodes and none is isolated or paused.
        """

    def feed(self, event: Event) -> None:
        """Take note of an event, such as a write or a commit, that the checker has seen."""

    async def before_reset(self) -> None:
        """Save the needed checker state before a reset or a snapshot restore discards it."""

    async def after_reset(self) -> None:
        """Start over after the brokers' data was replaced, before the nodes start again."""

    async def end(self) -> None:
        """Take note that the clients have finished."""


class Decoded(Protocol):
    """A key or value as JSON text, with its schema."""

    @property
    def text(self) -> str: ...

    @property
    def schema_id(self) -> int | str: ...

    @property
    def schema_type(self) -> str: ...

    def schema_fields(self, part: str) -> dict[str, object]:
        """Return the fields that name the schema of an exported "key" or "value"."""


class Registry(Protocol):
    """A schema registry."""

    def encode_seed(self, seed: Seed) -> Seed:
        """Encode the initial records in `seed` with its schemas, and prepare to register those.

        This call blocks.
        """

    async def encode(self, records: Sequence[GivenRecord]) -> list[GivenRecord]:
        """Encode the keys and values that are JSON. Raises InvalidArgument or ControlError."""

    async def decode(self, content: bytes, header: bytes | None = None) -> Decoded | None:
        """Decode a key or value, or return None without a schema id. Raises ValueError."""

    async def decode_all(
        self, contents: Sequence[tuple[bytes | None, bytes | None]]
    ) -> list[str | ValueError | None]:
        """Decode keys or values, each to JSON text, a ValueError, or None without a schema id.

        Raises ControlError.
        """

    async def other_key(self, key: bytes | None, taken: Collection[bytes | None]) -> bytes | None:
        """Return a key with the schema of `key` that is not in `taken`, or None.

        Raises ControlError.
        """

    async def subjects(self) -> Subjects | None:
        """Return the registered subjects, or None if they cannot be read now. Changes nothing."""
