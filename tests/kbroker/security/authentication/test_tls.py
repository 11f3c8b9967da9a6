"""TLS on a simulated broker: transport, client certificates and new stores."""

import os
import random

import pytest
import trio

from kbroker.broker.node.errors import StartupError
from kbroker.broker.server.tls import HANDSHAKE_TIMEOUT_S
from kbroker.client.errors import AuthenticationFailed, ClientError
from kbroker.security.authentication.tls.authority import Authority
from kbroker.wire import codec, frame
from kbroker.wire.messages.api_versions import ApiVersionsRequest, ApiVersionsResponse
from kbroker.wire.messages.incremental_alter_configs import (
    IncrementalAlterConfigsResponse,
)
from tests.kbroker.broker.handlers.data_path import batch
from tests.kit.messages import set_configs

from .secured_broker import ADDRESS, CA, identity, login, principal_name, running

OTHER_CA = Authority()
NO_INLINE_KEY = {"ssl.keystore.key": None, "ssl.keystore.certificate.chain": None}


@pytest.mark.parametrize("version", ["TLSv1.2", "TLSv1.3"])
async def test_a_record_larger_than_the_socket_buffer_round_trips_over_tls(autojump_clock, version):
    value = random.Random(1).randbytes(700_000)
    async with running("SSL", {"ssl.enabled.protocols": version}) as rig:
        caller = await rig.raw()
        assert await caller.produce("t", bytes(batch(value, timestamp=rig.clock.wall_ms()))) == (
            0,
            0,
        )
        assert value in bytes(await caller.fetch("t", 0))


async def test_a_request_that_is_already_in_the_tls_buffer_is_served(autojump_clock):
    """The first request fills its buffer, and the second is in the same TLS record."""
    body = codec.encode(ApiVersionsRequest(), 0)
    frames = [
        frame.request_header(18, 0, 1, "") + bytes(300_000),
        frame.request_header(18, 0, 2, "") + body,
    ]
    async with running("SSL") as rig:
        caller = await rig.raw()
        await caller.stream.send_all(b"".join(len(each).to_bytes(4) + each for each in frames))
        with trio.fail_after(5):
            for _ in frames:
                assert (await caller.receive(18, ApiVersionsResponse, 0)).api_keys


@pytest.mark.parametrize(
    ("client_auth", "expected"),
    [
        ("none", ["ANONYMOUS"] * 4),
        ("requested", ["ANONYMOUS", "alice", None, None]),
        ("required", [None, "alice", None, None]),
    ],
)
async def test_ssl_client_auth_decides_which_client_certificates_are_accepted(
    autojump_clock, client_auth, expected
):
    clients = [
        {},
        identity("CN=Alice,O=Us"),
        identity("CN=Alice,O=Us", (), OTHER_CA),
        identity("CN=no rule"),
    ]
    settings = {
        "ssl.client.auth": client_auth,
        "ssl.principal.mapping.rules": "RULE:CN=(.*),O=Us/$1/L",
    }
    async with running("SSL", settings) as rig:
        for client, name in zip(clients, expected, strict=True):
            if name is None:
                with pytest.raises(ClientError):
                    await rig.open(client)
            else:
                assert await rig.name(client) == name


async def test_sasl_ssl_requires_client_certificates_only_if_set_with_the_listener_prefix(
    autojump_clock,
):
    async with running("SASL_SSL", {"ssl.client.auth": "required"}) as rig:
        assert await rig.name(login("PLAIN")) == "alice"
    async with running("SASL_SSL", {"listener.name.in.ssl.client.auth": "required"}) as rig:
        assert await rig.name(login("PLAIN") | identity("CN=bob")) == "alice"
        with pytest.raises(AuthenticationFailed, match="certificate required"):
            await rig.open(login("PLAIN"))


async def test_the_built_in_client_verifies_the_brokers_certificate_and_host_name(autojump_clock):
    unnamed = {"ssl.endpoint.identification.algorithm": ""}
    async with running("SSL", identity("CN=broker", ["elsewhere"])) as rig:
        assert await rig.name(unnamed) == "ANONYMOUS"
        for client in ({}, unnamed | {"ssl.truststore.certificates": OTHER_CA.certificate}):
            with pytest.raises(AuthenticationFailed, match="not trusted"):
                await rig.open(client)
        with pytest.raises(ClientError, match="TLS"):
            await rig.open({"security.protocol": "PLAINTEXT"})


async def test_only_the_configured_cipher_suites_are_negotiated(autojump_clock, monkeypatch):
    monkeypatch.delattr(os, "memfd_create", raising=False)  # as on macOS
    prefix = "TLS_ECDHE_ECDSA_WITH_"
    listed = [f"{prefix}AES_256_GCM_SHA384", f"{prefix}CHACHA20_POLY1305_SHA256"]
    async with running("SSL", {"ssl.cipher.suites": ",".join(listed)}) as rig:
        for suite in listed:
            assert await rig.name({"ssl.cipher.suites": suite}) == "ANONYMOUS"
        for client in (
            {"ssl.cipher.suites": f"{prefix}AES_128_CBC_SHA256"},
            {"ssl.enabled.protocols": "TLSv1.3"},
        ):
            with pytest.raises(AuthenticationFailed):
                await rig.open(client)


