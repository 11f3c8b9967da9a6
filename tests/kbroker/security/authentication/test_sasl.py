"""SASL sessions on a simulated broker. `compat/security` compares the frames with Kafka's."""

import hmac
import tracemalloc
from base64 import b64decode, b64encode

import pytest
import trio

from kbroker.broker.apis import APIS
from kbroker.client.errors import AuthenticationFailed
from kbroker.common.security.credentials import SCRAM_BY_NAME
from kbroker.compat.kit import request_for
from kbroker.compat.kit.batches import batch
from kbroker.security.authentication.sasl.scram import ScramClient
from kbroker.security.authentication.scram_users import upsertion
from kbroker.wire.api_keys import API_TABLE
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.alter_user_scram_credentials import (
    AlterUserScramCredentialsRequest,
    AlterUserScramCredentialsResponse,
    ScramCredentialDeletion,
)
from kbroker.wire.messages.api_versions import ApiVersionsRequest, ApiVersionsResponse
from kbroker.wire.messages.create_delegation_token import (
    CreatableRenewers,
    CreateDelegationTokenRequest,
    CreateDelegationTokenResponse,
)
from kbroker.wire.messages.describe_configs import (
    DescribeConfigsRequest,
    DescribeConfigsResource,
    DescribeConfigsResponse,
)
from kbroker.wire.messages.describe_delegation_token import (
    DescribeDelegationTokenRequest,
    DescribeDelegationTokenResponse,
)
from kbroker.wire.messages.expire_delegation_token import (
    ExpireDelegationTokenRequest,
    ExpireDelegationTokenResponse,
)
from kbroker.wire.messages.incremental_alter_configs import AlterableConfig
from kbroker.wire.messages.metadata import MetadataRequest, MetadataResponse
from kbroker.wire.messages.renew_delegation_token import (
    RenewDelegationTokenRequest,
    RenewDelegationTokenResponse,
)
from kbroker.wire.messages.sasl_authenticate import (
    SaslAuthenticateRequest,
    SaslAuthenticateResponse,
)
from kbroker.wire.messages.sasl_handshake import SaslHandshakeRequest, SaslHandshakeResponse
from tests.kit.messages import error_codes, filled
from tests.sim.simulator.broker import ConnectionEnded

from .secured_broker import MECHANISMS, PASSWORD, SCRAM, login, principal_name, running

FAILED = ErrorCode.SASL_AUTHENTICATION_FAILED
ALICE = f"\0alice\0{PASSWORD}".encode()


async def begun(rig, mechanism, caller=None):
    caller = caller or await rig.raw()
    response = await caller.call(SaslHandshakeRequest(mechanism=mechanism), SaslHandshakeResponse)
    assert response.error_code == 0
    return caller


async def count_tokens(connection):
    request = DescribeDelegationTokenRequest(owners=None)
    return len((await connection.ask(request, DescribeDelegationTokenResponse)).tokens)


async def send(caller, token):
    return await caller.call(SaslAuthenticateRequest(auth_bytes=token), SaslAuthenticateResponse)


async def is_served(caller):
    try:
        await caller.call(MetadataRequest(), MetadataResponse)
    except ConnectionEnded:
        return False
    return True


async def alter(rig, **changes):
    connection = await rig.open(login("PLAIN"))
    response = await connection.ask(
        AlterUserScramCredentialsRequest(**changes), AlterUserScramCredentialsResponse
    )
    assert [each.error_code for each in response.results] == [0]


@pytest.mark.parametrize("protocol", ["SASL_PLAINTEXT", "SASL_SSL"])
async def test_each_sasl_mechanism_accepts_valid_credentials_and_refuses_invalid_ones(
    autojump_clock, protocol
):
    async with running(protocol) as rig:
        await alter(
            rig, upsertions=[upsertion(SCRAM_BY_NAME["SCRAM-SHA-512"], "alice", PASSWORD, 4096)]
        )
        for mechanism in MECHANISMS:
            assert await rig.name(login(mechanism)) == "alice"
            with pytest.raises(AuthenticationFailed):
                await rig.open(
                    login(mechanism, password="bad sesame", unsecuredLoginLifetimeSeconds="0")
                )


