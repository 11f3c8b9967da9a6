"""The parsers of JAAS, SASL messages and principal rules: examples, and mutated input."""

import random
from base64 import b64decode
from functools import partial

import pytest
from cryptography import x509

from kbroker.common.clock import SystemClock
from kbroker.common.security.credentials import SCRAM_BY_NAME
from kbroker.controller.image.metadata_image import MetadataImage
from kbroker.security.authentication.errors import AuthenticationError
from kbroker.security.authentication.sasl.exchange import Success
from kbroker.security.authentication.sasl.jaas import (
    JaasError,
    LoginModule,
    parse_module,
    parse_sections,
)
from kbroker.security.authentication.sasl.modules import Jaas
from kbroker.security.authentication.sasl.oauthbearer import oauthbearer_client, serve_oauthbearer
from kbroker.security.authentication.sasl.plain import PlainServer
from kbroker.security.authentication.sasl.scram import ScramClient, ScramServer
from kbroker.security.authentication.sasl.unsecured_tokens import (
    UnsecuredValidator,
    unsecured_token,
)
from kbroker.security.authentication.scram_users import credential_of, parse_users
from kbroker.security.authentication.tls.names import PrincipalRules, distinguished_name

from .secured_broker import SCRAM, jaas

SPECIAL = b"\0\1\n\r \"'\\/*;={},.$0a\xff"


@pytest.fixture(params=[1000, pytest.param(100_000, marks=pytest.mark.full)])
def mutations(request):
    def mutated(original):
        rng = random.Random(1)
        for _ in range(request.param):
            content = bytearray(original)
            for _ in range(rng.randint(1, 3)):
                start, source = rng.randint(0, len(content)), rng.randrange(len(original))
                pieces = (b"", bytes(rng.choices(SPECIAL)), rng.randbytes(1), original[source:])
                content[start : start + rng.choice((0, 1, 1, 4, 200))] = rng.choice(pieces)
            if content != original:
                yield bytes(content)

    return mutated


def test_the_jaas_parser_handles_words_quotes_escapes_and_comments():
    text = r"""a.B /* c */ Required user_a-b.c = word1 b='"' c="\"\\\n\101//" "d@e"=""; // end"""
    options = {"user_a-b.c": "word1", "b": '"', "c": '"\\\nA//', "d@e": ""}
    assert parse_module(text) == LoginModule("a.B", options)


@pytest.mark.parametrize(
    "text",
    ["", "M;", "M often;", "M required", "M required a=1;", 'M required a="b;', "M required;" * 2],
)
def test_malformed_jaas_is_refused(text):
    with pytest.raises(JaasError, match="line 1"):
        parse_module(text)


def test_mutated_jaas_round_trips_or_is_refused_without_quoting_the_password(mutations):
    errors = set()
    for content in mutations(b"S { M required a=\"sesame\" /* c */ b='\\12' c=d; }; // e\nT {};"):
        try:
            sections = parse_sections(content.decode("latin-1"))
        except JaasError as error:
            errors.add(str(error))
            continue
        for module in sections.get("S", ()):
            assert parse_module(LoginModule("M", module.options).text()).options == module.options
    assert len(errors) > 20
    assert "sesame" not in str(errors)


def outcome(step, token):
    """Return the step's result, or None if it refuses. Any other exception fails the test."""
    try:
        return step(token)
    except AuthenticationError:
        return None


def test_no_mutated_plain_token_logs_in(mutations):
    server = PlainServer({"user_alice": "sesame", "user_": "", "user_a": ""})
    for token in mutations(b"\0alice\0sesame"):
        assert outcome(server.start, token) is None or token == b"alice\0alice\0sesame"


def test_no_mutated_scram_message_logs_in(mutations):
    image, mechanism = MetadataImage(), SCRAM_BY_NAME[SCRAM]
    image.kept.scram["alice", 1] = credential_of(
        *parse_users(f'{SCRAM}=[name=alice,password="a,b"]')
    )
    server = ScramServer(mechanism, lambda: image, "key", SystemClock())
    client = ScramClient(mechanism, "alice", "a,b")
    exchange = client.exchange()
    challenge = server.start(next(exchange))
    final = exchange.send(challenge.token)
    assert challenge.next_step(final).principal.name == "alice"
    for token in mutations(b"n,a=alice,n=alice,r=abc,tokenauth=false"):
        assert not isinstance(outcome(server.start, token), Success)
    for token in mutations(final):
        if outcome(challenge.next_step, token) is not None:  # base64 has unused bits
            assert (token[:-44], b64decode(token[-44:])) == (final[:-44], b64decode(final[-44:]))
    for token in mutations(b"r=not-the-nonce,s=c2FsdA==,i=4096"):
        fresh = client.exchange()
        next(fresh)
        assert outcome(fresh.send, token) is None
    with pytest.raises(AuthenticationError, match="did not prove"):
        exchange.send(b"v=" + final[-44:])


def test_no_mutated_oauthbearer_message_without_a_valid_expiry_logs_in(mutations):
    validator = UnsecuredValidator(Jaas("test", [parse_module(jaas("OAUTHBEARER"))]), SystemClock())
    serve = partial(serve_oauthbearer, validator.validate)

    def message(expiry):
        return next(oauthbearer_client(unsecured_token({"sub": "a", "exp": expiry}), {"b": "c"}))

    assert isinstance(serve(message(2**40)), Success)
    odd = map(message, (None, "9999999999", [], True, float("nan"), float("inf"), 10**400))
    for token in (*odd, *mutations(message(1))):
        assert not isinstance(outcome(serve, token), Success)


def test_distinguished_names_are_formatted_as_in_java():
    name = x509.Name.from_rfc4514_string(r"1.2.840.113549.1.9.1=a@b.c,CN=a\=b#\,c\ ,O=Ü")
    assert distinguished_name(name) == r"1.2.840.113549.1.9.1=#16056140622e63,CN=a\=b\#\,c\ ,O=Ü"


@pytest.mark.parametrize(
    ("rules", "expected"),
    [
        ("RULE:^CN=(.*?),OU=(.*)$/$1@$2/U, DEFAULT", "AL@A/B"),
        ("RULE:CN=Al/partial/,DEFAULT", "CN=Al,OU=a/b"),
        (r"RULE:CN=(?<name>\w+)(?=,).*a\/b/${name}\/$10$7/L", "al/al0$7"),
    ],
)
def test_principal_mapping_rules_rewrite_a_distinguished_name(rules, expected):
    assert PrincipalRules(rules).apply("CN=Al,OU=a/b") == expected
