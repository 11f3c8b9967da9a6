"""Signed bearer tokens, and the URLs of an identity provider."""

from __future__ import annotations

import json
import ssl
import threading
from base64 import b64encode
from contextlib import contextmanager, nullcontext
from http.server import BaseHTTPRequestHandler, HTTPServer

import jwt
import pytest
import trio

from kbroker.client.errors import AuthenticationFailed
from kbroker.node.errors import StartupError
from kbroker.security.authentication.sasl.unsecured_tokens import unsecured_token

from .secured_broker import CA, claims, jaas, jwks, login, running, signed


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
    (folder / "token").write_text(token)
    try:
        return await rig.name(retrieving((folder / "token").as_uri())) == "alice"
    except AuthenticationFailed as error:
        if "invalid_token" not in str(error):
            raise
        return False


async def test_only_a_valid_signed_token_is_accepted(tmp_path):
    """CVE-2026-33557 and CVE-2026-110952. The JWKS URL alone selects the validator."""
    keys = tmp_path / "jwks"
    keys.write_text(jwks())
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
            jwt.encode(claims(now_s), "k" * 32, "HS256", {"kid": "first"}),
            *(signed(claims(now_s, **each)) for each in wrong_claims),
        ):
            assert not await is_accepted(rig, tmp_path, token)


async def test_jwks_keys_are_refreshed_and_kept_while_the_provider_fails(
    tmp_path, autojump_clock, monkeypatch, caplog
):
    # Virtual time must not run ahead of the thread that reads a file.
    monkeypatch.setattr("kbroker.security.authentication.sasl.endpoint.Endpoint.read", read_at_once)
    keys = tmp_path / "jwks"
    keys.write_text(jwks())
    settings = validating(keys.as_uri()) | {"sasl.oauthbearer.jwks.endpoint.refresh.ms": "10000"}
    async with running("SASL_PLAINTEXT", settings) as rig:
        content = claims(rig.clock.wall_ms() // 1000)
        old, new = signed(content), signed(content, "second", "second")
        keys.write_text("sesame")
        await trio.sleep(11)
        assert "keeping the previous keys" in caplog.text
        assert await is_accepted(rig, tmp_path, old)
        keys.write_text(jwks("second"))
        assert not await is_accepted(rig, tmp_path, new)
        await trio.sleep(2)
        assert await is_accepted(rig, tmp_path, new)
        assert not await is_accepted(rig, tmp_path, old)


async def read_at_once(endpoint):
    return endpoint._read(None, {})


@pytest.mark.parametrize("content", ["sesame", '{"keys": [{"kty": "oct", "k": "sesame"}]}'])
async def test_a_broker_does_not_start_with_an_unusable_jwks_file(tmp_path, content):
    (tmp_path / "jwks").write_text(content)
    with pytest.raises(StartupError, match=r"jwks\.endpoint\.url") as raised:
        async with running("SASL_PLAINTEXT", validating((tmp_path / "jwks").as_uri())):
            pass
    assert "sesame" not in str(raised.value)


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
    (tmp_path / "jwks").write_text(jwks())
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
    [("127.0.0.1", True, None), ("127.0.0.1", False, "verify failed"), ("other", True, "mismatch")],
)
async def test_jwks_is_fetched_over_https_only_from_a_verified_host(
    tmp_path, host, is_trusted, problem
):
    (tmp_path / "provider.pem").write_text(CA.issue("CN=provider", [host]))
    (tmp_path / "ca.pem").write_text(CA.certificate)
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
