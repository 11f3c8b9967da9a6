"""Text for findings: a client's name, and fixes worded for its framework or library."""

from typing import TYPE_CHECKING

from .libraries import framework_behind, spelled

if TYPE_CHECKING:
    from .events import Origin
    from .libraries import Change


def advice(by: Origin, change: Change) -> str:
    """Return advice on making `change`, worded for the client's framework or library."""
    return spelled(change, framework_behind(by), by.library)


def idempotence_advice(by: Origin, acks: int) -> str:
    """Say how to make a producer idempotent, which libraries allow only with acks=all."""
    clause = advice(by, "idempotence")
    return clause if acks == -1 else f"{advice(by, 'acks')}, and {clause}"


def client_text(by: Origin) -> str:
    """Return the client id in quotes, with its software or library if that is known."""
    software = by.software or by.library
    return f'"{by.client_id}" ({software})' if software else f'"{by.client_id}"'
