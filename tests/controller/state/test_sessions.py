"""Broker sessions, which end on missing heartbeats or on lost connections."""

import pytest

from kbroker.controller.state.brokers import decide_fence_silent_brokers
from kbroker.wire.errors import ErrorCode, RequestError
from tests.controller.parts import Cluster, registration

EPOCH = 1  # of the quorum


def fenced_at(cluster: Cluster) -> int:
    """Return the time at which broker 2 is fenced, and check that it is not fenced earlier."""
    expiry_ms = cluster.sessions.next_expiry_ms(cluster.image)
    assert expiry_ms is not None
    cluster.now_ms = expiry_ms - 1
    assert decide_fence_silent_brokers(cluster.context()).response is None
    cluster.now_ms = expiry_ms
    assert decide_fence_silent_brokers(cluster.context()).response == 2
    return expiry_ms


def two_brokers() -> Cluster:
    """Create two brokers that sent a heartbeat at 1,000 ms. Broker 2 has two connections."""
    cluster = Cluster(brokers=2)
    cluster.now_ms = 1_000
    cluster.heartbeat(2)
    cluster.heartbeat(1)
    for beats in (True, False):
        cluster.contacts.connected(2, beats=beats)
    return cluster


def lose_both(cluster: Cluster, epoch: int = EPOCH) -> None:
    """Close both connections of broker 2 at 3,000 ms."""
    for beats in (True, False):
        cluster.contacts.disconnected(2, epoch, 3_000, beats=beats)


def test_a_broker_that_loses_all_connections_is_fenced_before_its_session_timeout() -> None:
    cluster = two_brokers()
    assert not cluster.contacts.disconnected(2, EPOCH, 2_000, beats=True)
    assert cluster.sessions.next_expiry_ms(cluster.image) == 10_000
    assert cluster.contacts.disconnected(2, EPOCH, 3_000, beats=False)
    assert cluster.contacts.probed(2, 3_000)
    assert cluster.sessions.is_gone(2)
    assert fenced_at(cluster) == 3_200


def test_a_broker_that_reconnects_keeps_its_full_session_timeout() -> None:
    cluster = two_brokers()
    lose_both(cluster)
    cluster.contacts.connected(2, beats=False)
    cluster.contacts.probed(2, 3_000)
    assert not cluster.sessions.is_gone(2)
    assert fenced_at(cluster) == 10_000


def test_a_disconnected_broker_that_still_listens_keeps_its_session_until_it_refuses() -> None:
    cluster = two_brokers()
    lose_both(cluster)
    cluster.contacts.accepted(2)
    cluster.contacts.probed(2, 3_000)
    assert cluster.sessions.next_expiry_ms(cluster.image) == 10_000
    cluster.contacts.refused(2, EPOCH, 3_050)
    cluster.contacts.accepted(2)
    assert fenced_at(cluster) == 3_050


@pytest.mark.parametrize(("began_ms", "fenced_ms"), [(2_999, 10_000), (3_000, 3_200)])
def test_only_a_probe_that_began_after_the_disconnect_shortens_the_session(began_ms, fenced_ms):
    cluster = two_brokers()
    lose_both(cluster)
    assert not cluster.sessions.is_gone(2)
    cluster.contacts.probed(2, began_ms)
    assert fenced_at(cluster) == fenced_ms


def test_the_loss_of_a_fenced_broker_or_of_a_controller_sets_no_deadline():
    cluster = two_brokers()
    lose_both(cluster)
    cluster.heartbeat(2, want_fence=True)
    for node_id in (2, 7):
        cluster.contacts.refused(node_id, EPOCH, 3_000)
    assert cluster.sessions.next_expiry_ms(cluster.image) == 10_000


def test_a_refused_connection_expires_the_session_only_of_a_disconnected_broker() -> None:
    cluster = two_brokers()
    assert not cluster.contacts.refused(2, EPOCH, 3_000)
    assert cluster.contacts.refused(1, EPOCH, 3_000)
    assert not cluster.contacts.refused(1, EPOCH, 3_100)
    assert cluster.sessions.next_expiry_ms(cluster.image) == 3_000


def test_a_broker_that_refuses_new_connections_is_fenced_at_once() -> None:
    cluster = two_brokers()
    lose_both(cluster)
    assert cluster.contacts.refused(2, EPOCH, 3_050)
    assert fenced_at(cluster) == 3_050


def test_disconnects_from_an_earlier_broker_epoch_do_not_shorten_the_session() -> None:
    cluster = two_brokers()
    lose_both(cluster, EPOCH - 1)
    cluster.contacts.probed(2, 3_000)
    assert fenced_at(cluster) == 10_000


def test_a_new_incarnation_registers_once_the_old_one_is_disconnected_and_not_listening() -> None:
    cluster = two_brokers()
    with pytest.raises(RequestError) as refusal:
        cluster.send(registration(2, incarnation=9))
    assert refusal.value.code == ErrorCode.DUPLICATE_BROKER_REGISTRATION
    cluster.contacts.connected(2, beats=False)  # the new process
    lose_both(cluster)
    with pytest.raises(RequestError):
        cluster.send(registration(2, incarnation=9))
    cluster.sessions.vacate(2, cluster.image.brokers[2].epoch)
    with pytest.raises(RequestError):
        cluster.send(registration(2, incarnation=9, directories=[b"another disk id."]))
    cluster.send(registration(2, incarnation=9))
    cluster.heartbeat(2)
    assert not cluster.image.brokers[2].fenced


def test_a_heartbeat_keeps_a_broker_that_was_not_listening_from_being_replaced() -> None:
    cluster = two_brokers()
    epoch = cluster.image.brokers[2].epoch
    cluster.sessions.vacate(2, epoch)  # it did not listen yet
    cluster.heartbeat(2)
    cluster.sessions.vacate(2, epoch - 1)
    lose_both(cluster)
    with pytest.raises(RequestError) as refusal:
        cluster.send(registration(2, incarnation=9))
    assert refusal.value.code == ErrorCode.DUPLICATE_BROKER_REGISTRATION
