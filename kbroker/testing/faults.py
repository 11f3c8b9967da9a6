"""`kafka.faults`, and the rules that it returns."""

from collections.abc import Sequence
from typing import Literal, Self

from .arguments import Duration, given, suggesting
from .remote import Remote

_WITH_HITS = ("request", "refuse_logins", "untrusted_certificate")


class Fault:
    """A fault in force. As a context manager, it is removed at the end of the block."""

    def __init__(self, remote: Remote, rule_id: int) -> None:
        self.id = rule_id
        self._remote = remote

    def __repr__(self) -> str:
        return f"{type(self).__name__}({self.id})"

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.remove()

    def remove(self) -> None:
        self._remote.call("faults.remove", {"rule": self.id})


class Rule(Fault):
    """A fault that hits matching requests."""

    @property
    def hits(self) -> int:
        """The number of requests that it has hit, on all nodes together."""
        return int(self._remote.call("faults.get", {"rule": self.id})["hits"])

    def release(self) -> None:
        """Let the requests go on that the rule holds now."""
        self._remote.call("faults.release", {"rule": self.id})


class Faults:
    """Adds faults. Without `node`, they apply to all nodes."""

    def __init__(self, remote: Remote) -> None:
        self._remote = remote

    @suggesting
    def add(
        self,
        *,
        api: str | None = None,
        node: int | None = None,
        topic: str | None = None,
        partition: int | None = None,
        group: str | None = None,
        client_id: str | None = None,
        transactional_id: str | None = None,
        error: str | None = None,
        delay: Duration | None = None,
        no_response: bool = False,
        disconnect: Literal["before", "after"] | None = None,
        after: bool = False,
        hold: bool = False,
        max_bytes: int | None = None,
        evict: bool = False,
        move: bool = False,
        skip: int = 0,
        count: int | None = None,
        probability: float = 1.0,
        seed: int = 0,
        internal: bool = False,
        redirect: bool = False,
        until: Literal["Metadata", "FindCoordinator"] | None = None,
        damage: bool = False,
    ) -> Rule:
        """Make the requests fail that match all of the first seven arguments.

        Give at most one of `error` (with `after`, the work is done all the same), `no_response`
        and `disconnect` (before or after the work). Before that, the rule can `delay` or `hold` the
        request, `evict` its sender, `move` its leader or coordinator, limit a Fetch to
        `max_bytes`, or `redirect` it to a follower. It lets `skip` requests pass, then hits each
        with `probability`. It ends after `count` hits, or at the first request of the API `until`
        after a hit. It spares requests from other brokers unless `internal` is set.

        With `damage`, the batches that a Fetch returns have wrong checksums.
        """
        return Rule(self._remote, self._remote.call("faults.add", given(locals()))["id"])

    @suggesting
    def refuse_connections(self, node: int | None = None) -> Fault:
        """Refuse new connections, and close those of clients at their next request."""
        return self._condition("faults.refuse_connections", node)

    @suggesting
    def fill_disk(self, node: int | None = None) -> Fault:
        """Make writes to all partitions fail as on a full disk."""
        return self._condition("faults.fill_disk", node)

    @suggesting
    def isolate(self, node: int) -> Fault:
        """Cut a node off from the other nodes, while clients still reach it."""
        return self._condition("faults.isolate", node)

    @suggesting
    def refuse_logins(self, node: int | None = None, client_id: str | None = None) -> Rule:
        """Make the SASL logins of clients fail, as with a wrong password or an expired token."""
        return Rule(self._remote, self._remote.call("faults.refuse_logins", given(locals()))["id"])

    @suggesting
    def untrusted_certificate(self, node: int | None = None) -> Rule:
        """Show new connections a certificate from an authority that nobody trusts."""
        added = self._remote.call("faults.untrusted_certificate", {"node": node})
        return Rule(self._remote, added["id"])

    def list(self) -> Sequence[Fault]:
        """Return the faults in force. Those that count their hits are of the class `Rule`."""
        return [
            (Rule if each["kind"] in _WITH_HITS else Fault)(self._remote, each["id"])
            for each in self._remote.call("faults.list", {})["rules"]
        ]

    def clear(self) -> None:
        """Remove all faults that were added here."""
        self._remote.call("faults.clear", {})

    def _condition(self, name: str, node: int | None) -> Fault:
        return Fault(self._remote, self._remote.call(name, {"node": node})["id"])
