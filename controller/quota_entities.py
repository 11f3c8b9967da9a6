"""The entities and keys of client quotas, and which quota applies to a client.

Source: ClientQuotaManager.DefaultQuotaCallback.
"""

from typing import TYPE_CHECKING, Final, NamedTuple

from kbroker.common.security.principal import CONTROL, Principal

if TYPE_CHECKING:
    from .image.plain_records import KeptRecords

USER: Final = "user"
CLIENT_ID: Final = "client-id"
IP: Final = "ip"
ENTITY_TYPES: Final = (USER, CLIENT_ID, IP)

PRODUCER_BYTE_RATE: Final = "producer_byte_rate"
CONSUMER_BYTE_RATE: Final = "consumer_byte_rate"
REQUEST_PERCENTAGE: Final = "request_percentage"
CONTROLLER_MUTATION_RATE: Final = "controller_mutation_rate"
CONNECTION_CREATION_RATE: Final = "connection_creation_rate"
CLIENT_KEYS: Final = (
    PRODUCER_BYTE_RATE,
    CONSUMER_BYTE_RATE,
    REQUEST_PERCENTAGE,
    CONTROLLER_MUTATION_RATE,
)

# How a filter of DescribeClientQuotas matches the name of an entity.
MATCH_EXACT, MATCH_DEFAULT, MATCH_ANY = range(3)

THROTTLE_MS_MAX: Final = (1 << 31) - 1
# Accounts whose usage a node tracks. The least recently used one makes room for a new one.
ACCOUNTS_MAX: Final = 10_000
# Client ids that agree in so many characters share an account, which bounds its size.
ACCOUNT_NAME_LENGTH_MAX: Final = 1000


class Quota(NamedTuple):
    """A limit, and the account that is charged: the key, and the user and client id that count."""

    limit: float
    account: tuple[str, str, str]


def find_quota(kept: KeptRecords, key: str, principal: Principal, client_id: str) -> Quota | None:
    """Return the most specific quota of a client, or None if it has none.

    The order is: the user, the default user, no user; and for each of them the client id, the
    default client id, no client id.
    """
    if principal == CONTROL:
        return None
    for user in (((USER, principal.name),), ((USER, None),), ()):
        for client in (((CLIENT_ID, client_id),), ((CLIENT_ID, None),), ()):
            record = kept.quotas.get((client + user, key))
            if record is not None and (client_id or not client):
                counted_id = client_id[:ACCOUNT_NAME_LENGTH_MAX] if client else ""
                return Quota(record.value, (key, principal.name if user else "", counted_id))
    return None
