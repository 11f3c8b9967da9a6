"""Applies the fault rules that refuse logins, or that replace a listener's certificate."""

from functools import lru_cache
from typing import TYPE_CHECKING, Final

from kbroker.client.connection import LAUNCHER_CLIENT_ID, NODE_CLIENT_ID
from kbroker.harness.control.rules import REFUSE_LOGINS, UNTRUSTED_CERTIFICATE

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping

    from kbroker.harness.control.rules import FaultRule
    from kbroker.security.authentication.sides import ListenerSecurity
    from kbroker.security.authentication.tls.server import TlsServer
    from kbroker.security.authentication.tls.session import Context

CONTEXTS_MAX: Final = 16
_HOSTS: Final = ("localhost", "127.0.0.1", "::1")


class AuthenticationFaults:
    """Fails SASL logins or presents an untrusted TLS certificate, as the fault rules require.

    It lasts across restarts of the broker. `count_hit` is called with the id of each rule that
    fires.
    """

    def __init__(self, count_hit: Callable[[int], None]) -> None:
        self.rules: Mapping[int, FaultRule] = {}
        self._count_hit = count_hit
        self._untrusted = lru_cache(CONTEXTS_MAX)(_untrusted_context)

    def install(self, listeners: Iterable[ListenerSecurity]) -> None:
        for each in listeners:
            each.choose_context = self._choose_context
            if each.sasl is not None:
                each.sasl.refuses = self._refuses

    def _refuses(self, client_id: str | None) -> bool:
        is_internal = client_id in (NODE_CLIENT_ID, LAUNCHER_CLIENT_ID)
        return not is_internal and self._hits(REFUSE_LOGINS, client_id)

    def _choose_context(self, tls: TlsServer) -> Context:
        return self._untrusted(tls) if self._hits(UNTRUSTED_CERTIFICATE, None) else tls.context

    def _hits(self, kind: str, client_id: str | None) -> bool:
        for rule_id, rule in self.rules.items():
            if rule.kind == kind and rule.filter.client_id in (None, client_id):
                self._count_hit(rule_id)
                return True
        return False


def _untrusted_context(tls: TlsServer) -> Context:
    # Here, because a broker without TLS starts without `cryptography`.
    from kbroker.security.authentication.tls.authority import Authority

    return tls.context_with(Authority().issue("CN=kbroker", _HOSTS))