async def test_a_stalled_tls_handshake_does_not_block_other_clients_and_times_out(autojump_clock):
    async with running("SSL", {"max.connections.per.ip": "2"}) as rig:
        await trio.sleep(1)
        stalled = await rig.machine.network.connect(*ADDRESS)
        await stalled.send_all(b"\x16\x03\x01")
        with trio.fail_after(1):
            await rig.open()
        with pytest.raises(ClientError):
            await rig.open()
        with trio.fail_after(HANDSHAKE_TIMEOUT_S + 1):
            assert await stalled.receive_some() == b""
        assert await rig.name() == "ANONYMOUS"


async def set_key(connection, key, value):
    response = await connection.ask(
        set_configs(4, "1", {f"listener.name.in.{key}": str(value)}),
        IncrementalAlterConfigsResponse,
    )
    return response.responses[0].error_message


async def test_a_certificate_is_replaced_without_a_restart(autojump_clock, tmp_path):
    first, second, key = tmp_path / "first", tmp_path / "second", "ssl.keystore.location"
    first.write_text(CA.issue("CN=broker", ["broker"]), "utf-8")
    settings = NO_INLINE_KEY | {key: str(first)}
    async with running("SSL", settings) as rig:
        old = await rig.open()
        for content, reason in (
            ("sesame", "not a PEM"),
            (OTHER_CA.issue("CN=other", ["broker"]), "ssl.allow.dn.changes"),
            (OTHER_CA.issue("CN=broker", ["other"]), "ssl.allow.san.changes"),
        ):
            second.write_text(content, "utf-8")
            assert reason in await set_key(old, key, second)
        assert "dynamically" in await set_key(old, "ssl.client.auth", "required")
        assert "cannot read ${env:HOME}" in await set_key(old, key, "${env:HOME}")
        assert await rig.name() == "ANONYMOUS"
        for authority in (OTHER_CA, Authority()):  # the second time, only the file changes
            second.write_text(authority.issue("CN=broker", ["broker", "more"]), "utf-8")
            assert await set_key(old, key, second) is None
            trust = {"ssl.truststore.certificates": authority.certificate}
            assert await rig.name(trust) == await principal_name(old)
    async with running("SSL", settings, rig.machine) as rig:
        assert await rig.name(trust) == "ANONYMOUS"


@pytest.mark.parametrize(
    ("subject", "host", "waiver"),
    [("CN=other", "broker", "ssl.allow.dn.changes"), ("CN=broker", "b", "ssl.allow.san.changes")],
)
async def test_a_certificate_that_only_a_controller_accepted_is_checked_before_it_is_used(
    autojump_clock, monkeypatch, caplog, tmp_path, subject, host, waiver
):
    first, second, key = tmp_path / "first", tmp_path / "second", "ssl.keystore.location"
    first.write_text(CA.issue("CN=broker", ["broker"]), "utf-8")
    second.write_text(OTHER_CA.issue(subject, [host]), "utf-8")
    # A request to a controller's listener does not pass through the broker's check.
    monkeypatch.setattr(
        "kbroker.broker.node.security.authentication.NodeAuthentication.check_update",
        lambda *_: None,
    )
    settings = NO_INLINE_KEY | {key: str(first)}
    async with running("SSL", settings) as rig:
        assert await set_key(await rig.open(), key, second) is None
        assert f"{waiver} is false" in caplog.text
        assert await rig.name() == "ANONYMOUS"
    with pytest.raises(StartupError, match=f"{waiver} is false"):
        async with running("SSL", settings, rig.machine):
            pass
    async with running("SSL", settings | {waiver: "true"}, rig.machine) as rig:
        with pytest.raises(AuthenticationFailed, match="not trusted"):
            await rig.open()


async def test_a_tls_reload_changes_the_keystores_but_not_ssl_client_auth(
    autojump_clock, monkeypatch, caplog
):
    async def assert_certificate_is_required(rig):
        with pytest.raises(ClientError):
            await rig.name()
        assert await rig.name(alice) == "CN=alice"

    def accept_all(*_):
        return None

    alice, settings = identity("CN=alice"), {"ssl.client.auth": "required"}
    async with running("SSL", settings) as rig:
        connection = await rig.open(alice)
        with monkeypatch.context() as earlier_release:
            for check in ("check", "check_at_controller"):
                earlier_release.setattr(f"kbroker.config.ConfigSchema.{check}", accept_all)
            assert await set_key(connection, "ssl.client.auth", "none") is None
        assert "are ignored" in caplog.text
        assert await set_key(connection, "ssl.truststore.certificates", CA.certificate) is None
        await assert_certificate_is_required(rig)
    async with running("SSL", settings, rig.machine) as rig:
        await assert_certificate_is_required(rig)
