"""The operations on a broker and a cluster with TLS, SASL and ACLs."""

from datetime import timedelta

import pytest

from kbroker.testing import InvalidArgument, broker, cluster
from kbroker.wire.messages.alter_client_quotas import (
    AlterClientQuotasRequest,
    AlterClientQuotasRequestEntityData,
    AlterClientQuotasRequestEntryData,
    OpData,
)

from .clients import Clients, ask, send, values


@pytest.mark.parametrize("start", [broker, pytest.param(cluster, marks=pytest.mark.full)])
def test_control_operations_need_no_login_and_the_request_journal_has_no_password(start):
    small = {"offsets.topic.num.partitions": 1}
    with start(topics=["t"], settings=small, secure=True) as kafka, Clients(kafka) as clients:
        login = kafka.client_settings()
        kafka.reset()
        kafka.produce("t", [b"a"])
        kafka.restore(kafka.snapshot())
        rule = kafka.faults.add(api="Produce", disconnect="before", count=1)
        assert send(clients.producer(**login), "t", b"b") is None
        seen = clients.consume("g", "t", **login)
        kafka.wait.group("g", members=1, lag=0)
        members = kafka.groups()["g"].members
        kafka.clock.advance(timedelta(days=8))

        assert (seen, rule.hits, values(kafka, "t")) == ([b"a", b"b"], 1, [])
        assert kafka.groups()["g"].members == members
        assert kafka.requests(api="Produce")[0].principal == f"User:{login['sasl.username']}"
        with pytest.raises(InvalidArgument, match="Logins pass neither"):
            kafka.requests(api="SaslAuthenticate")
        assert login["sasl.password"] not in repr(kafka.requests())


def test_control_operations_are_exempt_from_client_quotas(kafka):
    everybody = AlterClientQuotasRequestEntityData(entity_type="client-id", entity_name=None)
    entry = AlterClientQuotasRequestEntryData(
        entity=[everybody], ops=[OpData(key="consumer_byte_rate", value=1.0)]
    )
    assert ask(kafka, AlterClientQuotasRequest(entries=[entry])).entries[0].error_code == 0
    kafka.create_topics(["t"])
    kafka.produce("t", [bytes(1000)])
    assert values(kafka, "t") == values(kafka, "t") == [bytes(1000)]
