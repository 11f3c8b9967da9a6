"""Reads the results of `findings` and `chaos`. A test's process imports it, so without Trio."""

from __future__ import annotations

from typing import TYPE_CHECKING

from kbroker.common.text import count_text

if TYPE_CHECKING:
    from .messages import Fields


def errors_of(findings: Fields) -> list[Fields]:
    return [each for each in findings["findings"] if each["level"] == "error"]


def chaos_text(chaos: Fields) -> str:
    """Describe what chaos has done, as commands for `kbroker control`."""
    commands = chaos["commands"]
    title = (
        f"kbroker's chaos with seed {chaos['seed']} provoked {count_text(chaos['hits'], 'fault')}"
    )
    if len(commands) < chaos["hits"]:
        title += f", of which these are the first {len(commands):,}"
    return "\n  ".join([f"{title}{':' if commands else '.'}", *commands])
