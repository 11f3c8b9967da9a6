"""The process that starts brokers for tests in other languages. docs/host.md has its protocol."""

from typing import Final

PROTOCOL: Final = 1
