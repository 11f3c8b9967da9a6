"""Decides about requests that kbroker can serve, but Confluent's registry refuses."""

import logging
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from kbroker.services.registry.errors import RegistryError

CONFLUENT_VERSION: Final = "8.4.2"  # clients choose features by it

log = logging.getLogger("kbroker.registry")


class Tolerance:
    """Accepts what Confluent's registry refuses, with one warning for each kind, unless strict."""

    def __init__(self, *, is_strict: bool = False) -> None:
        self._is_strict = is_strict
        self._warned: set[str] = set()

    def admit(self, refusal: RegistryError) -> None:
        """Raise `refusal` if the registry is strict, and otherwise warn about it once.

        Its message identifies the kind of request, so it must not quote the request.
        """
        if self._is_strict:
            raise refusal
        if str(refusal) not in self._warned:
            self._warned.add(str(refusal))
            log.warning(
                "accepted a request that Confluent's registry %s refuses with error %d, "
                "as kbroker.strict=true does: %s",
                CONFLUENT_VERSION,
                refusal.code,
                refusal,
            )
