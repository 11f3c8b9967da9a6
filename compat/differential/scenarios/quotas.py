"""AlterClientQuotas and DescribeClientQuotas, for entities that no client of a scenario has."""

from typing import TYPE_CHECKING

from kbroker.client.admin.quotas import Entity, alteration_request
from kbroker.compat.marks import Needs
from kbroker.controller.quota_entities import (
    CLIENT_KEYS,
    CONNECTION_CREATION_RATE,
    MATCH_ANY,
    MATCH_DEFAULT,
    MATCH_EXACT,
)
from kbroker.wire.messages.alter_client_quotas import AlterClientQuotasRequest
from kbroker.wire.messages.describe_client_quotas import (
    ComponentData,
    DescribeClientQuotasRequest,
    DescribeClientQuotasResponse,
)

from . import scenario

if TYPE_CHECKING:
    from kbroker.compat.differential.peer import Peer

MARKS = [Needs.DISPOSABLE]


@scenario(AlterClientQuotasRequest)
def validated(peer: Peer) -> None:
    entities: list[Entity] = [
        {},
        {"user": ""},
        {"user": None},
        {"group": "g"},
        {"ip": None},
        {"ip": "::1"},
        {"ip": "localhost"},
        {"ip": ":::"},
        {"ip": "10.0.0.1", "user": "u"},
        {"user": "u", "client-id": None},
    ]

    def ask(step: str, request: AlterClientQuotasRequest) -> None:
        request.validate_only = True
        for version in peer.shared(AlterClientQuotasRequest):
            peer.probe(f"v{version} {step}", request, version)

    for entity in entities:
        for key in (*CLIENT_KEYS, CONNECTION_CREATION_RATE, "other"):
            for value in (None, 1, 0, -1, 1.5, 3e9, 1e19) if None in entity.values() else (1,):
                ask(f"{entity} {key}={value}", alteration_request(entity, {key: value}))
    request = alteration_request(entities[-1], {"producer_byte_rate": 1})
    ask("an entity twice", AlterClientQuotasRequest(entries=request.entries * 2))
    request.entries[0].ops *= 2
    ask("a key twice", request)


@scenario(AlterClientQuotasRequest, DescribeClientQuotasRequest)
def described(peer: Peer) -> None:
    user = peer.name("u")
    own = ComponentData(entity_type="user", match_type=MATCH_EXACT, match=user)

    def alter(entity: Entity, **values: float | None) -> None:
        peer.probe(f"{entity} {values}", alteration_request({"user": user, **entity}, values), 1)

    alter({}, producer_byte_rate=1, consumer_byte_rate=2, request_percentage=0.5)
    alter({}, producer_byte_rate=None, consumer_byte_rate=3)
    alter({}, consumer_byte_rate=4, request_percentage=-1)
    alter({"client-id": "c"}, controller_mutation_rate=5)
    alter({"client-id": None}, producer_byte_rate=6)
    everything = DescribeClientQuotasRequest(components=[own])
    peer.until(
        everything, 1, DescribeClientQuotasResponse, lambda found: len(found.entries or ()) == 3
    )
    others = [
        [ComponentData(entity_type=kind, match_type=match_type, match=match)]
        for kind in ("client-id", "user", "ip", "group", "")
        for match_type in (MATCH_EXACT, MATCH_DEFAULT, MATCH_ANY, 3)
        for match in ("c", None)
    ]
    for version in peer.shared(DescribeClientQuotasRequest):
        for other in ([], *others):
            for strict in (False, True):
                request = DescribeClientQuotasRequest(components=[own, *other], strict=strict)
                peer.probe(f"v{version} {other} {strict}", request, version)