async def test_no_api_is_served_before_or_during_a_login(autojump_clock):
    """After the handshake, a request is refused with its own kind of response."""
    usual = {"acks": 1, "records": b"", "partition_indexes": [0], "partitions": [0]}
    usual |= {
        key: ["g"]
        for key in ("coordinator_keys", "groups", "group_ids", "groups_names", "transactional_ids")
    }
    async with running("SASL_PLAINTEXT") as rig:
        for api in APIS:
            request = filled(api.request, api.max_version, usual, {})
            if not api.name.startswith(("SaslHandshake", "ApiVersions")):
                with pytest.raises(ConnectionEnded):
                    await (await rig.raw()).call(request, api.response)
            if api.name != "SaslAuthenticate":
                caller = await begun(rig, "PLAIN")
                response = await caller.call(request, api.response)
                assert set(error_codes(response)) - {0} == {ErrorCode.ILLEGAL_SASL_STATE}, api.name
                assert not await is_served(caller)


@pytest.mark.parametrize("token", [ALICE, ALICE + b"!"], ids=["right", "wrong"])
async def test_a_request_pipelined_behind_a_login_is_served_only_if_the_login_succeeds(
    autojump_clock, token
):
    async with running("SASL_SSL", {"connection.failed.authentication.delay.ms": "700"}) as rig:
        caller = await begun(rig, "PLAIN")
        packet, send_all = bytearray(), caller.stream.send_all

        async def collect(data):
            packet.extend(data)

        caller.stream.send_all = collect
        await caller.send(SaslAuthenticateRequest(auth_bytes=token), 2)
        await caller.send(MetadataRequest(), 12)
        began_s = trio.current_time()
        await send_all(bytes(packet))
        response = await caller.receive(36, SaslAuthenticateResponse, 2)
        if token == ALICE:
            assert (await caller.receive(3, MetadataResponse, 12)).brokers
        else:
            assert response.error_code == FAILED
            assert trio.current_time() - began_s == pytest.approx(0.7)
            assert await caller.stream.receive_some() == b""


async def test_an_oversized_frame_before_login_closes_the_connection_without_allocating(
    autojump_clock,
):
    """CVE-2022-34917."""
    huge = b"\xff\xff\xff\xff\x07"
    header = b"\x00\x24\x00\x02" + bytes(6)
    frames = [len(each).to_bytes(4) + each for each in (header + huge, header + b"\0" + huge)]
    async with running("SASL_PLAINTEXT", {"sasl.server.max.receive.size": "1000"}) as rig:
        for content in ((1001).to_bytes(4), *frames):
            caller = await begun(rig, "PLAIN")
            tracemalloc.start()
            try:
                await caller.stream.send_all(content)
                with trio.fail_after(1):
                    assert await caller.stream.receive_some() == b""
                assert tracemalloc.get_traced_memory()[1] < 4 << 20
            finally:
                tracemalloc.stop()
        caller = await begun(rig, "PLAIN")
        await send(caller, ALICE)
        large = ApiVersionsRequest(client_software_name="a" * 2000, client_software_version="1")
        assert (await caller.call(large, ApiVersionsResponse)).error_code == 0


async def test_an_authorization_id_must_be_the_users_own(autojump_clock):
    """CVE-2017-12610."""
    async with running("SASL_PLAINTEXT") as rig:
        for name, code in ((b"alice", 0), (b"bob", FAILED)):
            for mechanism, token in (
                ("PLAIN", name + ALICE),
                (SCRAM, b"n,a=%b,n=alice,r=x" % name),
            ):
                assert (await send(await begun(rig, mechanism), token)).error_code == code


@pytest.mark.parametrize(("release", "if_repeated"), [("4.4", FAILED), ("3.9", 0)])
async def test_scram_needs_the_right_nonce_even_with_a_right_proof(
    autojump_clock, caplog, release, if_repeated
):
    """CVE-2024-56128. Only 3.9 lets the client repeat its own nonce."""
    scram = SCRAM_BY_NAME[SCRAM]
    async with running("SASL_PLAINTEXT", {"kbroker.release": release}) as rig:
        for prefix, code in ((b"", 0), (b"other", FAILED), (b"abc", if_repeated)):
            caller = await begun(rig, SCRAM)
            challenge = bytes((await send(caller, b"n,,n=alice,r=abc")).auth_bytes)
            nonce, salt, _ = (part[2:] for part in challenge.split(b","))
            key = scram.client_key(scram.salt_password(PASSWORD, b64decode(salt), 4096))
            final = b"c=biws,r=" + prefix + nonce
            mask = scram.sign(scram.stored_key(key), b"n=alice,r=abc,%b,%b" % (challenge, final))
            proof = b64encode(bytes(a ^ b for a, b in zip(key, mask, strict=True)))
            assert (await send(caller, final + b",p=" + proof)).error_code == code
    assert caplog.text.count("librdkafka before 2.6.1") == bool(if_repeated)


