"""What a hub needs of the parts that are attached to it, and which in turn use the hub."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Protocol

if TYPE_CHECKING:
    from collections.abc import Collection, Sequence

    from kbroker.client.record_json.forms import GivenRecord
    from kbroker.harness.check.checker import CheckOutcome
    from kbroker.harness.check.events import Event, Subjects

    from .rules import CountedRule
    from .seed import Seed


class Checks(Protocol):
    """The checker at work on a hub's nodes (`checking.py`)."""

    def name_framework(self, name: str, listener: str = "") -> None:
        """Spell the fixes of later findings for this framework, on one listener or on all."""

    async def catch_up(self) -> bool:
        """Check what the nodes have seen so far. Return True if there was anything."""

    async def outcome(self, *, is_final: bool, clear: bool = False) -> CheckOutcome:
        """Return the findings. With `is_final`, judge as if the clients had finished."""

    async def conclude(self) -> None:
        """Judge as if the clients had finished, because their data is about to be replaced."""

    async def start_afresh(self) -> None:
        """Forget what clients did to data that is gone."""


class RequestInterceptor(Protocol):
    """Follows what clients do, and may hit their requests. The key kbroker.drill names one."""

    async def begin(self) -> None:
        """Get ready. The first node has joined, and serves no client until this returns."""

    async def provoke(self, described: tuple[Any, ...], *, is_whole: bool) -> CountedRule | None:
        """Return the rule that hits a request, or None. `is_whole`: the hub reaches all nodes."""

    def feed(self, event: Event) -> None:
        """Take note of an event that the checker has just got."""

    async def before_reset(self) -> None:
        """Keep what is needed of the checker's state, which a reset or restore discards."""

    async def after_reset(self) -> None:
        """Begin anew. The data has been replaced, and the nodes have yet to start."""

    async def end(self) -> None:
        """Take note that the clients have finished."""


class Registry(Protocol):
    """A schema registry."""

    def encode_seed(self, seed: Seed) -> Seed:
        """Do what `read_seed` needs for schemas. Blocks."""

    async def encode(self, records: Sequence[GivenRecord]) -> list[GivenRecord]:
        """Encode the keys and values that are JSON. Raises InvalidArgument or ControlError."""

    async def decode(self, content: bytes, header: bytes | None = None) -> str | None:
        """Return JSON text, or None if there is no schema id. Raises ValueError."""

    async def decode_all(
        self, contents: Sequence[tuple[bytes | None, bytes | None]]
    ) -> list[str | ValueError | None]:
        """Return the outcome of `decode` for each content and header. Raises ControlError."""

    async def other_key(self, key: bytes | None, taken: Collection[bytes | None]) -> bytes | None:
        """Return a key with the same schema that is not taken, or None. Raises ControlError."""

    async def subjects(self) -> Subjects | None:
        """Return what is registered, or None if the brokers cannot tell now. Changes nothing."""
