"""Signed bearer tokens, and the URLs of an identity provider."""

import json
import ssl
import threading
from base64 import b64encode
from contextlib import asynccontextmanager, contextmanager, nullcontext
from functools import cache
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import jwt
import pytest
import trio
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec, ed448, rsa
from jwt.utils import base64url_encode

from kbroker.broker.node.errors import StartupError
from kbroker.broker.node.security.authentication import NodeAuthentication
from kbroker.client.errors import AuthenticationFailed
from kbroker.config import BrokerConfig, ConfigError
from kbroker.security.authentication.errors import AuthenticationError
from kbroker.security.authentication.sasl.unsecured_tokens import unsecured_token
from kbroker.security.authentication.sides import client_security
from tests.kbroker.broker.context import TrioClock

from .secured_broker import (
    CA,
    UNSECURED_HANDLER,
    broker_keys,
    claims,
    jaas,
    jwks,
    login,
    running,
    signed,
    signed_with,
    signing_key,
)


def validating(url):
    return {
        "sasl.oauthbearer.jwks.endpoint.url": url,
        "kbroker.oauthbearer.allowed.urls": url,
        "sasl.oauthbearer.expected.issuer": "issuer",
        "sasl.oauthbearer.expected.audience": "other,kafka",
    }


def retrieving(url):
    return {
        "sasl.mechanism": "OAUTHBEARER",
        "sasl.jaas.config": jaas("OAUTHBEARER", clientId="app", clientSecret="sesame", scope="a b"),
        "sasl.login.callback.handler.class": "org.apache.kafka.common.security.oauthbearer."
        "OAuthBearerLoginCallbackHandler",
        "sasl.oauthbearer.token.endpoint.url": url,
        "kbroker.oauthbearer.allowed.urls": url,
    }


async def is_accepted(rig, folder, token):
    (folder / "token").write_text(token, "utf-8")
    try:
        return await rig.name(retrieving((folder / "token").as_uri())) == "alice"
    except AuthenticationFailed as error:
        if "invalid_token" not in str(error):
            raise
        return False


async def test_only_a_valid_signed_token_is_accepted(tmp_path):
    """CVE-2026-33557 and CVE-2026-110952. The JWKS URL alone selects the validator."""
    keys = tmp_path / "jwks"
    keys.write_text(jwks(), "utf-8")
    settings = validating(keys.as_uri()) | {"connection.failed.authentication.delay.ms": "0"}
    async with running("SASL_PLAINTEXT", settings) as rig:
        now_s = rig.clock.wall_ms() // 1000
        assert await is_accepted(rig, tmp_path, signed(claims(now_s, nbf=now_s + 20)))
        wrong_claims = [
            *({name: None} for name in ("iss", "aud", "sub", "iat")),
            *({"iss": "issue"}, {"aud": "web"}, {"exp": now_s - 31}, {"nbf": now_s + 1000}),
        ]
        for token in (
            unsecured_token(claims(now_s)),
            signed(claims(now_s), key="second"),
            signed(claims(now_s)).rpartition(".")[0] + ".",
            signed_with(claims(now_s), "k" * 32, "HS256", {"kid": "first"}),
            *(signed(claims(now_s, **each)) for each in wrong_claims),
        ):
            assert not await is_accepted(rig, tmp_path, token)


