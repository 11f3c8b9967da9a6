"""The process that starts brokers for tests in other languages (see docs/internals/host.md)."""

from typing import Final

PROTOCOL: Final = 1