async def test_secrets_are_compared_in_constant_time(autojump_clock, monkeypatch):
    """CVE-2021-38153: if `compare_digest` says no, right credentials are refused."""
    async with running("SASL_PLAINTEXT") as rig:
        owner = await rig.open(login("PLAIN"))
        token = await owner.ask(CreateDelegationTokenRequest(), CreateDelegationTokenResponse)
        monkeypatch.setattr(hmac, "compare_digest", lambda *_: False)
        for mechanism in ("PLAIN", SCRAM):
            with pytest.raises(AuthenticationFailed, match="Authentication failed"):
                await rig.open(login(mechanism))
        renewed = await owner.ask(
            RenewDelegationTokenRequest(hmac=token.hmac), RenewDelegationTokenResponse
        )
        assert renewed.error_code == ErrorCode.DELEGATION_TOKEN_NOT_FOUND


async def test_a_user_deleted_during_a_login_is_refused(autojump_clock):
    async with running("SASL_PLAINTEXT") as rig:
        exchange = ScramClient(SCRAM_BY_NAME[SCRAM], "alice", PASSWORD).exchange()
        caller = await begun(rig, SCRAM)
        challenge = await send(caller, next(exchange))
        await alter(rig, deletions=[ScramCredentialDeletion(name="alice", mechanism=1)])
        assert (await send(caller, exchange.send(bytes(challenge.auth_bytes)))).error_code == FAILED


async def test_a_sasl_session_expires_unless_the_same_user_reauthenticates(autojump_clock):
    settings = {"listener.name.in.plain.connections.max.reauth.ms": "5000"}
    async with running("SASL_PLAINTEXT", settings) as rig:
        late, renewing, other = callers = [await begun(rig, "PLAIN") for _ in range(3)]
        for caller in callers:
            assert (await send(caller, ALICE)).session_lifetime_ms == 5000
        ours = await rig.open(login("PLAIN"))
        await trio.sleep(4)
        assert await is_served(late)
        await trio.sleep(2)
        await send(await begun(rig, "PLAIN", renewing), ALICE)
        await send(await begun(rig, "PLAIN", other), ALICE.replace(b"alice", b"bob"))
        assert [await is_served(each) for each in callers] == [False, True, False]
        assert await principal_name(ours) == "alice"


@pytest.mark.parametrize("protocol", ["SASL_PLAINTEXT", "SASL_SSL"])
async def test_a_new_login_among_pipelined_batches_keeps_the_responses_in_order(
    protocol, autojump_clock
):
    settings = {"listener.name.in.plain.connections.max.reauth.ms": "5000"}
    async with running(protocol, settings) as rig:
        caller = await begun(rig, "PLAIN")
        await send(caller, ALICE)
        await trio.sleep(2)
        writes = [(request_for.produce("t", batch(b"x", timestamps=[0])), 12)] * 100
        renewal = [
            (SaslHandshakeRequest(mechanism="PLAIN"), 1),
            (SaslAuthenticateRequest(auth_bytes=ALICE), 2),
        ]
        requests = [*writes, *renewal, *writes]
        for request, version in requests:
            await caller.send(request, version)
        responses = [
            await caller.receive(request.API_KEY, API_TABLE[request.API_KEY].response, version)
            for request, version in requests
        ]
        assert [each.error_code for each in responses[100:102]] == [0, 0]
        del responses[100:102]
        offsets = [each.responses[0].partition_responses[0].base_offset for each in responses]
        assert offsets == list(range(200))


async def test_a_delegation_token_works_until_it_expires_and_is_then_removed(autojump_clock):
    settings = {
        "delegation.token.expiry.time.ms": "4000",
        "delegation.token.max.lifetime.ms": "6000",
        "delegation.token.expiry.check.interval.ms": "10000",
    }
    async with running("SASL_PLAINTEXT", settings) as rig:
        owner = await rig.open(login("PLAIN", "bob"))
        token = await owner.ask(CreateDelegationTokenRequest(), CreateDelegationTokenResponse)
        assert token.expiry_timestamp_ms == token.issue_timestamp_ms + 4000
        holder = await rig.open(
            login(SCRAM, token.token_id, b64encode(token.hmac).decode(), tokenauth="true")
        )
        await trio.sleep(3)
        renewed = await owner.ask(
            RenewDelegationTokenRequest(hmac=token.hmac), RenewDelegationTokenResponse
        )
        assert renewed.expiry_timestamp_ms == token.issue_timestamp_ms + 6000
        await trio.sleep(2)
        assert await principal_name(holder) == "bob"
        await trio.sleep(2)
        with pytest.raises(AuthenticationFailed):
            await principal_name(holder)
        late = await owner.ask(
            RenewDelegationTokenRequest(hmac=token.hmac), RenewDelegationTokenResponse
        )
        assert late.error_code == ErrorCode.DELEGATION_TOKEN_EXPIRED
        for count in (1, 0):
            assert await count_tokens(owner) == count
            await trio.sleep(4)


