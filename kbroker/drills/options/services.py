"""Defines the options that each service of a multi-service system can have for itself."""

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final, Literal

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from .templates import FileTemplate

# The name of the only service of options without [services]. Reports and scenarios then name none.
UNNAMED: Final = ""
type Expectation = Literal["at-least-once", "exactly-once"]
# A server's address, or the name of the service whose {port} is meant.
type LinkTarget = tuple[str, int] | str


@dataclass(frozen=True, slots=True, kw_only=True)
class ServiceOptions:
    """The options of one service. Each field means the same as that of `Options` with its name."""

    name: str = UNNAMED
    command: Sequence[str] = ()
    directory: str | None = None  # of its command and its scripts
    env: Mapping[str, str] = field(default_factory=dict)
    templates: Mapping[str, FileTemplate] = field(default_factory=dict)
    links: Mapping[str, LinkTarget] = field(default_factory=dict)
    setup: str | None = None
    results: str | None = None
    signal_command: str | None = None
    # A promise of its own holds for all that it writes, also if another service reads that.
    expect: Expectation | None = None
    is_ordered: bool | None = None

    @property
    def callees(self) -> dict[str, str]:
        """The other services that this one calls through a `--link` relay, by the relay's name."""
        return {name: to for name, to in self.links.items() if isinstance(to, str)}