@pytest.mark.parametrize(("release", "package"), [("3.9", "secured."), ("4.3", "")])
async def test_before_4_4_a_jwks_url_is_enough_and_tokens_with_an_audience_are_refused(
    tmp_path, release, package
):
    (tmp_path / "jwks").write_text(jwks(), "utf-8")
    url = (tmp_path / "jwks").as_uri()
    settings = {
        "kbroker.release": release,
        "sasl.oauthbearer.jwks.endpoint.url": url,
        "kbroker.oauthbearer.allowed.urls": "" if release == "3.9" else url,
        "listener.name.in.oauthbearer.sasl.server.callback.handler.class": "org.apache.kafka."
        f"common.security.oauthbearer.{package}OAuthBearerValidatorCallbackHandler",
        "connection.failed.authentication.delay.ms": "0",
    }
    async with running("SASL_PLAINTEXT", settings) as rig:
        content = claims(rig.clock.wall_ms() // 1000, iss="any", aud=None)
        assert await is_accepted(rig, tmp_path, signed(content))
        assert not await is_accepted(rig, tmp_path, unsecured_token(content))
        for audience in ("web", []):
            assert not await is_accepted(rig, tmp_path, signed(content | {"aud": audience}))


async def test_keys_are_refreshed_and_kept_while_the_provider_fails(
    tmp_path, autojump_clock, monkeypatch, caplog
):
    async def read(endpoint, *_):
        if published is None:
            raise KeyError("an unexpected exception")
        return endpoint.read_blocking() if endpoint.is_file else published.encode()

    # Virtual time must not run ahead of the thread that reads a URL.
    monkeypatch.setattr("kbroker.security.authentication.sasl.endpoint.Endpoint.read", read)
    published = jwks()
    settings = validating("http://provider.invalid/keys")
    settings["sasl.oauthbearer.jwks.endpoint.refresh.ms"] = "10000"
    async with running("SASL_PLAINTEXT", settings) as rig:
        content = claims(rig.clock.wall_ms() // 1000)
        old, new = signed(content), signed(content, "second", "second")
        published = None
        await trio.sleep(11)
        assert caplog.messages.count("refreshing the JWKS failed") == 1
        published = "sesame"
        await trio.sleep(11)
        assert "keeping the previous keys" in caplog.text
        assert await is_accepted(rig, tmp_path, old)
        published = jwks("second")
        assert not await is_accepted(rig, tmp_path, new)
        await trio.sleep(2)
        assert await is_accepted(rig, tmp_path, new)
        assert not await is_accepted(rig, tmp_path, old)
        published = '{"keys": []}'
        await trio.sleep(11)
        assert not await is_accepted(rig, tmp_path, new)


@asynccontextmanager
async def with_jwks_file(folder):
    """Yield a broker, a function that replaces the entries of its JWKS, and valid claims."""

    def publish(*entries):
        keys.write_text(json.dumps({"keys": entries}), "utf-8")

    keys = folder / "jwks"
    keys.write_text(jwks(), "utf-8")
    settings = validating(keys.as_uri()) | {"connection.failed.authentication.delay.ms": "0"}
    async with running("SASL_PLAINTEXT", settings) as rig:
        yield rig, publish, claims(rig.clock.wall_ms() // 1000)


def entry(name, **changes):
    return json.loads(jwks(name))["keys"][0] | changes


async def test_a_jwks_file_is_checked_at_each_login(tmp_path, caplog):
    async with with_jwks_file(tmp_path) as (rig, publish, content):
        publish(entry("other"))
        assert not await is_accepted(rig, tmp_path, signed(content))
        token = signed(content, "other", "other")
        for damage in (lambda path: path.write_text("{"), Path.unlink):
            damage(tmp_path / "jwks")
            assert [await is_accepted(rig, tmp_path, token) for _ in range(2)] == [True, True]
        assert caplog.text.count("keeping the previous keys") == 2
        publish()
        assert not await is_accepted(rig, tmp_path, token)


@pytest.mark.parametrize("size", [31, 33])
async def test_a_coordinate_may_lack_its_leading_zero_or_have_a_sign_byte(tmp_path, size):
    keys = (ec.derive_private_key(each, ec.SECP256R1()) for each in range(1, 10_000))
    key = next(each for each in keys if each.public_key().public_numbers().x < 1 << 248)
    numbers = key.public_key().public_numbers()
    x, y = (
        base64url_encode(each).decode()
        for each in (numbers.x.to_bytes(size), numbers.y.to_bytes(33))
    )
    async with with_jwks_file(tmp_path) as (rig, publish, content):
        publish({"kty": "EC", "crv": "P-256", "x": x, "y": y})
        assert await is_accepted(rig, tmp_path, signed_with(content, key, "ES256"))


async def test_a_jwks_key_with_an_earlier_keys_id_and_algorithm_is_ignored(tmp_path, caplog):
    public = jwt.algorithms.RSAAlgorithm.to_jwk(rsa_key(2048).public_key(), as_dict=True)
    async with with_jwks_file(tmp_path) as (rig, publish, content):
        publish(entry("first"), entry("second", kid="first"), public | {"kid": "first"})
        assert await is_accepted(rig, tmp_path, signed(content))
        assert not await is_accepted(rig, tmp_path, signed(content, "second"))
        token = signed_with(content, rsa_key(2048), "RS256", {"kid": "first"})
        assert await is_accepted(rig, tmp_path, token)
    assert "'first' has the id of an earlier key" in caplog.text


@pytest.mark.parametrize("line_end", ["\n", "\r\n"])
@pytest.mark.parametrize("width", [64, 76])
async def test_a_modulus_may_be_wrapped_into_lines(tmp_path, width, line_end):
    public = jwt.algorithms.RSAAlgorithm.to_jwk(rsa_key(2048).public_key(), as_dict=True)
    lines = (public["n"][at : at + width] + line_end for at in range(0, len(public["n"]), width))
    async with with_jwks_file(tmp_path) as (rig, publish, content):
        publish(public | {"n": "".join(lines)})
        assert await is_accepted(rig, tmp_path, signed_with(content, rsa_key(2048), "RS256"))


async def test_each_skipped_key_is_logged_once_with_the_reason(tmp_path, caplog):
    caplog.set_level("INFO", "kbroker.authentication")
    skipped = [entry("a", x="AA"), entry("b", alg="ES384"), entry("c", use="enc"), {"kty": "oct"}]
    async with with_jwks_file(tmp_path) as (rig, publish, content):
        publish(entry("first"), *skipped)
        for _ in range(2):
            assert await is_accepted(rig, tmp_path, signed(content))
    found = [
        (each.levelname, each.message) for each in caplog.records if "skipping" in each.message
    ]
    start = "skipping keys in the JWKS of sasl.oauthbearer.jwks.endpoint.url: "
    assert found == [
        (
            "WARNING",
            f"{start}'a' is malformed; 'b' has no type, curve and algorithm that kbroker accepts; "
            "entry 5 has no type, curve and algorithm that kbroker accepts",
        ),
        ("INFO", f"{start}'c' is not for signatures"),
    ]


async def test_the_start_lists_exactly_the_keys_of_listeners_that_nothing_reads(tmp_path, caplog):
    (tmp_path / "jwks").write_text(jwks(), "utf-8")
    keys = validating((tmp_path / "jwks").as_uri()) | {
        f"sasl.oauthbearer.jwks.endpoint.{each}.ms": "5000"
        for each in ("refresh", "retry.backoff", "retry.backoff.max")
    }
    read = {f"listener.name.in.oauthbearer.{name}": text for name, text in keys.items()}
    read["listener.name.in.max.connections"] = "100"
    read["listener.name.controller.ssl.client.auth"] = "none"  # as soon as there is a second node
    names = "in.num.partitions", "in.plain.sasl.oauthbearer.expected.issuer", "typo.max.connections"
    unread = {f"listener.name.{each}": "100" for each in names}
    async with running("SASL_PLAINTEXT", read | unread) as rig:
        content = claims(rig.clock.wall_ms() // 1000)
        assert await is_accepted(rig, tmp_path, signed(content))
        assert not await is_accepted(rig, tmp_path, unsecured_token(content))
    (line,) = (each for each in caplog.messages if "no effect" in each)
    assert {name for name in read | unread if name in line} == set(unread)


async def test_unusable_entries_of_a_jwks_do_not_stop_a_rotation(tmp_path):
    public = ed448.Ed448PrivateKey.generate().public_key()
    others = [
        jwt.algorithms.OKPAlgorithm.to_jwk(public, as_dict=True),
        *({"kty": "OKP", "crv": "X25519", "x": "AA"}, {"kty": "RSA", "n": 5, "e": []}),
        *({"kty": []}, {}, "text", None, entry("first", x="AA"), entry("first", key_ops=5)),
    ]
    async with with_jwks_file(tmp_path) as (rig, publish, content):
        publish(*others, entry("second"))
        assert await is_accepted(rig, tmp_path, signed(content, "second", "second"))
        assert not await is_accepted(rig, tmp_path, signed(content))


@pytest.mark.filterwarnings("ignore:The RSA key")
@pytest.mark.parametrize(
    ("bits", "changes", "is_valid"),
    [
        (2048, {}, True),
        (1024, {}, False),
        (2048, {"key_ops": ["encrypt"]}, False),
        (2048, {"key_ops": ["wrapKey"]}, False),
        (2048, {"key_ops": None, "use": None, "alg": None}, True),
        (2048, {"alg": ""}, True),
        (2048, {"use": "enc"}, False),
    ],
)
async def test_only_a_strong_key_for_signatures_verifies_a_token(tmp_path, bits, changes, is_valid):
    public = jwt.algorithms.RSAAlgorithm.to_jwk(rsa_key(bits).public_key(), as_dict=True)
    async with with_jwks_file(tmp_path) as (rig, publish, content):
        publish(public | changes)
        token = signed_with(content, rsa_key(bits), "RS256")
        assert await is_accepted(rig, tmp_path, token) == is_valid


@cache
def rsa_key(bits):
    return rsa.generate_private_key(65537, bits)


async def test_the_subject_of_a_token_is_trimmed(tmp_path):
    async with with_jwks_file(tmp_path) as (rig, _, content):
        assert await is_accepted(rig, tmp_path, signed(content | {"sub": "\t\0alice "}))
        assert not await is_accepted(rig, tmp_path, signed(content | {"sub": "\0"}))


@pytest.mark.parametrize("content", ["sesame", '{"keys": [{"kty": "oct", "k": "sesame"}]}'])
async def test_a_broker_does_not_start_with_an_unusable_jwks_file(tmp_path, content):
    (tmp_path / "jwks").write_text(content, "utf-8")
    with pytest.raises(StartupError, match=r"jwks\.endpoint\.url") as raised:
        async with running("SASL_PLAINTEXT", validating((tmp_path / "jwks").as_uri())):
            pass
    assert "sesame" not in str(raised.value)


@pytest.mark.parametrize(
    ("host", "changes", "is_served"),
    [
        ("broker", {}, False),
        ("0.0.0.0", {}, False),
        ("", {}, False),
        ("localhost", {}, True),
        ("127.0.0.2", {}, True),
        ("[::1]", {}, True),
        ("", {"sasl.server.callback.handler.class": UNSECURED_HANDLER}, True),
        ("", {"sasl.jaas.config": jaas("OAUTHBEARER", unsecuredLoginStringClaim_sub="a")}, True),
    ],
)
def test_beyond_loopback_unsigned_tokens_must_be_asked_for(host, changes, is_served):
    own = {"sasl.jaas.config": jaas("OAUTHBEARER")} | changes
    keys = broker_keys("SASL_PLAINTEXT") | {"listeners": f"IN://{host}:9092"}
    keys |= {f"listener.name.in.oauthbearer.{name}": text for name, text in own.items()}
    keys["advertised.listeners"] = "IN://broker:9092"
    refusal = pytest.raises(ConfigError, match=f"jwks.endpoint.url.*{UNSECURED_HANDLER}")
    with nullcontext() if is_served else refusal:
        NodeAuthentication(BrokerConfig(keys), None, TrioClock())


async def test_the_unsecured_validator_checks_the_scope(autojump_clock):
    entry = jaas("OAUTHBEARER", unsecuredValidatorRequiredScope="write")
    async with running(
        "SASL_PLAINTEXT", {"listener.name.in.oauthbearer.sasl.jaas.config": entry}
    ) as rig:
        assert (
            await rig.name(login("OAUTHBEARER", unsecuredLoginListClaim_scope="|read|write"))
            == "alice"
        )
        with pytest.raises(AuthenticationFailed, match="insufficient_scope"):
            await rig.open(login("OAUTHBEARER"))


class Provider(BaseHTTPRequestHandler):
    """Sends the server's `responses` in their order."""

    def do_GET(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.server.requests.append((self.path, self.headers["Authorization"], body))
        status, content = self.server.responses.pop(0)
        self.send_response_only(status)
        self.send_header("Location", "/elsewhere")
        self.end_headers()
        self.wfile.write(content.encode())

    def do_POST(self):
        self.do_GET()


@contextmanager
def providing(tls=None):
    with HTTPServer(("127.0.0.1", 0), Provider) as server:
        if tls is not None:
            server.socket = tls.wrap_socket(server.socket, server_side=True)
        server.requests = []
        thread = threading.Thread(target=server.serve_forever, args=(0.01,))
        thread.start()
        try:
            yield server
        finally:
            server.shutdown()
            thread.join()


@pytest.fixture
def provider():
    with providing() as server:
        yield server


async def test_jwks_and_tokens_are_fetched_over_http_without_following_redirects(provider):
    url = f"http://127.0.0.1:{provider.server_port}"
    provider.responses = [(302, ""), (200, jwks())]
    async with running("SASL_PLAINTEXT", validating(f"{url}/keys")) as rig:
        token = signed(claims(rig.clock.wall_ms() // 1000))
        provider.responses = [(200, json.dumps({"access_token": token}))]
        assert await rig.name(retrieving(f"{url}/token")) == "alice"
    assert provider.requests == [
        *[("/keys", None, b"")] * 2,
        (
            "/token",
            f"Basic {b64encode(b'app:sesame').decode()}",
            b"grant_type=client_credentials&scope=a+b",
        ),
    ]


async def test_the_subject_claim_and_the_clock_skew_are_configurable(tmp_path):
    (tmp_path / "jwks").write_text(jwks(), "utf-8")
    settings = validating((tmp_path / "jwks").as_uri()) | {
        "sasl.oauthbearer.sub.claim.name": "login",
        "sasl.oauthbearer.clock.skew.seconds": "2000",
        "sasl.oauthbearer.expected.audience": None,
        "sasl.oauthbearer.allow.unverified.audience": "true",
    }
    async with running("SASL_PLAINTEXT", settings) as rig:
        now_s = rig.clock.wall_ms() // 1000
        content = claims(now_s, sub="7", login="alice", aud="web", nbf=now_s + 1000)
        assert await is_accepted(rig, tmp_path, signed(content))


@pytest.mark.parametrize(
    ("host", "is_trusted", "problem"),
    [("127.0.0.1", True, None), ("127.0.0.1", False, "CA is unknown"), ("other", True, "mismatch")],
)
async def test_jwks_is_fetched_over_https_only_from_a_verified_host(
    tmp_path, host, is_trusted, problem
):
    (tmp_path / "provider.pem").write_text(CA.issue("CN=provider", [host]), "utf-8")
    (tmp_path / "ca.pem").write_text(CA.certificate, "utf-8")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(tmp_path / "provider.pem")
    options = {"ssl.truststore.location": str(tmp_path / "ca.pem")} if is_trusted else {}
    outcome = pytest.raises(StartupError, match=problem) if problem else nullcontext()
    with providing(context) as provider:
        provider.responses = [(200, jwks())]
        settings = validating(f"https://127.0.0.1:{provider.server_port}/keys") | {
            "listener.name.in.oauthbearer.sasl.jaas.config": jaas("OAUTHBEARER", **options),
            "sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms": "0",
        }
        with outcome:
            async with running("SASL_PLAINTEXT", settings) as rig:
                assert await is_accepted(rig, tmp_path, signed(claims(rig.clock.wall_ms() // 1000)))
    assert len(provider.requests) == (0 if problem else 1)


@pytest.mark.parametrize("algorithm", ["RS256", "RS512", "PS256", "ES384", "ES512"])
async def test_a_key_without_an_algorithm_verifies_each_one_that_fits_it(tmp_path, algorithm):
    curve = {"ES384": ec.SECP384R1(), "ES512": ec.SECP521R1()}.get(algorithm)
    key = ec.generate_private_key(curve) if curve else rsa_key(2048)
    public = jwt.get_algorithm_by_name(algorithm).to_jwk(key.public_key(), as_dict=True)
    async with with_jwks_file(tmp_path) as (rig, publish, content):
        publish(public | {"kid": "first"})  # a token need not name it
        assert await is_accepted(rig, tmp_path, signed_with(content, key, algorithm))
        assert not await is_accepted(rig, tmp_path, signed_with(content, signing_key("x"), "ES256"))


@pytest.mark.skipif(jwt.__version__.startswith("2.10."), reason="this PyJWT ignores the curve")
@pytest.mark.parametrize(
    ("curve", "digest", "is_valid"),
    [
        (ec.SECP256R1, hashes.SHA256, True),
        (ec.SECP256R1, hashes.SHA512, False),
        (ec.SECP384R1, hashes.SHA256, False),
        (ec.SECP256K1, hashes.SHA256, False),
    ],
)
async def test_an_elliptic_key_verifies_only_the_algorithm_of_its_curve(
    tmp_path, curve, digest, is_valid
):
    key, signer = ec.generate_private_key(curve()), jwt.algorithms.ECAlgorithm(digest)
    async with with_jwks_file(tmp_path) as (rig, publish, content):
        publish(signer.to_jwk(key.public_key(), as_dict=True))
        parts = ({"alg": f"ES{8 * digest.digest_size}"}, content)
        message = b".".join(base64url_encode(json.dumps(each).encode()) for each in parts)
        token = message + b"." + base64url_encode(signer.sign(message, key))
        assert await is_accepted(rig, tmp_path, token.decode()) == is_valid


async def test_a_token_file_that_is_not_utf_8_is_refused(tmp_path):
    (file := tmp_path / "token").write_bytes(signed(claims(0)).encode() + b"\xff")
    properties = {"security.protocol": "SASL_PLAINTEXT", **retrieving(file.as_uri())}
    with pytest.raises(AuthenticationError, match=r"endpoint\.url: line 1 is not UTF-8"):
        await client_security(properties, TrioClock()).sasl.begin()


async def test_a_token_that_was_retrieved_while_the_clock_was_ahead_is_replaced_once_expired(
    tmp_path,
):
    async def sent_at(at_s):
        clock.ahead_ms += at_s * 1000 - clock.wall_ms()
        return next(await sasl.begin()).decode()

    file, clock = tmp_path / "token", TrioClock()
    properties = {"security.protocol": "SASL_PLAINTEXT", **retrieving(file.as_uri())}
    sasl = client_security(properties, clock).sasl
    old, new = signed(claims(0)), signed(claims(3600))
    file.write_text(old, "utf-8")
    assert old in await sent_at(86_400)
    file.write_text(new, "utf-8")
    assert new in await sent_at(3601)