@pytest.mark.parametrize(
    ("user", "error", "tokens_left"),
    [
        pytest.param("bob", ErrorCode.NONE, 0, id="owner"),
        pytest.param("alice", ErrorCode.NONE, 0, id="renewer"),
        pytest.param("carol", ErrorCode.DELEGATION_TOKEN_OWNER_MISMATCH, 1, id="stranger"),
    ],
)
async def test_a_negative_expiry_period_from_its_owner_or_a_renewer_removes_a_delegation_token(
    autojump_clock, user, error, tokens_left
):
    renewers = [CreatableRenewers(principal_type="User", principal_name="alice")]
    async with running("SASL_PLAINTEXT") as rig:
        owner = await rig.open(login("PLAIN", "bob"))
        token = await owner.ask(
            CreateDelegationTokenRequest(renewers=renewers), CreateDelegationTokenResponse
        )
        sender = await rig.open(login("OAUTHBEARER", user))
        expired = await sender.ask(
            ExpireDelegationTokenRequest(hmac=token.hmac, expiry_time_period_ms=-1),
            ExpireDelegationTokenResponse,
        )
        assert (expired.error_code, await count_tokens(owner)) == (error, tokens_left)


@pytest.mark.parametrize("snapshot_bytes", ["1", "1000000"])
async def test_scram_users_and_delegation_tokens_survive_a_restart(autojump_clock, snapshot_bytes):
    settings = {"metadata.log.max.record.bytes.between.snapshots": snapshot_bytes}
    name, password = "a,b=2C", "sesame \N{SNOWMAN}"
    async with running("SASL_PLAINTEXT", settings) as rig:
        await alter(rig, upsertions=[upsertion(SCRAM_BY_NAME[SCRAM], name, password, 4096)])
        owner = await rig.open(login(SCRAM, name, password))
        token = await owner.ask(CreateDelegationTokenRequest(), CreateDelegationTokenResponse)
        await trio.sleep(1)
    async with running("SASL_PLAINTEXT", settings, rig.machine) as rig:
        assert await rig.name(login(SCRAM, name, password)) == name
        secret = b64encode(token.hmac).decode()
        assert await rig.name(login(SCRAM, token.token_id, secret, tokenauth="true")) == name


async def test_describe_configs_hides_secrets(autojump_clock):
    async with running("SASL_SSL") as rig:
        resource = DescribeConfigsResource(
            resource_type=4, resource_name="1", configuration_keys=None
        )
        request = DescribeConfigsRequest(resources=[resource], include_synonyms=True)
        response = await (await rig.open(login("PLAIN"))).ask(request, DescribeConfigsResponse)
    configs = response.results[0].configs
    shown = str([(each.name, each.value) for one in configs for each in (one, *one.synonyms)])
    assert "listener.name.in.plain.sasl.jaas.config" in shown
    assert "sesame" not in shown
    assert "PRIVATE" not in shown


def test_the_repr_of_a_message_hides_secrets():
    for message in (
        SaslAuthenticateRequest(auth_bytes=ALICE),
        RenewDelegationTokenRequest(hmac=b"sesame"),
        AlterableConfig(name="listener.name.in.ssl.key.password", value="sesame"),
    ):
        assert "sesame" not in repr(message)
    assert "'5'" in repr(AlterableConfig(name="retention.ms", value="5"))


async def test_a_delegation_token_whose_owner_is_not_of_type_user_cannot_log_in(autojump_clock):
    """Another type could be that of kbroker's internal super user."""
    request = CreateDelegationTokenRequest(owner_principal_type="Other", owner_principal_name="a")
    async with running("SASL_PLAINTEXT") as rig:
        token = await (await rig.open(login("PLAIN"))).ask(request, CreateDelegationTokenResponse)
        assert token.error_code == 0
        with pytest.raises(AuthenticationFailed):
            await rig.open(
                login(SCRAM, token.token_id, b64encode(token.hmac).decode(), tokenauth="true")
            )
